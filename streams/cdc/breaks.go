package cdc

import (
	"encoding/json"
	"log/slog"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/values/completeness"
	"github.com/millrace-io/millrace/streams"
)

// breaks follows the breaks of a table in one partition of its topic.
type breaks[K any] struct {
	check *completeness.Check
	task  *streams.Task
	rows  layout

	header   string   // of the last event that had one
	floor    int64    // the last one that was forwarded
	problems []string // that are logged
}

func newBreaks[K any](topic string, t *streams.Task, rows layout) *breaks[K] {
	return &breaks[K]{check: completeness.NewCheck(topic), task: t, rows: rows}
}

// forward passes on a change with its epoch. If the change is the first to show the end of a snapshot after a removal, a change for all
// partitions of the repartition topic follows it.
func (b *breaks[K]) forward(c streams.Record[K, change], headers []streams.Header, forward func(streams.Record[K, change]) error) error {
	header := strings.Join(namesIn(headers, completeness.Header), ",")
	if header == "" {
		return forward(c)
	}
	from := b.task.Source()
	if epoch, known := b.check.Record(from.Partition, from.Offset, header); known {
		c.Value.Epoch = &epoch
	}
	if header != b.header {
		b.header = header
		b.report()
	}
	if err := forward(c); err != nil || b.check.Floor() <= b.floor {
		return err
	}
	b.floor = b.check.Floor()
	end := change{Op: opFloor, Floor: b.floor, Offset: c.Value.Offset, Time: c.Value.Time, Stamp: stamp{Partition: from.Partition}}
	return forward(streams.Record[K, change]{NoKey: true, Value: end, Time: c.Time})
}

func (b *breaks[K]) report() {
	problems := b.check.Problems(func(column string) bool {
		return slices.ContainsFunc(b.rows.fields, func(f field) bool { return f.column == column })
	})
	for _, problem := range problems {
		if !slices.Contains(b.problems, problem) {
			// Verdict: exception: The snapshot that completes the table comes through the same partitions, so a task that stops never gets it.
			slog.Warn("a captured table is incomplete", "reason", problem)
		}
	}
	b.problems = problems
}

// isGone reports whether the row of an event was missing in a later snapshot. The connector's clock decides about an event without an epoch.
func (a *applier[K, V]) isGone(epoch *int64, s stamp) bool {
	if epoch == nil {
		epoch = new(s.Written / 1000)
	}
	return a.table.Epoch != nil && *epoch < *a.table.Epoch
}

// raiseFloor deletes the task's rows that a snapshot has lacked.
func (a *applier[K, V]) raiseFloor(c *change) error {
	if a.table.Epoch != nil && c.Floor <= *a.table.Epoch {
		return nil
	}
	a.table.Epoch = &c.Floor
	if err := a.deleted.Put(tableKey, a.table); err != nil {
		return err
	}
	return each(a.live, func(id string, e entry) error {
		var key K
		if err := json.Unmarshal([]byte(id), &key); err != nil || !a.isGone(e.Epoch, e.Stamp) {
			return err
		}
		return a.forget(key, id, c.Time)
	})
}
