package balance

import (
	"cmp"
	"math"
	"slices"
)

// How far brokers are from their fair shares.
const (
	tolerance = 0.05 // a series ends when all are this near
	uneven    = 0.20 // in mode Even one begins when a broker is this far
)

// minGain is the gain that a move needs for its cost: a few points of difference between source and target. Without it a series can go
// on with ever smaller gains.
const minGain = 0.05

// A search looks at a sample of the replicas of a few partners, and at more of them only while it finds no move.
const (
	sample             = 256
	partners           = 4 // in the broker's rack, and as many in other racks
	maxBlockedReplicas = 4 // replicas of a source that cannot move now; the next decision looks at others
)

// series is a sequence of moves that evens out brokers. With the reason Filling, it moves replicas only to and from new brokers; with Uneven,
// between all.
type series struct {
	*model
	reason  Reason
	running bool  // it has begun, in this decision or an earlier one
	budget  int64 // the bytes that it may still plan
	largest int64 // the bytes of a move that it may ever plan
}

// imbalance is a resource of which a broker has too much (over > 0) or too little.
type imbalance struct {
	*broker
	resource int
	over     float64
}

// choice is a candidate move: a replica and its target. The best has the largest gain relative to the length of q, the replica's load vector,
// so its resources are in the proportion in which the target lacks them. Ranking by gain per byte would move the small and busy replicas
// first, and leave no capacity for balancing the bytes.
type choice struct {
	part     int32
	from, to *broker
	score    float64 // the gain for its cost
}

// run plans moves, and reports whether the series has more than the lookahead or the budget allowed.
func (s *series) run() (more bool) {
	began, tried := len(s.moves), make([][resources]bool, len(s.brokers))
	for moved := false; !s.enough(began, lookahead); {
		n := s.worst(tried)
		if n.broker == nil {
			if !moved {
				return false
			}
			clear(tried) // the moves since may have made new ones possible
			moved = false
			continue
		}
		best := s.search(n)
		switch {
		case best.to == nil && n.blocked.Reason != 0 && !s.whole:
			tried[n.at] = [resources]bool{true, true, true}
		case best.to == nil:
			tried[n.at][n.resource] = true
		case !s.running && s.away() != nil:
			n.blocked, tried[n.at][n.resource] = Why{Reason: BrokerAway, Broker: s.away().ID}, true
		case s.Partitions[best.part].Size > s.budget:
			s.wait(-1, n.broker, Why{Reason: Budget})
			return true
		default:
			s.budget -= s.Partitions[best.part].Size
			s.reassign(best.part, s.why(n, best), step{s.parts[best.part].find(best.from), best.to})
			s.running, moved = true, true
		}
	}
	return true
}

// away returns a broker that is briefly away, if there is one.
func (m *model) away() *broker {
	for i := range m.brokers {
		if b := &m.brokers[i]; b.Presence == Away && b.State != Drain {
			return b
		}
	}
	return nil
}

// counts reports whether the series acts on a broker that has so much more than its share.
func (s *series) counts(b *broker, over float64) bool {
	switch {
	case !b.takes() || math.Abs(over) <= tolerance:
		return false
	case s.reason == Uneven:
		return s.running || math.Abs(over) > uneven
	case over < 0:
		return b.State == Fill
	}
	return s.running
}

// worst returns the largest need that has not been tried without success.
func (s *series) worst(tried [][resources]bool) (worst imbalance) {
	for i := range s.brokers {
		b := &s.brokers[i]
		for r, u := range b.u {
			if math.Abs(u-1) > math.Abs(worst.over) && !tried[i][r] && s.counts(b, u-1) {
				worst = imbalance{b, r, u - 1}
			}
		}
	}
	return worst
}

// search returns the move with the best score that helps with a need.
func (s *series) search(n imbalance) (best choice) {
	n.blocked = Why{}
	pairs := s.pairs(n)
	for round, more := 0, true; more && best.to == nil && (s.whole || round == 0 || n.blocked.Reason == 0); round++ {
		more = false
		for _, pair := range pairs {
			rounds := (len(pair.from.parts) + sample - 1) / sample
			if round < rounds {
				s.scan(n, pair, (s.turn+round)%rounds, rounds, &best)
				more = true
			}
		}
	}
	return best
}

// pairs returns the broker with each of its most promising partners, as sources and targets. Those in its own rack are chosen apart,
// because racks often rule out all others.
func (s *series) pairs(n imbalance) []choice {
	var near, far []choice
	for i := range s.brokers {
		c := choice{from: &s.brokers[i], to: n.broker}
		if n.over > 0 {
			c.from, c.to = c.to, c.from
		}
		if c.from == c.to || !s.brokers[i].takes() || s.reason == Filling && c.to.State != Fill && n.State != Fill {
			continue
		}
		if !c.to.fits(0, fillLimit) {
			n.blocked = Why{Reason: NoSpace, Has: percent(fillLimit)}
			continue
		}
		c.score = c.from.u[n.resource] - c.to.u[n.resource]
		if c.score <= 0 {
			continue
		}
		for r := range resources {
			c.score += (c.from.u[r] - c.to.u[r]) / resources
		}
		if c.from.rack == c.to.rack {
			near = keepBest(near, c)
		} else {
			far = keepBest(far, c)
		}
	}
	return append(near, far...)
}

func keepBest(best []choice, c choice) []choice {
	if len(best) == partners && c.score <= best[partners-1].score {
		return best
	}
	at, _ := slices.BinarySearchFunc(best, c, func(a, b choice) int { return cmp.Compare(b.score, a.score) })
	best = slices.Insert(best, at, c)
	return best[:min(len(best), partners)]
}

