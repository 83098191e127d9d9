package commitlog

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// An opened record is the control record that marks where a linked partition, a mirror of a partition in another cluster, was
// promoted: from there on it no longer mirrors, and is open for writes (linked.go). Some clients deliver a control record to the
// application as a message, so consumers must not receive it. Within its leader epoch only abort markers precede it. The log
// therefore finds it from the start offsets of the epochs, and stores nothing extra.

// OpenedRecordOffsets has the offsets of a log's opened records, ascending. Each is a control record that marks where a mirror of another
// cluster's partition was promoted to take writes.
type OpenedRecordOffsets []int64

// Has reports whether the record at an offset is an opened record, the control record that marks where a mirror partition was
// promoted to take writes.
func (o OpenedRecordOffsets) Has(offset int64) bool { return slices.Contains(o, offset) }

// Within reports whether [from, to) has an opened record, the control record that marks where a mirror partition was promoted to take
// writes.
func (o OpenedRecordOffsets) Within(from, to int64) bool {
	return slices.ContainsFunc(o, func(at int64) bool { return from <= at && at < to })
}

// End lowers an end offset so that it excludes the opened records directly before it, which consumers never receive.
func (o OpenedRecordOffsets) End(end int64) int64 {
	for o.Has(end - 1) {
		end--
	}
	return end
}

// openedSearch is the immutable result of a search for opened records. It stays in memory while the log is cold.
type openedSearch struct {
	offsets OpenedRecordOffsets
	// final has the epochs whose result no further append can change, each with the offset of its opened record or kafka.NoOffset.
	final map[EpochEntry]int64
	// The result is valid while the log's last epoch is lastEpoch, and its end offset is between minEnd and maxEnd, inclusive.
	lastEpoch      int32
	minEnd, maxEnd int64
}

// OpenedRecordOffsets returns the offsets of the opened records, the control records that mark where a mirror of another cluster's
// partition was promoted to take writes. Only leader epochs from linkproto.PromotedEpoch on can have one, and it reads the first batch
// headers of each such epoch once. A record that was found stays in the result after retention has deleted it, until the log is closed.
func (l *Log) OpenedRecordOffsets() (OpenedRecordOffsets, error) {
	last, end, known := l.LastEpoch(), l.end.Load(), l.opened.Load()
	switch {
	case known == nil && last < linkproto.PromotedEpoch:
		return nil, nil
	case known == nil:
		known = &openedSearch{}
	case known.lastEpoch == last && known.minEnd <= end && end <= known.maxEnd:
		return known.offsets, nil
	}
	found, err := l.searchOpened(known)
	if err != nil {
		return nil, err
	}
	l.opened.Store(found)
	return found.offsets, nil
}

func (l *Log) searchOpened(known *openedSearch) (*openedSearch, error) {
	h, err := l.ensureLoaded()
	if err != nil {
		return nil, err
	}
	l.viewMu.Lock()
	entries, last, start, end := h.epochs.entries, h.epochs.latest(), l.start.Load(), l.end.Load()
	l.viewMu.Unlock()
	found := &openedSearch{final: make(map[EpochEntry]int64), lastEpoch: last, minEnd: end, maxEnd: math.MaxInt64}
	found.offsets = slices.DeleteFunc(slices.Clone(known.offsets), func(at int64) bool { return at >= start })
	for i, e := range entries {
		if e.Epoch < linkproto.PromotedEpoch {
			continue
		}
		limit := end
		if i+1 < len(entries) {
			limit = min(end, entries[i+1].Start)
		}
		at, final := known.final[e]
		if !final || at >= limit {
			if at, final, err = l.openedFrom(max(e.Start, start), limit); err != nil {
				return nil, err
			}
		}
		if at >= start {
			found.offsets = append(found.offsets, at)
		}
		if final {
			found.final[e] = at
		} else if i+1 == len(entries) {
			found.maxEnd = end
		}
	}
	return found, nil
}

// openedFrom skips the transaction markers at offset, and returns the offset of the opened record that follows them, or
// kafka.NoOffset. final is false if there are only markers up to limit, so that an opened record may still follow.
func (l *Log) openedFrom(offset, limit int64) (at int64, final bool, err error) {
	for offset < limit {
		h, ok, err := l.headerAt(offset, limit)
		switch {
		case err != nil || !ok:
			return kafka.NoOffset, false, err
		case isOpenedRecord(&h):
			return h.BaseOffset, true, nil
		case !h.Control():
			return kafka.NoOffset, true, nil
		}
		offset = h.LastOffset() + 1
	}
	return kafka.NoOffset, false, nil
}

// headerAt returns the header of the first batch that ends at or after offset. ok is false if there is none below limit.
func (l *Log) headerAt(offset, limit int64) (h record.Header, ok bool, err error) {
	s, err := l.Read(offset, 0, limit, true)
	if err != nil || s.Range == nil {
		return h, false, err
	}
	defer s.Range.Release()
	head := make([]byte, min(s.Range.Len(), record.HeaderLen))
	if n, err := s.Range.ReadAt(head, 0); n < len(head) {
		return h, false, ioError(fmt.Errorf("%s: read the batch at offset %d: %w", l.tp, offset, err))
	}
	h, err = parseAnyHeader(head)
	return h, err == nil, err
}

func parseAnyHeader(head []byte) (record.Header, error) {
	if record.IsOld(head) {
		return record.ParseMessageHeader(head)
	}
	return record.ParseHeader(head)
}

// isOpenedRecord reports whether a batch is an opened record, the control record that marks where a mirror partition was promoted to take
// writes. The header suffices: every other control batch of a topic is a transaction marker, which has a producer id.
func isOpenedRecord(h *record.Header) bool { return h.Control() && h.ProducerID < 0 }

// EndBeforeOpenedRecord shortens a slice so that it ends before its first opened record, the control record that marks where a mirror
// partition was promoted to take writes. Consumers must not receive that record. The slice thus stays one range of a file. If the
// slice begins with that record, it becomes empty, and NextOffset is the offset after the record. opened is the header of the record,
// or nil if the slice has none. After an error the slice is unchanged.
func (s *Slice) EndBeforeOpenedRecord() (opened *record.Header, err error) {
	var unread []byte // the buffered bytes from position at on
	buf, next := make([]byte, 8<<10), int64(0)
	for at, size := 0, s.Range.Len(); at < size; {
		if need := min(record.HeaderLen, size-at); len(unread) < need {
			n, err := s.Range.ReadAt(buf[:min(len(buf), size-at)], int64(at))
			if n < need {
				return nil, fmt.Errorf("read batch headers: %w", errors.Join(err, io.ErrUnexpectedEOF))
			}
			unread = buf[:n]
		}
		h, err := parseAnyHeader(unread)
		switch {
		case err != nil:
			return nil, err
		case !isOpenedRecord(&h):
			at, next, unread = at+h.Length, h.LastOffset()+1, unread[min(h.Length, len(unread)):]
			continue
		case at == 0:
			s.Range.Release()
			*s = Slice{NextOffset: h.LastOffset() + 1}
		default:
			s.Range, s.NextOffset, s.HitMaxBytes = wire.Section(s.Range, 0, at), next, true
		}
		return new(h), nil
	}
	return nil, nil
}
