package commitlog

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"math"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/codecs"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// TimestampOffset is the result of a search by timestamp, as for ListOffsets.
type TimestampOffset struct {
	Offset    int64
	Timestamp int64 // ms
	Epoch     int32 // the leader epoch of the record's batch
}

// OffsetForTimestamp finds the first record at or above the log's start whose timestamp is ts or later. found is false if no such
// record lies below limit.
func (l *Log) OffsetForTimestamp(ts, limit int64) (at TimestampOffset, found bool, err error) {
	err = l.readConsistently(0, func() (err error) {
		at, found, err = l.offsetForTimestamp(ts, limit)
		return err
	})
	return at, found, ioError(err)
}

func (l *Log) offsetForTimestamp(ts, limit int64) (at TimestampOffset, found bool, err error) {
	h, err := l.ensureLoaded()
	if err != nil {
		return at, false, err
	}
	l.viewMu.Lock()
	segs := h.segs
	l.viewMu.Unlock()
	start, v := l.start.Load(), l.newReadVerifier(h, segs)
	for i, seg := range segs {
		times, err := l.timesOf(seg)
		if err != nil {
			return at, false, ioError(err)
		}
		if err := l.missingIn(start, seg.Base); err != nil {
			return at, false, err
		}
		if times.largest < ts && !times.incomplete || i+1 < len(segs) && segs[i+1].Base <= start {
			continue
		}
		at, found, err = l.searchTime(v, seg, ts, start)
		if err != nil {
			return at, false, err
		}
		if found {
			return at, at.Offset < limit, nil
		}
	}
	return at, false, nil
}

// searchTime finds the first record of a segment at or above the offset start whose timestamp is ts or later.
func (l *Log) searchTime(v *readVerifier, seg *segment.Segment, ts, start int64) (at TimestampOffset, found bool, err error) {
	fail := func(err error) (TimestampOffset, bool, error) {
		return at, false, ioError(fmt.Errorf("%s: search for timestamp %d: %w", l.tp, ts, err))
	}
	// Begin at the last time index entry below ts: all records up to its batch have timestamps below ts.
	before, err := seg.Times.Lookup(ts - 1)
	if ts == math.MinInt64 || seg.TimesIncomplete() {
		before, err = segment.TimeEntry{Timestamp: -1, Offset: seg.Base}, nil
	}
	if err != nil {
		return fail(err)
	}
	f, err := seg.Log.View()
	if err != nil {
		return fail(err)
	}
	defer f.Release()
	batches, err := seg.Batches(f, segment.Walk{From: max(before.Offset, start), Window: segment.HeaderWindow})
	if err != nil {
		return fail(err)
	}
	defer batches.Close()
	claimed := before.Timestamp >= 0 && before.Offset >= start
	for {
		b, err := batches.Next()
		if u, ok := errors.AsType[*segment.UnknownRange](err); ok && !u.Overlaps(start, segment.UnknownEnd) {
			continue
		}
		// Verify the index entry: the first batch that reaches its offset, or the timestamp ts, must be the batch that the entry
		// names.
		if claimed && (err == io.EOF || err == nil && (b.LastOffset() >= before.Offset || b.MaxTimestamp >= ts)) {
			if claimed = false; err != nil || !before.Matches(b) {
				return fail(&segment.CorruptIndexError{Base: seg.Base, Reason: fmt.Sprintf("a time entry says that %d is the timestamp at offset %d", before.Timestamp, before.Offset)})
			}
		}
		if err == io.EOF {
			return at, false, nil
		}
		if err != nil {
			return fail(err)
		}
		if b.MaxTimestamp < ts || b.LastOffset() < start {
			continue
		}
		bytes, err := batches.Bytes()
		if err != nil {
			return fail(err)
		}
		for r, err := range recordsOf(b, bytes) {
			if err != nil {
				return fail(err)
			}
			if r.Timestamp >= ts && r.Offset >= start {
				at, found = TimestampOffset{r.Offset, r.Timestamp, b.LeaderEpoch}, true
				break
			}
		}
		if !found {
			continue
		}
		if err := v.check(seg, b, b.BaseOffset); err != nil { // no CRC covers the leader epoch
			return fail(err)
		}
		return at, true, nil
	}
}

// recordsOf iterates over the offsets and timestamps of a batch of any magic. A batch of a legacy format is one message, or several
// that were compressed together; its header then has only the last offset. The iteration holds a codecs.Lease while the body of the
// loop runs.
func recordsOf(b *segment.Batch, bytes []byte) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		lease := codecs.Acquire(b.Codec())
		defer lease.Release()
		if b.Magic == 2 {
			record.Batch(bytes).Timestamps(lease.Decompressor)(yield)
		} else {
			record.Message(bytes).Records(lease.Decompressor)(yield)
		}
	}
}

