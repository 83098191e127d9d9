package replica

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/server/internal/replication"
)

// This file periodically checks for followers that must leave an ISR, like Kafka's isr-expiration task. To make idle partitions cost
// nothing, the check visits only a queue of partitions. A partition stays in the queue until it is quiescent, which means that time
// alone cannot change its ISR, and is queued again by the next event.

// lagCheckInterval is how often the members of ISRs are checked for lag.
const lagCheckInterval = 500 * time.Millisecond

// defaultMaxSilence is the result of maxFollowerSilence with the default settings.
const defaultMaxSilence = 3 * time.Second

// maxFollowerSilence returns how long a member of an ISR may go without fetching. It grows in proportion when replica.lag.time.max.ms or
// broker.session.timeout.ms is raised. Unless replica.lag.time.max.ms caps it, the limit thus stays above the session timeout: when a
// broker fails, the controller removes it from all ISRs at once, before the leaders would request that for each partition.
func (c *BrokerConfig) maxFollowerSilence() time.Duration {
	return min(c.ReplicaLagMax, max(defaultMaxSilence, c.ReplicaLagMax/10, c.BrokerSession*3/2, 2*c.Fetcher.Wait))
}

func (m *Manager) lagLimits() replication.LagLimits {
	return replication.LagLimits{MaxLag: m.broker.ReplicaLagMax, MaxSilence: m.broker.maxFollowerSilence()}
}

// trackLeader records whether this node leads a partition that has followers, and starts the periodic lag check if it is not running.
// The caller may hold the partition's mu, but not workMu.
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

// watchLags runs the lag check periodically, for as long as this node leads a partition that has followers.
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

// queueLagCheck queues the partition for the next lag check.
func (p *Partition) queueLagCheck() {
	if m := p.dir.manager; !p.lagQueued.Load() {
		m.workMu.Lock()
		defer m.workMu.Unlock()
		m.queueLagCheck(p)
	}
}

// queueLagCheck queues a partition for the next lag check, if this node leads it. The caller holds workMu.
func (m *Manager) queueLagCheck(p *Partition) {
	if _, leads := m.leaderPartitions[p]; leads && !p.lagQueued.Swap(true) {
		m.lagQueue = append(m.lagQueue, p)
	}
}

// quiescent reports whether the partition needs no lag check until an event queues it again. The caller holds mu.
func (p *Partition) quiescent(now time.Duration) bool {
	return p.leaderState == nil || p.handover.Load() == nil && p.leaderState.Quiescent(now, p.dir.manager.lagLimits())
}

// checkLags checks the queued partitions once, and proposes the ISR changes that are needed. It returns false if this node leads no
// partition that has followers.
func (m *Manager) checkLags() bool {
	now, wake := m.now(), newWakeList()
	// If a follower's fetch session has sent no request for too long, end the idle state of its partitions, which queues them for
	// this check.
	m.sessions.ActivateSilent(now - m.lagLimits().MaxSilence)
	// Only the simulator verifies that the partitions outside the queue need no check.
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
		var stuckFollowers []int32
		p.mu.Lock()
		if p.leaderState != nil {
			if p.isCorrupt() {
				// A leader with a corrupt log may be unable to send its uncommitted records, and needs a successor in the ISR.
				p.leaderState.AllowJoinAtHighWatermark()
			}
			stuckFollowers = p.leaderState.StuckFollowersBelowMinISR()
			p.leaderState.SampleDelays(now, m.noteDelay)
			// Decide which of the replicas that are about to join the ISR the high watermark waits for.
			p.leaderState.UpdateJoiningFollowers(now, p.mayJoinISR)
			moved = p.adoptHighWatermark()
			p.proposeISRChange(now)
		}
		// Clear the flag before the check below, because an idleWatch may stop and queue the partition at any moment.
		p.lagQueued.Store(false)
		if !p.quiescent(now) {
			p.queueLagCheck()
		}
		p.mu.Unlock()
		p.warnAboutStuckFollowers(stuckFollowers, now)
		if moved {
			p.collectReady(wake)
		}
	}
	m.completeAsync(wake)
	return leads
}

// watchLagsSimulated takes the place of watchLags in the simulator.
func (m *Manager) watchLagsSimulated() {
	if m.checkLags() {
		m.simulation.After(lagCheckInterval, m.watchLagsSimulated)
	}
}
