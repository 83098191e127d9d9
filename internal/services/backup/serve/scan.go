package serve

import (
	"fmt"
	"iter"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// batch is a record batch, or a message of magic 0 or 1.
type batch struct {
	record.Header
	bytes record.Batch
	rest  []byte // of its piece
}

// batches returns those of a piece that end after an offset and belong to the point.
func (s *Server) batches(p *partition, e *extent, l format.Located, offset int64) iter.Seq2[batch, error] {
	data, err := s.packs.piece(e, l)
	if err != nil {
		return func(yield func(batch, error) bool) { yield(batch{}, err) }
	}
	return s.split(p, l, data, offset)
}

// split is batches for checked bytes of a piece.
func (s *Server) split(p *partition, l format.Located, data []byte, offset int64) iter.Seq2[batch, error] {
	return func(yield func(batch, error) bool) {
		for len(data) > 0 {
			h, rest, err := record.Split(data)
			if err == nil && h.BaseOffset < p.End && h.NextOffset() > p.End && h.Count > 0 {
				err = fmt.Errorf("the point ends at offset %d, inside a batch", p.End)
			}
			if err != nil {
				yield(batch{}, s.view.Loss(l.Pack, fmt.Errorf("%w: %w", format.ErrDamaged, err)))
				return
			}
			if h.NextOffset() > p.End || h.NextOffset() > offset && !yield(batch{h, data[:h.Length], rest}, nil) {
				return
			}
			data = rest
		}
	}
}

// scan returns the batches from an offset on, of the pieces that are wanted. The caller stops at an error.
func (s *Server) scan(p *partition, offset int64, wanted func(format.Piece) bool) iter.Seq2[batch, error] {
	return func(yield func(batch, error) bool) {
		for l := range s.view.Index.Pieces(p.Copy, offset) {
			if !wanted(l.Piece) {
				continue
			}
			for b, err := range s.batches(p, s.packs.load(spanOf(l)), l, offset) {
				if !yield(b, err) {
					return
				}
			}
		}
	}
}

// firstSince finds the first record with at least a timestamp. Without one, both results are -1.
func (s *Server) firstSince(p *partition, since int64) (offset, timestamp int64, _ error) {
	for b, err := range s.scan(p, p.Start, func(piece format.Piece) bool { return piece.MaxTimestamp >= since }) {
		if err != nil {
			return -1, -1, err
		}
		if b.MaxTimestamp < since {
			continue
		}
		converted, _, err := record.NextConverted(b.bytes, nil)
		if err != nil {
			return -1, -1, err
		}
		for r, err := range converted.Records(nil) {
			if err != nil || r.Timestamp >= since && r.Offset >= p.Start {
				return r.Offset, r.Timestamp, err
			}
		}
	}
	return -1, -1, nil
}

// outcome says how the batches of a producer in [from, to) have ended.
type outcome struct {
	from, to  int64
	committed bool
}

// outcomesMax bounds the transactions that a partition remembers.
const outcomesMax = 256

// after returns the batches that follow one: the rest of its piece, which is checked already, and later pieces with transactions.
func (s *Server) after(p *partition, l format.Located, first batch) iter.Seq2[batch, error] {
	return func(yield func(batch, error) bool) {
		for b, err := range s.split(p, l, first.rest, first.NextOffset()) {
			if !yield(b, err) {
				return
			}
		}
		s.scan(p, l.Next, func(piece format.Piece) bool { return piece.Transactional })(yield)
	}
}

// commits reports whether the next marker of a batch's producer is a commit. A backup has no index of aborted transactions, so it
// looks ahead.
func (s *Server) commits(p *partition, l format.Located, of batch) (bool, error) {
	producer, offset := of.ProducerID, of.BaseOffset
	p.mu.Lock()
	defer p.mu.Unlock()
	if known := p.outcomes[producer]; known.from <= offset && offset < known.to {
		return known.committed, nil
	}
	found := outcome{from: offset, to: p.End}
	for b, err := range s.after(p, l, of) {
		if err != nil {
			return false, err
		}
		if b.Magic < 2 || b.ProducerID != producer || !b.bytes.Control() || b.Count == 0 {
			continue
		}
		marker, is, err := b.bytes.Marker(nil)
		if err != nil {
			return false, err
		}
		if is {
			found.to, found.committed = b.BaseOffset, marker.Commit
			break
		}
	}
	if p.outcomes == nil || len(p.outcomes) == outcomesMax {
		p.outcomes = map[int64]outcome{}
	}
	p.outcomes[producer] = found
	return found.committed, nil
}
