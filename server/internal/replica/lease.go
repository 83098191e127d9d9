package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/millrace-io/millrace/kafka"
)

// What a leader answers while it may have been replaced. doc.go has the rule and the argument, under "A leader in doubt".

// Lease is the part of a Cluster that knows whether the roles of this broker are still valid. With a Cluster that lacks it they always are.
type Lease interface {
	// Current reports whether the controller has confirmed this broker within the last session, and Apply has got the metadata that
	// the controller had then. It does not block.
	Current() bool
	// LongestTerm returns the longest lease that a controller has granted to this process. It does not block.
	LongestTerm() time.Duration
}

// ErrLeaderUnconfirmed takes the place of an answer that only the actual leader of a partition can give, when this broker cannot tell
// whether it is that leader. Each API has its own code for it: the one that all clients retry there.
var ErrLeaderUnconfirmed = kafka.OffsetNotAvailable.Errorf("neither the controller nor the other replicas confirm that this broker leads")

// errMayBeBehind is what a Fetch, OffsetForLeaderEpoch or DeleteRecords gets from a replica that may lack records.
var errMayBeBehind = kafka.NotLeaderOrFollower.Errorf("this broker cannot tell whether it has the partition's newest records")

func (m *Manager) hasLease() bool {
	lease, ok := m.cluster.(Lease)
	return !ok || lease.Current()
}

func (m *Manager) leaseTerm() time.Duration {
	if lease, ok := m.cluster.(Lease); ok {
		return lease.LongestTerm()
	}
	return 0
}

// checkLeader returns nil if no other replica had committed records when the request arrived that this one, which leads in a
// role, lacks. Otherwise it returns ErrLeaderUnconfirmed or NOT_LEADER_OR_FOLLOWER. Call it after reading from the log, since the role may
// change at any moment.
func (p *Partition) checkLeader(r *role, c Confirmation) error {
	if !r.leading {
		return errMayBeBehind
	}
	if !r.soleReplica() && p.disputed() {
		return ErrLeaderUnconfirmed
	}
	if !r.soleReplica() && (p.hasResigned(r) || !c.leased && !p.dir.manager.hasLease()) {
		switch v, probed := c.results[p.key()]; {
		case !probed || v.epoch != r.epoch:
			return ErrLeaderUnconfirmed
		case v.replaced:
			return errMayBeBehind
		}
	}
	now := p.currentRole() // after the lease, which is renewed after the roles have changed
	if !now.leading || now.leaderSince > r.epoch {
		return errMayBeBehind
	}
	return nil
}

// hasResigned reports whether this leader has asked the controller to replace it, and may not have the resulting metadata yet. The lease
// does not cover that: it only says that the broker's session has not ended.
func (p *Partition) hasResigned(r *role) bool {
	h := p.handover.Load()
	return h != nil && h.partitionEpoch >= r.partitionEpoch && h.mayBeAccepted.Load() || r.partitionEpoch < p.lostBefore.Load()
}

// reportLost asks the controller to take this replica out of the ISR, which also ends its leadership.
func (p *Partition) reportLost(partitionEpoch int32) {
	p.lostBefore.Store(partitionEpoch + 1)
	p.changed()
	p.dir.manager.cluster.AssignDirectory(p.key(), kafka.LostDirectory)
}

// CheckLeader returns nil if this broker leads a partition and no other broker can have taken over unnoticed. A coordinator may
// then report that something is not in its state. The error is ErrLeaderUnconfirmed if that is not known.
func (o OffsetHandler) CheckLeader(topic string, partition int32) error {
	p, err := o.m.find(topic, kafka.TopicID{}, partition)
	if err != nil {
		return err
	}
	return p.checkLeader(p.currentRole(), o.confirmed)
}

// readAsConsumer is read, without the statements about missing records that this replica is in no position to make.
func (p *Partition) readAsConsumer(req *FetchRequest, it *FetchPartition, r *FetchedPartition, maxBytes int, first bool, wake *wakeList) error {
	role := p.currentRole()
	knew := role.soleReplica() || role.leading && p.highWatermarkKnown() // before the watermark is read, which may only rise
	err := p.readLog(req, it, r, maxBytes, first, wake)
	replaced := false
	leads := func() bool {
		err := p.checkLeader(role, req.confirmed)
		r.inDoubt, replaced = errors.Is(err, ErrLeaderUnconfirmed), err == errMayBeBehind
		return err == nil
	}
	switch {
	case r.Slice.Range != nil:
	case r.Diverging.Epoch >= 0, err != nil && kafka.CodeOf(err) == kafka.OffsetOutOfRange && it.FetchOffset >= p.log.StartOffset():
		if !leads() {
			r.Diverging = EpochEnd{-1, -1}
			return errMayBeBehind
		}
	case err != nil:
	case role.leading && !(knew && leads()), !role.leading && !p.followsClosely(role, it.FetchOffset):
		r.HighWatermark, r.LastStableOffset = -1, -1 // clients take the watermark of an empty response for the end
		if replaced {                                // no record will come here, and only an error makes a client look for the leader
			return errMayBeBehind
		}
	}
	return err
}

// followsClosely reports whether the watermark of this follower is worth reporting to a consumer at an offset.
func (p *Partition) followsClosely(r *role, offset int64) bool {
	m := p.dir.manager
	return offset <= p.highWatermark.Load() && slices.Contains(r.isr, m.nodeID) && m.hasLease()
}

// maxRecordsDelay is how long a partition in doubt may delay what a fetch has found in others.
const maxRecordsDelay = 100 * time.Millisecond

// holdForConfirmation takes over a fetch whose responses need a confirmation, and continues with it when that has come. It returns false if
// the fetch is to go on as it is. That includes a doubt that has lasted for ConfirmationTimeout: consumers fetch all the time, and would be
// slowed down for as long as it lasts.
func (m *Manager) holdForConfirmation(req *FetchRequest) bool {
	if req.confirmed.leased || req.ReplicaID != consumerReplica || !m.canProbe() {
		return false
	}
	var q *leadershipCheck
	for i := range req.Responses {
		if r := &req.Responses[i]; r.inDoubt {
			if q == nil {
				q = m.newLeadershipCheck()
			}
			q.add(r.counts)
		}
	}
	if q == nil {
		return false
	}
	if q.sendProbes(); q.stalled() {
		return false
	}
	m.workMu.Lock()
	defer m.workMu.Unlock()
	if m.closed {
		return false
	}
	m.work.Go(func() {
		for begun := time.Now(); ; {
			req.releaseResponses()
			decided := q.wait(m.ctx, maxRecordsDelay)
			req.confirmed = q.Confirmation
			bytes, respondNow := m.readFirst(req)
			held := time.Since(begun)
			if decided || held >= ConfirmationTimeout || m.ctx.Err() != nil || req.parked.Load() == cancelled || hasNews(req.Responses) {
				req.MaxWait -= held
				m.respondOrPark(req, bytes, respondNow)
				return
			}
		}
	})
	return true
}

// hasNews reports whether a response that is not in doubt has something that the consumer must act on.
func hasNews(responses []FetchedPartition) bool {
	return slices.ContainsFunc(responses, func(r FetchedPartition) bool {
		redirected := r.Diverging.Epoch >= 0 || r.Nearest != kafka.NoNode
		return !r.inDoubt && (r.Slice.Range != nil || r.Err != nil && !r.Unread || redirected)
	})
}
