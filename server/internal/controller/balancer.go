package controller

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/balance"
)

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
	decider      balance.Decider
	probedEpochs map[int32]int64 // the broker epoch in which each new broker responded to a probe
	reports      loadReports
	handovers    handoverRequests
	activeSince  time.Time
	// fencedSince holds when each broker was last fenced or registered under this controller.
	fencedSince map[int32]time.Time
	// cancelled and manual are the partitions whose reassignments clients have cancelled or started since the last round.
	cancelled, manual []kafka.TopicIDPartition

	// inputVersion counts the events that outdate the balancer's input: changes of brokers and of broker configs, and manual
	// reassignments. requestedInputVersion is the value of that counter when the load reports were last requested. roundDue is true
	// if a round should run as soon as the reports have arrived.
	inputVersion, requestedInputVersion int
	roundDue                            bool
	// pausedUntil is the time before which no round begins. reportInterval is the time between two requests for load reports.
	pausedUntil    time.Time
	reportInterval time.Duration

	// lastOutcome is the outcome of the last round, or nil while the balancer has nothing to do. missingReportsNote names the
	// brokers whose load reports are missing, and unreachableNote describes a new broker that cannot be reached. Both texts appear
	// in the balancer's status.
	lastOutcome                         *roundOutcome
	missingReportsNote, unreachableNote string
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
	inputVersion      int
	cancelled, manual []kafka.TopicIDPartition
	previous          *roundOutcome

	unreachableNote string // says which new broker is skipped because it cannot be reached, or ""
	decision        balance.Decision
	outcome         *roundOutcome
}

// RunBalancer runs a round of the balancer if one is due. It returns when it should be called again, or the zero time if only an
// event can create new work. Start calls it in a loop. Calls must not overlap.
func (c *Controller) RunBalancer(now time.Time) time.Time {
	r, next := c.beginRound(now)
	if r == nil {
		return next
	}
	r.excludeUnreachableBrokers(c.probeBroker, c.nodeID)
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
	s.roundDue = true
	signal(c.wakeBalancer)
}

// balancerHasWork reports whether the balancer could have anything to do. If not, it requests no load reports and runs no rounds.
func (v *view) balancerHasWork() bool {
	if v.balanceMode() == balance.Off {
		return anyBrokerInState(v.image, balance.Drain)
	}
	return v.image.NumBrokers() > 1 && v.image.NumPartitions() > 0 || anyBrokerInState(v.image, balance.Drain) || anyBrokerInState(v.image, balance.Fill)
}

// beginRound returns the input of the next round if one is due. Otherwise it returns nil and the time at which to check again.
func (c *Controller) beginRound(now time.Time) (*balancerRound, time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.active
	if l == nil || l.proposalFailed {
		return nil, time.Time{} // activateIfPending wakes the loop
	}
	v, s := c.view(now), &l.balancer
	if !v.balancerHasWork() {
		s.decider, s.reports, s.lastOutcome, s.missingReportsNote, s.unreachableNote = balance.Decider{}, loadReports{}, nil, "", ""
		return nil, time.Time{}
	}
	s.requestReports(now)
	missing, waits := s.reports.missing(v.image, now)
	s.missingReportsNote = missingNote(missing, waits)
	switch {
	case waits:
		return nil, now.Add(reportIntervalBusy)
	case !s.roundDue:
		return nil, s.reports.requestedAt.Add(s.reportInterval)
	case now.Before(s.pausedUntil):
		return nil, s.pausedUntil
	}
	r := &balancerRound{clusterSnapshot: v.balancerSnapshot(), active: l, startedAt: now, inputVersion: s.inputVersion, cancelled: s.cancelled, manual: s.manual, previous: s.lastOutcome}
	for i := range r.brokers {
		// A broker that its followers cannot reach is treated as demoted in this round, so that nothing is moved to it.
		if b := &r.brokers[i]; b.State <= balance.Fill && l.sessions.unreachable(b.ID) {
			b.State = balance.Demote
		}
	}
	if len(missing) > 0 {
		r.mode = balance.Off // without all reports, the round only drains brokers
	}
	s.roundDue, s.cancelled, s.manual = false, nil, nil
	return r, time.Time{}
}

// requestReports starts a new request for load reports if the interval has passed or the cluster has changed. While replicas are
// moving, rounds keep using the previous reports, so that the next move can start as soon as one has finished.
func (s *balancerState) requestReports(now time.Time) {
	r, changed := &s.reports, s.inputVersion != s.requestedInputVersion || s.reports.requestedAt.IsZero()
	if !changed && now.Before(r.requestedAt.Add(s.reportInterval)) {
		return
	}
	if r.neededSince = now; !changed && s.lastOutcome.busy() {
		r.neededSince = r.requestedAt
	}
	r.requestedAt, s.requestedInputVersion, s.roundDue = now, s.inputVersion, true
	if s.lastOutcome == nil {
		s.reportInterval = reportIntervalIdle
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

// pauseFactor limits the CPU time of the balancer: after a round, it pauses for this multiple of the round's duration.
const pauseFactor = 3

// endRound stores the outcome of a round and proposes its moves. It returns the moves that it proposed, or nil if the round was
// discarded or the proposal failed.
func (c *Controller) endRound(r *balancerRound, now time.Time) (made *balance.Decision) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l, s := r.active, &r.active.balancer
	if c.active != l || l.proposalFailed {
		return nil
	}
	s.lastOutcome, s.pausedUntil = r.outcome, now.Add(pauseFactor*now.Sub(r.startedAt))
	if s.unreachableNote == "" && r.unreachableNote != "" {
		// Verdict: harmless.
		c.log.Warn(r.unreachableNote)
	}
	s.unreachableNote = r.unreachableNote
	switch s.reportInterval = reportIntervalIdle; {
	case s.lastOutcome.busy() || s.unreachableNote != "":
		s.reportInterval = reportIntervalBusy
	case r.anyDiskNearlyFull() || s.lastOutcome.blocked > 0:
		s.reportInterval = reportIntervalUrgent
	}
	s.reportInterval = max(s.reportInterval, time.Duration(r.image.NumPartitions())*reportIntervalPerPartition)
	if s.inputVersion != r.inputVersion { // the input is outdated, and the change has already triggered another round
		return nil
	}
	return c.proposeMoves(r, now)
}
