package commitlog

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// Origin is the source of the records that are appended; clients are trusted least.
type Origin int8

// The origins.
const (
	Client      Origin = iota // a Produce request
	Coordinator               // a coordinator on this node: markers, offsets, its own records
	Raft                      // the quorum
	replication               // the leader, by way of AppendFollower
)

// AppendOptions say on whose behalf a leader appends.
type AppendOptions struct {
	LeaderEpoch    int32
	Origin         Origin
	ProduceVersion int16 // of the Produce request, when a client's
	// Hold says that the records may wait in memory until the log is flushed or, once they are in a journal, until its files are
	// synced. If the process is killed they are missing from the file, as after a power loss.
	Hold bool
	// Verified says that a client's batch of a transaction is appended only where the transaction is under way, or with
	// the Guard of BeginVerification.
	Verified bool
	Guard    Guard
	// RefuseGap makes a batch that skips sequences fail with ErrOvertakes, also if the log does not know its producer.
	RefuseGap bool
	// TransactionVersion is, for a marker, the transaction.version that its producer works by.
	TransactionVersion int8
}

// RecordError says what is wrong with one record of a refused batch (KIP-467).
type RecordError = record.RecordError

// AppendInfo is what an append did.
type AppendInfo struct {
	FirstOffset int64 // -1 when nothing was appended
	LastOffset  int64
	// LogAppendTime is what the records got as timestamp (ms), -1 when they keep their own. For a duplicate it is
	// the max timestamp of the batch it repeats, as Kafka has it.
	LogAppendTime int64
	StartOffset   int64 // of the log
	MaxTimestamp  int64
	// Duplicate says that the batch was in the log already; the offsets are its old ones.
	Duplicate bool
	Records   int
	Bytes     int           // appended to the log
	Errors    []RecordError // of single records, with an error
	// Position is what must be flushed, or committed, before the append can be acknowledged: the offset behind its
	// last record.
	Position int64
}

// ErrOvertakes says that an earlier batch of the producer must come first. All producers retry after this code, at the same leader.
var ErrOvertakes = kafka.NotEnoughReplicas.Errorf("an earlier batch of this producer has not been stored yet")

// ErrUnexpectedOffset says that batches from a leader do not continue the log.
var ErrUnexpectedOffset = errors.New("unexpected offset")

