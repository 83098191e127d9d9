package links

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

// entry is a record as far as a comparison needs it.
type entry struct {
	side        side
	offset      int64
	epoch       int32
	producer    int64 // of a transaction; else record.NoProducerID
	key, sum    uint64
	timestampMs int64

	tombstone, control, abort bool
}

// entries reads the records of a cursor.
type entries struct {
	*cursor
	seed  maphash.Seed
	all   []entry // of the current batch
	taken int
}

// peek returns the next record, and nil at the end.
func (e *entries) peek(ctx context.Context) (*entry, error) {
	for e.taken == len(e.all) {
		b, err := e.batch(ctx)
		if b == nil {
			return nil, err
		}
		if err := e.decode(b); err != nil {
			return nil, &damage{e.side, b.BaseOffset(), err}
		}
	}
	return &e.all[e.taken], nil
}

func (e *entries) decode(b record.Batch) error {
	e.all, e.taken = e.all[:0], 0
	if err := b.CheckCRC(); err != nil {
		return err
	}
	of := entry{side: e.side, epoch: b.LeaderEpoch(), producer: record.NoProducerID, control: b.Control()}
	if b.Transactional() {
		of.producer = b.ProducerID()
	}
	if of.control {
		marker, is, err := b.Marker(e.converter)
		if err != nil {
			return err
		}
		of.abort = is && !marker.Commit
	}
	var h maphash.Hash
	h.SetSeed(e.seed)
	field := func(bytes []byte) {
		maphash.WriteComparable(&h, len(bytes))
		maphash.WriteComparable(&h, bytes == nil)
		h.Write(bytes)
	}
	for r, err := range b.Records(e.converter) {
		if err != nil {
			return err
		}
		h.Reset()
		field(r.Key)
		of.offset, of.key, of.tombstone = r.Offset, h.Sum64(), r.Value == nil || r.Key == nil // compaction drops records without keys, too
		field(r.Value)
		for _, header := range r.Headers {
			field(header.Key)
			field(header.Value)
		}
		maphash.WriteComparable(&h, r.Timestamp)
		of.sum, of.timestampMs = h.Sum64(), r.Timestamp
		e.all = append(e.all, of)
	}
	return nil
}

// unexplained has the records that one side lacks, until the log shows that compaction may have removed them there: a later record has
// their key, or their transaction is aborted.
type unexplained struct {
	byKey      map[uint64]entry
	byProducer map[int64][]entry // those of transactions that are open
}

func (u *unexplained) add(e *entry) {
	if e.control || e.tombstone {
		return
	}
	if u.byKey[e.key] = *e; e.producer != record.NoProducerID {
		u.byProducer[e.producer] = append(u.byProducer[e.producer], *e)
	}
}

// see takes in a later record of either side.
func (u *unexplained) see(e *entry) {
	if !e.control {
		delete(u.byKey, e.key)
		return
	}
	for _, was := range u.byProducer[e.producer] {
		if e.abort && u.byKey[was.key] == was {
			delete(u.byKey, was.key)
		}
	}
	delete(u.byProducer, e.producer)
}

// compareRecords is for logs whose batches may differ: compacted ones, and those whose source has messages of an old format.
func (c *comparison) compareRecords(ctx context.Context) (err error) {
	seed := maphash.MakeSeed()
	var sides [2]*entries
	for s, cursor := range c.cursors {
		cursor.converter = new(record.Decompressor)
		sides[s] = &entries{cursor: cursor, seed: seed}
	}
	u := &unexplained{make(map[uint64]entry), make(map[int64][]entry)}
	for {
		var at [2]*entry
		for s := range sides {
			if at[s], err = sides[s].peek(ctx); err != nil {
				return err
			}
		}
		first := at[here]
		if first == nil || at[there] != nil && at[there].offset < first.offset {
			first = at[there]
		}
		both := at[here] != nil && at[there] != nil && at[here].offset == at[there].offset
		if first != nil && first.side == here && c.promoted && first.epoch >= promotedEpoch && epochIsOurs(first, at[there]) {
			c.endAt(first.offset)
			c.parted = true
		}
		if first == nil || first.offset >= c.end() {
			return c.explain(ctx, sides, u)
		}
		u.see(first)
		sides[first.side].taken++
		switch {
		case both:
			sides[there].taken++
			c.compareRecord(at[here], at[there])
		case first.offset < c.start():
		case c.compacted:
			u.add(first)
		default:
			c.differ(first.offset, first.offset, only(first.side))
		}
	}
}

// epochIsOurs reports whether the source goes on in another leader epoch than a record here. If it goes on in the same one, or in a later
// one, it may have had the record before it was compacted.
func epochIsOurs(ours, theirs *entry) bool {
	return theirs == nil || theirs.epoch < ours.epoch || theirs.offset == ours.offset && theirs.epoch != ours.epoch
}

func (c *comparison) compareRecord(ours, theirs *entry) {
	switch {
	case ours.sum != theirs.sum:
		c.differ(ours.offset, ours.offset, otherRecords)
	case ours.epoch != theirs.epoch && theirs.epoch != record.NoLeaderEpoch:
		c.differ(ours.offset, ours.offset, epochs(ours.epoch, theirs.epoch))
	case !ours.control:
		c.records++
	}
}

// explain reads on to the present ends of both logs, where the reason for a missing record may be. What is left then is a difference.
// It does so several times, because a cleaner may remove that reason meanwhile, for a record that is newer still.
func (c *comparison) explain(ctx context.Context, sides [2]*entries, u *unexplained) error {
	end := c.end()
	const passes = 4
	for _, s := range slices.Repeat(sides[:], passes) {
		if len(u.byKey) == 0 {
			break
		}
		now, err := s.log.ranges(ctx)
		if err != nil {
			return err
		}
		if int(c.partition) >= len(now) {
			return fmt.Errorf("partition %d %s is gone", c.partition, s.side)
		}
		for s.end = now[c.partition].To; len(u.byKey) > 0; s.taken++ {
			e, err := s.peek(ctx)
			if err != nil {
				return err
			}
			if e == nil || e.offset >= s.end {
				break
			}
			u.see(e)
		}
	}
	c.endAt(end)
	for _, e := range slices.SortedFunc(maps.Values(u.byKey), func(a, b entry) int { return cmp.Compare(a.offset, b.offset) }) {
		if e.offset >= c.start() {
			c.differ(e.offset, e.offset, only(e.side)+", and no later ones have their keys")
		}
	}
	return nil
}
