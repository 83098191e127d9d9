package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/codecs"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// transactions finds the aborted transactions that have records in a segment.
type transactions struct {
	end     int64           // of the segment
	next    int64           // the offset behind the last batch
	open    map[int64]int64 // the first offset in the segment, by producer id
	aborted []AbortedTxn
	// ended, which may be nil, is called for each of them and for each committed one, with its offsets.
	ended func(producer, first, marker int64, committed bool)
}

// take takes the next batch, of the segment or behind it. Its CRC has been checked.
func (t *transactions) take(batch []byte) error {
	h, _, err := record.Split(batch)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	t.next = h.NextOffset()
	if !h.Transactional() {
		return nil
	}
	first, open := t.open[h.ProducerID]
	if !h.Control() {
		if !open && h.BaseOffset < t.end {
			t.open[h.ProducerID] = h.BaseOffset
		}
		return nil
	}
	lease := codecs.Acquire(h.Codec())
	marker, ends, err := record.Batch(batch).Marker(lease.Decompressor)
	lease.Release()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if ends && open {
		delete(t.open, h.ProducerID)
		if t.ended != nil {
			t.ended(h.ProducerID, first, h.BaseOffset, marker.Commit)
		}
		if !marker.Commit {
			t.aborted = append(t.aborted, AbortedTxn{h.ProducerID, first, h.BaseOffset})
		}
	}
	return nil
}

// errEnough ends a scan.
var errEnough = errors.New("enough is read")

// findMarkers reads on behind a segment, in the row and then in the local log, until its transactions have ended. Without their markers
// an index would show aborted records as committed.
func (p *Partition) findMarkers(ctx context.Context, txns *transactions, row []piece, local Local) error {
	at := txns.end
	for i := find(row, at); len(txns.open) > 0 && at < local.Start && i < len(row) && row[i].from <= at; i++ {
		_, err := p.scan(ctx, row[i].segment, func(batch []byte) error {
			switch base := record.Batch(batch).BaseOffset(); {
			case len(txns.open) == 0 || base >= row[i].to:
				return errEnough
			case base < at:
				return nil
			}
			return txns.take(batch)
		})
		if err != nil && !errors.Is(err, errEnough) {
			return err
		}
		at = row[i].to
	}
	for len(txns.open) > 0 && local.Start <= at && at < local.End {
		if err := ctx.Err(); err != nil {
			return err
		}
		batch, err := local.BatchAt(at)
		if err != nil {
			return err
		}
		if batch == nil {
			break
		}
		if err := txns.take(batch); err != nil {
			return err
		}
		at = txns.next
	}
	if len(txns.open) > 0 {
		return fmt.Errorf("%w: its transactions end at offset %d or later, which cannot be read", ErrMissing, at)
	}
	return nil
}

// surveyLocal is survey for a segment of the local log. It checks the list of aborted transactions against the markers: the list comes
// from .txnindex files, whose checksums may be unknown, and a copy would keep their errors for good.
func (p *Partition) surveyLocal(ctx context.Context, s *Segment) (x *index, newest int64, err error) {
	listed := make(map[int64][]AbortedTxn) // by producer id, in the order of their markers
	for _, a := range s.Aborted {
		listed[a.ProducerID] = append(listed[a.ProducerID], a)
	}
	wrong := false
	txns := &transactions{end: s.End, open: make(map[int64]int64)}
	txns.ended = func(producer, first, marker int64, committed bool) {
		rest := listed[producer]
		for len(rest) > 0 && rest[0].LastOffset < first {
			rest = rest[1:]
		}
		listed[producer] = rest
		if committed {
			wrong = wrong || len(rest) > 0 && rest[0].FirstOffset < marker
		} else {
			wrong = wrong || len(rest) == 0 || rest[0].FirstOffset > first || rest[0].LastOffset != marker
		}
	}
	if x, newest, err = survey(ctx, s, p.t.chunkBytes, txns.take); err != nil {
		return nil, 0, err
	}
	if err := p.findMarkers(ctx, txns, nil, s.Local); err != nil && !unreadable(err) {
		return nil, 0, err
	}
	if wrong {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		p.t.options.Log.Warn("the transaction index of a segment contradicts its markers, so the segment is uploaded to object storage "+
			"with an index built from the markers; check the disk, and run `millrace cluster verify`", logged.TieredTransactionIndexRebuilt,
			"partition", p.tp, "segment", s.Base)
		// The list still decides the transactions whose markers lie behind a damaged batch.
		x.aborted = append(txns.aborted, slices.DeleteFunc(slices.Clone(s.Aborted), func(a AbortedTxn) bool {
			_, open := txns.open[a.ProducerID]
			return !open || a.LastOffset < s.End
		})...)
	}
	return x, newest, nil
}
