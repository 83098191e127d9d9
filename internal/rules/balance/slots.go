package balance

import "slices"

// The limits of the reassignments that a broker has in progress at once. They are low, so that later moves are decided on newer data.
const (
	arrivingAtOnce = 4        // replicas; small ones count for less
	smallReplica   = 16 << 20 // bytes
	smallPart      = 1.0 / 8
	workAtOnce     = 10 * 60 // seconds at its rate
)

// traffic is what a broker sends to arriving replicas, or takes in for them.
type traffic struct {
	replicas       float64
	bytes, written float64
}

func (t *traffic) add(p *Partition, left int64) {
	if t.replicas += smallPart; p.Size >= smallReplica {
		t.replicas += 1 - smallPart
	}
	t.bytes, t.written = t.bytes+float64(left), t.written+p.Written
}

// allows reports whether a rate is enough for one replica more. The first always begins, however long it takes.
func (t traffic) allows(p *Partition, rate int64) bool {
	return t.replicas == 0 || rate <= 0 ||
		t.bytes+float64(p.Size) <= workAtOnce*float64(rate) && 2*(t.written+p.Written) <= float64(rate)
}

// slots decides which of the planned moves begin now. A move whose best target is busy waits for it, and does not go to the second best.
type slots struct {
	*model
	in, out []traffic // by broker

	// The model has already counted the queued moves, so it sees their targets as fuller than they are, and their sources as emptier. A move
	// that relies on that is queued too.
	promisedTo, promisedFrom []bool
}

func newSlots(m *model) *slots {
	n := len(m.brokers)
	return &slots{m, make([]traffic, n), make([]traffic, n), make([]bool, n), make([]bool, n)}
}

// occupy counts a move that is under way.
func (s *slots) occupy(move Move) {
	p := &s.Partitions[move.Index]
	for _, id := range move.Adding {
		left := (move.Bytes - move.Copied) / int64(len(move.Adding))
		s.in[s.index[id]].add(p, left)
		if p.Leader >= 0 {
			s.out[s.index[p.Leader]].add(p, left)
		}
	}
}

// admit reports whether a planned move begins now. Moves to one broker begin in the order of the plan.
func (s *slots) admit(move Move) bool {
	if move.Kind != Reassign {
		return true
	}
	p, evens := &s.Partitions[move.Index], move.Why.Reason == Filling || move.Why.Reason == Uneven
	busy := func(id int32) bool {
		to := s.broker(id)
		in := s.in[to.at]
		return s.promisedTo[to.at] || evens && s.promisedFrom[to.at] || in.replicas >= arrivingAtOnce || !in.allows(p, to.Rate)
	}
	promised := func(id int32) bool { return evens && s.promisedTo[s.index[id]] }
	leader := s.broker(p.Leader)
	if !slices.ContainsFunc(move.Adding, busy) && !slices.ContainsFunc(move.Removing, promised) && s.out[leader.at].allows(p, leader.Rate) {
		s.occupy(move)
		return true
	}
	for _, id := range move.Adding {
		s.promisedTo[s.index[id]] = true
	}
	for _, id := range move.Removing {
		s.promisedFrom[s.index[id]] = true
	}
	return false
}
