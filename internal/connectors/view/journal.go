package view

import (
	"context"
	"maps"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/connectors/view/state"
)

// A transaction that may be divided has at most so many records, and stops adding them at so many bytes. It then commits well within its timeout.
var transactionRecords, transactionBytes = 50_000, 16 << 20

// journal writes the transactions of a shard. Each ends with a checkpoint.
type journal struct {
	*writer
	last state.Checkpoint // the last that was committed, with the positions in the output that the start has accepted
}

// transaction is what a step writes.
type transaction struct {
	entries []state.Record
	changes []change
	copies  []*kgo.Record // for the view's topic, in place of changes
	others  []*kgo.Record // for the topic of rejects
	// place sets the partition and the timestamp of the record of a change. It is nil unless the view appends.
	place func(index int, r *kgo.Record)
}

// commit writes a step, and then its checkpoint. Two parts of a large step go ahead in transactions of their own, which repeat the old
// checkpoint: the entries of a new generation, which do not count yet, and the rows of a keyed view, which a start compares with the state.
func (j *journal) commit(ctx context.Context, next state.Checkpoint, t transaction) error {
	for next.Generation != j.last.Generation {
		n := portion(t.entries, func(r state.Record) int { return len(r.Key) + len(r.Value) })
		if n == len(t.entries) {
			break
		}
		if err := j.write(ctx, j.last, transaction{entries: t.entries[:n]}); err != nil {
			return err
		}
		t.entries = t.entries[n:]
	}
	for t.place == nil {
		n := portion(t.changes, func(c change) int { return len(c.key) + len(c.value) })
		if n == len(t.changes) {
			break
		}
		unfinished := j.last
		unfinished.Unfinished = true
		if err := j.write(ctx, unfinished, transaction{changes: t.changes[:n]}); err != nil {
			return err
		}
		t.changes = t.changes[n:]
	}
	return j.write(ctx, next, t)
}

// remove writes the tombstones of entries that do not count.
func (j *journal) remove(ctx context.Context, tombstones []state.Record) error {
	for len(tombstones) > 0 {
		n := portion(tombstones, func(r state.Record) int { return len(r.Key) })
		if err := j.write(ctx, j.last, transaction{entries: tombstones[:n]}); err != nil {
			return err
		}
		tombstones = tombstones[n:]
	}
	return nil
}

// portion returns how many items fit into one transaction.
func portion[T any](items []T, size func(T) int) (n int) {
	for bytes := 0; n < min(len(items), transactionRecords) && bytes < transactionBytes; n++ {
		bytes += size(items[n])
	}
	return n
}

// write commits one transaction. It completes the checkpoint with the step and the positions in the output.
func (j *journal) write(ctx context.Context, c state.Checkpoint, t transaction) error {
	ctx, cancel := context.WithTimeout(ctx, j.Timeout)
	defer cancel()
	c.Step, c.Output = j.last.Step+1, j.last.Output
	step := kgo.RecordHeader{Key: stepHeader, Value: stepText(j.number, c.Step)}
	if err := j.begin(); err != nil {
		return err
	}
	for i, row := range t.changes {
		r, err := j.encode(ctx, row)
		if err != nil {
			return err
		}
		if r.Headers = append(r.Headers, step); t.place != nil {
			t.place(i, r)
		}
		j.send(ctx, r)
	}
	for _, r := range t.copies {
		r.Headers = append(r.Headers, step)
		j.send(ctx, r)
	}
	for _, r := range t.others {
		j.send(ctx, r)
	}
	for _, entry := range t.entries {
		j.sendState(ctx, entry)
	}
	if len(t.changes)+len(t.copies) > 0 {
		written, err := j.flush(ctx)
		if err != nil {
			return err
		}
		c.Output.Partitions = maps.Clone(c.Output.Partitions)
		for partition, r := range written.last {
			c.Output.Partitions[partition] = state.Position{First: c.Output.Partitions[partition].First, Next: r.Offset + 1,
				Last: r.Offset, Hash: hashOutput(r)}
		}
	}
	checkpoint, err := c.Record()
	if err != nil {
		return err
	}
	j.sendState(ctx, checkpoint)
	if err := j.writer.commit(ctx); err != nil {
		return err
	}
	j.last = c
	return nil
}

func (j *journal) sendState(ctx context.Context, r state.Record) {
	j.send(ctx, &kgo.Record{Topic: j.StateTopic(), Partition: int32(j.number), Key: r.Key, Value: r.Value})
}

func hashOutput(r *kgo.Record) uint64 {
	_, step, _ := stepOf(r)
	return state.HashRecord(r.Key, r.Value, step)
}
