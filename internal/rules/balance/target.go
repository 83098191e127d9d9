package balance

import "slices"

// gain is by how much Σ f·u² falls when a replica moves.
func gain(q *load, from, to *broker) float64 {
	sum := 0.0
	for r, part := range q {
		sum += part * (2*(from.u[r]-to.u[r]) - part*(1/from.fair[r]+1/to.fair[r]))
	}
	return sum
}

// burden is by how much Σ f·u² rises when a broker takes a replica.
func burden(q *load, to *broker) float64 {
	sum := 0.0
	for r, part := range q {
		sum += part * (2*to.u[r] + part/to.fair[r])
	}
	return sum
}

// inRack counts the replicas in a rack.
func (m *model) inRack(slots []replicaSlot, rack int32) (n int) {
	for _, on := range slots {
		if m.brokers[on.broker].rack == rack {
			n++
		}
	}
	return n
}

// racksOf counts the racks that have a replica.
func (m *model) racksOf(slots []replicaSlot) (n int) {
	for i, on := range slots {
		if m.inRack(slots[:i], m.brokers[on.broker].rack) == 0 {
			n++
		}
	}
	return n
}

// racksGained is how many more racks have a replica after a step: -1, 0 or 1.
func (m *model) racksGained(slots []replicaSlot, s step) (n int) {
	if s.position >= 0 {
		from := m.brokers[slots[s.position].broker].rack
		if from == s.to.rack {
			return 0
		}
		if m.inRack(slots, from) == 1 {
			n--
		}
	}
	if m.inRack(slots, s.to.rack) == 0 {
		n++
	}
	return n
}

// stuck returns why a partition cannot be reassigned now, if the replicas for which leaves is true go.
func (m *model) stuck(p *partition, leaves func(*broker) bool) Why {
	if p.fixed != 0 {
		return Why{Reason: p.fixed}
	}
	for _, on := range p.slots {
		if b := &m.brokers[on.broker]; (on.behind || b.Presence != Up) && !leaves(b) {
			return Why{Reason: Behind, Broker: b.ID}
		}
	}
	return Why{}
}

// misfit returns why the settings of a broker keep it from serving a partition.
func (m *model) misfit(i int32, b *broker) Why {
	text := b.Unfit
	if text == "" && m.Misfit != nil {
		text = m.Misfit(&m.Partitions[i], b.ID)
	}
	if text == "" {
		return Why{}
	}
	return Why{Reason: Misfit, Broker: b.ID, Text: text}
}

// unfit returns why a broker that lacks the partition cannot take a replica of it now.
func (m *model) unfit(i int32, to *broker, limit float64) Why {
	given := &m.Partitions[i]
	if why := m.misfit(i, to); why.Reason != 0 {
		return why
	}
	if !to.fits(given.Size, limit) {
		return Why{Reason: NoSpace, Has: percent(limit)}
	}
	for _, b := range [...]*broker{to, m.broker(given.Leader)} {
		if b.Rate > 0 && 2*given.Written > float64(b.Rate) {
			return Why{Reason: TooFast, Broker: b.ID}
		}
	}
	return Why{}
}

// target returns the best broker for a replica that must go, or be added, or why there is none. A broker in a rack that lacks the
// partition is better than all others.
func (m *model) target(i int32, slots []replicaSlot, position int, limit float64) (*broker, Why) {
	var (
		best      *broker
		bestRacks int
		lowest    float64
		why       = Why{Reason: NoBroker}
	)
	for j := range m.brokers {
		to := &m.brokers[j]
		if slices.ContainsFunc(slots, func(on replicaSlot) bool { return on.broker == to.at }) {
			continue
		}
		if !to.takes() {
			if to.Unfit != "" && why.Reason == NoBroker {
				why = m.misfit(i, to)
			}
			continue
		}
		s := step{position, to}
		racks, cost := m.racksGained(slots, s), burden(&m.parts[i].q, to)
		if best != nil && (racks < bestRacks || racks == bestRacks && cost >= lowest) {
			continue
		}
		if !m.keepsRacks(slots, s) {
			if why.Reason == NoBroker {
				why.Reason = NoRack
			}
		} else if unfit := m.unfit(i, to, limit); unfit.Reason != 0 {
			why = unfit
		} else {
			best, bestRacks, lowest = to, racks, cost
		}
	}
	if best == nil {
		return nil, why
	}
	return best, Why{}
}
