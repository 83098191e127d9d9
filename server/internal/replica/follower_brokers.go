package replica

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// followerBrokers is what this broker knows of the brokers that fetch from it, over all partitions.
type followerBrokers struct {
	mu     sync.Mutex // is taken after a partition's mu
	byNode map[int32]*followerBroker
}

type followerBroker struct {
	lastFetch time.Duration
	// unreachable is true from a resignation for this broker's silence until its next fetch or probe.
	unreachable bool
	delays      ReplicationDelays
	// nextWarning is the earliest time at which warnStarved logs again.
	nextWarning time.Duration
}

// ReplicationDelays sums up the samples of how long after the leader a follower has confirmed records.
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

// noteFetch records that another broker has reached this one.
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

// isSilentSince reports whether an active broker has sent no fetch since a time. One that is only busy, as with the logs of a large new topic,
// still fetches other partitions.
func (m *Manager) isSilentSince(node int32, since time.Duration) bool {
	m.followers.mu.Lock()
	defer m.followers.mu.Unlock()
	b := m.followers.byNode[node]
	return (b == nil || b.lastFetch < since) && m.isActive(node)
}

// UnreachableFrom returns the active brokers that have not reached this one since it resigned for their silence.
func (m *Manager) UnreachableFrom() []int32 {
	m.followers.mu.Lock()
	defer m.followers.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.followers.byNode)), func(node int32) bool {
		return !m.followers.byNode[node].unreachable || !m.isActive(node)
	})
}

// FollowerDelays returns the delays of each follower since this broker started.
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

// warnStarved logs, once a minute for each broker, the followers whose requests arrive but whose logs do not grow.
func (p *Partition) warnStarved(nodes []int32, now time.Duration) {
	m := p.dir.manager
	for _, node := range nodes {
		due := false
		m.followers.update(node, func(b *followerBroker) {
			due = now >= b.nextWarning
			if due {
				b.nextWarning = now + time.Minute
			}
		})
		if due {
			m.log.Warn("a follower keeps fetching the same offset, so it either does not receive the records or cannot store them; if "+
				"its log shows fetch timeouts, check this broker's network for the loss of large packets (MTU)",
				"follower", node, "partition", p.tp())
		}
	}
}
