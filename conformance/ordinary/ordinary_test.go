package ordinary

import (
	"strings"
	"sync"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

var setups = map[string]func(*setup){
	"file-quickstart":                     fileQuickstart,
	"up-copies-typed-rows":                upCopiesTypedRows,
	"up-reads-plain-json":                 upReadsPlainJSON,
	"written-plain-json":                  writtenPlainJSON,
	"excluded-column-then-new-column":     excludedColumnThenNewColumn,
	"excluded-bookkeeping-then-new-table": excludedBookkeepingThenNewTable,
	"mask-precedes-migration":             maskPrecedesMigration,
	"sink-mask-over-two-topics":           sinkMaskOverTwoTopics,
	"outbox-survives-migration":           outboxSurvivesMigration,
	"add-column-with-default":             addColumnWithDefault,
	"widen-integer-column":                widenIntegerColumn,
	"late-sink-with-snapshot":             lateSinkWithSnapshot,
	"changes-only-into-loaded-copy":       changesOnlyIntoLoadedCopy,
	"archive-keeps-dropped-partition":     archiveKeepsDroppedPartition,
	"copy-shares-table-with-application":  copySharesTableWithApplication,
	"compacted-topics-with-partitions":    compactedTopicsWithPartitions,
	"shards-into-one-topic":               shardsIntoOneTopic,
	"sources-share-a-topic":               sourcesShareATopic,
	"jdbc-schemas-share-a-topic":          jdbcSchemasShareATopic,
	"jdbc-stored-pair-gets-another-login": jdbcStoredPairGetsAnotherLogin,
	"postgres-copy-with-cascade":          postgresCopyWithCascade,
	"unwrap-into-confluent-sink":          unwrapIntoConfluentSink,
	"unwrap-protobuf":                     unwrapProtobuf,
	"intervals":                           intervals,
	"event-archive-with-toast":            eventArchiveWithTOAST,
	"jdbc-query-gains-column":             jdbcQueryGainsColumn,
	"jdbc-utc-values-on-local-server":     jdbcUTCValuesOnLocalServer,
	"dead-letters-of-upsert-sink":         deadLettersOfUpsertSink,
	"mirror-failover-and-failback":        mirrorFailoverAndFailback,
	"mirror-with-second-registry":         mirrorWithSecondRegistry,
	"random-uint64":                       randomUint64,
	"parsed-time-keys":                    parsedTimeKeys,
	"proxy-raw-decimals-and-doubles":      proxyRawDecimalsAndDoubles,
}

// The setups mostly wait, so all run at once, which t.Parallel would limit to the number of processors.
func TestOrdinarySetups(t *testing.T) {
	testrun.NeedsWhole(t)
	r := startRig(t)
	var all sync.WaitGroup
	for name, run := range setups {
		all.Go(func() {
			t.Run(name, func(t *testing.T) {
				s := &setup{T: t, rig: r, name: strings.ReplaceAll(name, "-", "_")}
				run(s)
				for _, connector := range s.connectors {
					s.request("DELETE", "/connectors/"+connector, "")
				}
			})
		})
	}
	all.Wait()
}
