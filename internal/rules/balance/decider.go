package balance

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
)

const (
	day        = 24 * time.Hour
	leaderRest = 10 * time.Minute // the minimum time between two load-based leader changes of a partition
	urgeRest   = 10 * time.Second // before retrying an urgent leader change; the replica may move meanwhile
	ownRest    = time.Minute      // how long a move is remembered that the metadata does not show

	dailyPart = 0.05  // of all bytes: what mode Even moves in a day ...
	minDaily  = 100e6 // ... but this many bytes are always allowed
)

// Decider decides for one term of a controller. The zero value is ready. It is not for concurrent use.
type Decider struct {
	since time.Time // its first decision
	turn  int       // how many it has made

	filling, evening, leading bool // which series of moves are in progress
	relieving                 map[dirID]bool
	draining                  map[int32]bool

	cancelled, byHand, led map[kafka.TopicIDPartition]time.Time
	own                    map[kafka.TopicIDPartition]ownMove
	spent                  []ownMove // the moves that mode Even has made in the last day
	bug                    bug
}

type ownMove struct {
	Move
	seen time.Time // when it was decided, or last under way
}

// Decision has the moves to start now, and the work that remains.
type Decision struct {
	Moves    []Move // these begin now; at most one for a partition. The caller drops one whose partition has changed meanwhile
	Underway []Move // every reassignment in progress
	Queued   []Move // the next moves, which wait for a slot
	Waits    []Wait
	Filled   []int32 // brokers that no longer need the state Fill
	Left     Work    // an estimate of all that has not begun, Queued included
}

// Decide returns the next moves. Its time is linear in the number of replicas.
func (d *Decider) Decide(c Cluster, now time.Time) Decision {
	m := newModel(&c, d.bug)
	m.turn, d.turn = d.turn, d.turn+1
	d.remember(m, now)
	var decision Decision
	free := newSlots(m)
	for i := range m.parts {
		if m.parts[i].fixed == Moving {
			move := d.underway(m, i, now)
			decision.Underway = append(decision.Underway, move)
			free.occupy(move)
			d.watch(m, move)
		}
	}
	d.plan(m, &decision, now)
	for _, move := range m.moves {
		if free.admit(move) {
			decision.Moves = append(decision.Moves, move)
			d.began(move, now)
		} else {
			decision.Queued = append(decision.Queued, move)
			decision.Left.add(move)
		}
	}
	decision.Waits = m.waits
	return decision
}

// remember takes in what users did, forgets what is old, and marks the partitions that rest.
func (d *Decider) remember(m *model, now time.Time) {
	if d.own == nil {
		d.since, d.own = now, make(map[kafka.TopicIDPartition]ownMove)
		d.cancelled, d.byHand = make(map[kafka.TopicIDPartition]time.Time), make(map[kafka.TopicIDPartition]time.Time)
		d.led = make(map[kafka.TopicIDPartition]time.Time)
	}
	d.noteDrains(m)
	for _, at := range m.ByHand {
		d.byHand[at] = now
		delete(d.own, at)
	}
	for _, at := range m.Cancelled {
		if !d.bug.is(forgetsCancelled) {
			d.cancelled[at] = now
		}
		delete(d.own, at)
	}
	forget(d.cancelled, now.Add(-day))
	forget(d.byHand, now.Add(-day))
	forget(d.led, now.Add(-leaderRest))
	d.spent = slices.DeleteFunc(d.spent, func(o ownMove) bool { return now.Sub(o.seen) > day })
	for i := range m.parts {
		p, at := &m.parts[i], m.Partitions[i].At
		if _, rests := d.cancelled[at]; rests && p.fixed == 0 {
			p.fixed = Cancelled
		}
		_, p.kept = d.byHand[at]
		if led, rests := d.led[at]; rests {
			p.led, p.urged = true, now.Sub(led) < urgeRest
		}
	}
}

func forget(times map[kafka.TopicIDPartition]time.Time, before time.Time) {
	maps.DeleteFunc(times, func(_ kafka.TopicIDPartition, t time.Time) bool { return t.Before(before) })
}

// noteDrains lets a new drain override earlier cancellations: it is the user's later word.
func (d *Decider) noteDrains(m *model) {
	draining := make(map[int32]bool)
	for i := range m.brokers {
		if b := &m.brokers[i]; b.State == Drain {
			draining[b.ID] = true
			for _, part := range b.parts {
				if !d.draining[b.ID] {
					delete(d.cancelled, m.Partitions[part].At)
				}
			}
		}
	}
	d.draining = draining
}

// underway describes a reassignment in progress. Of one that it did not begin the decider infers the reason from the brokers' states.
func (d *Decider) underway(m *model, i int, now time.Time) Move {
	p := &m.Partitions[i]
	move := Move{Index: i, At: p.At, Replicas: m.ids(&m.parts[i]), Why: Why{Reason: ByHand, Inferred: true}}
	for _, r := range p.Replicas {
		state := m.broker(r.Broker).State
		switch {
		case r.Adding:
			move.Adding, move.Bytes, move.Copied = append(move.Adding, r.Broker), move.Bytes+p.Size, move.Copied+min(r.Size, p.Size)
			if state == Fill && move.Why.Reason == ByHand {
				move.Why = Why{Reason: Filling, Broker: r.Broker}
			}
		case r.Removing:
			move.Removing = append(move.Removing, r.Broker)
			if state == Drain {
				move.Why = Why{Reason: Draining, Broker: r.Broker}
			}
		}
	}
	if own, known := d.own[p.At]; known && slices.Equal(own.Replicas, move.Replicas) {
		move.Why = own.Why
		d.own[p.At] = ownMove{own.Move, now}
	} else {
		delete(d.own, p.At)
		if m.parts[i].kept {
			move.Why = Why{Reason: ByHand}
		}
	}
	return move
}

