package replica

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
)

// DeleteRecords advances the log start offset to offset, or to the high watermark if offset is -1. Earlier records become unreadable,
// and segments that have only such records are deleted. The callback done gets the new log start offset once every electable replica
// (ISR and ELR) has saved it, so that neither a crash nor an election brings the records back. The timeout bounds the wait for
// followers. The callback may run before DeleteRecords returns.
func (o OffsetHandler) DeleteRecords(
	topic string, partition int32, offset int64, timeout time.Duration, done func(lowWatermark int64, err error),
) {
	if kafka.IsInternalTopic(topic) {
		done(-1, kafka.InvalidTopicException.Errorf("Cannot delete records of internal topic %s", topic))
		return
	}
	p, err := o.m.find(topic, kafka.TopicID{}, partition)
	if err != nil {
		done(-1, err)
		return
	}
	highWatermarkWasKnown := p.highWatermarkKnown() // check this before reading the high watermark, which can only rise
	// The result of such a request depends on the current high watermark. So this broker must know the high watermark, and must be
	// sure that no other leader has replaced it (lease.go).
	if (offset == -1 || offset > p.highWatermark.Load()) && !(highWatermarkWasKnown && p.checkLeader(p.currentRole(), o.confirmed) == nil) {
		if err = p.checkDelete(&offset); err == nil || kafka.CodeOf(err) == kafka.OffsetOutOfRange {
			err = errMayBeBehind
		}
		done(-1, p.readFailed(err))
		return
	}
	if t := p.tiering.Load(); t != nil {
		p.deleteTiered(t, offset, timeout, done)
		return
	}
	start, err := p.deleteRecords(offset)
	if err != nil {
		done(-1, err)
		return
	}
	p.awaitLogStartSaved(start, timeout, done)
}

// checkDelete returns an error if the records before an offset cannot be deleted. It replaces the offset -1 by the high watermark.
func (p *Partition) checkDelete(offset *int64) error {
	switch r := p.currentRole(); {
	case r.removed:
		return kafka.UnknownTopicOrPartition
	case !p.disk.Online():
		return p.disk.OfflineError()
	case !r.leading:
		return kafka.NotLeaderOrFollower
	case r.linked():
		return kafka.PolicyViolation.Errorf("%s is a copy of a partition in another cluster: delete the records there, and the copy follows", p.tp())
	}
	if c := &p.topic.settings.Load().log; c.Compact && !c.Delete {
		return kafka.PolicyViolation.Errorf("records of partition %s can not be deleted due to the configured policy", p.tp())
	}
	if err := p.checkTieredOffsetsKnown(p.currentRole()); err != nil {
		return err
	}
	if err := p.checkRemoteReadable(p.currentRole(), consumerReplica, 0); err != nil {
		return err
	}
	high := p.highWatermark.Load()
	if *offset == -1 {
		*offset = high
	}
	if *offset < 0 || *offset > high {
		return kafka.OffsetOutOfRange.Errorf("cannot delete the records of %s before offset %d: the high watermark is %d", p.tp(), *offset, high)
	}
	return nil
}

// deleteRecords advances the log start offset in memory. It does not wait until the new offset is saved.
func (p *Partition) deleteRecords(offset int64) (start int64, err error) {
	if err := p.checkDelete(&offset); err != nil {
		return -1, p.readFailed(err)
	}
	if offset > p.log.StartOffset() {
		if err := p.log.AdvanceStart(offset); err != nil {
			return -1, p.readFailed(err)
		}
		p.disk.UnlinkLater()
		p.wakeFetchesBelow(offset)
	}
	return p.log.StartOffset(), nil
}

// pendingDeletion is a DeleteRecords request that waits for the followers to save the new log start offset.
type pendingDeletion struct {
	// start is the start offset of the local log, which the followers must reach. In a tiered partition it can lie above the log
	// start offset that clients see.
	start int64
	// leaderSince identifies the leadership in which the records were deleted, by its first leader epoch (role.leaderSince). The
	// request fails if that leadership ends, because the new log start offset may then be lost.
	leaderSince int32
	done        func(error)
}

