package worker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/shellword"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// findingStore has the persistent findings of a connector. Like topic ids, they are stored in the topic of source offsets:
//
//	["__millrace.findings.SINK",{"cause":"truncated","table":"orders"}]    {"finding":"The table orders keeps…"}
//
// The field table has the subject of a loss, which may also be a topic. The value of an expected loss has "severity":"note".
type findingStore struct {
	connector string
	offsets   store.ConnectorOffsets
}

func (w *Worker) ledgerOf(connector string) findingStore {
	return findingStore{connector, w.offsets.Of("__millrace.findings." + connector)}
}

// maxFindings bounds a findingStore, because a transform can derive any number of topics from the data.
const maxFindings = 1000

// record returns when the losses are durable. It writes only what has changed.
func (l findingStore) record(ctx context.Context, losses []connect.Loss) error {
	changed, capacity := map[*connect.Partition]connect.Fields{}, maxFindings-len(l.offsets.Partitions())
	for _, loss := range losses {
		key := connect.Fields{"table": loss.Subject, "cause": loss.Cause}
		value, overflow := connect.Fields{"finding": loss.Text}, "overflow"
		if loss.Expected {
			value["severity"], overflow = "note", "overflow of notes"
		}
		if l.offsets.Load(key) == nil {
			capacity--
			if capacity < 0 {
				key = connect.Fields{"table": "others", "cause": overflow}
			}
		}
		if stored := l.offsets.Load(key); stored.Text("finding") != loss.Text || stored.Text("severity") != value.Text("severity") {
			changed[connect.NewPartition(key, nil)] = value
		}
	}
	if len(changed) == 0 {
		return nil
	}
	return l.offsets.Store(ctx, changed)
}

// storeLosses flushes the losses of a task until stop is called, and once more then. The first is stored within a second.
func (r *run) storeLosses(losses *task.Losses) (stop func()) {
	end := capture.Every(r.attemptCtx, time.Second, func(ctx context.Context) {
		if stored, _ := losses.Flush(ctx); stored { // a loss stays pending after an error
			_ = retry.Sleep(ctx, warningTraceInterval)
		}
	})
	return func() {
		end()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.attemptCtx), time.Second)
		defer cancel()
		if _, err := losses.Flush(ctx); err != nil {
			// Verdict: harmless.
			r.w.log.Warn("a stopping task (unit) could not store its report of skipped or lost records. `millrace doctor` may therefore "+
				"not show that loss; the task's earlier warnings in this log describe it",
				"connector", r.unit.Connector, "unit", r.unit.String(), "err", err)
		}
	}
}

// digests returns a hash of the findings about each subject that has some.
func (l findingStore) digests() map[string]string {
	all := map[string]string{}
	for _, e := range l.offsets.All() {
		table := e.Partition.Text("table")
		all[table] = fmt.Sprint(capture.HashName(all[table], e.Offset.Text("finding")))
	}
	return all
}

// onlyNotes reports whether all losses were expected.
func (l findingStore) onlyNotes() bool {
	for _, e := range l.offsets.All() {
		if e.Offset.Text("severity") != "note" {
			return false
		}
	}
	return true
}

// sentences returns the first findings, and the names of the tables of the others.
func (l findingStore) sentences() (all []string) {
	const maxDescribed = 20
	var others []string
	for _, e := range l.offsets.All() {
		if len(all) < maxDescribed {
			all = append(all, fmt.Sprintf("%s `millrace connect dismiss %s %s` clears this finding.",
				e.Offset.Text("finding"), shellword.Quote(l.connector), shellword.Quote(e.Partition.Text("table"))))
		} else {
			others = append(others, e.Partition.Text("table"))
		}
	}
	if others != nil {
		slices.Sort(others)
		all = append(all, fmt.Sprintf("Further findings are about these tables or topics: %.4000s.", strings.Join(slices.Compact(others), ", ")))
	}
	return all
}

// dismiss removes the findings about some subjects, or all without any, and returns their number.
func (l findingStore) dismiss(ctx context.Context, subjects ...string) (int, error) {
	removed := map[*connect.Partition]connect.Fields{}
	for _, key := range l.offsets.Partitions() {
		if len(subjects) == 0 || slices.Contains(subjects, key.Text("table")) {
			removed[connect.NewPartition(key, nil)] = nil
		}
	}
	if len(removed) == 0 {
		return 0, nil
	}
	return len(removed), l.offsets.Store(ctx, removed)
}
