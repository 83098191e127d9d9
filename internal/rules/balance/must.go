package balance

import "slices"

// dirID names a log directory.
type dirID struct {
	broker int32
	dir    int16
}

// relieve moves replicas out of directories that are above fullLevel, until they are below fillLimit. It takes the directories that
// earlier decisions began with, and returns those that are not done.
func (m *model) relieve(begun map[dirID]bool) map[dirID]bool {
	still, began := make(map[dirID]bool), len(m.moves)
	for i := range m.brokers {
		b := &m.brokers[i]
		for j := range b.dirs {
			id, level := dirID{b.ID, int16(j)}, b.dirs[j].settled()
			if b.Presence != Up || b.State == Drain || level < fillLimit || level <= fullLevel && !begun[id] {
				continue
			}
			still[id] = true
			if b.State == Hold {
				m.wait(-1, b, Why{Reason: Held, Broker: b.ID, Has: percent(level)})
			} else if !m.enough(began, lookahead) {
				m.relieveDir(b, id.dir)
			}
		}
	}
	return still
}

// worthMoving is the fraction of a disk below which a replica is too small to be moved for free space.
const worthMoving = 1e-5

// reliefAtOnce is how many moves a decision plans for one directory, so that several full ones take turns.
const reliefAtOnce = 32

func (m *model) relieveDir(b *broker, in int16) {
	d := &b.dirs[in]
	var parts []int32
	for _, i := range b.parts {
		p, size := &m.parts[i], m.Partitions[i].Size
		if at := p.find(b); at >= 0 && p.slots[at].dir == in && float64(size) >= worthMoving*float64(d.Total) {
			parts = append(parts, i)
		}
	}
	why, began := Why{Reason: DiskFull, Broker: b.ID, Has: percent(d.part(0))}, len(m.moves)
	blocked, blockedAt := Why{Reason: OtherData, Broker: b.ID, Has: why.Has}, int32(-1)
	if !slices.ContainsFunc(m.brokers, func(o broker) bool { return o.at != b.at && o.takes() && o.fits(0, fillLimit) }) && len(parts) > 0 {
		m.wait(-1, b, Why{Reason: NoSpace, Has: percent(fillLimit)})
		return
	}
	var large []int32 // those that free more than is needed come last, the smallest of them first
	try := func(i int32) {
		p := &m.parts[i]
		stuck := m.stuck(p, func(o *broker) bool { return o == b })
		if stuck.Reason == 0 {
			var to *broker
			if to, stuck = m.target(i, p.slots, p.find(b), fillLimit); to != nil {
				m.reassign(i, why, step{p.find(b), to})
			}
		}
		if stuck.Reason != 0 && blockedAt < 0 {
			blocked, blockedAt = stuck, i
		}
	}
	done := func() bool { return d.settled() < fillLimit || m.enough(began, reliefAtOnce) }
	for _, i := range m.largestFirst(parts) {
		if done() {
			return
		}
		if excess := (d.settled() - fillLimit) * float64(d.Total); float64(m.Partitions[i].Size) > excess {
			large = append(large, i)
		} else {
			try(i)
		}
	}
	for _, i := range slices.Backward(large) {
		if !done() {
			try(i)
		}
	}
	if !done() {
		m.wait(blockedAt, b, blocked)
	}
}

// grow gives internal topics the replicas that their settings ask for, as far as there are brokers.
func (m *model) grow() {
	began := len(m.moves)
	for i := range m.parts {
		p, factor := &m.parts[i], m.Partitions[i].Factor
		if factor <= len(p.slots) || p.fixed == Moving || m.enough(began, lookahead) || slices.ContainsFunc(p.slots, m.drains) {
			continue
		}
		steps, why := m.additions(int32(i), factor)
		if len(steps) > 0 {
			m.reassign(int32(i), Why{Reason: TooFewReplicas, Has: factor}, steps...)
		} else if why.Reason != NoBroker && len(p.slots) > 0 {
			m.wait(int32(i), &m.brokers[p.slots[0].broker], why)
		}
	}
}

func (m *model) additions(i int32, factor int) (steps []step, why Why) {
	p := &m.parts[i]
	if why = m.stuck(p, func(*broker) bool { return false }); why.Reason != 0 {
		return nil, why
	}
	if p.kept {
		return nil, Why{Reason: Reassigned}
	}
	for slots := slices.Clone(p.slots); len(slots) < factor; {
		var to *broker
		if to, why = m.target(i, slots, -1, fillLimit); to == nil {
			break
		}
		steps, slots = append(steps, step{-1, to}), append(slots, replicaSlot{broker: to.at})
	}
	return steps, why
}

func (m *model) drains(on replicaSlot) bool { return m.brokers[on.broker].State == Drain }

// drain moves the replicas of brokers that drain, the largest first, so that the small ones even out what the large ones leave uneven.
// It returns the work beyond the lookahead.
func (m *model) drain() (left Work) {
	var parts []int32
	for i := range m.brokers {
		if b := &m.brokers[i]; b.State == Drain {
			parts = append(parts, b.parts...)
		}
	}
	began := len(m.moves)
	for _, i := range m.largestFirst(parts) {
		p := &m.parts[i]
		first := slices.IndexFunc(p.slots, m.drains)
		if first < 0 {
			continue
		}
		from := &m.brokers[p.slots[first].broker]
		why := m.stuck(p, func(b *broker) bool { return b.State == Drain })
		switch {
		case why.Reason == Moving || why.Reason == 0 && m.enough(began, lookahead):
			left.Replicas, left.Bytes = left.Replicas+1, left.Bytes+m.Partitions[i].Size
			continue
		case why.Reason == 0:
			var steps []step
			if steps, why = m.replacements(i); steps != nil {
				m.reassign(i, Why{Reason: Draining, Broker: from.ID}, steps...)
				continue
			}
		}
		m.wait(i, from, why)
	}
	return left
}

// replacements finds a target for every replica of a partition that drains, or for none: a reassignment that kept a dead one would never end.
func (m *model) replacements(i int32) ([]step, Why) {
	var steps []step
	slots := slices.Clone(m.parts[i].slots)
	for position := range slots {
		if !m.drains(slots[position]) {
			continue
		}
		to, why := m.target(i, slots, position, fillLimit)
		if to == nil {
			to, why = m.target(i, slots, position, drainLimit)
		}
		if to == nil {
			return nil, why
		}
		steps, slots[position] = append(steps, step{position, to}), replicaSlot{broker: to.at}
	}
	return steps, Why{}
}
