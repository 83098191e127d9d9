package check

import (
	"slices"
	"time"
)

// block summarizes the records in the offset range [from, to).
type block struct {
	from, to  int64
	oldest    time.Time // when the first record was sent
	count     int64
	digest    uint64 // of offsets and sequences, which determine the bytes
	confirmed bool   // by a Reread
}

func (b *block) add(offset, sequence int64, sent time.Time) {
	if b.count == 0 {
		b.oldest = sent
	}
	b.to = offset + 1
	b.count++
	b.digest += hash(uint64(offset), uint64(sequence))
}

// Seal closes the open block of each log, so that a Reread covers it, and drops the expired blocks. Those that no Reread has
// confirmed count as unchecked, because the outage that prevented the second read may also have lost them.
func (l *Ledger) Seal(now time.Time) {
	for log := range l.logs {
		s := &l.logs[log]
		if s.open.count > 0 {
			s.blocks = append(s.blocks, s.open)
			s.open = block{from: s.open.to}
		}
		expired := func(b block) bool { return l.expired(now, b.oldest) }
		for _, b := range s.blocks {
			if expired(b) && !b.confirmed {
				l.Counts.Unchecked += b.count
			}
		}
		s.blocks = slices.DeleteFunc(s.blocks, expired)
	}
}

// Reread compares a second read of a log with the first. The caller passes the committed records from From up to To to Read, and then
// calls Finish. It may abandon a Reread at any time.
type Reread struct {
	From, To int64

	ledger    *Ledger
	log       int32
	want, got []block
}

// Reread begins a second read of a log's sealed blocks.
func (l *Ledger) Reread(log int32) *Reread {
	want := slices.Clone(l.logs[log].blocks)
	r := &Reread{ledger: l, log: log, want: want, got: make([]block, len(want))}
	if len(want) > 0 {
		r.From, r.To = want[0].from, want[len(want)-1].to
	}
	return r
}

// Read checks a record.
func (r *Reread) Read(now time.Time, record Record) {
	i := slices.IndexFunc(r.want, func(b block) bool { return b.from <= record.Offset && record.Offset < b.to })
	if i < 0 {
		return
	}
	if sequence, intact := r.ledger.identify(now, record); intact {
		r.got[i].add(record.Offset, sequence, now)
	}
}

// Finish reports the blocks that differ, and excludes them from later reads.
func (r *Reread) Finish(now time.Time) {
	l, s := r.ledger, &r.ledger.logs[r.log]
	for i, want := range r.want {
		switch got := r.got[i]; {
		case got.count == want.count && got.digest == want.digest:
			l.Counts.Reread += got.count
			if at := slices.Index(s.blocks, want); at >= 0 {
				s.blocks[at].confirmed = true
			}
			continue
		case got.count >= want.count:
			l.violate(now, Changed, r.log, "offsets %d to %d have other records than at their first read", want.from, want.to-1)
		case !l.expired(now, want.oldest):
			l.violate(now, Lost, r.log, "offsets %d to %d had %d records, and now have %d", want.from, want.to-1, want.count, got.count)
		case !want.confirmed:
			l.Counts.Unchecked += want.count
		}
		s.blocks = slices.DeleteFunc(s.blocks, func(b block) bool { return b == want })
	}
}