// watch takes back a move of the decider's own whose target fills up, is lost, or returns with other settings. Other such moves
// are only named.
func (d *Decider) watch(m *model, move Move) {
	p := &m.Partitions[move.Index]
	for _, r := range p.Replicas {
		if !r.Adding {
			continue
		}
		to, why := m.broker(r.Broker), Why{}
		if level := to.dirs[to.dirOf(r)].part(0); to.Presence == Gone || to.State == Drain && r.Behind {
			why = Why{Reason: TargetLost, Broker: to.ID}
		} else if level > drainLimit && r.Behind {
			why = Why{Reason: TargetFull, Broker: to.ID, Has: percent(level)}
		} else if why = m.misfit(int32(move.Index), to); why.Reason == 0 {
			continue
		}
		back := Move{Index: move.Index, At: move.At, Kind: Cancel, Adding: move.Removing, Removing: move.Adding, Why: why}
		safe := false // an old replica is in sync, so nothing is lost
		for _, old := range p.Replicas {
			if !old.Adding {
				back.Replicas, safe = append(back.Replicas, old.Broker), safe || !old.Behind && p.Leader >= 0
			}
		}
		if _, own := d.own[move.At]; own && safe {
			m.moves = append(m.moves, back)
		} else {
			m.wait(int32(move.Index), to, why)
		}
		return
	}
}

// plan plans the moves of one decision, in the order of their urgency.
func (d *Decider) plan(m *model, decision *Decision, now time.Time) {
	maps.DeleteFunc(d.own, func(_ kafka.TopicIDPartition, o ownMove) bool { return now.Sub(o.seen) > ownRest })
	m.evict()
	if m.Mode == Off {
		d.filling, d.evening, d.leading, d.relieving = false, false, false, nil
		decision.Left = m.drain()
		return
	}
	d.relieving = m.relieve(d.relieving)
	m.grow()
	if decision.Left = m.drain(); decision.Left.Replicas > 0 {
		return
	}
	busy := func() bool {
		return len(m.moves) > 0 || slices.ContainsFunc(decision.Underway, func(move Move) bool { return move.Why.Reason != ByHand })
	}
	if d.fill(m, decision); m.Mode != Even {
		d.evening = false
	} else if !slices.ContainsFunc(m.moves, func(move Move) bool { return move.Why.Reason != TooFewReplicas }) {
		d.even(m, decision, now)
	}
	if !busy() {
		d.leading = m.evenLeaders(d.leading)
	}
}

// fill gives new brokers their shares, and reports those that have them.
func (d *Decider) fill(m *model, decision *Decision) {
	if !slices.ContainsFunc(m.Brokers, func(b Broker) bool { return b.State == Fill }) {
		d.filling = false
		return
	}
	s := series{model: m, reason: Filling, running: d.filling, budget: math.MaxInt64, largest: math.MaxInt64}
	more := s.run()
	if d.filling = s.running; more {
		decision.Left = s.lacking()
		return
	}
	blocked := s.explain()
	for i := range m.brokers {
		b := &m.brokers[i]
		arrives := func(move Move) bool {
			return slices.Contains(move.Adding, b.ID) || slices.Contains(move.Removing, b.ID)
		}
		switch {
		case b.State != Fill || b.Presence != Up || slices.Contains(blocked, b):
		case b.Unfit != "":
			m.wait(-1, b, Why{Reason: Misfit, Broker: b.ID, Text: b.Unfit})
		case !b.takes():
			m.wait(-1, b, Why{Reason: Cordoned, Broker: b.ID})
		case !slices.ContainsFunc(m.moves, arrives) && !slices.ContainsFunc(decision.Underway, arrives):
			decision.Filled = append(decision.Filled, b.ID)
			d.leading = d.leading || d.filling // a broker that got replicas gets its share of the leaders, too
		}
	}
	// The last new brokers keep their state until the leaders are shared, so that the next controller would continue.
	fills := func(move Move) bool { return move.Why.Reason == Filling }
	if len(decision.Filled) > 0 && !slices.ContainsFunc(m.moves, fills) && !slices.ContainsFunc(decision.Underway, fills) {
		began := len(m.moves)
		if m.shareLeaders() {
			decision.Filled = nil
		}
		d.leading = d.leading || len(m.moves) > began
	}
}

// even repairs racks and evens out all brokers, within the budget of a day. The decider does not know what its predecessor moved, so it
// earns the budget during its first day.
func (d *Decider) even(m *model, decision *Decision, now time.Time) {
	daily := dailyPart * m.sum[stored]
	s := series{model: m, reason: Uneven, running: d.evening, largest: int64(max(daily, minDaily))}
	s.budget = int64(max(daily*min(now.Sub(d.since).Hours()/day.Hours(), 1), minDaily))
	for _, o := range d.spent {
		s.budget -= o.Bytes
	}
	s.budget = max(s.budget, 0)
	began := len(m.moves)
	if s.repairRacks() {
		return
	}
	if s.run() {
		d.evening, decision.Left = true, s.lacking()
		return
	}
	s.explain()
	evens := func(move Move) bool { return move.Why.Reason == Uneven }
	d.evening = slices.ContainsFunc(m.moves[began:], evens) || d.evening && slices.ContainsFunc(decision.Underway, evens)
}

func (d *Decider) began(move Move, now time.Time) {
	switch move.Kind {
	case Lead:
		d.led[move.At] = now
	case Reassign:
		d.own[move.At] = ownMove{move, now}
		if move.Why.Reason == Uneven || move.Why.Reason == SharedRack {
			d.spent = append(d.spent, ownMove{Move{Bytes: move.Bytes}, now})
		}
	}
}
