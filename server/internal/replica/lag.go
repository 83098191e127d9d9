package replica

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/server/internal/replication"
)

// The periodic check for followers that must leave an ISR. It looks at a partition until that is settled.

// lagCheck is how often the members of ISRs are checked for lag.
const lagCheck = 500 * time.Millisecond

// silentDefault is silentMax with the default settings.
const silentDefault = 3 * time.Second

// silentMax is how long a member of an ISR may go without fetching. It keeps its default proportion to a raised lag or broker session, so
// the controller removes a follower whose node is gone before each leader asks for that.
func (c *BrokerConfig) silentMax() time.Duration {
	return min(c.ReplicaLagMax, max(silentDefault, c.ReplicaLagMax/10, c.BrokerSession*3/2, 2*c.Fetcher.Wait))
}

func (m *Manager) lags() replication.LagLimits {
	return replication.LagLimits{MaxLag: m.broker.ReplicaLagMax, MaxSilence: m.broker.silentMax()}
}

// leads notes whether a partition leads others. The caller holds its mu.
func (m *Manager) leads(p *Partition, leads bool) {
	m.workMu.Lock()
	defer m.workMu.Unlock()
	if !leads {
		delete(m.led, p)
		return
	}
	m.led[p] = struct{}{}
	m.queueLagCheck(p)
	if !m.lagging && !m.closed {
		m.lagging = true
		if c := m.crank; c != nil {
			c.After(lagCheck, m.crankLags)
			return
		}
		m.work.Go(m.watchLags)
	}
}

// watchLags looks at the members of ISRs while this node leads any.
func (m *Manager) watchLags() {
	ticker := time.NewTicker(lagCheck)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-m.ctx.Done():
			return
		}
		if !m.lookAtLags() {
			return
		}
	}
}

// queueLagCheck has the next check look at the partition.
func (p *Partition) queueLagCheck() {
	if m := p.dir.manager; !p.lagQueued.Load() {
		m.workMu.Lock()
		defer m.workMu.Unlock()
		m.queueLagCheck(p)
	}
}

// queueLagCheck is the same for a caller that holds workMu.
func (m *Manager) queueLagCheck(p *Partition) {
	if _, leads := m.led[p]; leads && !p.lagQueued.Swap(true) {
		m.lagQueue = append(m.lagQueue, p)
	}
}

// settled reports whether the partition needs no check until it is queued again. The caller holds mu.
func (p *Partition) settled(now time.Duration) bool {
	return p.lead == nil || p.handover.Load() == nil && p.lead.Quiescent(now, p.dir.manager.lags())
}

// lookAtLags checks once. It returns false if this node leads nothing.
func (m *Manager) lookAtLags() bool {
	now, wake := m.now(), newWakes()
	m.sessions.ActivateSilent(now - m.lags().MaxSilence)
	if m.walksSkipped() {
		m.walkSettled(now)
	}
	m.workMu.Lock()
	queued, leads := m.lagQueue, len(m.led) > 0
	m.lagQueue, m.lagging = nil, leads
	m.workMu.Unlock()
	slices.SortFunc(queued, comparePartitions)
	for _, p := range queued {
		moved := false
		var starved []int32
		p.mu.Lock()
		if p.lead != nil {
			if p.flawed() {
				p.lead.WaiveBacklog()
			}
			starved = p.lead.Starved()
			p.lead.SampleDelays(now, m.noteDelay)
			p.lead.AwaitJoins(now, p.mayJoin)
			moved = p.takeHigh()
			p.propose(now)
		}
		p.lagQueued.Store(false) // first: a watch may stop at any moment
		if !p.settled(now) {
			p.queueLagCheck()
		}
		p.mu.Unlock()
		p.warnStarved(starved, now)
		if moved {
			p.collect(wake)
		}
	}
	m.answer(wake)
	return leads
}

// crankLags is watchLags for a crank.
func (m *Manager) crankLags() {
	if m.lookAtLags() {
		m.crank.After(lagCheck, m.crankLags)
	}
}