// awaitLogStartSaved calls done with lowWatermark, the log start offset that clients see, once this leader and every electable
// replica have saved the start offset of the local log.
func (p *Partition) awaitLogStartSaved(lowWatermark int64, timeout time.Duration, done func(int64, error)) {
	x := &pendingDeletion{start: p.log.StartOffset(), leaderSince: p.currentRole().leaderSince, done: func(err error) {
		if err != nil {
			lowWatermark = -1
		}
		done(lowWatermark, err)
	}}
	p.dir.SaveLogStartOffsetsAsync(func(err error) {
		// Only the simulator plants the bug DeletesAlone: DeleteRecords does not wait for the followers.
		if err != nil || p.dir.manager.hasPlantedBug(DeletesAlone) {
			x.done(err)
			return
		}
		p.awaitFollowers(x, timeout)
	})
}

// awaitFollowers completes a deletion if the followers have already saved the log start offset. Otherwise it adds the deletion to the
// pending ones until the timeout, and wakes the followers' fetches so that they learn the new offset.
func (p *Partition) awaitFollowers(x *pendingDeletion, timeout time.Duration) {
	p.mu.Lock()
	if p.leaderState != nil {
		p.leaderState.RequireLogStart(x.start)
	}
	over, err := p.evaluateDeletion(x)
	if !over {
		p.setDeletions(append(p.waitingDeletions(), x))
	}
	p.mu.Unlock()
	if over {
		x.done(err)
		return
	}
	p.wakeFetchesNow()
	p.dir.manager.runAfter(timeout, func() { p.expireDeletion(x) })
}

// evaluateDeletion reports whether a pending deletion is finished, and with which result. The caller holds mu.
func (p *Partition) evaluateDeletion(x *pendingDeletion) (over bool, err error) {
	switch r := p.currentRole(); {
	case r.removed && !r.moved:
		return true, kafka.UnknownTopicOrPartition
	case !r.leading || r.leaderSince != x.leaderSince:
		return true, kafka.NotLeaderOrFollower
	case p.leaderState == nil:
		return true, nil
	default:
		return p.leaderState.LogStartReached(x.start, r.elr), nil
	}
}

// completeDeletions completes the pending deletions that a new role or a follower's fetch has finished. The caller holds mu.
func (p *Partition) completeDeletions() {
	if p.deletions.Load() == nil {
		return
	}
	p.setDeletions(slices.DeleteFunc(p.waitingDeletions(), func(x *pendingDeletion) bool {
		over, err := p.evaluateDeletion(x)
		if over {
			p.dir.manager.runAsync(func() { x.done(err) })
		}
		return over
	}))
}

func (p *Partition) expireDeletion(x *pendingDeletion) {
	p.mu.Lock()
	all := p.waitingDeletions()
	at := slices.Index(all, x)
	if at >= 0 {
		p.setDeletions(slices.Delete(all, at, at+1))
	}
	p.mu.Unlock()
	if at >= 0 {
		x.done(kafka.RequestTimedOut.Errorf("a replica of %s that could be elected has not deleted the records yet", p.tp()))
	}
}

// waitingDeletions returns the pending deletions, and setDeletions replaces them. The caller of either holds mu.
func (p *Partition) waitingDeletions() []*pendingDeletion {
	if all := p.deletions.Load(); all != nil {
		return *all
	}
	return nil
}

func (p *Partition) setDeletions(all []*pendingDeletion) {
	if len(all) == 0 {
		p.deletions.Store(nil)
		return
	}
	p.deletions.Store(&all)
}

// deletionWaitsForFollower reports whether a pending DeleteRecords request still needs a follower to advance its log start offset. The
// argument is the log start offset that the follower has reported.
func (p *Partition) deletionWaitsForFollower(reported int64) bool {
	return p.deletions.Load() != nil && reported < p.log.StartOffset()
}
