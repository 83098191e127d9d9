package tiering

import (
	"context"
	"errors"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/tier"
)

// Start returns the first offset that readers see, or -1 while it is unknown what object storage has.
func (t *Partition) Start() int64 {
	local := t.log.StartOffset()
	if local == 0 {
		return 0
	}
	if !t.stored.Loaded() {
		return -1
	}
	if start := t.stored.Start(); start >= 0 {
		return min(max(start, t.sourceStart.Load()), local)
	}
	return local
}

// Read reads records from object storage. tier.ErrComing means that they are being downloaded; ready, if not nil, is then called when it is
// worth reading again.
func (t *Partition) Read(offset int64, maxBytes int, first bool, ready func()) (s commitlog.Slice, aborted []commitlog.AbortedTxn, err error) {
	if t.whenLoaded(ready) {
		return s, nil, tier.ErrComing
	}
	if start := t.Start(); offset < start {
		return s, nil, kafka.OffsetOutOfRange.Errorf("offset %d of %s is out of range: the log begins at %d", offset, t.name, start)
	}
	found, err := t.stored.Read(offset, maxBytes, first, ready)
	if err != nil {
		return s, nil, t.readFailed(err)
	}
	for _, a := range found.Aborted {
		aborted = append(aborted, commitlog.AbortedTxn{ProducerID: a.ProducerID, FirstOffset: a.FirstOffset, LastOffset: a.LastOffset})
	}
	// Newer records are in another file, so the reader gets these without waiting for more.
	return commitlog.Slice{Range: found.Range, NextOffset: found.NextOffset, MoreSegments: true}, aborted, nil
}

// readFailed is the error for a client. Object storage may answer the next time, and a client that gets KAFKA_STORAGE_ERROR asks again.
func (t *Partition) readFailed(err error) error {
	switch {
	case errors.Is(err, tier.ErrComing):
		return tier.ErrComing
	case kafka.CodeOf(err) == kafka.OffsetOutOfRange, errors.Is(err, tier.ErrDamaged):
		return err
	case errors.Is(err, context.DeadlineExceeded):
		return kafka.RequestTimedOut.Errorf("object storage has not answered in time: %v", err)
	}
	t.replica.Counts().FetchErrors.Add(1)
	return &tierFailure{err}
}

// tierFailure is a temporary error of object storage. It counts as KAFKA_STORAGE_ERROR, which clients retry.
type tierFailure struct{ cause error }

func (e *tierFailure) Error() string   { return "object storage: " + e.cause.Error() }
func (e *tierFailure) Unwrap() []error { return []error{kafka.KafkaStorageError, e.cause} }

// MayCome reports whether the records may be available later. Readers then wait, so that they do not poll while object storage fails.
func MayCome(err error) bool {
	return errors.Is(err, tier.ErrComing) || errors.As(err, new(*tierFailure))
}

// errUnknown is the error for questions that only object storage can answer, until it has.
func (t *Partition) errUnknown() error {
	return kafka.OffsetNotAvailable.Errorf("the tiered segments of %s are not listed yet", t.name)
}

