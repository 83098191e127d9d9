package replica

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/server/internal/replication"
)

// The periodic check for followers that must leave an ISR. It looks at a partition until that is settled.

// lagCheckInterval is how often the members of ISRs are checked for lag.
const lagCheckInterval = 500 * time.Millisecond

// defaultMaxSilence is silentMax with the default settings.
const defaultMaxSilence = 3 * time.Second

// silentMax is how long a member of an ISR may go without fetching. It keeps its default proportion to a raised lag or broker session, so
// the controller removes a follower whose node is gone before each leader asks for that.
func (c *BrokerConfig) silentMax() time.Duration {
	return min(c.ReplicaLagMax, max(defaultMaxSilence, c.ReplicaLagMax/10, c.BrokerSession*3/2, 2*c.Fetcher.Wait))
}

func (m *Manager) lagLimits() replication.LagLimits {
	return replication.LagLimits{MaxLag: m.broker.ReplicaLagMax, MaxSilence: m.broker.silentMax()}
}

// trackLeader notes whether a partition leads others. The caller holds its mu.
func (m *Manager) trackLeader(p *Partition, leads bool) {
	m.workMu.Lock()
	defer m.workMu.Unlock()
	if !leads {
		delete(m.leaderPartitions, p)
		return
	}
	m.leaderPartitions[p] = struct{}{}
	m.queueLagCheck(p)
	if !m.lagCheckRunning && !m.closed {
		m.lagCheckRunning = true
		if c := m.simulation; c != nil {
			c.After(lagCheckInterval, m.watchLagsSimulated)
			return
		}
		m.work.Go(m.watchLags)
	}
}

// watchLags looks at the members of ISRs while this node leads any.
func (m *Manager) watchLags() {
	ticker := time.NewTicker(lagCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-m.ctx.Done():
			return
		}
		if !m.checkLags() {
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
	if _, leads := m.leaderPartitions[p]; leads && !p.lagQueued.Swap(true) {
		m.lagQueue = append(m.lagQueue, p)
	}
}

// quiescent reports whether the partition needs no check until it is queued again. The caller holds mu.
func (p *Partition) quiescent(now time.Duration) bool {
	return p.leaderState == nil || p.handover.Load() == nil && p.leaderState.Quiescent(now, p.dir.manager.lagLimits())
}

// checkLags checks once. It returns false if this node leads nothing.
func (m *Manager) checkLags() bool {
	now, wake := m.now(), newWakeList()
	m.sessions.ActivateSilent(now - m.lagLimits().MaxSilence)
	if m.checksSkipped() {
		m.checkUnqueuedPartitions(now)
	}
	m.workMu.Lock()
	queued, leads := m.lagQueue, len(m.leaderPartitions) > 0
	m.lagQueue, m.lagCheckRunning = nil, leads
	m.workMu.Unlock()
	slices.SortFunc(queued, comparePartitions)
	for _, p := range queued {
		moved := false
		var starved []int32
		p.mu.Lock()
		if p.leaderState != nil {
			if p.isCorrupt() {
				p.leaderState.WaiveBacklog()
			}
			starved = p.leaderState.Starved()
			p.leaderState.SampleDelays(now, m.noteDelay)
			p.leaderState.AwaitJoins(now, p.mayJoinISR)
			moved = p.adoptHighWatermark()
			p.proposeISRChange(now)
		}
		p.lagQueued.Store(false) // first: a watch may stop at any moment
		if !p.quiescent(now) {
			p.queueLagCheck()
		}
		p.mu.Unlock()
		p.warnStarved(starved, now)
		if moved {
			p.collectReady(wake)
		}
	}
	m.completeAsync(wake)
	return leads
}

// watchLagsSimulated is watchLags for a crank.
func (m *Manager) watchLagsSimulated() {
	if m.checkLags() {
		m.simulation.After(lagCheckInterval, m.watchLagsSimulated)
	}
}
