package controller

import (
	"time"

	"github.com/millrace-io/millrace/internal/balance"
	"github.com/millrace-io/millrace/kafka"
)

// The balancer spreads replicas and leaders over the brokers. Package balance decides; this file gives it the facts and writes its moves
// as the reassignments that a client would ask for. A round has three steps, and the long one runs without the controller's lock:
//
//	beginRound   locked, O(brokers)    is a decision due, and are the reports there? Takes the image and the reports, which are immutable
//	decide       not locked            makes the model of all partitions, and decides
//	endRound     locked, O(moves)      a move becomes a record if its partition and the brokers are still what the decision saw

// balancerState is the balancer's state in one leader epoch. The lock guards all but decider and reached, which only RunBalancer uses.
type balancerState struct {
	decider     balance.Decider
	reached     map[int32]int64 // the epochs of the new brokers that have answered
	reports     loadReports
	handovers   handoverRequests
	activeSince time.Time
	// fencedSince says since when a broker has been fenced.
	fencedSince map[int32]time.Time
	// cancelled and manual are what clients have done since the last decision.
	cancelled, manual []kafka.TopicIDPartition

	// changes counts the changes of brokers and their settings; seen is its value when the reports were last asked for.
	changes, seen int
	due           bool
	// restUntil is until when no round begins, and interval how long after asking for reports the controller asks again.
	restUntil time.Time
	interval  time.Duration

	// last is what the last round found; nil while the balancer has nothing to do. note and unreached say what holds the balancer back.
	last            *roundOutcome
	note, unreached string
}

// How often the brokers are asked for reports.
const (
	reportIntervalIdle   = time.Minute
	reportIntervalUrgent = 10 * time.Second // a disk is more than 75 % full, or moves are blocked
	reportIntervalBusy   = 2 * time.Second  // replicas move
	// reportIntervalPerPartition stretches these in a large cluster, whose reports are long.
	reportIntervalPerPartition = 100 * time.Microsecond
)

// balancerRound is one decision.
type balancerRound struct {
	*clusterSnapshot
	active            *activeState
	startedAt         time.Time
	changes           int
	cancelled, manual []kafka.TopicIDPartition
	previous          *roundOutcome

	unreached string // why a new broker is held
	decision  balance.Decision
	outcome   *roundOutcome
}

// RunBalancer runs a round of the balancer if one is due, and returns when it wants to be called again; the zero time for never, until something
// changes. Start has a goroutine call it. Calls must not overlap.
func (c *Controller) RunBalancer(now time.Time) time.Time {
	r, next := c.beginRound(now)
	if r == nil {
		return next
	}
	r.holdUnreached(c.probeBroker, c.nodeID)
	r.decide()
	now = c.clock()
	made := c.endRound(r, now)
	c.logOutcome(r)
	if made != nil {
		c.logMoves(r, made)
	}
	return now
}

// scheduleRound makes a round due. The lock is held.
func (c *Controller) scheduleRound(s *balancerState) {
	s.due = true
	signal(c.wakeBalancer)
}

// hasWork reports whether the balancer needs to look at the cluster at all.
func (v *view) hasWork() bool {
	if v.balanceMode() == balance.Off {
		return anyBroker(v.image, balance.Drain)
	}
	return v.image.NumBrokers() > 1 && v.image.NumPartitions() > 0 || anyBroker(v.image, balance.Drain) || anyBroker(v.image, balance.Fill)
}

// beginRound returns the round that is due, or nil and when to look again.
func (c *Controller) beginRound(now time.Time) (*balancerRound, time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.active
	if l == nil || l.proposalFailed {
		return nil, time.Time{} // begin wakes the loop
	}
	v, s := c.view(now), &l.balancer
	if !v.hasWork() {
		s.decider, s.reports, s.last, s.note, s.unreached = balance.Decider{}, loadReports{}, nil, "", ""
		return nil, time.Time{}
	}
	s.requestReports(now)
	missing, waits := s.reports.missing(v.image, now)
	s.note = missingNote(missing, waits)
	switch {
	case waits:
		return nil, now.Add(reportIntervalBusy)
	case !s.due:
		return nil, s.reports.requestedAt.Add(s.interval)
	case now.Before(s.restUntil):
		return nil, s.restUntil
	}
	r := &balancerRound{clusterSnapshot: v.snapshot(), active: l, startedAt: now, changes: s.changes, cancelled: s.cancelled, manual: s.manual, previous: s.last}
	for i := range r.brokers {
		if b := &r.brokers[i]; b.State <= balance.Fill && l.sessions.unreachable(b.ID) {
			b.State = balance.Demote
		}
	}
	if len(missing) > 0 {
		r.mode = balance.Off // which only drains
	}
	s.due, s.cancelled, s.manual = false, nil, nil
	return r, time.Time{}
}

// requestReports asks for new reports when it is time. While replicas move, rounds continue on the previous reports, so that no slot stays empty.
func (s *balancerState) requestReports(now time.Time) {
	r, changed := &s.reports, s.changes != s.seen || s.reports.requestedAt.IsZero()
	if !changed && now.Before(r.requestedAt.Add(s.interval)) {
		return
	}
	if r.neededSince = now; !changed && s.last.busy() {
		r.neededSince = r.requestedAt
	}
	r.requestedAt, s.seen, s.due = now, s.changes, true
	if s.last == nil {
		s.interval = reportIntervalIdle
	}
}

// decide is the step without the lock.
func (r *balancerRound) decide() {
	model := r.cluster()
	model.Cancelled, model.ByHand = r.cancelled, r.manual
	newCompatChecker(r.image, r.reports).apply(&model)
	r.decision = r.active.balancer.decider.Decide(model, r.startedAt)
	r.outcome = newOutcome(r, &model)
}

// restFactor bounds the processor time of the balancer: it rests so many times as long as a round took.
const restFactor = 3

// endRound proposes the moves of a round, and returns those that it has proposed; nil for none.
func (c *Controller) endRound(r *balancerRound, now time.Time) (made *balance.Decision) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l, s := r.active, &r.active.balancer
	if c.active != l || l.proposalFailed {
		return nil
	}
	s.last, s.restUntil = r.outcome, now.Add(restFactor*now.Sub(r.startedAt))
	if s.unreached == "" && r.unreached != "" {
		c.log.Warn(r.unreached)
	}
	s.unreached = r.unreached
	switch s.interval = reportIntervalIdle; {
	case s.last.busy() || s.unreached != "":
		s.interval = reportIntervalBusy
	case r.anyDiskTight() || s.last.blocked > 0:
		s.interval = reportIntervalUrgent
	}
	s.interval = max(s.interval, time.Duration(r.image.NumPartitions())*reportIntervalPerPartition)
	if s.changes != r.changes { // the next round is due already
		return nil
	}
	return c.proposeMoves(r, now)
}
