package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/rowdiff"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

// gapStore has the last gap in each partition of a sink that keeps copies. It is stored with the source offsets, where sources find it:
//
//	["__millrace.gaps.SINK",{"partition":0,"topic":"orders"}]    {"late":0,"start":4711,"unread":1798797637779}
//
// start is the offset at which the sink has continued. The other fields are those of capture.Gap.
type gapStore struct{ offsets store.ConnectorOffsets }

func (w *Worker) gapsOf(sink string) gapStore {
	return gapStore{w.offsets.Of("__millrace.gaps." + sink)}
}

// record implements task.Sink.Gap. A sink finds the same gap at each start until it has committed an offset.
func (g gapStore) record(ctx context.Context, tp connect.TopicPartition, start int64, unread bool) error {
	key, field := connect.Fields{"topic": tp.Topic, "partition": int64(tp.Partition)}, "late"
	if unread {
		field = "unread"
	}
	stored := g.offsets.Load(key)
	if stored.Int("start") == start && stored.Int(field) != 0 {
		return nil
	}
	value := connect.Fields{"start": start, "late": stored.Int("late"), "unread": stored.Int("unread")}
	value[field] = time.Now().UnixMilli()
	return g.offsets.Store(ctx, map[*connect.Partition]connect.Fields{connect.NewPartition(key, nil): value})
}

func (g gapStore) byTopic() map[string]capture.Gap {
	all := map[string]capture.Gap{}
	for _, e := range g.offsets.All() {
		topic := e.Partition.Text("topic")
		all[topic] = capture.Gap{Late: max(all[topic].Late, e.Offset.Int("late")), Unread: max(all[topic].Unread, e.Offset.Int("unread"))}
	}
	return all
}

// pausedTopics implements task.Sink.PausedTopics.
func (l findingStore) pausedTopics() (topics []string) {
	for _, key := range l.offsets.Partitions() {
		if cause := key.Text("cause"); cause == capture.PausedForSnapshot || cause == capture.PausedForRows {
			topics = append(topics, key.Text("table"))
		}
	}
	return topics
}

// Copies includes paused and stopped connectors, because they read the records later.
func (c sourceCluster) Copies() (all []capture.Copy) {
	w := c.run.w
	stored := (&api{w}).storedProps()
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		props := stored[name]
		if props["consumer.override.bootstrap.servers"] != c.props["producer.override.bootstrap.servers"] {
			continue
		}
		if view.Is(props) {
			tables := sync.OnceValue(func() []string { return view.CompleteTables(props) })
			all = append(all, capture.Copy{Connector: name, View: true, Reads: func(topic string) bool { return slices.Contains(tables(), topic) }})
			continue
		}
		class, err := w.plugins.Connector(props["connector.class"])
		if err != nil {
			continue
		}
		if keeping := jdbc.KeepingOf(class.Class(), props); keeping.Upserts {
			findings := map[capture.FindingID]bool{}
			for _, key := range w.ledgerOf(name).offsets.Partitions() {
				findings[capture.FindingID{Topic: key.Text("table"), Cause: key.Text("cause")}] = true
			}
			all = append(all, capture.Copy{Connector: name, Reads: verifyKafka{sinkProps: props}.Consumes, Deletes: keeping.Deletes,
				Truncates: keeping.Truncates, Exclusive: keeping.Exclusive, Gaps: w.gapsOf(name).byTopic(), Findings: findings})
		}
	}
	return all
}

func (c sourceCluster) Raise(ctx context.Context, sink string, loss connect.Loss) error {
	err := c.run.w.baselinesOf(sink, nil).forget(ctx, func(_ string, stored connect.Fields) bool {
		return loss.Cause == capture.PausedForRows && stored.Text("topic") == loss.Subject
	})
	if err != nil {
		return err
	}
	return c.run.w.ledgerOf(sink).record(ctx, []connect.Loss{loss})
}

func (c sourceCluster) Clear(ctx context.Context, sink string, id capture.FindingID) error {
	key := connect.NewPartition(connect.Fields{"table": id.Topic, "cause": id.Cause}, nil)
	return c.run.w.ledgerOf(sink).offsets.Store(ctx, map[*connect.Partition]connect.Fields{key: nil})
}

