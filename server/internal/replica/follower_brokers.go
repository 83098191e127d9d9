package replica

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// followerBrokers tracks each broker that fetches from this one, across all partitions: when it last fetched, and its replication
// delay.
type followerBrokers struct {
	mu     sync.Mutex // guards byNode and its values; it may be taken while a partition's mu is held
	byNode map[int32]*followerBroker
}

// followerBroker is the state of one broker in followerBrokers.
type followerBroker struct {
	lastFetch time.Duration
	// unreachable is set when this broker gives up a leadership because that follower has stopped fetching (resign.go). The next
	// Fetch request from the follower clears the flag, even if it is only a probe, which asks who leads a partition.
	unreachable bool
	delays      ReplicationDelays
	// nextWarning is the earliest time at which warnAboutStuckFollowers logs again.
	nextWarning time.Duration
}

// ReplicationDelays sums up samples of a follower's replication delay: how long after the leader it has confirmed records.
type ReplicationDelays struct {
	Samples int64
	Total   time.Duration
}

func (f *followerBrokers) update(node int32, change func(*followerBroker)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byNode[node] == nil {
		f.byNode[node] = new(followerBroker)
	}
	change(f.byNode[node])
}

// noteFetch records that a Fetch request from another broker has arrived. That includes a probe, which only asks who leads a
// partition (leader_confirmation.go).
func (m *Manager) noteFetch(node int32) {
	if node < 0 || m.image.Load().Broker(node) == nil {
		return
	}
	m.followers.update(node, func(b *followerBroker) {
		b.lastFetch = m.now()
		b.unreachable = false
	})
}

func (m *Manager) isActive(node int32) bool {
	b := m.image.Load().Broker(node)
	return b != nil && !b.Fenced && !b.InControlledShutdown
}

// isSilentSince reports whether a broker has sent no fetch for any partition since a time, although it is neither fenced nor shutting
// down. A broker that is merely busy, for example with the logs of a large new topic, still fetches its other partitions.
func (m *Manager) isSilentSince(node int32, since time.Duration) bool {
	m.followers.mu.Lock()
	defer m.followers.mu.Unlock()
	b := m.followers.byNode[node]
	return (b == nil || b.lastFetch < since) && m.isActive(node)
}

// UnreachableFrom returns the active brokers that cannot reach this one: it has resigned a leadership because their fetches stopped,
// and no fetch or probe has arrived from them since.
func (m *Manager) UnreachableFrom() []int32 {
	m.followers.mu.Lock()
	defer m.followers.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.followers.byNode)), func(node int32) bool {
		return !m.followers.byNode[node].unreachable || !m.isActive(node)
	})
}

// FollowerDelays returns the replication delays of each follower since this broker started.
func (m *Manager) FollowerDelays() map[int32]ReplicationDelays {
	m.followers.mu.Lock()
	defer m.followers.mu.Unlock()
	delays := make(map[int32]ReplicationDelays, len(m.followers.byNode))
	for node, b := range m.followers.byNode {
		delays[node] = b.delays
	}
	return delays
}

func (m *Manager) noteDelay(node int32, delay time.Duration) {
	m.followers.update(node, func(b *followerBroker) {
		b.delays.Samples++
		b.delays.Total += delay
	})
}

// warnAboutStuckFollowers logs a warning about followers whose fetches arrive but whose logs do not grow, at most once a minute for
// each broker.
func (p *Partition) warnAboutStuckFollowers(nodes []int32, now time.Duration) {
	m := p.dir.manager
	for _, node := range nodes {
		shouldWarn := false
		m.followers.update(node, func(b *followerBroker) {
			shouldWarn = now >= b.nextWarning
			if shouldWarn {
				b.nextWarning = now + time.Minute
			}
		})
		if shouldWarn {
			// Verdict: harmless.
			m.log.Warn("a follower keeps fetching the same offset, so it either does not receive the records or cannot store them; if "+
				"its log shows fetch timeouts, check this broker's network for the loss of large packets (MTU)",
				"follower", node, "partition", p.tp())
		}
	}
}
