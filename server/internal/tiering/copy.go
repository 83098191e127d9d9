package tiering

import (
	"errors"
	"math"
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/tier"
)

// idleState says until when there is nothing to copy, unless the log or the settings change. It saves opening an idle log.
type idleState struct {
	state logState
	// pause is the end of the backoff after a failure, by the monotonic clock. due is when the next segment is due to be copied or to expire, by
	// the wall clock, which the timestamps of records follow.
	pause time.Duration
	due   int64 // ms
}

// lasts reports whether there is still nothing to copy.
func (q *idleState) lasts(state logState, now time.Duration, wallMs int64) bool {
	return q.state == state && (now < q.pause || wallMs < q.due)
}

type logState struct {
	settings settings
	// start shows that retention has deleted one segment and closed another.
	start, end int64
	segments   int
}

// settings are those of the topic at the start of a round.
type settings struct {
	tier *Config
	log  *commitlog.Config
}

// round copies the segments that are due, and applies retention to object storage.
func (t *Partition) round() {
	if t.ctx.Err() != nil || !t.Settled() {
		return
	}
	s := settings{t.replica.TierConfig(), t.replica.LogConfig()}
	doing, err := "delete what the source has deleted", t.takeStart()
	if err == nil {
		doing, err = "look for missing objects", t.rebuildIndexes()
	}
	if err == nil {
		doing, err = "mark the start of a follower", t.markTrimmed()
	}
	if err == nil {
		doing, err = "copy a segment", t.copy(s)
	}
	if expiry := t.expire(s); err == nil { // also after a failure: the store may be full
		doing, err = "delete old segments", expiry
	}
	if err == nil && !t.alone {
		doing, err = "delete the objects of an earlier copy or period", t.stored.DeleteEarlierEras(t.ctx)
		t.alone = err == nil
	}
	var local logError
	switch {
	case errors.As(err, &local):
		t.logFailed(local.error)
	case errors.Is(err, tier.ErrDamaged) && t.ctx.Err() == nil: // every CRC is checked on the way
		// Verdict: harmless.
		t.tiers.log.Error("a corrupt segment cannot be uploaded to object storage; it and all later segments stay on the local disk. "+
			"Re-replicate the replica with `millrace cluster recopy`", logged.HasOwnFinding, "partition", t.name, "err", err)
	default:
		t.report(doing, err)
	}
}

// takeStart carries out FollowStart.
func (t *Partition) takeStart() error {
	if start := t.sourceStart.Load(); start > t.stored.Floor() {
		return t.advanceStart(t.ctx, start)
	}
	return nil
}

// FollowersChanged marks the starts of followers at once, since one that has joined the ISR may lead before the next round. It does not wait.
func (t *Partition) FollowersChanged() {
	if t.Settled() {
		t.tiers.do(&t.tiers.loads, func() {
			if err := t.markTrimmed(); err != nil {
				t.report("mark the start of a follower", err)
			}
		})
	}
}

// markTrimmed marks the starts of followers that have deleted records which only this log has.
func (t *Partition) markTrimmed() error {
	for _, start := range t.replica.FollowerStarts() {
		if start <= max(t.Copied(), t.log.StartOffset()) {
			continue
		}
		if err := t.stored.MarkTrimmed(t.ctx, start); err != nil {
			return err
		}
	}
	return nil
}

// rebuildIndexes lists the objects again when that is due, and rebuilds missing indexes.
func (t *Partition) rebuildIndexes() error {
	if t.stored.ListingDue(time.Now()) {
		if err := t.refresh(); err != nil {
			return err
		}
	}
	if !t.stored.CanRebuildIndexes() {
		return nil
	}
	ours, err := t.local()
	if err != nil {
		return err
	}
	if err := t.stored.RebuildIndexes(t.ctx, ours); err != nil {
		return err
	}
	return t.refresh()
}

func (t *Partition) refresh() error {
	ours, err := t.begun()
	if err != nil {
		return err
	}
	t.quiet = idleState{} // what the store has lost is copied again
	return t.stored.Refresh(t.ctx, ours)
}

// logError is an error of the local log.
type logError struct{ error }

func (t *Partition) logFailed(err error) {
	if t.ctx.Err() != nil || errors.Is(err, commitlog.ErrWriterFenced) { // the role has just changed
		return
	}
	// Verdict: harmless.
	t.tiers.log.Warn("tiered storage cannot read or update a local log; will retry. Check the disk",
		"partition", t.name, "err", t.replica.ReadFailed(err))
}

// Copied is the offset below which nothing has to be copied: object storage has it, or had it until retention deleted it.
func (t *Partition) Copied() int64 { return max(t.stored.End(), t.stored.Floor()) }

