package sim

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// compacted is the configuration of every log of this world. Tombstones and transaction markers expire soon, so that this happens within a run.
func compacted() commitlog.Config {
	c := commitlog.DefaultConfig()
	c.Compact, c.Delete = true, false
	c.SegmentBytes = 4 << 10
	c.TombstoneRetention = (5 * time.Second).Milliseconds()
	return c
}

// pass lets the cleaner make a pass over a log, with space for a few keys.
func (w *txnWorld) pass(log *commitlog.Log, firstDirty, limit int64) int64 {
	budget := int64(1 + w.roll(200))
	done, err := log.Clean(context.Background(), commitlog.CleanOptions{
		FirstDirty: firstDirty, Limit: limit, Now: w.clock(),
		Keys: func(maximum int64) *commitlog.KeyMap { return commitlog.NewKeyMap(1<<14, 1, min(maximum, budget)) },
	})
	w.must("compact", err)
	return done.FirstDirty
}

// clean compacts a partition while applications write to it. A reader of committed records must find the same last record for each key.
func (w *txnWorld) clean(p *part) {
	if w.chance(0.5) {
		w.must("roll", p.log.Roll(w.clock()))
	}
	w.flush(p)
	stable := w.lastStable(p.log)
	limit := stable
	if w.bug == CompactsUndecided {
		limit = p.log.EndOffset()
	}
	before := w.table(p, stable)
	p.firstDirty = w.pass(p.log, p.firstDirty, limit)
	w.logf("%s is compacted up to %d of %d", p, p.firstDirty, p.log.EndOffset())
	w.report.Compactions++
	if after := w.table(p, stable); !maps.Equal(before, after) {
		w.fail("compaction keeps the last committed record of each key", "%s had %v, and has %v", p, before, after)
	}
}

// table is the last committed value of each key below an offset.
func (w *txnWorld) table(p *part, end int64) map[string]string {
	last := map[string]string{}
	w.read(p, end, func(r record.Record) { last[string(r.Key)] = fmt.Sprintf("%s at %d", r.Value, r.Offset) })
	return last
}

// cleanState compacts the log of a coordinator before it is loaded, as the cleaner would have done.
func (w *txnWorld) cleanState(l *txnLog) {
	disk := vfs.NewMem()
	w.must("make the directory", disk.MkdirAll("data", 0o755))
	log, err := commitlog.Create(commitlog.Options{Dir: "data/" + l.topic, Partition: kafka.TopicPartition{Topic: l.topic, Partition: l.index}, TopicID: l.id,
		Config: compacted(), StartOffset: -1, Handles: segment.NewHandles(disk, 16)})
	w.must("create the log", err)
	if err != nil {
		return
	}
	for _, b := range l.log.Batches {
		_, err := log.AppendFollower(bytes.Clone(b), w.clock())
		w.must("append", err)
	}
	w.must("roll", log.Roll(w.clock()))
	f, _ := log.BeginFlush()
	err = f.Sync()
	log.EndFlush(f, err)
	w.must("flush", err)
	firstDirty := int64(0)
	for range 1 + w.roll(3) {
		firstDirty = w.pass(log, firstDirty, w.lastStable(log))
	}
	left := []record.Batch{}
	w.batches(log, log.EndOffset(), func(b record.Batch) { left = append(left, b) })
	w.logf("of %d batches of %s-%d the cleaner leaves %d", len(l.log.Batches), l.topic, l.index, len(left))
	w.report.Compactions++
	l.log.Batches = left
}

// batches goes over the batches of a log below an offset.
func (w *txnWorld) batches(log *commitlog.Log, end int64, each func(record.Batch)) {
	for offset := int64(0); offset < end; {
		s, err := log.Read(offset, 1<<20, end, true)
		w.must("read", err)
		if err != nil || s.Range == nil {
			return
		}
		left := make([]byte, s.Range.Len())
		_, err = s.Range.ReadAt(left, 0)
		s.Range.Release()
		w.must("read", err)
		for len(left) > 0 {
			var b record.Batch
			if b, left, err = record.Next(left); err != nil {
				w.must("read", err)
				return
			}
			offset = b.NextOffset()
			each(b)
		}
	}
}

// lastStable returns the last stable offset of a log whose records are all committed.
func (w *txnWorld) lastStable(log *commitlog.Log) int64 {
	stable, err := log.LastStable(log.EndOffset())
	if err != nil {
		w.fail("a log knows its last stable offset", "%s: %v", log.Partition(), err)
	}
	return stable
}
