package balance

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/planted"
)

// check returns the invariant that a move breaks. honest is a model of what the decider was told, without a planted bug.
func (w *world) check(move Move, honest *model) error {
	p := &w.parts[move.Index]
	switch {
	case (p.target != nil) != (move.Kind == Cancel):
		return errors.New("a reassignment is disturbed, or none is there to cancel")
	case move.Kind == Cancel:
		return nil
	case move.Kind == Lead:
		at := slices.IndexFunc(p.replicas, func(r simReplica) bool { return r.Broker == move.Replicas[0] })
		if len(move.Replicas) != len(p.replicas) || at < 0 || p.replicas[at].Behind || w.brokers[move.Replicas[0]].State == Drain {
			return errors.New("the new leader cannot lead")
		}
		return nil
	}
	if at, cancelled := w.cancelled[move.Index]; cancelled && w.now.Sub(at) < day {
		return errors.New("a cancelled move is back within a day")
	}
	return errors.Join(w.checkTargets(move), checkGain(move, honest), w.checkBudget(move))
}

func (w *world) checkTargets(move Move) error {
	before, after, open := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, r := range w.parts[move.Index].replicas {
		before[w.brokers[r.Broker].Rack] = true
		stays := slices.Contains(move.Replicas, r.Broker)
		switch {
		case slices.Contains(move.Adding, r.Broker):
			return errors.New("the target has a replica already")
		case stays && r.Behind:
			return errors.New("a replica that stays is not in sync")
		case !stays && w.brokers[r.Broker].State == Hold:
			return errors.New("a held broker gives")
		}
	}
	for _, id := range move.Adding {
		if b := w.brokers[id]; b.Presence != Up || b.State == Drain || b.State == Hold {
			return errors.New("the target takes no replicas")
		}
	}
	for _, id := range move.Replicas {
		after[w.brokers[id].Rack] = true
	}
	for _, b := range w.brokers {
		if b.State != Drain {
			open[b.Rack] = true
		}
	}
	if len(after) < min(len(before), len(open)) || len(move.Replicas) != len(w.parts[move.Index].replicas) {
		return errors.New("the partition loses a rack or a replica")
	}
	return nil
}

// checkRoom allows a point more than the limits, for sizes that have drifted since the last report.
func (b *simBroker) checkRoom(in int16, why Reason) error {
	limit := fillLimit
	if why == Draining {
		limit = drainLimit
	}
	if level := float64(b.claimed[in]+b.other[in]) / float64(b.disk); level > limit+0.01 {
		return fmt.Errorf("a move fills a directory to %.0f %%", 100*level)
	}
	return nil
}

// checkGain applies a move to the honest model, and computes Σ f·u² the long way before and after.
func checkGain(move Move, honest *model) error {
	squares := func() (sum float64) {
		for _, b := range honest.brokers {
			for r, f := range b.fair {
				if f > 0 {
					sum += b.has[r] * b.has[r] / f
				}
			}
		}
		return sum
	}
	before := squares()
	for i, id := range move.Removing {
		honest.replace(int32(move.Index), honest.parts[move.Index].find(honest.broker(id)), honest.broker(move.Adding[i]))
	}
	if evens := move.Why.Reason == Filling || move.Why.Reason == Uneven; evens && squares() >= before {
		return errors.New("a move makes the cluster less even")
	}
	return nil
}

func (w *world) checkBudget(move Move) error {
	if move.Why.Reason != Uneven && move.Why.Reason != SharedRack {
		return nil
	}
	if w.mode != Even {
		return errors.New("old brokers are evened out in mode needed")
	}
	w.evened = slices.DeleteFunc(append(w.evened, ownMove{move, w.now}), func(o ownMove) bool { return w.now.Sub(o.seen) > day })
	today := int64(0)
	for _, o := range w.evened {
		today += o.Bytes
	}
	if float64(today) > 0.051*float64(w.bytes()) {
		return errors.New("more than 5 % of the bytes move in a day")
	}
	return nil
}

func (w *world) bytes() (all int64) {
	for _, p := range w.parts {
		all += p.size * int64(len(p.replicas))
	}
	return all
}

// settle runs until nothing has moved for three days, and returns the last decision.
func (w *world) settle() (decision Decision, err error) {
	for quiet, steps := 0, 0; quiet < 9; steps++ {
		elapsed := 10 * time.Minute
		if quiet > 2 {
			elapsed = 12 * time.Hour
		}
		if decision, err = w.step(elapsed); err != nil {
			return decision, err
		}
		if quiet++; slices.ContainsFunc(decision.Moves, func(m Move) bool { return m.Why.Reason != HotLeader }) {
			quiet = 0
		}
		if steps > 1000+len(w.parts) {
			return decision, fmt.Errorf("the moves do not end: %+v", decision.Moves)
		}
	}
	return decision, nil
}

