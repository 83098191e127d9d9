package backup

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/admin/erasure"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// erasureLog collects the tombstones of `topic erase` that the writer copies. They are stored before the point that has them.
//
// A tombstone outlives the values of its key at the source, so each copy that has such a value also gets the tombstone. The writer
// stores the erasure again for each copy. An erasure is therefore never older than the packs with its values, and expires after them.
type erasureLog struct {
	// known has the erasures that are stored or pending. Without it: 1. a key is erased, 2. the topic is restored under another name,
	// 3. the key gets a new value in that topic, which is then deleted, 4. a renewal reads the tombstone again, and erases that value.
	known   map[format.Tombstone]format.Erasure
	pending []format.Erasure
	checked time.Time // when known was read from the store
}

var erasureHeader = []byte(erasure.Header)

// mayHaveErasures avoids decoding most batches. `topic erase` does not compress its tombstones, so they are also found in a topic that
// was compacted only for a moment.
func mayHaveErasures(t *topic, h *record.Header, batch record.Batch) bool {
	switch {
	case h.Magic < 2 || h.Control() || h.Count == 0:
		return false
	case batch.Codec() == record.CodecNone:
		return bytes.Contains(batch, erasureHeader)
	}
	return t.compacted()
}

// noteErasures adds the marked tombstones of a batch to the log.
func (w *writer) noteErasures(p *partition, h *record.Header, batch record.Batch) {
	if !mayHaveErasures(p.topic, h, batch) {
		return
	}
	id := p.topic.id
	for r, err := range batch.Records(&w.decompressor) {
		if err != nil { // `topic erase` writes no such batch, and the backup copies it as it is
			return
		}
		i := slices.IndexFunc(r.Headers, func(h record.RecordHeader) bool { return bytes.Equal(h.Key, erasureHeader) })
		if i < 0 || r.Key == nil || r.Value != nil {
			continue
		}
		tombstone := format.Tombstone{Topic: id, Partition: p.index, Offset: r.Offset, Key: format.HashKey(id, r.Key)}
		e, known := w.erasures.known[tombstone]
		if !known {
			e.Tombstone = tombstone
			if string(r.Headers[i].Value) == id.String() {
				e.Point, e.Living = w.number, w.relativesOf(id)
			}
		}
		w.erasures.add(e)
	}
}

func (l *erasureLog) add(e format.Erasure) {
	if l.known == nil {
		l.known = map[format.Tombstone]format.Erasure{}
	}
	l.known[e.Tombstone], l.pending = e, append(l.pending, e)
}

// relativesOf returns the other topics that have the same original as a topic.
func (w *writer) relativesOf(id kafka.TopicID) (ids []kafka.TopicID) {
	for _, t := range w.topics {
		if t.id != id && copyrules.Related(t.id, id) {
			ids = append(ids, t.id)
		}
	}
	slices.SortFunc(ids, func(a, b kafka.TopicID) int { return bytes.Compare(a[:], b[:]) })
	return ids
}

// loadErasures reads the stored erasures. Those that only one twin still has become pending again.
func (w *writer) loadErasures(ctx context.Context) error {
	var all []format.StoredErasures
	err := w.insist(ctx, func() (err error) {
		all, err = format.ReadErasures(ctx, store.WithRetries(w.Store))
		return err
	})
	if err != nil {
		return fmt.Errorf("read the backup's erasures: %w", err)
	}
	l := erasureLog{known: map[format.Tombstone]format.Erasure{}, checked: w.now()}
	for _, e := range w.erasures.pending {
		l.add(e)
	}
	for _, stored := range slices.Backward(all) { // an erasure expires with its newest object
		pending := len(l.pending)
		for _, e := range stored.Erasures {
			if _, newer := l.known[e.Tombstone]; !newer && stored.Loss != nil {
				l.add(e)
			}
			l.known[e.Tombstone] = e
		}
		if len(l.pending) > pending {
			w.repaired(stored.Loss, "its erasures are written again")
		}
	}
	w.erasures = l
	return nil
}

// writeErasures stores the pending erasures for the next point. Once in upkeepInterval it checks the stored ones.
func (w *writer) writeErasures(ctx context.Context) error {
	if len(w.erasures.known) > 0 && w.now().Sub(w.erasures.checked).Abs() >= upkeepInterval {
		if err := w.loadErasures(ctx); err != nil {
			return err
		}
	}
	for some := range slices.Chunk(w.erasures.pending, format.ErasuresPerObject) {
		content, keys := format.EncodeErasures(w.number, some)
		for _, key := range keys {
			if _, err := w.put(ctx, key, content); err != nil {
				return err
			}
		}
	}
	w.erasures.pending = nil
	return nil
}

// checkErasures reports the damaged objects with erasures.
func (v *verifier) checkErasures(ctx context.Context) error {
	all, err := format.ReadErasures(ctx, v.Store)
	for _, stored := range all {
		if stored.Loss != nil {
			f := Fault{Problem: stored.Loss.Error(), topics: &topicSet{table: v.topics}, ofErasures: len(stored.Erasures) == 0}
			v.result.Faults, v.result.ErasuresLost = append(v.result.Faults, f), v.result.ErasuresLost || f.ofErasures
		}
	}
	return err
}
