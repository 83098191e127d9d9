package commitlog

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// Origin is the source of the records that are appended. The records of clients are validated most strictly.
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
	ProduceVersion int16 // the version of the Produce request, if Origin is Client
	// MayBuffer allows the records to be buffered in memory instead of written at once. They are written at the latest when the log is
	// flushed or, if the journal (the directory's write-ahead log) has made them durable, when the log's files are fsynced. If the
	// process is killed before that, they are missing from the file, as after a power loss.
	MayBuffer bool
	// VerifyTransaction enables transaction verification (KIP-890): a client's transactional batch is appended only if its transaction is
	// already open in this partition, or if the field Guard has the value that BeginVerification returned.
	VerifyTransaction bool
	Guard             VerificationGuard
	// RefuseSequenceGap makes a batch that skips sequences fail with ErrOvertakesEarlierBatch, also if the log does not know its producer.
	RefuseSequenceGap bool
	// TransactionVersion is set for a transaction marker. It is the transaction.version that the marker's producer uses.
	TransactionVersion int8
	// NewProducers may write even if a corrupt batch has left the state of earlier producers unknown.
	NewProducers NewProducers
}

// RecordError says what is wrong with one record of a refused batch (KIP-467).
type RecordError = record.RecordError

// AppendInfo is the result of an append.
type AppendInfo struct {
	FirstOffset int64 // -1 when nothing was appended
	LastOffset  int64
	// LogAppendTime is the timestamp (ms) that the records were given, or -1 if they keep their own. For a duplicate it is the max
	// timestamp of the original batch, as in Kafka.
	LogAppendTime int64
	StartOffset   int64 // the log start offset
	MaxTimestamp  int64
	// Duplicate says that the batch was in the log already. The offsets are then those of the original batch.
	Duplicate bool
	Records   int
	Bytes     int           // appended to the log
	Errors    []RecordError // the invalid records, if the append was refused because of them
	// Position is the offset after the last record. The log must be flushed, or committed, up to it before the append is
	// acknowledged.
	Position int64
}

// ErrOvertakesEarlierBatch refuses a batch that would be stored before an earlier batch of its producer, which is still missing. Its code
// is NOT_ENOUGH_REPLICAS, because all producers retry that error at the same leader.
var ErrOvertakesEarlierBatch = kafka.NotEnoughReplicas.Errorf("an earlier batch of this producer has not been stored yet")

// ErrUnexpectedOffset says that batches from a leader do not continue the log.
var ErrUnexpectedOffset = errors.New("unexpected offset")

// Append appends records as the leader. They are validated as Kafka validates them, get their offsets and the leader epoch in place,
// and are written with one write. A client may send only one batch. The log keeps no reference to records.
//
// Errors carry the protocol's error code; AppendInfo.Errors lists the errors of single records. KAFKA_STORAGE_ERROR wraps ErrIO,
// unless the disk is merely full. After a transient error (a full disk, or no free file descriptor) nothing was appended.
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
		duplicate, err := l.checkProducerAfterUnknown(h, &header, m, &a)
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
	if err := l.write(h, &c, v.batches, info.LastOffset, v.maxTimestamp, v.producer, a.MayBuffer, now); err != nil {
		info.FirstOffset, info.LastOffset = -1, -1
		return info, err
	}
	info.Records, info.Bytes = v.records, len(v.batches)
	info.Position = next
	info.StartOffset = l.StartOffset()
	return info, nil
}

// AppendFollower appends batches that were fetched from the leader, with their offsets and leader epochs. An incomplete batch at the
// end is ignored. Messages of magic 0 and 1, which an imported log may have, are copied as they are. If the offsets go backwards, the
// error is ErrUnexpectedOffset.
func (l *Log) AppendFollower(records []byte, now time.Time) (AppendInfo, error) {
	return l.appendFollower(records, anyWriter, false, now)
}

