package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/codecs"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// This file finds the records that consumers can really read, as opposed to transaction markers, aborted records and compaction gaps.
// That tells whether a consumer at some offset has anything left to read, and how old its next record is.

// HighWatermark returns the offset up to which consumers may read a partition. leads is false unless this node is its leader.
func (m *Manager) HighWatermark(topic string, partition int32) (high int64, leads bool) {
	p, err := m.find(topic, kafka.TopicID{}, partition)
	if err != nil {
		return 0, false
	}
	role := p.currentRole()
	if p.checkReader(role, -1, true) != nil {
		return 0, false
	}
	return p.clientEnd(p.highWatermark.Load()), true
}

// maxSkippedBatches bounds how many unreadable batches TimestampAt skips.
const maxSkippedBatches = 100

// TimestampAt returns the timestamp, in milliseconds, of the first record at or after an offset that consumers may read, and false if no
// such record exists. It skips transaction markers and aborted records, and stops at an open transaction that the offset has not passed.
// After maxSkippedBatches it takes the next batch, whatever that holds.
func (m *Manager) TimestampAt(topic string, partition int32, offset int64) (ms int64, found bool, err error) {
	p, err := m.find(topic, kafka.TopicID{}, partition)
	if err != nil {
		return 0, false, err
	}
	role := p.currentRole()
	if err := p.checkReader(role, -1, true); err != nil {
		return 0, false, err
	}
	p.disk.Touch()
	offset = max(offset, p.log.StartOffset()) // earlier records can no longer be read
	limit := p.clientEnd(p.highWatermark.Load())
	stable, err := p.lastStable(limit)
	if err != nil {
		return 0, false, err
	}
	if offset <= stable {
		limit = stable
	}
	for skipped := 0; ; skipped++ {
		batch, aborted, next, err := p.batchFrom(offset, max(offset, limit))
		if batch == nil {
			return 0, false, err
		}
		if b, _, err := record.Next(batch); err == nil && skipped < maxSkippedBatches && !isReadable(b, aborted) {
			offset = next
			continue
		}
		ms, found, err := timestampIn(batch, offset)
		if err != nil {
			return 0, false, fmt.Errorf("the timestamp of %s at offset %d: %w", p.tp(), offset, err)
		}
		if found || next <= offset {
			return ms, found, nil
		}
		offset = next // compaction has removed the rest of that batch
	}
}

// batchFrom reads the first batch that ends above an offset, or returns nil if there is none below limit. next is the offset after
// that batch.
func (p *Partition) batchFrom(offset, limit int64) (batch []byte, aborted []commitlog.AbortedTxn, next int64, err error) {
	slice, aborted, err := p.log.ReadIsolated(offset, 1, limit, true, kafka.ReadCommitted)
	if err != nil {
		return nil, nil, 0, p.readFailed(err)
	}
	if slice.Range == nil {
		return nil, nil, 0, nil
	}
	defer slice.Range.Release()
	batch = make([]byte, slice.Range.Len())
	if _, err := slice.Range.ReadAt(batch, 0); err != nil {
		return nil, nil, 0, p.readFailed(err)
	}
	return batch, aborted, slice.NextOffset, nil
}

// QueryLastReadableEnd is a special timestamp for ListOffsets. It requests the offset after the last record that a consumer with
// read_committed receives, because many clients never commit a later offset. Only nodes of the cluster may request it.
const QueryLastReadableEnd int64 = -20_400

// ReadableEndPending is the result for QueryLastReadableEnd if the search has reached its limit without finding such a record. The
// next request continues the search.
const ReadableEndPending int64 = -1

// readableEndReads and readableEndBytes bound the search of readableEnd in one request.
const (
	readableEndReads = 2000
	readableEndBytes = 32 << 20
)

// tailSearch is the saved state of an unfinished readableEnd: in that leader epoch, the log has no readable record from end to high.
type tailSearch struct {
	epoch     int32
	end, high int64
}

// readableEnd returns the offset after the last record that consumers receive. It searches backwards from the high watermark, or the
// last stable offset, and skips transaction markers, aborted records and compaction gaps.
func (p *Partition) readableEnd(epoch int32, isolation kafka.IsolationLevel) (int64, error) {
	p.disk.Touch()
	high := p.highWatermark.Load()
	if isolation == kafka.ReadCommitted {
		var err error
		high, err = p.lastStable(high)
		if err != nil {
			return 0, err
		}
	}
	end := high
	if before := p.tailSearch.Load(); before != nil && before.epoch == epoch && before.high == high {
		end = before.end
	}
	for reads, bytes := 0, 0; end > p.log.StartOffset(); reads++ {
		if reads == readableEndReads || bytes >= readableEndBytes {
			p.tailSearch.Store(&tailSearch{epoch, end, high})
			return ReadableEndPending, nil
		}
		batch, aborted, _, err := p.batchFrom(end-1, high)
		if err != nil {
			return 0, err
		}
		bytes += len(batch)
		b, _, err := record.Next(batch)
		switch {
		case batch == nil || err == nil && b.BaseOffset() >= end:
			end--
			continue
		case err != nil: // an old message format, which has no transactions
			return end, nil
		}
		if isReadable(b, aborted) {
			return end, nil
		}
		end = b.BaseOffset()
	}
	return end, nil
}

// isReadable reports whether a batch has records that a consumer with read_committed gets, now or when their transaction commits.
func isReadable(b record.Batch, aborted []commitlog.AbortedTxn) bool {
	if b.Control() || b.Count() == 0 {
		return false
	}
	return !b.Transactional() || !slices.ContainsFunc(aborted, func(t commitlog.AbortedTxn) bool {
		return t.ProducerID == b.ProducerID() && t.FirstOffset <= b.BaseOffset() && b.BaseOffset() < t.LastOffset
	})
}

// timestampIn finds the timestamp of the first record from an offset on in a batch.
func timestampIn(batch []byte, offset int64) (ms int64, found bool, err error) {
	b, _, err := record.Next(batch)
	var old *record.MagicError
	if errors.As(err, &old) {
		m, _, err := record.NextMessage(batch)
		if err != nil {
			return 0, false, err
		}
		return m.Timestamp(), m.Timestamp() >= 0, nil // message format 0 has no timestamps
	}
	if err != nil {
		return 0, false, err
	}
	if b.LogAppendTime() { // all records of such a batch have the same timestamp
		return b.MaxTimestamp(), true, nil
	}
	lease := codecs.Acquire(b.Codec())
	defer lease.Release()
	for r, err := range b.Timestamps(lease.Decompressor) {
		if err != nil {
			return 0, false, err
		}
		if r.Offset >= offset {
			return r.Timestamp, true, nil
		}
	}
	return 0, false, nil
}
