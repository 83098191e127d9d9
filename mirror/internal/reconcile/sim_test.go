package reconcile

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// This model checks the decisions in far more interleavings than TestSimulatedProcesses of package mirror, which runs the real rounds.
//
// It interleaves the steps of all flows between two or three regions, crashes them, and lets clients act in between. The
// clients work in one region at a time, and move on after the flows have caught up. Two invariants are checked:
//
//   - After every step, the active region has the value that its clients have last written.
//   - When the flows have caught up, the other regions have that value too, except where the rules say that their own stands.

// cell is a stored entry.
type cell[E any] struct {
	revision int
	entry    E
}

// swap is the compare-and-set of a flow that has read the cell.
func (c *cell[E]) swap(read *cell[E], entry E) bool {
	if reflect.DeepEqual(read.entry, entry) {
		return true
	}
	if c.revision != read.revision {
		return false
	}
	*c = cell[E]{c.revision + 1, entry}
	*read = *c
	return true
}

// step is one request of a flow. It returns false if the round ends.
type step func() bool

// writeStep is the index of the step that writes to the target.
const writeStep = 8

type world interface {
	round(source, target int, nowMs int64) []step
	act(random *rand.Rand, region int)
	// inStep reports whether a region has the value that the clients have last written.
	inStep(region int) bool
	// stands reports whether the rules let a region keep another value.
	stands(region, active int) bool
}

// expired is the time at which the flows catch up. The claims of crashed rounds have ended by then.
const expired = 1

func claimOf(source int) Claim { return Claim{strconv.Itoa(source), expired} }

type offsetWorld struct {
	entries []cell[Offset]
	values  []Committed
	want    int64
	own     []bool // by region: the last writer of the offset was a client
	deleted bool   // the clients have deleted the group, which begins a new lineage
	planted bool   // flows ignore epochs
}

func newOffsetWorld(regions int) *offsetWorld {
	w := &offsetWorld{entries: make([]cell[Offset], regions), own: make([]bool, regions), want: NoOffset}
	for i := range regions {
		w.values = append(w.values, Committed{Cluster: string(rune('A' + i)), At: NoOffset})
	}
	return w
}

func (w *offsetWorld) round(s, t int, nowMs int64) []step {
	var from, to cell[Offset]
	var there, here Committed
	var met Offset
	return []step{
		func() bool { from = w.entries[s]; return true },
		func() bool { to = w.entries[t]; return true },
		func() bool { there = w.values[s]; return there.At != NoOffset },
		func() bool { here = w.values[t]; return true },
		func() bool { return w.entries[s].swap(&from, from.entry.Observe(there, to.entry.Seen)) },
		func() bool {
			var observed Offset
			met, observed = Meet(from.entry, to.entry.Observe(here, from.entry.Seen), there.Members && here.Members)
			return w.entries[t].swap(&to, observed)
		},
		func() bool { return w.entries[s].swap(&from, met.Learn(to.entry.Seen)) },
		func() bool {
			kinship := to.entry.Kinship(from.entry.Stamp)
			offer := Offer{from.entry.Stamp, there.At, there.At, there.Members, kinship == Unrelated || kinship == SplitByRuns}
			moves := to.entry.Decide(offer) >= Forward || w.planted && there.At > here.At
			return moves && !here.Members && !to.entry.Intent.Excludes(claimOf(s).By, nowMs) &&
				w.entries[t].swap(&to, to.entry.Plan(offer, claimOf(s)))
		},
		func() bool {
			if w.values[t] != here || here.At == there.At {
				return false
			}
			w.values[t].At, w.own[t] = there.At, false
			here = w.values[t]
			return true
		},
		func() bool { return w.entries[t].swap(&to, to.entry.Observe(here, Epoch{})) },
	}
}

func (w *offsetWorld) act(random *rand.Rand, region int) {
	at := w.values[region].At
	switch n := random.IntN(10); {
	case n < 2 && at > 0:
		at = random.Int64N(at)
	case n == 2 && w.entries[region].entry.Local():
		at, w.deleted = NoOffset, true
	default:
		at = max(at, w.want) + 1 + random.Int64N(50)
	}
	w.values[region].At, w.want, w.own[region] = at, at, true
}

func (w *offsetWorld) inStep(region int) bool { return w.values[region].At == w.want }

// A deletion deletes nothing elsewhere, and a reset does not replace what another region's clients have committed. The offsets of
// a deleted group are not those of its successor.
func (w *offsetWorld) stands(region, active int) bool {
	separate := w.deleted && w.entries[region].entry.Kinship(w.entries[active].entry.Stamp) == Unrelated
	return w.want == NoOffset || separate || w.own[region] && (w.values[region].At > w.want || w.entries[active].entry.Reset)
}

