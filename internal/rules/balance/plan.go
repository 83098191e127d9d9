package balance

import (
	"fmt"
	"math"
	"slices"
)

// Proposal is a whole plan.
type Proposal struct {
	Moves    []Move // at most one for a partition, in the order of their urgency; Why is that of its first step
	Waits    []Wait
	Shares   []Share // in the order of Cluster.Brokers
	Work     Work
	MinBytes int64 // the bytes by which brokers end up fuller than they are: no plan gets there with fewer
	Large    []int // partitions that alone are more than half a fair share, where brokers stay uneven
}

// Share is the load of a broker before and after a plan.
type Share struct {
	Broker        int32
	Before, After Usage
}

// Usage is the load of a broker as multiples of its fair share. A broker without a share is compared with the mean share of the others. A
// resource that the whole cluster has none of is NaN.
type Usage struct{ Replicas, Bytes, Written, Led float64 }

// Plan returns all the moves that the mode asks for, without the limits of slots and of a day. In mode Even it evens out every broker
// that is more than 5 % off, and all leaders.
func Plan(c Cluster) Proposal {
	m := newModel(&c, 0)
	m.whole = true
	before, had := m.usage(), make([]float64, len(m.brokers))
	for i := range m.brokers {
		had[i] = m.brokers[i].has[stored]
	}
	if c.Mode != Off {
		m.relieve(nil)
		m.grow()
	}
	m.drain()
	if c.Mode != Off {
		s := series{model: m, reason: Filling, budget: math.MaxInt64, largest: math.MaxInt64}
		if c.Mode == Even {
			s.reason, s.running = Uneven, true
			s.repairRacks()
		}
		s.run()
		blocked := s.explain()
		filled := func(b broker) bool {
			return b.State == Fill && b.leads() && b.takes() && !slices.Contains(blocked, &m.brokers[b.at])
		}
		if s.running || slices.ContainsFunc(m.brokers, filled) {
			m.shareLeaders()
		}
		m.evenLeaders(s.running)
		for i := range m.brokers {
			if b := &m.brokers[i]; b.rackless && b.Unfit != "" {
				m.wait(-1, b, Why{Reason: Misfit, Broker: b.ID, Text: b.Unfit})
			}
		}
	}
	p := Proposal{Moves: m.merged(), Waits: m.waits}
	for _, move := range p.Moves {
		p.Work.add(move)
	}
	for i, after := range m.usage() {
		p.Shares = append(p.Shares, Share{m.brokers[i].ID, before[i], after})
		p.MinBytes += int64(max(m.brokers[i].has[stored]-had[i], 0) * m.total[stored])
	}
	if slices.ContainsFunc(m.waits, func(w Wait) bool { return w.Why.Reason == Coarse }) {
		p.Large = m.large()
	}
	return p
}

// merged returns one move for each partition that ends up otherwise than it is.
func (m *model) merged() (moves []Move) {
	seen := make([]bool, len(m.parts))
	for _, first := range m.moves {
		if seen[first.Index] {
			continue
		}
		seen[first.Index] = true
		given := &m.Partitions[first.Index]
		move := Move{Index: first.Index, At: first.At, Replicas: m.ids(&m.parts[first.Index]), Why: first.Why}
		var old []int32
		for _, r := range given.Replicas {
			old = append(old, r.Broker)
		}
		move.Adding, move.Removing = without(move.Replicas, old), without(old, move.Replicas)
		move.Bytes = given.Size * int64(len(move.Adding))
		if len(move.Adding) == 0 {
			move.Kind = Lead
		}
		if !slices.Equal(move.Replicas, old) {
			moves = append(moves, move)
		}
	}
	return moves
}

func without(ids, others []int32) (rest []int32) {
	for _, id := range ids {
		if !slices.Contains(others, id) {
			rest = append(rest, id)
		}
	}
	return rest
}

// usage returns the usage of all brokers, without the floor below which the model takes a resource for noise.
func (m *model) usage() []Usage {
	has := make([]load, len(m.brokers))
	for i := range m.parts {
		for _, on := range m.parts[i].slots {
			for r, q := range m.parts[i].q {
				has[on.broker][r] += q
			}
		}
	}
	mean, led, all := m.meanShare(), m.countServed(), make([]Usage, len(m.brokers))
	for i := range m.brokers {
		b := &m.brokers[i]
		var u load
		for r := range u {
			fair := mean[r]
			if b.shares() {
				fair = b.fair[r] - (b.has[r] - has[i][r])
			}
			if u[r] = has[i][r] / max(fair, 1e-15); m.sum[r] == 0 {
				u[r] = math.NaN()
			}
		}
		all[i] = Usage{u[replicas], u[stored], u[written], b.served / led}
	}
	return all
}

// meanShare is the mean of the fair shares, without that floor.
func (m *model) meanShare() (mean load) {
	n := 0.0
	for i := range m.brokers {
		if m.brokers[i].shares() {
			n++
		}
	}
	for r := range mean {
		mean[r] = m.sum[r] / m.total[r] / max(n, 1)
	}
	return mean
}

func (m *model) large() (parts []int) {
	mean := m.meanShare()
	for i := range m.parts {
		for _, r := range [...]int{stored, written} {
			if q := m.parts[i].q[r]; q > mean[r]/2 && m.sum[r] == m.total[r] {
				parts = append(parts, i)
				break
			}
		}
	}
	return parts
}

// CheckDrain returns why the other brokers could not take the replicas of one, with the numbers.
func CheckDrain(c Cluster, id int32) error {
	c.Brokers = slices.Clone(c.Brokers)
	if at := slices.IndexFunc(c.Brokers, func(b Broker) bool { return b.ID == id }); at >= 0 {
		c.Brokers[at].State = Drain
	} else {
		c.Brokers = append(c.Brokers, Broker{ID: id, State: Drain, Presence: Gone})
	}
	m := newModel(&c, 0)
	remain, freeBytes, bytes := 0, 0.0, 0.0
	for i := range m.brokers {
		b := &m.brokers[i]
		if b.State == Drain {
			bytes += b.has[stored] * m.total[stored]
		} else if i < len(c.Brokers) {
			remain++
			freeBytes += b.freeBytes()
		}
	}
	factor, partitions := 0, 0
	for _, i := range m.broker(id).parts {
		if n := len(m.parts[i].slots); n > remain {
			factor, partitions = max(factor, n), partitions+1
		}
	}
	switch {
	case partitions > 0:
		return fmt.Errorf("broker %d cannot be drained: %d of its partitions have up to %d replicas, and the brokers that would remain are %d",
			id, partitions, factor, remain)
	case bytes > freeBytes && len(m.broker(id).parts) > 0:
		return fmt.Errorf("broker %d cannot be drained: %.1f GB would have to move, "+
			"and the other brokers have space for %.1f GB below %d %%",
			id, bytes/1e9, freeBytes/1e9, percent(drainLimit))
	}
	return nil
}

// freeBytes is how many bytes the broker could take from brokers that drain; without limit where that is unknown.
func (b *broker) freeBytes() (bytes float64) {
	for _, d := range b.dirs {
		switch {
		case d.Cordoned || !b.shares():
		case d.Total <= 0:
			return math.Inf(1)
		default:
			bytes += max(drainLimit-d.part(d.arriving), 0) * float64(d.Total)
		}
	}
	return bytes
}