// scan looks at every stride-th replica of a source for a better move than the best so far.
func (s *series) scan(n imbalance, pair choice, first, stride int, best *choice) {
	from, to, obstacles := pair.from, pair.to, 0
	count := (len(from.parts) - first + stride - 1) / stride
	for k := range count {
		i := from.parts[first+(k+s.turn*maxBlockedReplicas)%count*stride]
		p := &s.parts[i]
		gained := gain(&p.q, from, to)
		if gained < minGain*p.cost || gained <= best.score*p.cost || !s.helps(n, p, to) {
			continue
		}
		score := gained / p.cost * s.wanted(i, from, to)
		if score <= best.score {
			continue
		}
		position := p.find(from)
		if position < 0 || p.find(to) >= 0 || s.racksGained(p.slots, step{position, to}) < 0 {
			continue
		}
		if why := s.obstacle(i, from, to); why.Reason != 0 {
			n.blocked = why
			if obstacles++; obstacles == maxBlockedReplicas && !s.whole {
				return
			}
			continue
		}
		*best = choice{i, from, to, score}
	}
}

// helps reports whether moving a replica serves the need. A broker that has long been there gives to a new one only while that has less
// than its share: otherwise the new one would pass replicas on, and even out the whole cluster in mode Needed.
func (s *series) helps(n imbalance, p *partition, to *broker) bool {
	if s.reason == Filling && n.State != Fill {
		for r, q := range p.q {
			if to.u[r]+q/to.fair[r] > 1+tolerance {
				return false
			}
		}
	}
	return p.q[n.resource] > 0
}

// obstacle returns what keeps a replica from a move that it does not have to make.
func (s *series) obstacle(i int32, from, to *broker) Why {
	p := &s.parts[i]
	if why := s.stuck(p, func(b *broker) bool { return b == from }); why.Reason != 0 {
		return why
	}
	switch {
	case p.kept:
		return Why{Reason: Reassigned}
	case s.Partitions[i].Size > s.largest:
		return Why{Reason: Budget}
	}
	return s.unfit(i, to, fillLimit)
}

func (s *series) why(n imbalance, c choice) Why {
	first, second := c.from, c.to
	if s.reason == Filling && c.to.State == Fill {
		first, second = second, first
	}
	return Why{Reason: s.reason, Broker: first.ID, Other: second.ID, Has: percent(first.u[n.resource]),
		OtherHas: percent(second.u[n.resource])}
}

// explain names the brokers that the series could not bring to their shares. It returns those that may get there later.
func (s *series) explain() (blocked []*broker) {
	for i := range s.brokers {
		b := &s.brokers[i]
		worst := 0.0
		for _, u := range b.u {
			if math.Abs(u-1) > math.Abs(worst) && s.counts(b, u-1) && (s.reason == Uneven || u < 1) {
				worst = u - 1
			}
		}
		switch {
		case worst == 0:
		case b.blocked.Reason != 0:
			blocked = append(blocked, b)
			if b.blocked.Reason != Moving { // that ends by itself
				s.wait(-1, b, b.blocked)
			}
		case s.reason == Uneven:
			s.wait(-1, b, Why{Reason: Coarse, Broker: b.ID, Has: percent(1 + worst)})
		}
	}
	return blocked
}

// lacking estimates the work that the series has left: what the brokers that it fills lack of their shares.
func (s *series) lacking() Work {
	var lack load
	for i := range s.brokers {
		if b := &s.brokers[i]; b.takes() && (s.reason == Uneven || b.State == Fill) {
			for r := range lack {
				lack[r] += max(b.fair[r]-b.has[r], 0) * s.total[r]
			}
		}
	}
	return Work{int(lack[replicas]), int64(lack[stored])}
}

// repairRacks moves replicas that share a rack to racks that have none of their partition. It reports whether more are left.
func (s *series) repairRacks() (more bool) {
	if s.open < 2 || s.away() != nil {
		return false
	}
	began := len(s.moves)
	for i := range s.parts {
		for p := &s.parts[i]; p.fixed == 0 && !p.kept && s.racksOf(p.slots) < min(len(p.slots), s.open); {
			position, size := s.crowded(p), s.Partitions[i].Size
			if position < 0 || size > s.largest {
				break
			}
			from := &s.brokers[p.slots[position].broker]
			if s.stuck(p, func(b *broker) bool { return b == from }).Reason != 0 {
				break
			}
			to, _ := s.target(int32(i), p.slots, position, fillLimit)
			if to == nil || s.racksGained(p.slots, step{position, to}) <= 0 {
				break
			}
			if size > s.budget {
				s.wait(int32(i), from, Why{Reason: Budget})
				return true
			}
			if s.enough(began, lookahead) {
				return true
			}
			s.budget -= size
			s.reassign(int32(i), Why{Reason: SharedRack, Broker: from.ID, Other: to.ID}, step{position, to})
		}
	}
	return false
}

// crowded returns the position of the replica on the fullest broker among those that share a rack, or -1.
func (m *model) crowded(p *partition) int {
	position, greatest := -1, 0.0
	for i, on := range p.slots {
		if b := &m.brokers[on.broker]; b.takes() && m.inRack(p.slots, b.rack) > 1 && burden(&p.q, b) > greatest {
			position, greatest = i, burden(&p.q, b)
		}
	}
	return position
}
