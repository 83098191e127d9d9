package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

// Defect is the first thing that an audit finds wrong. Text completes a sentence that begins with "object storage".
type Defect struct {
	Offset int64
	Text   string
}

// Audit says how to check what readers rely on.
type Audit struct {
	// Local describes the leader's log.
	Local func() (Local, error)
	// Deleted is the offset below which nothing counts, although the partition's start may be lower.
	Deleted int64
	// Compacted says that the topic was compacted before it was tiered, so the replica that made a copy may have had fewer batches.
	Compacted bool
	// Read makes the audit read all segments, not only those with a known defect. Wait is called for each batch, and may end the audit with an
	// error.
	Read bool
	Wait func(ctx context.Context, bytes int) error
}

// Audit compares the segments that readers use (the row) with a fresh listing, the indexes, and the local log. It bypasses the cache, and writes
// nothing. Objects that no reader needs are no defect. After a defect the leader lists its objects again soon.
func (p *Partition) Audit(ctx context.Context, a Audit) (*Defect, error) {
	v := p.view.Load()
	if v == nil {
		return nil, errNotLoaded
	}
	local, err := a.Local() // after the view, so that it reaches as far
	if err != nil {
		return nil, err
	}
	sizes := map[string]int64{}
	err = p.t.options.Store.List(ctx, p.dir, func(o Object) error {
		sizes[o.Key] = o.Size
		return nil
	})
	if err != nil {
		return nil, err
	}
	var first *Defect
	for _, h := range v.holes() {
		if h.To > a.Deleted && first == nil {
			first = &Defect{h.From, fmt.Sprintf("lacks the offsets %d to %d", h.From, h.To-1)}
		}
	}
	for _, in := range from(v.row, a.Deleted) {
		if first != nil && first.Offset < in.from {
			break
		}
		defect, err := p.auditPiece(ctx, in, sizes, local, &a)
		if err != nil {
			return nil, err
		}
		// Retention may have deleted the segment meanwhile.
		if defect != nil && slices.ContainsFunc(p.view.Load().row, func(now piece) bool { return now.same(in.segment) }) {
			p.defects.suspect.Store(true)
			return defect, nil
		}
	}
	return first, nil
}

func (p *Partition) auditPiece(ctx context.Context, in piece, sizes map[string]int64, local Local, a *Audit) (*Defect, error) {
	defect := func(offset int64, format string, args ...any) (*Defect, error) {
		return &Defect{offset, fmt.Sprintf(format, args...)}, nil
	}
	log, indexKey := in.key(logSuffix), in.key(indexSuffix)
	for _, key := range []string{log, indexKey} {
		if _, listed := sizes[key]; !listed {
			return defect(in.from, "lacks the object %s", key)
		}
	}
	if sizes[indexKey] != in.indexSize {
		return defect(in.from, "has %d bytes in %s, which had %d", sizes[indexKey], indexKey, in.indexSize)
	}
	var x *index
	text, err := p.t.options.Store.Get(ctx, indexKey, 0, in.indexSize)
	if err == nil {
		x, err = parseIndex(text)
	}
	switch {
	case unreadable(err):
		return defect(in.from, "has a damaged index in %s", indexKey)
	case err != nil:
		return nil, err
	case x.base != in.base || x.end != in.end || x.size != sizes[log]:
		return defect(in.from, "has %d bytes in %s, and its index is for %d bytes with the offsets %d to %d", sizes[log], log, x.size, x.base, x.end-1)
	}
	if agreed := agreedBy(in, x.epochs, local); agreed < in.to {
		if ours, _ := local.BatchAt(agreed); ours != nil {
			p.defects.noteMismatch(in.segment, ours)
		}
		return defect(agreed, "has another leader epoch than the leader at offset %d, in %s", agreed, log)
	}
	if _, known := p.defects.firstIn(in); !a.Read && !known {
		return nil, nil
	}
	errOther, next := errors.New("another batch"), in.from
	errLacks := errors.New("a batch is missing")
	// checkGap fails if the local log has a batch between the last stored one and an offset.
	checkGap := func(to int64) error {
		from, to := max(next, local.Start), min(to, in.to)
		if a.Compacted || from >= to {
			return nil
		}
		ours, _ := local.BatchAt(from) // the local log may have given it up by now
		if ours == nil || record.Batch(ours).BaseOffset() >= to {
			return nil
		}
		p.defects.noteMismatch(in.segment, ours)
		next = max(from, record.Batch(ours).BaseOffset())
		return errLacks
	}
	_, err = p.scan(ctx, in.segment, func(batch []byte) error {
		h, _, _ := record.Split(batch) // the scan has checked it
		if err := checkGap(h.BaseOffset); err != nil {
			return err
		}
		if h.BaseOffset >= max(in.from, local.Start) && h.BaseOffset < in.to {
			// The local log may have given the batch up by now.
			if ours, _ := local.BatchAt(h.BaseOffset); ours != nil && isAnotherBatch(ours, batch) {
				p.defects.noteMismatch(in.segment, ours)
				return errOther
			}
		}
		p.defects.endMismatch(in.segment, h.BaseOffset, batch)
		next = max(next, h.NextOffset())
		return a.Wait(ctx, len(batch))
	})
	if err == nil {
		err = checkGap(in.to)
	}
	const another = "has another batch than the leader at offset %d, in %s"
	switch {
	case errors.Is(err, errLacks):
		return defect(next, "lacks the leader's batch at offset %d, in %s", next, log)
	case errors.Is(err, errOther):
		return defect(next, another, next, log)
	case unreadable(err) && next < in.to:
		p.noteDamage(next, next, err)
		return defect(next, "has a damaged batch at offset %d or before, in %s", next, log)
	case err == nil, unreadable(err): // the damage is behind what is read of this segment
		p.noteDamage(in.from, in.to, nil)
		if offset, known := p.defects.firstIn(in); known { // the local log has given the batch up
			return defect(offset, another, offset, log)
		}
		return nil, nil
	}
	return nil, err
}