const (
	// An automatic comparison reads so many rows at once, and at most so many each second.
	comparedChunkRows, comparedRowsPerSecond = 1000, 20_000
	// catchUpTimeout is how long it waits for a sink. The source's other comparisons wait meanwhile.
	catchUpTimeout = time.Minute
)

// Compare runs the steps of `millrace capture verify`, once the sink has written all that precedes the call.
func (c sourceCluster) Compare(ctx context.Context, sink, table string, w completeness.Writer) (found capture.Comparison, _ error) {
	a, source := &api{c.run.w}, c.run.unit.Connector
	send := func(ctx context.Context, step rowdiff.Request) (rowdiff.Response, error) {
		step.Sink = sink
		return redactingWorker{a}.CompareRows(ctx, source, step)
	}
	began := time.Now().UnixMilli()
	class, props, err := a.class(sink)
	if err != nil {
		return found, err
	}
	if class.Class() != jdbc.DebeziumSink.Class {
		return capture.Comparison{Refusal: "only the tables of " + jdbc.DebeziumSink.Class + " can"}, nil
	}
	plan, err := send(ctx, rowdiff.Request{Step: rowdiff.Plan, Table: regexp.QuoteMeta(table)})
	if err != nil || len(plan.Tables) != 1 { // the table is no longer captured or consumed
		return found, err
	}
	t := plan.Tables[0]
	if t.Refusal != "" {
		if t.KeepsExtra == "" {
			found.Refusal = strings.TrimSuffix(t.Refusal, ".")
		}
		return found, nil
	}
	if err := awaitSink(ctx, send, table); err != nil {
		return found, err
	}
	comparison := rowdiff.Comparison{Table: t, Send: send, Progress: func(string) {}, ChunkRows: comparedChunkRows,
		RowsPerSecond: comparedRowsPerSecond, Wait: catchUpTimeout}
	result, err := comparison.Run(ctx)
	if err == nil && result.SinkFailed {
		err = errSinkStands
	}
	var extra []rowdiff.Difference
	for _, d := range result.Differences {
		switch d.Kind {
		case rowdiff.Extra:
			extra = append(extra, d)
		case rowdiff.Missing:
			found.Missing++
		}
	}
	const maxSample = 100
	sample := slices.Clone(extra[:min(len(extra), maxSample)])
	found.Extra = len(extra)
	found.Remain = func(ctx context.Context) (bool, error) {
		checked, err := send(ctx, rowdiff.Request{Step: rowdiff.Check, Table: table, Suspects: sample})
		return len(checked.Differences) > 0, err
	}
	if err != nil || t.KeepsExtra != "" || !jdbc.KeepingOf(class.Class(), props).Exclusive {
		return found, err
	}
	baselines := a.baselinesOf(sink, props)
	if len(extra) == 0 && result.Undecided == 0 && !result.Incomplete {
		return found, baselines.store(ctx, t.Target, t.Topic, capture.Baseline{Writer: w, Since: began, Recorded: began})
	}
	found.Baseline, found.Partial = baselines.load(t.Target), result.Incomplete
	baseline := found.Baseline
	found.Prune = func(ctx context.Context) (int, error) {
		if _, props, err := a.class(sink); err != nil || a.baselinesOf(sink, props).load(t.Target) != baseline {
			return 0, err
		}
		pruned := rowdiff.Result{Differences: extra}
		err := comparison.Correct(ctx, &pruned)
		return pruned.Repaired, err
	}
	return found, err
}

var errSinkStands = errors.New("the sink has failed, or has paused the table")

func awaitSink(ctx context.Context, send func(context.Context, rowdiff.Request) (rowdiff.Response, error), table string) (err error) {
	var awaited rowdiff.Response
	deadline := time.Now().Add(catchUpTimeout)
	for pauses := retry.Between(100*time.Millisecond, 2*time.Second); ; pauses.Wait(ctx) {
		awaited, err = send(ctx, rowdiff.Request{Step: rowdiff.Await, Table: table, Barrier: awaited.Barrier})
		switch {
		case err != nil || awaited.Barrier.Passed:
			return err
		case awaited.Barrier.SinkFailed:
			return errSinkStands
		case time.Now().After(deadline):
			return fmt.Errorf("the pipeline %w", rowdiff.ErrLag)
		}
	}
}
