package commitlog

import (
	"errors"
	"fmt"
	"io"
	"math"
	"syscall"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// Suspect makes reads from an offset check their batches, also those that this process has written. It replaces an earlier call.
func (l *Log) Suspect(offset int64) { l.suspect.Store(offset + 1) }

// prove checks the batches between two positions of a segment before they are first served: the disk may have changed them since an
// earlier process wrote them. It returns where the good batches end, and the offset after them. If the first batch is bad, the error
// is that of a damaged offset. Reads of bad batches are refused from then on, and Damaged reports it.
func (l *Log) prove(h *hot, seg *segment.Segment, f io.ReaderAt, position, stop, offset int64, cuts uint32,
	segs []*segment.Segment) (good, next int64, err error) {
	p := proof{gaps: l.Config().Compact, follows: offset, behind: l.end.Load(), chain: l.epochChain(h, segs)}
	p.compacted = max(l.compacted.Load(), l.sparse.Load())
	if i := find(segs, seg.Base); i+1 < len(segs) {
		p.behind = segs[i+1].Base
	}
	sc := segment.NewScanner(f, position, stop, segment.BatchWindow)
	defer sc.Close()
	for {
		at := sc.Position()
		b, err := sc.Next()
		if err == io.EOF {
			seg.MarkChecked(position, stop)
			return stop, p.follows, nil
		}
		headed := err == nil
		if headed {
			err = p.check(sc, &b)
		}
		if err == nil {
			continue
		}
		if l.removals.Load() > 0 || l.cuts.Load() != cuts || !l.holds(seg) { // the proof may have mixed two states of the log
			return 0, 0, errCut
		}
		if !segment.IsBad(err) && !errors.Is(err, syscall.EIO) {
			return 0, 0, err
		}
		d := Damage{Partition: l.tp, From: p.follows, To: -1, File: seg.Log.Path(), Position: at, Cause: err}
		if p.odd {
			d.To = b.LastOffset() + 1
		} else if b, more := sc.Next(); headed && errors.Is(err, record.ErrCRC) && more == nil && b.BaseOffset > p.follows && b.BaseOffset <= p.behind {
			d.To = b.BaseOffset
		} else if entry, _, ok := behind(f, seg, at); ok {
			// A read below the entry's own offset begins at an earlier entry, and would pass the bad batch, whose wrong offset may be
			// mistaken for that of another batch.
			d.To = entry.Offset
		}
		l.refuseAlso(&d, segs)
		if p.begun {
			return at, p.follows, nil
		}
		if _, refused := l.sound(offset, math.MaxInt64); refused != nil {
			return 0, 0, refused
		}
		return 0, 0, ioError(err) // the bad batch lies before the log's start, so no read is refused because of it
	}
}

// proof is what must be true of the next batch.
type proof struct {
	gaps      bool  // compaction may have taken what lay before it
	compacted int64 // as it may have below this offset in any case
	follows   int64 // no offset is missing before it; the first batch may begin below
	begun     bool
	behind    int64 // it ends before this offset
	chain     chain // knows the leader epochs
	odd       bool  // the last batch that was checked has the wrong leader epoch, and nothing else is wrong with it
}

// epochChain returns a chain that checks nothing but leader epochs, of batches anywhere in the log.
func (l *Log) epochChain(h *hot, segs []*segment.Segment) chain {
	flushed := l.flushed.Load() // before the epochs: these have those of all that is below
	l.view.Lock()
	generation, known, start := l.generation, h.epochs.entries, l.start.Load()
	l.view.Unlock()
	return chain{epoch: record.NoLeaderEpoch, epochs: known, below: math.MaxInt64, vote: l.epochVote(h, generation, segs, known, start, flushed)}
}

// check checks one batch. The base offset and the leader epoch lie outside of its CRC, so they are compared with the neighbouring
// batches and with the epoch file.
func (p *proof) check(sc *segment.Scanner, b *segment.Batch) error {
	bytes, err := sc.Bytes()
	if err != nil {
		return err
	}
	if err := segment.CheckCRC(bytes); err != nil {
		return err
	}
	missing := b.BaseOffset > p.follows && b.Magic == 2 && !p.gaps && p.follows >= p.compacted
	if missing || p.begun && b.BaseOffset < p.follows || b.LastOffset() < p.follows || b.LastOffset() >= p.behind {
		return &record.CorruptError{Offset: b.BaseOffset, Reason: fmt.Sprintf("base offset %d where %d must follow", b.BaseOffset, p.follows)}
	}
	if b.Magic == 2 {
		if problem := p.chain.wrongEpoch(b); problem != "" {
			p.odd = true
			return &record.CorruptError{Offset: b.BaseOffset, Reason: problem}
		}
	}
	p.begun, p.follows = true, b.LastOffset()+1
	return nil
}

// refuseAlso has reads of one more place end in an error.
func (l *Log) refuseAlso(d *Damage, segs []*segment.Segment) {
	all := []error{d}
	if known := l.damages.Load(); known != nil {
		for i := range *known {
			all = append(all, &(*known)[i])
		}
	}
	l.refuse(all, segs)
	l.logger.Error("a log segment is corrupt: fetches of the affected offsets fail with CORRUPT_MESSAGE, and the rest of the partition "+
		"is served. Check the disk, and run `millrace doctor`", "partition", l.tp, "err", d)
}

// Damaged reports whether reads of a part of the log are refused.
func (l *Log) Damaged() bool { return l.damages.Load() != nil }