// Append appends as leader. The records, one batch when they come from a client, are validated as Kafka validates them, get their
// offsets and the leader epoch in place, and are written with one write. The bytes are not kept.
//
// Errors carry the protocol's code; AppendInfo.Errors has those of single records. KAFKA_STORAGE_ERROR wraps ErrIO,
// unless the disk is merely full. Nothing was appended where the error passes (a full disk, no descriptor).
func (l *Log) Append(records []byte, a AppendOptions, now time.Time) (AppendInfo, error) {
	c := l.Config()
	info := AppendInfo{FirstOffset: -1, LastOffset: -1, LogAppendTime: record.NoTimestamp, StartOffset: l.StartOffset(), MaxTimestamp: record.NoTimestamp}
	if c.LogAppendTime {
		info.LogAppendTime = now.UnixMilli()
	}
	var v validatedAppend
	defer v.release()
	if err := l.validate(records, &a, &c, now, &v); err != nil {
		var invalid *record.InvalidError
		if errors.As(err, &invalid) {
			info.Errors = invalid.Records
		}
		return info, err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.mayWrite(leaderOf(a.LeaderEpoch)); err != nil {
		return info, err
	}
	h, err := l.writable()
	if err != nil {
		return info, err
	}
	if v.producer {
		header, err := record.ParseHeader(v.batches)
		if err != nil {
			return info, err
		}
		m := markerOf(v.batches, &header)
		duplicate, err := l.checkProducer(h, &header, m, &a)
		if err != nil {
			return info, err
		}
		if duplicate != nil {
			info.FirstOffset, info.LastOffset = duplicate.lastOffset-int64(duplicate.offsetDelta), duplicate.lastOffset
			info.LogAppendTime, info.MaxTimestamp = duplicate.timestamp, duplicate.timestamp
			info.Duplicate, info.Records = true, int(duplicate.offsetDelta)+1
			info.Position = duplicate.lastOffset + 1
			info.StartOffset = l.StartOffset()
			return info, nil
		}
	}
	if int64(len(v.batches)) > c.SegmentBytes {
		return info, kafka.RecordListTooLarge.Errorf("the record batch for %s has %d bytes; segment.bytes allows %d", l.tp, len(v.batches), c.SegmentBytes)
	}

	next := l.end.Load()
	info.FirstOffset = next
	for rest := v.batches; len(rest) > 0; {
		b, after, err := record.Next(rest)
		if err != nil {
			return info, err
		}
		b.SetBaseOffset(next)
		b.SetLeaderEpoch(a.LeaderEpoch)
		next, rest = b.NextOffset(), after
	}
	info.LastOffset, info.MaxTimestamp = next-1, v.maxTimestamp
	if a.LeaderEpoch > h.epochs.latest() {
		l.assignEpoch(h, a.LeaderEpoch, info.FirstOffset)
	}
	if err := l.write(h, &c, v.batches, info.LastOffset, v.maxTimestamp, v.producer, a.Hold, now); err != nil {
		info.FirstOffset, info.LastOffset = -1, -1
		return info, err
	}
	info.Records, info.Bytes = v.records, len(v.batches)
	info.Position = next
	info.StartOffset = l.StartOffset()
	return info, nil
}

// AppendFollower appends what the leader sent, with its offsets and epochs. A torn batch at the end is left out.
// Messages of magic 0 and 1, which an imported log may have, are copied as they are.
// Offsets must not go back; ErrUnexpectedOffset says so.
func (l *Log) AppendFollower(records []byte, now time.Time) (AppendInfo, error) {
	return l.appendFollower(records, anyWriter, false, now)
}

func (l *Log) appendFollower(records []byte, w writerRole, hold bool, now time.Time) (AppendInfo, error) {
	info := AppendInfo{FirstOffset: -1, LastOffset: -1, LogAppendTime: record.NoTimestamp, StartOffset: l.StartOffset(), MaxTimestamp: record.NoTimestamp}
	whole := records
	producer, gaps := false, false
	next := int64(-1)
	for rest := records; len(rest) > 0; {
		b, after, err := record.SplitChecked(rest)
		if errors.Is(err, record.ErrTorn) {
			whole = records[:len(records)-len(rest)]
			break
		}
		if err != nil {
			return info, kafka.CorruptMessage.Errorf("a batch for %s from its leader: %v", l.tp, err)
		}
		if b.BaseOffset < next {
			return info, fmt.Errorf("%w: the leader of %s sent offset %d, but the log already has offset %d",
				ErrUnexpectedOffset, l.tp, b.BaseOffset, next-1)
		}
		if info.FirstOffset < 0 {
			info.FirstOffset = b.BaseOffset
		}
		gaps = gaps || b.Magic == 2 && (next >= 0 && b.BaseOffset > next || b.Thinned())
		next = b.NextOffset()
		if b.Magic < 2 { // its header has no count
			b.Count = 1
		}
		info.Records += int(b.Count)
		info.MaxTimestamp = max(info.MaxTimestamp, b.MaxTimestamp)
		producer = producer || affectsProducers(&b)
		rest = after
	}
	if len(whole) == 0 {
		info.Position = l.end.Load()
		return info, nil
	}
	info.LastOffset, info.Position, info.Bytes = next-1, next, len(whole)
	c := l.Config()

	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.mayWrite(w); err != nil {
		return info, err
	}
	h, err := l.writable()
	if err != nil {
		return info, err
	}
	if end := l.end.Load(); info.FirstOffset < end {
		return info, fmt.Errorf("%w: the leader of %s sent offset %d, where %d must follow", ErrUnexpectedOffset, l.tp, info.FirstOffset, end)
	}
	if gaps || info.FirstOffset > l.end.Load() && !record.IsOld(whole) {
		if err := l.allowGaps(h, &c, next); err != nil {
			return info, err
		}
	}
	// As much at once as fits in a segment, by bytes and by offsets.
	for len(whole) > 0 {
		run, last, greatest := 0, int64(-1), record.NoTimestamp
		for rest := whole; len(rest) > 0; {
			b, after, err := record.Split(rest)
			if err != nil {
				return info, err
			}
			if run > 0 && (int64(run+b.Length) > c.SegmentBytes || b.LastOffset()-l.end.Load() > segment.MaxSpan) {
				break
			}
			if err := l.bridgeGap(h, &c, &b, now); err != nil {
				return info, err
			}
			if b.LeaderEpoch > h.epochs.latest() {
				l.assignEpoch(h, b.LeaderEpoch, b.BaseOffset)
			}
			run, last, greatest, rest = run+b.Length, b.LastOffset(), max(greatest, b.MaxTimestamp), after
		}
		if err := l.write(h, &c, whole[:run], last, greatest, producer, hold, now); err != nil {
			return info, err
		}
		whole = whole[run:]
	}
	return info, nil
}

// write appends batches that have their offsets to the active segment, or to a new one, and takes them in. mu is held.
func (l *Log) write(h *hotState, c *Config, batches []byte, last, maxTimestamp int64, producer, hold bool, now time.Time) error {
	l.assertEpochs(h, batches)
	l.writes.Add(1)
	defer l.writes.Add(1)
	seg := h.active()
	due, err := seg.ShouldRoll(segment.RollOptions{
		MaxBytes: c.SegmentBytes, MaxAge: c.maxSegmentAge(), MaxIndexBytes: c.SegmentIndexBytes,
		AppendBytes: len(batches), MaxTimestamp: maxTimestamp, LastOffset: last, Now: now,
	})
	if err != nil {
		return l.fail("look at the active segment", err)
	}
	if due {
		if err := l.roll(h, now); err != nil {
			return err
		}
		seg = h.active()
	}
	if h.pending != nil {
		if err := l.advanceSnapshot(h, batches); err != nil {
			return l.fail("write a producer snapshot", err)
		}
	}
	if producer && h.producers.spilled() { // so that updateProducers needs no descriptor after the batches are written
		file := h.producers.spill.h
		if _, err := file.Acquire(); err != nil {
			return l.fail("note a producer", err)
		}
		defer file.Release()
	}
	at, rollbacks := seg.Size(), seg.Rollbacks()
	if err := seg.Append(batches, c.IndexIntervalBytes, hold, now); err != nil {
		if seg.Rollbacks() != rollbacks { // the cut needs a sync, also if the log rolls, cools or closes next
			l.viewMu.Lock()
			h.noteDirty(seg)
			l.viewMu.Unlock()
		}
		if isTransient(err) && !errors.Is(err, segment.ErrPartial) { // nothing was written
			return ioError(fmt.Errorf("%s: append: %w", l.tp, err))
		}
		return l.failPermanently("append", err)
	}
	if producer {
		if err := l.updateProducers(h, seg, batches); err != nil {
			return l.failPermanently("note a producer", err)
		}
	}
	h.sinceSnap += int64(len(batches))

	l.viewMu.Lock()
	if hold {
		l.heldEnd.Store(last + 1)
	}
	l.end.Store(last + 1)
	l.size += int64(len(batches))
	l.maxTime = max(l.maxTime, maxTimestamp)
	if len(h.segs) == 1 {
		l.oldestTime = max(l.oldestTime, maxTimestamp)
	}
	h.noteDirty(seg)
	h.boundaries.add(batchBoundary{offset: last + 1, seg: seg, position: at + int64(len(batches))})
	l.viewMu.Unlock()
	return nil
}

// failPermanently is fail for a change that left the files in a state that only recovery can repair. It fails the log even if the disk was
// only full, since free space would not repair the files.
func (l *Log) failPermanently(doing string, err error) error {
	if err = fmt.Errorf("%s: %s: %w", l.tp, doing, err); IsFull(err) {
		err = errors.New(err.Error())
	}
	err = ioError(err)
	l.viewMu.Lock()
	if l.failed == nil {
		l.failed = err
	}
	l.viewMu.Unlock()
	return err
}

// updateProducers notes the producers of batches that were written.
func (l *Log) updateProducers(h *hotState, seg *segment.Segment, batches []byte) error {
	for rest := batches; len(rest) > 0; {
		header, after, err := record.Split(rest)
		if err != nil {
			return err
		}
		b := rest[:header.Length]
		if rest = after; !affectsProducers(&header) {
			continue
		}
		if err := l.applyProducerBatch(h, seg, &header, b, 0); err != nil {
			return err
		}
	}
	l.firstOpenTxn.Store(h.producers.firstOngoing())
	return nil
}

// affectsProducers reports whether a batch may change the table of producers: it has a producer, or may be an opened record.
func affectsProducers(h *record.Header) bool { return h.ProducerID >= 0 || h.Control() }

// applyProducerBatch notes the producer of a batch; bytes are needed of control batches alone. A transaction that it aborts
// goes to the segment's index when its marker lies at or above the offset unindexed.
func (l *Log) applyProducerBatch(h *hotState, seg *segment.Segment, header *record.Header, bytes []byte, unindexed int64) error {
	if header.ProducerID < 0 {
		if record.Batch(bytes).IsOpened() {
			h.producers.forgetAll()
		}
		return nil
	}
	e, err := h.producers.apply(header, markerOf(bytes, header))
	if err != nil || e.last < 0 {
		return err
	}
	l.viewMu.Lock()
	h.completedTxns = append(h.completedTxns, e.txn)
	l.viewMu.Unlock()
	if !e.aborted || e.last < unindexed {
		return nil
	}
	h.noteUnsyncedIndexes(seg)
	return seg.Txns.Append(AbortedTxn{ProducerID: e.producerID, FirstOffset: e.first, LastOffset: e.last, LastStableOffset: e.stable})
}

// assignEpoch notes that an epoch begins. mu is held.
func (l *Log) assignEpoch(h *hotState, epoch int32, start int64) {
	l.viewMu.Lock()
	h.epochs.assign(epoch, start)
	l.lastEpoch.Store(h.epochs.latest())
	l.viewMu.Unlock()
}