// firstOffset returns the offset of the first record of a batch. A compressed legacy message must be decompressed for that.
func firstOffset(seg *segment.Segment, b *segment.Batch) (int64, error) {
	if b.Magic == 2 || b.Attributes&0x7 == 0 {
		return b.BaseOffset, nil
	}
	bytes := make([]byte, b.Length)
	if err := seg.Log.ReadAt(bytes, b.Position); err != nil {
		return 0, err
	}
	for r, err := range recordsOf(b, bytes) {
		return r.Offset, err
	}
	return b.BaseOffset, nil
}

// MaxTimestampOffset finds the first record with the greatest timestamp among the readable ones below limit. If no record has a
// timestamp, it returns the first record with timestamp -1. found is false if there is no record.
func (l *Log) MaxTimestampOffset(limit int64) (at TimestampOffset, found bool, err error) {
	err = l.readConsistently(0, func() (err error) {
		at, found, err = l.maxTimestampOffset(limit)
		return err
	})
	return at, found, ioError(err)
}

func (l *Log) maxTimestampOffset(limit int64) (at TimestampOffset, found bool, err error) {
	h, err := l.ensureLoaded()
	if err != nil {
		return at, false, err
	}
	l.viewMu.Lock()
	segs := h.segs
	l.viewMu.Unlock()
	start, v := l.start.Load(), l.newReadVerifier(h, segs)
	if err := l.missingIn(start, limit); err != nil {
		return at, false, err
	}
	greatest := int64(math.MinInt64)
	for _, seg := range segs[find(segs, start):] {
		if seg.Base >= limit {
			break
		}
		times, err := l.timesOf(seg)
		t := times.max
		if err == nil && times.incomplete { // fail unless the unknown range lies outside the readable offsets
			err = batchScan{from: start, to: limit}.each(seg, func(*segment.Batch, func() ([]byte, error)) error { return nil })
		}
		if err == nil && t.Offset >= limit { // in a busy log the greatest timestamp is often in a record beyond limit
			t, err = maxTimeBelow(seg, limit)
		}
		if err != nil {
			return at, false, ioError(err)
		}
		if t.Timestamp <= greatest {
			continue
		}
		here, ok, err := l.searchTime(v, seg, t.Timestamp, start)
		if err == nil && (!ok || here.Offset >= limit) { // the timestamp belongs to a record below the log start offset
			here, ok, err = l.greatestFrom(v, seg, start, limit)
		}
		if err != nil {
			return at, false, err
		}
		if ok && here.Timestamp > greatest {
			greatest, at, found = here.Timestamp, here, true
		}
	}
	return at, found && at.Offset < limit, nil
}

// maxTimeBelow returns the greatest timestamp among the batches of a segment that end below the offset limit.
func maxTimeBelow(seg *segment.Segment, limit int64) (segment.TimeEntry, error) {
	greatest, err := seg.Times.Before(limit)
	if err == nil {
		err = batchScan{from: greatest.Offset, to: limit}.each(seg, func(b *segment.Batch, _ func() ([]byte, error)) error {
			if b.MaxTimestamp > greatest.Timestamp {
				greatest = segment.TimeEntry{Timestamp: b.MaxTimestamp, Offset: b.LastOffset()}
			}
			return nil
		})
	}
	return greatest, err
}

// greatestFrom scans the batches of a segment below limit, and returns the first record at or above start with the greatest
// timestamp.
func (l *Log) greatestFrom(v *readVerifier, seg *segment.Segment, start, limit int64) (at TimestampOffset, found bool, err error) {
	greatest := int64(math.MinInt64)
	err = batchScan{from: start, to: limit}.each(seg, func(b *segment.Batch, bytes func() ([]byte, error)) error {
		if b.Count == 0 { // compaction has left only the batch's header
			return nil
		}
		if b.Magic == 2 && b.BaseOffset >= start {
			greatest = max(greatest, b.MaxTimestamp)
			return nil
		}
		raw, err := bytes()
		if err != nil {
			return err
		}
		for r, err := range recordsOf(b, raw) {
			if err != nil {
				return err
			}
			if r.Offset >= start {
				greatest = max(greatest, r.Timestamp)
			}
		}
		return nil
	})
	if err != nil || greatest == math.MinInt64 {
		return at, false, ioError(err)
	}
	return l.searchTime(v, seg, greatest, start)
}