// checkEnd wants a reason for everything that is left undone.
func (w *world) checkEnd(decision Decision) error {
	down := func(id int32) bool { return w.brokers[id].Presence != Up }
	stuck := func(move Move) bool { return move.Copied < move.Bytes || slices.ContainsFunc(move.Replicas, down) }
	if slices.ContainsFunc(decision.Underway, stuck) && decision.Left.Replicas > 0 {
		return nil // a broker died during a move, and the rest waits for that
	}
	c := w.cluster()
	m := newModel(&c, 0)
	for i := range m.brokers {
		b := &m.brokers[i]
		if slices.ContainsFunc(decision.Waits, func(wait Wait) bool { return wait.Broker == b.ID }) || b.Presence != Up {
			continue
		}
		off := 0.0
		for _, u := range b.u {
			off = max(off, math.Abs(u-1))
		}
		named := func(part int32) bool {
			return slices.ContainsFunc(decision.Waits, func(wait Wait) bool { return wait.Index == int(part) })
		}
		switch {
		case b.State == Drain && slices.ContainsFunc(b.parts, func(part int32) bool { return !named(part) }):
			return fmt.Errorf("broker %d is not empty, and no reason is given", b.ID)
		case b.State == Fill && len(decision.Underway) == 0:
			return fmt.Errorf("broker %d is not filled, and no reason is given", b.ID)
		case b.State != Drain && slices.ContainsFunc(b.dirs, func(d dir) bool { return d.settled() > fullLevel }):
			return fmt.Errorf("a disk of broker %d is full, and no reason is given", b.ID)
		case w.mode == Even && b.takes() && off > uneven && len(decision.Underway) == 0:
			return fmt.Errorf("broker %d is at %.2f, and no reason is given", b.ID, b.u)
		}
	}
	return nil
}

// simulate disturbs a cluster for three hours, and lets it settle.
func simulate(w *world) error {
	w.newController()
	for range 180 {
		if w.rng.IntN(10) == 0 {
			w.disturb()
		}
		w.drift(0.0002)
		if _, err := w.step(time.Minute); err != nil {
			return err
		}
	}
	decision, err := w.settle()
	if err != nil {
		return err
	}
	return w.checkEnd(decision)
}

func smallWorld(seed uint64) *world {
	rng := rand.New(rand.NewPCG(seed, 3))
	brokers := 3 + rng.IntN(10)
	return newWorld(seed, brokers, brokers*(5+rng.IntN(25)), 0.3+0.7*rng.Float64())
}

func TestSimulatedClustersKeepTheInvariants(t *testing.T) {
	seeds, moved := uint64(25), 0
	if full() {
		seeds = 500
	}
	for seed := range seeds {
		w := smallWorld(seed)
		if err := simulate(w); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
		moved += w.moved.Replicas
	}
	if t.Logf("%d replicas moved", moved); moved < 20*int(seeds) {
		t.Error("so few moves show nothing")
	}
}

func TestALargeSimulatedClusterKeepsTheInvariants(t *testing.T) {
	testrun.NeedsWhole(t)
	brokers, partitions := 30, 1500
	if full() {
		brokers, partitions = 200, 50_000
	}
	w := newWorld(1, brokers, partitions, 0.5)
	if err := simulate(w); err != nil {
		t.Fatal(err)
	}
	t.Logf("mode %s, %d racks: %d replicas and %d leaders moved", w.mode, w.racks, w.moved.Replicas, w.leads)
}

func TestPlantedBugsAreFound(t *testing.T) {
	testrun.Needs(t, "planted bugs", planted.Enabled)
	for _, c := range []struct {
		name string
		bug  bug
		says string
	}{
		{"moves count only when they are done", countsWhenDone, "less even"},
		{"the plain mean in place of fair shares", plainMean, "less even"},
		{"a cancelled move comes back at once", forgetsCancelled, "cancelled move"},
		{"room without what is on its way", ignoresArriving, "fills a directory"},
	} {
		t.Run(c.name, func(t *testing.T) {
			for seed := range uint64(200) {
				w := smallWorld(seed)
				w.bug = c.bug
				if err := simulate(w); err != nil && strings.Contains(err.Error(), c.says) {
					t.Logf("found by seed %d", seed)
					return
				}
			}
			t.Error("not found within 200 seeds")
		})
	}
}

func TestTheSameSeedGivesTheSameMoves(t *testing.T) {
	a, b := smallWorld(3), smallWorld(3)
	if err := errors.Join(simulate(a), simulate(b)); err != nil {
		t.Fatal(err)
	}
	if a.moved.Replicas == 0 || fmt.Sprint(a.parts) != fmt.Sprint(b.parts) {
		t.Errorf("one run moved %+v, the other %+v", a.moved, b.moved)
	}
}

// Loads swing by 60 % a day and drift. Once the cluster is even, neither is a reason to move a replica. Leaders follow the
// drift now and then, but not the swing.
func TestNothingMovesInFourteenQuietDays(t *testing.T) {
	testrun.NeedsWhole(t)
	w, every := newWorld(5, 12, 600, 0.4), time.Hour
	if w.mode = Even; full() {
		every = 10 * time.Minute
	}
	if _, err := w.settle(); err != nil || w.moved.Replicas == 0 {
		t.Fatalf("evening out moved %+v: %v", w.moved, err)
	}
	w.moved, w.leads = Work{}, 0
	for range 14 * day / every {
		w.drift(0.02 * math.Sqrt(every.Hours())) // about 6 % a day for each partition
		if _, err := w.step(every); err != nil {
			t.Fatal(err)
		}
	}
	if t.Logf("%+v and %d leaders moved", w.moved, w.leads); w.moved.Replicas > 0 || w.leads > len(w.parts)/10 {
		t.Error("that is too much")
	}
}
