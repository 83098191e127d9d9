package replica

import (
	"bytes"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// When a linked partition is promoted to accept writes, its leader appends an "opened record": a control record that marks the end of
// the records replicated from the source cluster. Followers and links fetch that record, but this file hides it from all other
// clients. They see a gap at its offset, like one that compaction leaves. While it is the last record, they also see the partition
// end before it, because they could never reach an end offset after it.

// readAsClient is readAsConsumer for ordinary clients: it hides each "opened" control record, which a linked partition appends when
// it stops replicating from another cluster and becomes writable.
func (p *Partition) readAsClient(req *FetchRequest, it *FetchPartition, r *FetchedPartition, maxBytes int, minOneBatch bool, wake *wakeList) error {
	// A partition whose leader epoch is below PromotedEpoch was never promoted, and so has no opened record.
	if p.currentRole().epoch < linkproto.PromotedEpoch || p.log == nil || linkproto.IsLink(req.ClientID) {
		return p.readAsConsumer(req, it, r, maxBytes, minOneBatch, wake)
	}
	from := *it
	opened, _ := p.log.OpenedRecordOffsets() // skipping known records only saves a read, so that a consumer at the end does not open an idle log
	for from.LastFetchedEpoch < 0 && opened.Has(from.FetchOffset) && from.FetchOffset < p.highWatermark.Load() {
		from.FetchOffset++
	}
	var skippedHeader *record.Header
	for {
		err := p.readAsConsumer(req, &from, r, maxBytes, minOneBatch, wake)
		if kafka.CodeOf(err) == kafka.OffsetOutOfRange && from.FetchOffset == it.FetchOffset && from.FetchOffset+1 == p.logStart() {
			// A consumer that has read everything waits at the offset of the hidden opened record, and retention may have deleted
			// that record. Resetting the consumer to the end would skip records that exist, so the last offset before the log start
			// offset counts as a gap.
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
		skippedHeader, r.tiered = header, false
		from.FetchOffset, from.LastFetchedEpoch = r.Slice.NextOffset, kafka.NoEpoch
	}
	opened, _ = p.log.OpenedRecordOffsets() // load this after the read, so that it covers the high watermark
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
	// The consumer is told an end offset that no record would take it to, because the opened record follows a compaction gap or
	// exists only in object storage. An empty batch advances its position instead.
	if skippedHeader != nil && it.FetchOffset < end && end <= from.FetchOffset {
		skippedHeader.Attributes = 0
		r.Slice.Range = memoryRange{bytes.NewReader(record.Emptied(nil, skippedHeader))}
	}
	return nil
}

// hideOpened shortens a slice, which was read from the offset from, so that it ends before its first opened record, the control
// record of a linked partition's promotion. If the slice begins with such a record, it becomes empty, skippedHeader is the record's
// header, and the caller must read again from NextOffset. After an error the slice is empty too.
func (p *Partition) hideOpened(s *commitlog.Slice, from int64, tiered bool) (skippedHeader *record.Header, err error) {
	if s.Range == nil || p.currentRole().epoch < linkproto.PromotedEpoch {
		return nil, nil
	}
	if opened, lookupErr := p.log.OpenedRecordOffsets(); lookupErr == nil && !tiered && !opened.Within(from, s.NextOffset) {
		return nil, nil
	}
	if skippedHeader, err = s.EndBeforeOpenedRecord(); err != nil {
		s.Range.Release()
		*s = commitlog.Slice{}
	}
	if s.Range != nil {
		return nil, nil
	}
	return skippedHeader, err
}

// waitsAt returns the offset at which a fetch waits for new records. It lies after any control records of promotions (opened records)
// that readAsClient has skipped.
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

// ClientEnd converts an end offset of a partition to the one that consumers see, which excludes any "opened" control records at the
// end of the log. A linked partition appends such a record when it stops replicating from another cluster and becomes writable.
func (m *Manager) ClientEnd(topic string, partition int32, end int64) int64 {
	p, err := m.find(topic, kafka.TopicID{}, partition)
	if err != nil || p.log == nil {
		return end
	}
	return p.clientEnd(end)
}

// ListClientOffsets is like ListOffsets, but returns the latest offset as consumers see it (ClientEnd).
func (m *Manager) ListClientOffsets(q OffsetQuery) (OffsetResult, error) {
	found, err := m.ListOffsets(q)
	if err == nil && q.Timestamp == kafka.TimestampLatest {
		found.Offset = m.ClientEnd(q.Topic, q.Partition, found.Offset)
	}
	return found, err
}

func (p *Partition) clientEnd(end int64) int64 {
	opened, _ := p.log.OpenedRecordOffsets() // an error is ignored here, because the next fetch reports it
	if !opened.Has(end - 1) {
		return end
	}
	return max(opened.End(end), min(end, p.logStart()))
}