// ListOffset answers ListOffsets if object storage has a part in the answer. It returns known=false if the local log has to answer. With a
// nil ctx, remote.list.offsets.request.timeout.ms limits a search.
func (t *Partition) ListOffset(ctx context.Context, timestamp int64) (found commitlog.TimestampOffset, known bool, err error) {
	at := func(offset int64, epoch int32) commitlog.TimestampOffset {
		return commitlog.TimestampOffset{Offset: offset, Timestamp: -1, Epoch: epoch}
	}
	none := at(-1, -1)
	if timestamp == kafka.TimestampLatest || timestamp == kafka.TimestampEarliestLocal {
		return none, false, nil
	}
	local, start := t.log.StartOffset(), t.Start()
	if start < 0 || !t.Loaded() && (timestamp == kafka.TimestampLatestTiered || timestamp == kafka.TimestampEarliestPendingUpload) {
		return none, true, t.errUnknown()
	}
	switch end := t.stored.End(); {
	case timestamp == kafka.TimestampLatestTiered:
		if end < 0 {
			return none, true, nil
		}
		return at(end-1, t.stored.EpochAt(end-1)), true, nil
	case timestamp == kafka.TimestampEarliestPendingUpload:
		next := max(t.Copied(), start)
		if next >= local {
			epoch, err := t.log.EpochAt(next)
			if err != nil {
				return none, true, t.replica.ReadFailed(err)
			}
			return at(next, epoch), true, nil
		}
		return at(next, t.stored.EpochAt(next)), true, nil
	case start >= local:
		return none, false, nil
	case timestamp == kafka.TimestampEarliest:
		return at(start, t.stored.EpochAt(start)), true, nil
	case timestamp == kafka.TimestampMax:
		greatest, there, err := t.log.MaxTimestampOffset(t.replica.HighWatermark())
		if err != nil {
			return none, false, t.replica.ReadFailed(err)
		}
		if timestamp = t.stored.Newest(); there && greatest.Timestamp >= timestamp { // the local log has the youngest record
			return none, false, nil
		}
	case timestamp < 0:
		return none, false, nil
	}
	if ctx == nil {
		var cancel func()
		ctx, cancel = context.WithTimeout(t.ctx, t.tiers.OffsetsWait())
		defer cancel()
	}
	hit, there, err := t.stored.OffsetForTimestamp(ctx, timestamp)
	if errors.Is(err, tier.ErrLastHole) && t.olderAtStart(timestamp) {
		return none, false, nil
	}
	if err != nil {
		return none, true, t.readFailed(err)
	}
	if !there || hit.Offset >= local { // the local log has that record and all later ones
		return none, false, nil
	}
	return commitlog.TimestampOffset{Offset: hit.Offset, Timestamp: hit.Timestamp, Epoch: hit.Epoch}, true, nil
}

// olderAtStart reports whether the local log begins with a record that is older than a timestamp.
func (t *Partition) olderAtStart(timestamp int64) bool {
	start, high := t.log.StartOffset(), t.replica.HighWatermark()
	at, found, err := t.log.OffsetForTimestamp(timestamp, high)
	return err == nil && start < high && (!found || at.Offset > start)
}

// EndOffsetForEpoch says where a leader epoch ended that is older than the local log. It returns known=false if the local log has to answer.
func (t *Partition) EndOffsetForEpoch(epoch int32) (found int32, end int64, known bool, err error) {
	local := t.log.StartOffset()
	first, err := t.log.EpochAt(local)
	if err != nil {
		return -1, -1, true, t.replica.ReadFailed(err)
	}
	if epoch < 0 || local == 0 || first >= 0 && epoch >= first {
		return -1, -1, false, nil
	}
	if !t.Loaded() {
		return -1, -1, true, t.errUnknown()
	}
	found, end, known = t.stored.EndOffsetForEpoch(epoch)
	return found, min(end, local), known, nil
}

// DeleteRecords moves the start of the partition in object storage, and waits for that. The caller moves the local start afterwards, so
// that records whose deletion was acknowledged cannot come back.
func (t *Partition) DeleteRecords(offset int64, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	loaded := make(chan struct{})
	if t.whenLoaded(func() { close(loaded) }) {
		select {
		case <-loaded:
		case <-ctx.Done():
			return t.deleteFailed(ctx.Err())
		}
	}
	// A start that this leader has not stored as its floor may move back, when the requests of a former leader arrive.
	if offset > t.stored.OwnFloor() {
		if err := t.advanceStart(ctx, offset); err != nil {
			return t.deleteFailed(err)
		}
	}
	return nil
}

func (t *Partition) deleteFailed(err error) error {
	switch {
	case t.ctx.Err() != nil:
		return kafka.NotLeaderOrFollower
	case errors.Is(err, context.DeadlineExceeded):
		return kafka.RequestTimedOut.Errorf("object storage has not deleted the records of %s in time", t.name)
	}
	return kafka.KafkaStorageError.Errorf("object storage: %v", err)
}