func (l *Log) appendFollower(records []byte, w writerRole, mayBuffer bool, now time.Time) (AppendInfo, error) {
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
		if b.Magic < 2 { // the header of a legacy message has no record count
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
	if err := h.unknownProducers.from(l.start.Load()).err(); producer && err != nil {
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
	// Each write takes as many batches as fit in one segment, both by size and by the range of offsets.
	for len(whole) > 0 {
		run, last, greatest := 0, int64(-1), record.NoTimestamp
		for rest := whole; len(rest) > 0; {
			b, after, err := record.Split(rest)
			if err != nil {
				return info, err
			}
			if run > 0 && (int64(run+b.Length) > c.SegmentBytes || b.LastOffset()-l.end.Load() > segment.MaxRelativeOffset) {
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
		if err := l.write(h, &c, whole[:run], last, greatest, producer, mayBuffer, now); err != nil {
			return info, err
		}
		whole = whole[run:]
	}
	return info, nil
}

// write appends batches that already have their offsets to the active segment, after a roll if that segment is full or too old. It
// then updates the producer state and publishes the new log end offset. producer says that some batch affects the producer state, and
// mayBuffer that the batches may be buffered in memory. The caller holds mu.
func (l *Log) write(h *hotState, c *Config, batches []byte, last, maxTimestamp int64, producer, mayBuffer bool, now time.Time) error {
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
	if h.pendingSnapshot != nil {
		if err := l.advanceSnapshot(h, batches); err != nil {
			return l.fail("write a producer snapshot", err)
		}
	}
	// Pin the file of the spilled producers now, so that updateProducers needs no new file descriptor after the batches are written.
	if producer && h.producers.spilled() {
		file := h.producers.spill.h
		if _, err := file.Acquire(); err != nil {
			return l.fail("note a producer", err)
		}
		defer file.Release()
	}
	at, rollbacks := seg.Size(), seg.Rollbacks()
	if err := seg.Append(batches, c.IndexIntervalBytes, mayBuffer, now); err != nil {
		// A failed write was truncated away. That truncation needs an fsync, also if the log rolls, becomes cold or closes next.
		if seg.Rollbacks() != rollbacks {
			l.viewMu.Lock()
			h.noteDirty(seg)
			l.viewMu.Unlock()
		}
		if isTransient(err) && !errors.Is(err, segment.ErrPartial) { // nothing was written
			return ioError(fmt.Errorf("%s: append: %w", l.tp, err))
		}
		return l.failPermanently("append", err)
	}
	seg.MarkAppended(at, l.uptime())
	if producer {
		if err := l.updateProducers(h, seg, batches); err != nil {
			return l.failPermanently("note a producer", err)
		}
	}
	h.bytesSinceSnapshot += int64(len(batches))

	l.viewMu.Lock()
	if mayBuffer {
		l.bufferedEnd.Store(last + 1)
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

// failPermanently stops all further writes to the log, after an error that has left the files in a state that only recovery can
// repair. Unlike fail, it does so even if the disk was only full, since free space would not repair the files.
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

// updateProducers applies batches that were just written to the producer state.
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

// affectsProducers reports whether a batch may change the producer state: the batch has a producer id, or is a control batch. One
// kind of control batch clears that state: the one that is written when a mirror of another cluster's partition is promoted to take
// writes (linked.go).
func affectsProducers(h *record.Header) bool { return h.ProducerID >= 0 || h.Control() }

// applyProducerBatch applies one batch to the producer state. bytes is needed only for a control batch. If the batch aborts a
// transaction, and its offset is at or above firstUnindexed, the transaction is added to the transaction index of seg. Below that
// offset the index has its entries already.
func (l *Log) applyProducerBatch(h *hotState, seg *segment.Segment, header *record.Header, bytes []byte, firstUnindexed int64) error {
	if header.ProducerID < 0 {
		if record.Batch(bytes).IsOpened() {
			h.producers.clearAtPromotion()
		}
		return nil
	}
	h.hasTxnChecksums = h.hasTxnChecksums || header.Transactional()
	e, err := h.producers.apply(header, markerOf(bytes, header))
	if err != nil || e.last < 0 {
		return err
	}
	l.viewMu.Lock()
	h.completedTxns = append(h.completedTxns, e.txn)
	l.viewMu.Unlock()
	if !e.aborted || e.last < firstUnindexed {
		return nil
	}
	h.noteUnsyncedIndexes(seg)
	return seg.Txns.Append(AbortedTxn{ProducerID: e.producerID, FirstOffset: e.first, LastOffset: e.last, LastStableOffset: e.lastStableOffset})
}

// assignEpoch records that a leader epoch begins at the offset start. The caller holds mu.
func (l *Log) assignEpoch(h *hotState, epoch int32, start int64) {
	l.viewMu.Lock()
	h.epochs.assign(epoch, start)
	l.lastEpoch.Store(h.epochs.latest())
	l.viewMu.Unlock()
}