// copy copies the closed segments that are due, in order. It moves the start past those that expire before they are copied.
//
// Only records below the last stable offset are copied, so every electable replica has the same ones. They must also be flushed, so that no
// crash leaves a log that ends before its copy.
func (t *Partition) copy(s settings) error {
	log := t.log
	for t.ctx.Err() == nil && (!s.tier.CopyDisabled || t.stored.Empty()) {
		now, state := time.Now().UnixMilli(), logState{s, log.StartOffset(), log.EndOffset(), log.NumSegments()}
		if t.quiet.lasts(state, time.Since(t.tiers.begun), now) {
			return nil
		}
		closed, err := log.ClosedSegmentsFrom(max(t.Copied(), log.StartOffset()))
		if err != nil {
			return logError{err}
		}
		if !s.tier.CopyDisabled {
			t.measure(closed)
		}
		if len(closed) == 0 {
			t.quiet = idleState{state: state, due: unlimited}
			return nil
		}
		c := &closed[0]
		stable, err := log.LastStable(t.replica.HighWatermark())
		if err != nil && c.End > stable {
			return logError{err}
		}
		if c.End > min(stable, log.Flushed()) {
			return nil
		}
		if !t.stored.Empty() {
			_ = t.expire(s) // a backlog must not delay it; the end of the round repeats it, and reports an error
		}
		if t.stored.Empty() && s.expires(c, now) { // it would be deleted as soon as it is there
			if err := t.advanceStart(t.ctx, c.End); err != nil {
				return err
			}
			continue
		}
		if s.tier.CopyDisabled {
			t.quiet = idleState{state: state, due: unlimited}
			if ms := s.tier.RetentionMs; ms >= 0 && ms < unlimited-c.Newest {
				t.quiet.due = c.Newest + ms
			}
			return nil
		}
		if !s.tier.copyDue(c.Newest, c.NewerBytes, now) {
			t.quiet = idleState{state: state, due: unlimited}
			if s.tier.CopyLagMs > 0 {
				t.quiet.due = c.Newest + s.tier.CopyLagMs
			}
			return nil
		}
		if err := t.markTrimmed(); err != nil { // one round may copy for hours
			return err
		}
		if err := t.upload(c); err != nil {
			if errors.Is(err, tier.ErrDamaged) {
				t.quiet = idleState{state: state, pause: time.Since(t.tiers.begun) + damagedPause}
			}
			return err
		}
	}
	return nil
}

// damagedPause is how long a damaged segment is left alone.
const damagedPause = 10 * time.Minute

// expires reports whether retention would delete the oldest segment of a partition.
func (s settings) expires(c *commitlog.ClosedSegment, nowMs int64) bool {
	return s.log.Delete && (s.tier.RetentionMs >= 0 && nowMs-c.Newest > s.tier.RetentionMs || s.tier.RetentionBytes >= 0 && c.NewerBytes >= s.tier.RetentionBytes)
}

// upload copies one segment, unless the log has changed since it was listed.
func (t *Partition) upload(c *commitlog.ClosedSegment) error {
	ours, err := t.local()
	if err != nil {
		return err
	}
	bytes, aborted, err := t.log.OpenClosedSegment(c)
	if errors.Is(err, commitlog.ErrSegmentsChanged) {
		return nil
	}
	if err != nil {
		return logError{err}
	}
	defer bytes.Release()
	segment := tier.Segment{Base: c.Base, End: c.End, Start: t.Start(), LeaderEpoch: t.epoch, Log: bytes, Size: c.Size, Local: ours}
	for _, a := range aborted {
		segment.Aborted = append(segment.Aborted, tier.AbortedTxn{ProducerID: a.ProducerID, FirstOffset: a.FirstOffset, LastOffset: a.LastOffset})
	}
	counts := t.replica.Counts()
	counts.Copies.Add(1)
	if err := t.stored.Upload(t.ctx, segment); err != nil {
		return err
	}
	counts.CopiedBytes.Add(c.Size)
	return nil
}

// measure notes how much waits to be copied.
func (t *Partition) measure(closed []commitlog.ClosedSegment) {
	size := int64(0)
	for i := range closed {
		size += closed[i].Size
	}
	t.lagBytes.Store(size)
	t.lagSegments.Store(int64(len(closed)))
}

// expire deletes what retention does not keep of the whole partition.
func (t *Partition) expire(s settings) error {
	r := tier.Retention{Now: time.Now(), Ms: -1, Bytes: -1}
	if s.log.Delete {
		r.Ms, r.Bytes = s.tier.RetentionMs, s.tier.RetentionBytes
	}
	if end := t.stored.End(); end >= 0 && r.Bytes >= 0 && t.stored.Size()+t.log.Size() > r.Bytes {
		var err error
		if r.LocalBytes, err = t.log.SizeFrom(end); err != nil {
			return logError{err}
		}
	}
	_, err := t.stored.Retain(t.ctx, r)
	return err
}

// Retainable returns the offset below which retention may delete local segments: only what object storage has, or has a start behind.
func (t *Partition) Retainable() int64 {
	return min(t.replica.HighWatermark(), t.stored.Retainable())
}

// RollIfExpired closes the active segment if local retention would delete it, because only closed segments are copied.
func (t *Partition) RollIfExpired(now time.Time) error {
	c := t.replica.TierConfig()
	if c.LocalMs < 0 || !t.replica.LogConfig().Delete {
		return nil
	}
	return t.log.RollIfOlderThan(now.UnixMilli()-c.LocalMs, t.replica.HighWatermark(), now)
}

// Sizes returns how much is closed and not copied yet, and how many bytes object storage has.
func (t *Partition) Sizes() (lagBytes, lagSegments, stored int64) {
	return t.lagBytes.Load(), t.lagSegments.Load(), t.stored.Size()
}

// unlimited is a limit that is never reached.
const unlimited = math.MaxInt64
