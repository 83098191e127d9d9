package iceberg

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/connect"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/catalog"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/catalog/catalogtest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/icebergtest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/manifest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table/tabletest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Two workers run four tasks, and one of the workers is killed KILLS times. Meanwhile the sink merges files and expires snapshots, and
// another writer appends. The REST catalog refuses a tenth of the commits, loses the responses of a tenth, and delays or repeats others.
func TestKillsLeaveEachOffsetOnce(t *testing.T) {
	testrun.NeedsLong(t)
	kills := tabletest.Must(strconv.Atoi(cmp.Or(os.Getenv("KILLS"), "100")))
	t.Run("REST", func(t *testing.T) {
		dice := rand.New(rand.NewPCG(testrun.Seed(t), 1))
		faults := [20]catalogtest.Fault{
			catalogtest.Refuse, catalogtest.Refuse, catalogtest.LoseResponse, catalogtest.LoseResponse, catalogtest.Delay, catalogtest.Repeat,
		}
		server := catalogtest.Start(t, func() catalogtest.Fault { return faults[dice.IntN(len(faults))] })
		testKills(t, kills, server.Warehouse, "iceberg.catalog.uri", server.URL)
	})
	t.Run("directory", func(t *testing.T) {
		warehouse := t.TempDir()
		testKills(t, max(kills/4, 2), warehouse, "iceberg.catalog.warehouse", warehouse)
	})
}

func testKills(t *testing.T, kills int, warehouse, catalogKey, catalogValue string) {
	const topic, name, partitions = "events", "db.events", 8
	dice := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	broker := node.Start(t, map[string]string{"group.min.session.timeout.ms": "1000"})
	client := tabletest.Must(kgo.NewClient(kgo.SeedBrokers(broker.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner())))
	defer client.Close()
	tabletest.Must(kadm.NewClient(client).CreateTopic(t.Context(), partitions, 1, nil, topic))
	var produced []string // as "partition-offset"
	ends := map[int32]int64{}
	produce := func() {
		var records []*kgo.Record
		for range 20 {
			records = append(records, &kgo.Record{Topic: topic, Partition: dice.Int32N(partitions), Value: []byte(`{"n":1}`)})
		}
		tabletest.Check(client.ProduceSync(t.Context(), records...).FirstErr())
		for _, r := range records {
			produced, ends[r.Partition] = append(produced, fmt.Sprint(r.Partition, "-", r.Offset)), r.Offset+1
		}
	}

	start := func() connect.Worker {
		return connect.StartWorker(t, nil, broker.Addr, "workers", "session.timeout.ms", "2000", "heartbeat.interval.ms", "200",
			"consumer.session.timeout.ms", "2000", "consumer.heartbeat.interval.ms", "200")
	}
	workers := []connect.Worker{start(), start()}
	settings := tabletest.Must(json.Marshal(map[string]string{
		"connector.class": "IcebergSinkConnector", "topics": topic, "tasks.max": "4", catalogKey: catalogValue, "iceberg.tables": name,
		"value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": "false",
		"iceberg.tables.auto-create-enabled": "true", "iceberg.tables.kafka-columns": "true", "iceberg.control.commit.interval-ms": "300",
		"iceberg.tables.auto-create-props.history.expire.max-snapshot-age-ms": "2000",
	}))
	if code, response := workers[0].Call("PUT", "/connectors/lake/config", string(settings)); code != 201 {
		t.Fatalf("%d %v", code, response)
	}
	produce()
	tables := tabletest.Must(catalog.Open(map[string]string{"warehouse": warehouse}, nil))
	var other *tabletest.Table
	workers[0].Until("the table", func() bool {
		opened, err := table.Load(t.Context(), tables, name)
		other = tabletest.Wrap(t, tables, opened)
		return err == nil
	})
	// await calls meanwhile until the table has what was produced before.
	await := func(meanwhile func()) {
		want := maps.Clone(ends)
		workers[0].Until("the records in the table", func() bool {
			meanwhile()
			offsets, err := other.Offsets(t.Context(), table.Stream{Writer: "lake"})
			if states := workers[0].States("lake"); err != nil && !catalog.Temporary(err) || strings.Contains(states, "FAILED") {
				t.Fatalf("%v; the tasks are %s\n%s\n%s", err, states, workers[0].Output(), workers[1].Output())
			}
			return !slices.ContainsFunc(slices.Collect(maps.Keys(want)), func(p int32) bool { return offsets[topic].Next[p] < want[p] })
		})
	}

	var foreign []manifest.DataFile
	mostFiles := 0
	ownFiles := func() (count int) {
		manifests, err := other.Manifests(t.Context(), other.Metadata().Head(metadata.Main))
		for _, f := range manifests {
			count += f.LiveFiles()
		}
		if _, unknown := other.Refresh(t.Context()); err != nil || unknown != nil { // the snapshot has expired meanwhile
			return math.MaxInt
		}
		mostFiles = max(mostFiles, count-len(foreign))
		return count - len(foreign)
	}
	for range kills {
		await(produce)
		ownFiles()
		f := other.ForeignFile("", "another writer's row")
		f.Partition = nil
		other.ForeignCommit(nil, f)
		foreign = append(foreign, f)
		for range 1 + dice.IntN(20) { // so that kills fall anywhere in the commit interval
			produce()
			time.Sleep(time.Duration(dice.IntN(50)) * time.Millisecond)
		}
		victim := dice.IntN(len(workers))
		workers[victim].Kill()
		workers[victim] = start()
	}
	await(func() {})
	workers[0].Until("the merge of the small files", func() bool { return ownFiles() <= 20 })
	for _, w := range workers {
		w.Kill()
	}

	found := icebergtest.Open(t, warehouse, name)
	for _, f := range foreign {
		i := slices.IndexFunc(found.Files, func(listed manifest.DataFile) bool { return listed.Path == f.Path })
		if _, err := os.Stat(f.Path); i < 0 || err != nil {
			t.Fatalf("another writer's file is at position %d of the table: %v", i, err)
		}
		found.Files = slices.Delete(found.Files, i, i+1)
	}
	rows := found.Column("_kafka_partition")
	for i, offset := range found.Column("_kafka_offset") {
		rows[i] += "-" + offset
	}
	slices.Sort(rows)
	if slices.Sort(produced); !slices.Equal(rows, produced) {
		t.Errorf("the table has %d rows with %d different offsets, want %d", len(rows), len(slices.Compact(rows)), len(produced))
	}
	m := found.Metadata()
	t.Logf("%d kills, %d rows, %d commits; at most %d files, and %d at the end; %d snapshots are left", kills, len(rows), m.LastSequenceNumber,
		mostFiles, len(found.Files), len(m.Snapshots))
}
