package controller

import (
	"time"

	"github.com/millrace-io/millrace/internal/balance"
	"github.com/millrace-io/millrace/kafka"
)

// Terms: a load report is a broker's measurement of its disk usage and traffic (load_reports.go). A broker's balance.State comes
// from its config balance.broker. Open is the normal state, Fill marks a new broker that is to receive its share of replicas, Drain
// a broker that is to be emptied, Hold one to and from which nothing moves, and Demote one that leads only as a last resort.

// The balancer distributes replicas and leaders over the brokers. Package balance chooses the moves. This file supplies its input,
// and writes the moves as ordinary partition reassignments. One run of the balancer is called a round. It has three steps, and the
// expensive one runs without the controller's lock:
//
//	beginRound   locked, O(brokers)    checks that a round is due and the load reports are in; takes the immutable image and reports
//	decide       not locked            builds the model of all partitions, and chooses the moves
//	endRound     locked, O(moves)      proposes each move, unless its partition or the brokers have changed since beginRound

// balancerState is the balancer's state in one epoch of the quorum. Controller.mu guards all fields except decider and probedEpochs,
// which only RunBalancer uses.
type balancerState struct {
	decider     balance.Decider
	reached     map[int32]int64 // the broker epoch in which each new broker responded to a probe
	reports     loadReports
	handovers   handoverRequests
	activeSince time.Time
	// fencedSince holds when each broker was last fenced or registered under this controller.
	fencedSince map[int32]time.Time
	// cancelled and manual are the partitions whose reassignments clients have cancelled or started since the last round.
	cancelled, manual []kafka.TopicIDPartition

	// inputVersion counts the events that outdate the balancer's input: changes of brokers and of broker configs, and manual
	// reassignments. requestedInputVersion is the value of that counter when the load reports were last requested. roundDue is true
	// if a round should run as soon as the reports have arrived.
	changes, seen int
	due           bool
	// pausedUntil is the time before which no round begins. reportInterval is the time between two requests for load reports.
	restUntil time.Time
	interval  time.Duration

	// lastOutcome is the outcome of the last round, or nil while the balancer has nothing to do. missingReportsNote names the
	// brokers whose load reports are missing, and unreachableNote describes a new broker that cannot be reached. Both texts appear
	// in the balancer's status.
	last            *roundOutcome
	note, unreached string
}

// The intervals at which the controller requests load reports from the brokers.
const (
	reportIntervalIdle   = time.Minute
	reportIntervalUrgent = 10 * time.Second // a disk is more than 75 % full, or moves are blocked
	reportIntervalBusy   = 2 * time.Second  // replicas or leaders are moving
	// reportIntervalPerPartition, times the number of partitions, is a lower bound of the interval, because a large cluster has long
	// reports.
	reportIntervalPerPartition = 100 * time.Microsecond
)

// balancerRound holds the input and the result of one run of the balancer.
type balancerRound struct {
	*clusterSnapshot
	active            *activeState
	startedAt         time.Time
	changes           int
	cancelled, manual []kafka.TopicIDPartition
	previous          *roundOutcome

	unreached string // says which new broker is skipped because it cannot be reached, or ""
	decision  balance.Decision
	outcome   *roundOutcome
}

// RunBalancer runs a round of the balancer if one is due. It returns when it should be called again, or the zero time if only an
// event can create new work. Start calls it in a loop. Calls must not overlap.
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

// scheduleRound marks a round of the balancer as due, and wakes its loop. The caller holds c.mu.
func (c *Controller) scheduleRound(s *balancerState) {
	s.due = true
	signal(c.wakeBalancer)
}

// hasWork reports whether the balancer could have anything to do. If not, it requests no load reports and runs no rounds.
func (v *view) hasWork() bool {
	if v.balanceMode() == balance.Off {
		return anyBroker(v.image, balance.Drain)
	}
	return v.image.NumBrokers() > 1 && v.image.NumPartitions() > 0 || anyBroker(v.image, balance.Drain) || anyBroker(v.image, balance.Fill)
}

// beginRound returns the input of the next round if one is due. Otherwise it returns nil and the time at which to check again.
func (c *Controller) beginRound(now time.Time) (*balancerRound, time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.active
	if l == nil || l.proposalFailed {
		return nil, time.Time{} // activateIfDue wakes the loop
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
		// A broker that its followers cannot reach is treated as demoted in this round, so that nothing is moved to it.
		if b := &r.brokers[i]; b.State <= balance.Fill && l.sessions.unreachable(b.ID) {
			b.State = balance.Demote
		}
	}
	if len(missing) > 0 {
		r.mode = balance.Off // without all reports, the round only drains brokers
	}
	s.due, s.cancelled, s.manual = false, nil, nil
	return r, time.Time{}
}

// requestReports starts a new request for load reports if the interval has passed or the cluster has changed. While replicas are
// moving, rounds keep using the previous reports, so that the next move can start as soon as one has finished.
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

// decide builds the model of the cluster and chooses the moves. It runs without the controller's lock.
func (r *balancerRound) decide() {
	model := r.cluster()
	model.Cancelled, model.ByHand = r.cancelled, r.manual
	newCompatChecker(r.image, r.reports).apply(&model)
	r.decision = r.active.balancer.decider.Decide(model, r.startedAt)
	r.outcome = newOutcome(r, &model)
}

// restFactor limits the CPU time of the balancer: after a round, it pauses for this multiple of the round's duration.
const restFactor = 3

// endRound stores the outcome of a round and proposes its moves. It returns the moves that it proposed, or nil if the round was
// discarded or the proposal failed.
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
	if s.changes != r.changes { // the input is outdated, and the change has already triggered another round
		return nil
	}
	return c.proposeMoves(r, now)
}
