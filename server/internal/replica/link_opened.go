package replica

import (
	"bytes"

	"github.com/millrace-io/millrace/internal/linkproto"
	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// Followers and links get the opened record of a promoted partition. For all other clients its offset is a gap, as compaction leaves them.
// While the record is the last one, the partition ends before it for these clients: they could never reach an end after it.

// readAsClient is readAsConsumer without the opened records.
func (p *Partition) readAsClient(req *FetchRequest, it *FetchPartition, r *FetchedPartition, maxBytes int, first bool, wake *wakeList) error {
	if p.currentRole().epoch < linkproto.PromotedEpoch || p.log == nil || linkproto.IsLink(req.ClientID) {
		return p.readAsConsumer(req, it, r, maxBytes, first, wake)
	}
	from := *it
	opened, _ := p.log.Opened() // this only saves a read, so that a consumer at the end leaves the log cold
	for from.LastFetchedEpoch < 0 && opened.Has(from.FetchOffset) && from.FetchOffset < p.highWatermark.Load() {
		from.FetchOffset++
	}
	var passed *record.Header
	for {
		err := p.readAsConsumer(req, &from, r, maxBytes, first, wake)
		if kafka.CodeOf(err) == kafka.OffsetOutOfRange && from.FetchOffset == it.FetchOffset && from.FetchOffset+1 == p.logStart() {
			// A consumer that has read everything waits at the opened record, and retention may have deleted that. A reset
			// to the end would skip records that exist, so the last offset before the log start counts as a gap.
			from.FetchOffset, from.LastFetchedEpoch = from.FetchOffset+1, kafka.NoEpoch
			continue
		}
		if err != nil {
			return err
		}
		header, err := p.hideOpened(&r.Slice, from.FetchOffset, r.tiered)
		if err != nil {
			return p.readFailed(err)
		}
		if header == nil {
			break
		}
		passed, r.tiered = header, false
		from.FetchOffset, from.LastFetchedEpoch = r.Slice.NextOffset, kafka.NoEpoch
	}
	opened, _ = p.log.Opened() // after the read, so that it covers the watermark
	visible := func(end int64) int64 { return max(opened.End(end), min(end, it.FetchOffset)) }
	r.HighWatermark, r.LastStableOffset = visible(r.HighWatermark), visible(r.LastStableOffset)
	if r.HighWatermark >= 0 {
		r.LogStartOffset = min(r.LogStartOffset, r.HighWatermark)
	}
	if r.Slice.Range != nil {
		return nil
	}
	r.Slice.NextOffset = from.FetchOffset
	end := r.HighWatermark
	if req.Isolation == kafka.ReadCommitted {
		end = r.LastStableOffset
	}
	// The consumer was told of an end that no record leads it to: the opened record follows a hole, or only object storage has it.
	if passed != nil && it.FetchOffset < end && end <= from.FetchOffset {
		passed.Attributes = 0
		r.Slice.Range = memoryRange{bytes.NewReader(record.Emptied(nil, passed))}
	}
	return nil
}

// hideOpened ends a slice that was read from an offset before its first opened record. If the slice begins with that record, it becomes
// empty, passed is the record's header, and the caller reads again from NextOffset. After an error the slice is empty too.
func (p *Partition) hideOpened(s *commitlog.Slice, from int64, tiered bool) (passed *record.Header, err error) {
	if s.Range == nil || p.currentRole().epoch < linkproto.PromotedEpoch {
		return nil, nil
	}
	if opened, unknown := p.log.Opened(); unknown == nil && !tiered && !opened.Within(from, s.NextOffset) {
		return nil, nil
	}
	if passed, err = s.EndBeforeOpened(); err != nil {
		s.Range.Release()
		*s = commitlog.Slice{}
	}
	if s.Range != nil {
		return nil, nil
	}
	return passed, err
}

// waitsAt returns the offset at which a parked fetch waits for records. It lies after the opened records that readAsClient has passed.
func (r *FetchedPartition) waitsAt(it *FetchPartition) int64 {
	if r.Slice.Range != nil {
		return it.FetchOffset
	}
	return max(it.FetchOffset, r.Slice.NextOffset)
}

// memoryRange is a wire.Range that is not part of a file.
type memoryRange struct{ *bytes.Reader }

func (memoryRange) File() (fd uintptr, pos int64, ok bool) { return 0, 0, false }
func (memoryRange) Intact() error                          { return nil }
func (memoryRange) Release()                               {}

// ClientEnd returns an end offset of a partition as consumers see it.
func (m *Manager) ClientEnd(topic string, partition int32, end int64) int64 {
	p, err := m.find(topic, kafka.TopicID{}, partition)
	if err != nil || p.log == nil {
		return end
	}
	return p.clientEnd(end)
}

// ListClientOffsets is ListOffsets with the end of ClientEnd.
func (m *Manager) ListClientOffsets(q OffsetQuery) (OffsetResult, error) {
	found, err := m.ListOffsets(q)
	if err == nil && q.Timestamp == kafka.TimestampLatest {
		found.Offset = m.ClientEnd(q.Topic, q.Partition, found.Offset)
	}
	return found, err
}

func (p *Partition) clientEnd(end int64) int64 {
	opened, _ := p.log.Opened() // a log that cannot be read reports that to the next fetch
	if !opened.Has(end - 1) {
		return end
	}
	return max(opened.End(end), min(end, p.logStart()))
}
