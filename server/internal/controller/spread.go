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

// spreading is the balancer's state in one leader epoch. The lock guards all but decider and reached, which only Spread uses.
type spreading struct {
	decider   balance.Decider
	reached   map[int32]int64 // the epochs of the new brokers that have answered
	reports   reports
	handovers handovers
	begun     time.Time
	// away says since when a broker has been fenced.
	away map[int32]time.Time
	// cancelled and byHand are what clients have done since the last decision.
	cancelled, byHand []kafka.TopicIDPartition

	// changes counts the changes of brokers and their settings; seen is its value when the reports were last asked for.
	changes, seen int
	due           bool
	// rest is until when no round begins, and interval how long after asking for reports the controller asks again.
	rest     time.Time
	interval time.Duration

	// last is what the last round found; nil while the balancer has nothing to do. note and unreached say what holds the balancer back.
	last            *outcome
	note, unreached string
}

// How often the brokers are asked for reports.
const (
	askAtRest = time.Minute
	askTight  = 10 * time.Second // a disk is more than 75 % full, or moves are blocked
	askBusy   = 2 * time.Second  // replicas move
	// askPerPartition stretches these in a large cluster, whose reports are long.
	askPerPartition = 100 * time.Microsecond
)

// round is one decision.
type round struct {
	*snapshot
	lead              *leadership
	begun             time.Time
	changes           int
	cancelled, byHand []kafka.TopicIDPartition
	before            *outcome

	unreached string // why a new broker is held
	decision  balance.Decision
	outcome   *outcome
}

// Spread runs a round of the balancer if one is due, and returns when it wants to be called again; the zero time for never, until something
// changes. Start has a goroutine call it. Calls must not overlap.
func (c *Controller) Spread(now time.Time) time.Time {
	r, next := c.beginRound(now)
	if r == nil {
		return next
	}
	r.holdUnreached(c.reach, c.nodeID)
	r.decide()
	now = c.clock()
	made := c.endRound(r, now)
	c.tellOutcome(r)
	if made != nil {
		c.tellMoves(r, made)
	}
	return now
}

// spreadSoon makes a round due. The lock is held.
func (c *Controller) spreadSoon(s *spreading) {
	s.due = true
	signal(c.wakeSpread)
}

// hasWork reports whether the balancer needs to look at the cluster at all.
func (v *view) hasWork() bool {
	if v.balanceMode() == balance.Off {
		return anyBroker(v.image, balance.Drain)
	}
	return v.image.NumBrokers() > 1 && v.image.NumPartitions() > 0 || anyBroker(v.image, balance.Drain) || anyBroker(v.image, balance.Fill)
}

// beginRound returns the round that is due, or nil and when to look again.
func (c *Controller) beginRound(now time.Time) (*round, time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.lead
	if l == nil || l.broken {
		return nil, time.Time{} // begin wakes the loop
	}
	v, s := c.view(now), &l.spread
	if !v.hasWork() {
		s.decider, s.reports, s.last, s.note, s.unreached = balance.Decider{}, reports{}, nil, "", ""
		return nil, time.Time{}
	}
	s.ask(now)
	missing, waits := s.reports.missing(v.image, now)
	s.note = missingNote(missing, waits)
	switch {
	case waits:
		return nil, now.Add(askBusy)
	case !s.due:
		return nil, s.reports.asked.Add(s.interval)
	case now.Before(s.rest):
		return nil, s.rest
	}
	r := &round{snapshot: v.snapshot(), lead: l, begun: now, changes: s.changes, cancelled: s.cancelled, byHand: s.byHand, before: s.last}
	for i := range r.brokers {
		if b := &r.brokers[i]; b.State <= balance.Fill && l.sessions.unreachable(b.ID) {
			b.State = balance.Demote
		}
	}
	if len(missing) > 0 {
		r.mode = balance.Off // which only drains
	}
	s.due, s.cancelled, s.byHand = false, nil, nil
	return r, time.Time{}
}

// ask asks for new reports when it is time. While replicas move, rounds continue on the previous reports, so that no slot stays empty.
func (s *spreading) ask(now time.Time) {
	r, changed := &s.reports, s.changes != s.seen || s.reports.asked.IsZero()
	if !changed && now.Before(r.asked.Add(s.interval)) {
		return
	}
	if r.needed = now; !changed && s.last.busy() {
		r.needed = r.asked
	}
	r.asked, s.seen, s.due = now, s.changes, true
	if s.last == nil {
		s.interval = askAtRest
	}
}

// decide is the step without the lock.
func (r *round) decide() {
	model := r.cluster()
	model.Cancelled, model.ByHand = r.cancelled, r.byHand
	newFitting(r.image, r.reports).apply(&model)
	r.decision = r.lead.spread.decider.Decide(model, r.begun)
	r.outcome = newOutcome(r, &model)
}

// restFactor bounds the processor time of the balancer: it rests so many times as long as a round took.
const restFactor = 3

// endRound proposes the moves of a round, and returns those that it has proposed; nil for none.
func (c *Controller) endRound(r *round, now time.Time) (made *balance.Decision) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l, s := r.lead, &r.lead.spread
	if c.lead != l || l.broken {
		return nil
	}
	s.last, s.rest = r.outcome, now.Add(restFactor*now.Sub(r.begun))
	if s.unreached == "" && r.unreached != "" {
		c.log.Warn(r.unreached)
	}
	s.unreached = r.unreached
	switch s.interval = askAtRest; {
	case s.last.busy() || s.unreached != "":
		s.interval = askBusy
	case r.tight() || s.last.blocked > 0:
		s.interval = askTight
	}
	s.interval = max(s.interval, time.Duration(r.image.NumPartitions())*askPerPartition)
	if s.changes != r.changes { // the next round is due already
		return nil
	}
	return c.carryOut(r, now)
}
