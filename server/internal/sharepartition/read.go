package sharepartition

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// slice is a range of the log and the offsets of its record batches. The records are not decoded.
type slice struct {
	batches []Batch
	ends    []int // the position in the range behind each batch
	bytes   wire.Range
}

// release releases the range, unless a response has it.
func (s *slice) release() {
	if s.bytes != nil {
		s.bytes.Release()
		s.bytes = nil
	}
}

// errHeader is the error for a batch that cannot be in the log at its position.
var errHeader = errors.New("the header of the batch is damaged")

// buffers are for batch headers. One buffer holds the headers of many small batches.
var buffers = sync.Pool{New: func() any { return new([8 << 10]byte) }}

// scan reads the batch headers of a range, up to the batch that contains the last offset.
func scan(bytes wire.Range, from, last int64, aborted []commitlog.AbortedTxn) (s slice, err error) {
	s.bytes = bytes
	buf := buffers.Get().(*[8 << 10]byte)
	defer buffers.Put(buf)
	var unread []byte // the buffered bytes from position at on
	transactions := abortedByProducer(aborted)
	for at, size := 0, bytes.Len(); at < size && (len(s.batches) == 0 || s.batches[len(s.batches)-1].Last < last); {
		if need := min(record.HeaderLen, size-at); len(unread) < need {
			n, err := bytes.ReadAt(buf[:min(len(buf), size-at)], int64(at))
			if n < need {
				return s, fmt.Errorf("read batch headers: %w", errors.Join(err, io.ErrUnexpectedEOF))
			}
			unread = buf[:n]
		}
		h, err := record.ParseHeader(unread)
		var old *record.MagicError
		if errors.As(err, &old) {
			h, err = record.ParseMessageHeader(unread)
		}
		if err != nil {
			return s, err
		}
		b := Batch{First: h.BaseOffset, Last: h.LastOffset()}
		if h.Magic < 2 { // the header of a compressed message set has the offset of its last message
			b.First = min(b.First, from)
		}
		if h.Length > size-at || b.Last < b.First || len(s.batches) > 0 && b.First < from {
			return s, fmt.Errorf("%s: %w", h.String(), errHeader)
		}
		b.Aborted = transactions.contain(&h)
		at += h.Length
		s.batches, s.ends = append(s.batches, b), append(s.ends, at)
		unread = unread[min(h.Length, len(unread)):]
		from = b.Last + 1
	}
	return s, nil
}

// transactions are aborted transactions by producer id, in the order of their offsets.
type transactions map[int64][]commitlog.AbortedTxn

func abortedByProducer(all []commitlog.AbortedTxn) transactions {
	if len(all) == 0 {
		return nil
	}
	by := transactions{}
	for _, t := range all {
		by[t.ProducerID] = append(by[t.ProducerID], t)
	}
	return by
}

// contain reports whether a batch belongs to an aborted transaction. The batches must come in the order of their offsets.
func (t transactions) contain(h *record.Header) bool {
	if t == nil || !h.Transactional() || h.Control() {
		return false
	}
	own := t[h.ProducerID]
	for len(own) > 0 && own[0].LastOffset < h.BaseOffset {
		own = own[1:]
	}
	t[h.ProducerID] = own
	return len(own) > 0 && own[0].FirstOffset <= h.BaseOffset
}

// part returns the batches that contain records between two offsets. The part owns the range.
func (s *slice) part(first, last int64) wire.Range {
	from, to := 0, s.bytes.Len()
	for i, b := range s.batches {
		if b.Last < first {
			from = s.ends[i]
		}
		if b.First <= last {
			to = s.ends[i]
		}
	}
	all := s.bytes
	s.bytes = nil
	if from == 0 && to == all.Len() {
		return all
	}
	return wire.Section(all, from, to-from)
}
