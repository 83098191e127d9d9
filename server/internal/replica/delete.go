package replica

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/kafka"
)

// DeleteRecords moves a log's start to the offset, or to the high watermark for -1. Earlier records become unreadable, and segments that
// have only such records are deleted. done gets the new start once every electable replica has saved it, so that neither a crash nor
// an election brings the records back. The timeout bounds the wait for followers. done may be called before DeleteRecords returns.
func (o Offsets) DeleteRecords(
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
	knew := p.knowsHigh() // before the watermark is read, which may only rise
	if (offset == -1 || offset > p.high.Load()) && !(knew && p.checkLeader(p.currentRole(), o.confirmed) == nil) {
		if err = p.mayDelete(&offset); err == nil || kafka.CodeOf(err) == kafka.OffsetOutOfRange {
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
	p.confirmStart(start, timeout, done)
}

// mayDelete reports why the records before an offset cannot be deleted. It replaces -1 by the high watermark.
func (p *Partition) mayDelete(offset *int64) error {
	switch r := p.currentRole(); {
	case r.gone:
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
	if err := p.awaitTier(p.currentRole()); err != nil {
		return err
	}
	if err := p.checkHistory(p.currentRole(), consumerReplica, 0); err != nil {
		return err
	}
	high := p.high.Load()
	if *offset == -1 {
		*offset = high
	}
	if *offset < 0 || *offset > high {
		return kafka.OffsetOutOfRange.Errorf("cannot delete the records of %s before offset %d: the high watermark is %d", p.tp(), *offset, high)
	}
	return nil
}

// deleteRecords moves the start of the log in memory.
func (p *Partition) deleteRecords(offset int64) (start int64, err error) {
	if err := p.mayDelete(&offset); err != nil {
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

// deletion is a DeleteRecords that waits for followers.
type deletion struct {
	// start is that of the local log, which the followers must reach. In a tiered partition it lies above the one that clients see.
	start int64
	// since is role.since at the deletion. A leadership that ends may lose the new start.
	since int32
	done  func(error)
}

// confirmStart calls done with the start that clients see, once every electable replica has saved the start of the local log.
func (p *Partition) confirmStart(lowWatermark int64, timeout time.Duration, done func(int64, error)) {
	x := &deletion{start: p.log.StartOffset(), since: p.currentRole().since, done: func(err error) {
		if err != nil {
			lowWatermark = -1
		}
		done(lowWatermark, err)
	}}
	p.dir.SaveStartsAsync(func(err error) {
		if err != nil || p.dir.manager.broken(DeletesAlone) {
			x.done(err)
			return
		}
		p.awaitFollowers(x, timeout)
	})
}

// awaitFollowers ends a deletion, or lets it wait.
func (p *Partition) awaitFollowers(x *deletion, timeout time.Duration) {
	p.mu.Lock()
	if p.lead != nil {
		p.lead.RequireLogStart(x.start)
	}
	over, err := p.judgeDeletion(x)
	if !over {
		p.setDeletions(append(p.waitingDeletions(), x))
	}
	p.mu.Unlock()
	if over {
		x.done(err)
		return
	}
	p.wakeFetchesNow()
	p.dir.manager.after(timeout, func() { p.expireDeletion(x) })
}

// judgeDeletion reports whether a deletion is over, and its result. The caller holds mu.
func (p *Partition) judgeDeletion(x *deletion) (over bool, err error) {
	switch r := p.currentRole(); {
	case r.gone && !r.moved:
		return true, kafka.UnknownTopicOrPartition
	case !r.leading || r.since != x.since:
		return true, kafka.NotLeaderOrFollower
	case p.lead == nil:
		return true, nil
	default:
		return p.lead.LogStartReached(x.start, r.elr), nil
	}
}

// settleDeletions answers the deletions that a new role or a follower's fetch has ended. The caller holds mu.
func (p *Partition) settleDeletions() {
	if p.deletions.Load() == nil {
		return
	}
	p.setDeletions(slices.DeleteFunc(p.waitingDeletions(), func(x *deletion) bool {
		over, err := p.judgeDeletion(x)
		if over {
			p.dir.manager.beside(func() { x.done(err) })
		}
		return over
	}))
}

func (p *Partition) expireDeletion(x *deletion) {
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

// waitingDeletions and setDeletions read and replace the list. The caller holds mu.
func (p *Partition) waitingDeletions() []*deletion {
	if all := p.deletions.Load(); all != nil {
		return *all
	}
	return nil
}

func (p *Partition) setDeletions(all []*deletion) {
	if len(all) == 0 {
		p.deletions.Store(nil)
		return
	}
	p.deletions.Store(&all)
}

// awaitsStart reports whether a deletion waits, and a follower that has reported a log start has yet to hear of it.
func (p *Partition) awaitsStart(reported int64) bool {
	return p.deletions.Load() != nil && reported < p.log.StartOffset()
}
