package balance

import (
	"math"
	"slices"
)

const (
	hotPart   = 0.20 // leaders begin to move when a broker serves this much more than the mean ...
	hotExcess = 1e6  // ... and at least this many bytes a second more
	idleLoad  = 1e3  // what an idle partition counts for, so that idle leaders are spread by their number

	// leadersAtOnce keeps the clients of a large cluster from all moving at the same moment.
	leadersAtOnce = 1000
)

func (m *model) servedBy(i int32) float64 { return m.Partitions[i].Served + idleLoad }

// leads reports whether the broker takes part in balancing leaders by load.
func (b *broker) leads() bool { return b.Presence == Up && b.State <= Fill && b.Unfit == "" }

// countServed computes what each broker serves as a leader, and returns the mean.
func (m *model) countServed() float64 {
	for i := range m.brokers {
		m.brokers[i].served = 0
	}
	for i := range m.parts {
		if leader := m.parts[i].leader; leader >= 0 {
			m.brokers[leader].served += m.servedBy(int32(i))
		}
	}
	sum, n := 0.0, 0.0
	for i := range m.brokers {
		if b := &m.brokers[i]; b.leads() {
			sum, n = sum+b.served, n+1
		}
	}
	return max(sum, idleLoad) / max(n, 1)
}

// lead plans to make the replica at a position the preferred replica and the leader of partition i.
func (m *model) lead(i int32, position int, why Why) {
	p := &m.parts[i]
	next := p.slots[position]
	copy(p.slots[1:], p.slots[:position])
	p.slots[0] = next
	m.brokers[p.leader].served -= m.servedBy(i)
	m.brokers[next.broker].served += m.servedBy(i)
	if t := m.topics; t != nil && t.leads != nil {
		t.leads[topicOn{t.of[i], p.leader}]--
		t.leads[topicOn{t.of[i], next.broker}]++
	}
	p.leader = next.broker
	m.plan(Move{Index: int(i), At: m.Partitions[i].At, Kind: Lead, Why: why})
}

func (m *model) level(on replicaSlot) float64 { return m.brokers[on.broker].dirs[on.dir].part(0) }

// unwanted returns why a replica should not lead. Leaders leave a nearly full disk before any replica does, since that copies nothing.
func (m *model) unwanted(on replicaSlot) Why {
	switch b := &m.brokers[on.broker]; {
	case b.State == Drain:
		return Why{Reason: Draining, Broker: b.ID}
	case m.Mode != Off && b.State != Hold && m.level(on) > drainLimit:
		return Why{Reason: DiskFull, Broker: b.ID, Has: percent(m.level(on))}
	}
	return Why{}
}

// evict moves the leaders of brokers that drain and of disks that are all but full.
func (m *model) evict() {
	m.countServed()
	began := len(m.moves)
	for i := range m.parts {
		p := &m.parts[i]
		if p.fixed == Moving || p.fixed == NoLeader || p.urged {
			continue
		}
		why := m.unwanted(p.slots[p.find(&m.brokers[p.leader])])
		if actual := m.Partitions[i].Leader; why.Reason == 0 && actual != m.brokers[p.leader].ID {
			why = m.unwanted(p.slots[p.find(m.broker(actual))])
		}
		if why.Reason == 0 {
			continue
		}
		best := -1
		for position, on := range p.slots {
			b := &m.brokers[on.broker]
			if !on.behind && b.leads() && m.level(on) <= drainLimit && (why.Reason == Draining || m.level(on) <= fullLevel) &&
				(best < 0 || b.served < m.brokers[p.slots[best].broker].served) && m.misfit(int32(i), b).Reason == 0 {
				best = position
			}
		}
		if best >= 0 {
			m.lead(int32(i), best, why)
		}
		if m.enough(began, leadersAtOnce) {
			return
		}
	}
}

// mayChangeLeader reports whether a partition's leader may move although it does not have to.
func (m *model) mayChangeLeader(i int32) bool {
	p := &m.parts[i]
	return p.fixed == 0 && !p.kept && !m.Partitions[i].Internal && m.brokers[p.leader].leads()
}

// mayLead reports whether a replica may be the target of such a move.
func (m *model) mayLead(i int32, on replicaSlot) bool {
	to := &m.brokers[on.broker]
	return !on.behind && to.leads() && m.level(on) <= fullLevel && m.misfit(i, to).Reason == 0
}

// evenLeaders moves leaders until every broker serves about the mean. Unless the series is running it begins only for a hot broker.
// It reports whether it planned a move.
func (m *model) evenLeaders(running bool) bool {
	mean := m.countServed()
	hot := func(b broker) bool { return b.leads() && b.served > mean+max(hotPart*mean, hotExcess) }
	if m.KeepLeaders || m.away() != nil || !running && !slices.ContainsFunc(m.brokers, hot) {
		return false
	}
	m.countLeads()
	began, tried := len(m.moves), make([]bool, len(m.brokers))
	for moved := false; !m.enough(began, leadersAtOnce); {
		var worst *broker
		off := tolerance * mean
		for i := range m.brokers {
			if b := &m.brokers[i]; b.leads() && !tried[i] && math.Abs(b.served-mean) > off && (running || hot(*b)) {
				worst, off = b, math.Abs(b.served-mean)
			}
		}
		switch {
		case worst == nil && !moved:
			return len(m.moves) > began
		case worst == nil:
			clear(tried)
			moved = false
		case m.evenLeader(worst, mean):
			running, moved = true, true
		default:
			tried[worst.at] = true
		}
	}
	return true
}

// evenLeader moves the leader that lowers the sum of squares most, from a broker above the mean or to one below it.
func (m *model) evenLeader(b *broker, mean float64) bool {
	best, bestPosition, greatest := int32(-1), 0, 0.0
	rounds := (len(b.parts) + sample - 1) / sample
	for round := 0; round < rounds && best < 0; round++ {
		for j := (m.turn + round) % rounds; j < len(b.parts); j += rounds {
			i := b.parts[j]
			p := &m.parts[i]
			if !m.mayChangeLeader(i) || p.led || (p.leader == b.at) != (b.served > mean) {
				continue
			}
			from, q := &m.brokers[p.leader], m.servedBy(i)
			for position, on := range p.slots {
				to := &m.brokers[on.broker]
				margin := from.served - to.served - q
				if from != b && to != b || margin <= tolerance/5*mean || q*margin <= greatest {
					continue
				}
				if score := q * margin * m.keepsTopicEven(i, from, to); score > greatest && m.mayLead(i, on) {
					best, bestPosition, greatest = i, position, score
				}
			}
		}
	}
	if best < 0 {
		return false
	}
	p := &m.parts[best]
	from, to := &m.brokers[p.leader], &m.brokers[p.slots[bestPosition].broker]
	m.lead(best, bestPosition, Why{
		Reason: HotLeader, Broker: from.ID, Other: to.ID, Has: percent(from.served / mean), OtherHas: percent(to.served / mean),
	})
	return true
}