var everyKey = Rule{Covers: func(string) bool { return true }}

type settingsWorld struct {
	entries []cell[Settings]
	values  []Value
	want    Value
	rule    Rule
}

func (w *settingsWorld) round(s, t int, nowMs int64) []step {
	var from, to cell[Settings]
	var there, here map[string]Value
	var observed Settings
	return []step{
		func() bool { from = w.entries[s]; return true },
		func() bool { to = w.entries[t]; return true },
		func() bool { there = map[string]Value{"k": w.values[s]}; return true },
		func() bool { here = map[string]Value{"k": w.values[t]}; return true },
		func() bool {
			observed = to.entry.Observe("", here, from.entry)
			return w.entries[s].swap(&from, from.entry.Observe("", there, to.entry))
		},
		func() bool { return w.entries[t].swap(&to, observed) },
		func() bool {
			planned, differences := to.entry.Plan(from.entry, w.rule, claimOf(s))
			return !to.entry.Claim.Excludes(claimOf(s).By, nowMs) && w.entries[t].swap(&to, planned) &&
				len(differences) > 0 && differences[0].Outcome == Due
		},
		func() bool { w.values[t] = there["k"]; return true },
		func() bool { here["k"] = w.values[t]; return true },
		func() bool { return w.entries[t].swap(&to, to.entry.Observe("", here, from.entry)) },
	}
}

func (w *settingsWorld) act(random *rand.Rand, region int) {
	w.want = []Value{{}, {true, "x"}, {true, "y"}}[random.IntN(3)]
	w.values[region] = w.want
}

func (w *settingsWorld) inStep(region int) bool { return w.values[region] == w.want }
func (w *settingsWorld) stands(_, _ int) bool   { return false }

var topologies = [][][2]int{
	{{0, 1}, {1, 0}},
	{{0, 1}, {1, 2}, {2, 0}},
	{{0, 1}, {1, 0}, {1, 2}, {2, 1}},
	{{0, 1}, {1, 0}, {1, 2}, {2, 1}, {0, 2}, {2, 0}},
}

func simulate(seed uint64, newWorld func(regions int) world) error {
	random := rand.New(rand.NewPCG(seed, 0))
	flows := topologies[random.IntN(len(topologies))]
	regions := min(len(flows), 3)
	w := newWorld(regions)
	catchUp := func() {
		for _, f := range slices.Repeat(flows, regions) {
			for _, step := range w.round(f[0], f[1], expired) {
				if !step() {
					break
				}
			}
		}
	}
	catchUp()
	active := 0
	for range 3 {
		if next := random.IntN(regions); w.inStep(next) { // promote warns of a region that is not in step
			active = next
		}
		rounds := make([][]step, len(flows))
		w.act(random, active)
		for range 150 {
			switch i, n := random.IntN(len(flows)), random.IntN(40); {
			case n < 2:
				w.act(random, active)
			case n == 2 || len(rounds[i]) == 0: // a crash, or the next round
				rounds[i] = w.round(flows[i][0], flows[i][1], 0)
			case rounds[i][0]():
				rounds[i] = rounds[i][1:]
			default:
				rounds[i] = nil
			}
			if !w.inStep(active) {
				return fmt.Errorf("a flow has overwritten region %d: %+v", active, w)
			}
		}
		catchUp()
		reached := map[int]bool{active: true}
		for _, f := range slices.Repeat(flows, regions) {
			switch {
			case !reached[f[0]]:
			case w.inStep(f[1]):
				reached[f[1]] = true
			case f[1] == active || !w.stands(f[1], active):
				return fmt.Errorf("region %d has not followed region %d: %+v", f[1], active, w)
			}
		}
	}
	return nil
}

func TestSimulatedRegions(t *testing.T) {
	for name, newWorld := range map[string]func(regions int, planted bool) world{
		"offsets": func(regions int, planted bool) world {
			w := newOffsetWorld(regions)
			w.planted = planted
			return w
		},
		"settings": func(regions int, planted bool) world {
			w := &settingsWorld{entries: make([]cell[Settings], regions), values: make([]Value, regions), rule: everyKey}
			if planted {
				w.rule.Authority = Owner
			}
			return w
		},
	} {
		t.Run(name, func(t *testing.T) {
			found := false
			for seed := range testrun.Size[uint64](500, 10_000) {
				if err := simulate(seed, func(regions int) world { return newWorld(regions, false) }); err != nil {
					t.Fatalf("seed %d: %v", seed, err)
				}
				found = found || simulate(seed, func(regions int) world { return newWorld(regions, true) }) != nil
			}
			if !found {
				t.Error("the simulator does not notice a mirror that overwrites its target")
			}
		})
	}
}
