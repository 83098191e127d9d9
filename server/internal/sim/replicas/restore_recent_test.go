package replicas

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/planted"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/sim/events"
)

// runRecentCopies is a drawn run in which brokers start on copies from their last moments, again and again. Few ordinary seeds get that far.
func runRecentCopies(seed uint64, broken replica.PlantedBugs) (Report, error) {
	w := newWorld(new(timeline), seed, Options{Balances: true, RecordsOnly: true, Broken: broken})
	w.drawMix()
	w.mix.factor, w.mix.minISR, w.mix.cache, w.mix.slow = max(w.mix.factor, 2), 2, false, false
	w.mix.calm, w.mix.unmanned = max(w.mix.calm, 4), true
	w.Brokers, w.report.Mix = w.mix.factor, w.mix.String()
	w.drawWary(seed%3 == 0 && broken == 0)
	w.restoreRecentCopies(time.Second)
	return w.outcome(seed, w.drawnStory)
}

// restoreRecentCopies has brokers start on such copies, each with a head start of up to maxHeadStart on the others.
func (w *world) restoreRecentCopies(maxHeadStart time.Duration) {
	var again func()
	again = func() {
		lasts := 300 * time.Millisecond
		if n := w.nodes[w.side.IntN(len(w.nodes))]; w.chaos && n.m != nil && n.after == nil && w.othersHaveAll(n) {
			lasts += w.rollBack(n, w.sideBetween(20*time.Millisecond, 80*time.Millisecond), w.sideBetween(0, maxHeadStart))
		}
		w.after(lasts, again)
	}
	w.after(2*time.Second, again)
}

// With three replicas, an unnoticed copy costs records only in the rare histories that no report reveals (docs/reference/fault-model.md).
// The test runs SIM_SEEDS seeds from SIM_SEED on, of which one in 150 may fail.
func TestRestoredDisksWithoutExcuses(t *testing.T) {
	first, seeds := number("SIM_SEED", 1), number("SIM_SEEDS", 3)
	restores, failed := 0, uint64(0)
	for seed := first; seed < first+seeds; seed++ {
		w := newWorld(new(timeline), seed, Options{Balances: true, RecordsOnly: true})
		w.drawMix()
		m := w.mix
		m.factor, m.minISR, m.cache, m.slow, m.unclean = 3, 2, false, false, false
		m.calm, m.unmanned, m.unexcused, w.Brokers = max(m.calm, 4), true, true, 3
		w.restoreRecentCopies(3 * time.Second)
		r, err := w.outcome(seed, w.drawnStory)
		if err != nil {
			t.Logf("%s: %v", m, err)
			if v, ok := errors.AsType[*events.Violation](err); ok && seeds == 1 {
				t.Log(strings.Join(v.Last, "\n"))
			}
			failed++
		}
		restores += r.Restores
	}
	t.Logf("%d seeds: %d restored disks, %d runs have failed", seeds, restores, failed)
	if failed > seeds/150 || seeds >= 3 && restores == 0 {
		t.Error("too many runs have failed, or no disk was restored")
	}
}

// TestRecentCopies runs SIM_SEEDS seeds from SIM_SEED on.
func TestRecentCopies(t *testing.T) {
	testrun.NeedsWhole(t)
	first, seeds := number("SIM_SEED", 1), number("SIM_SEEDS", 20)
	witnessed, excused := 0, 0
	for seed := first; seed < first+seeds; seed++ {
		r, err := runRecentCopies(seed, 0)
		if err != nil {
			t.Errorf("%s: %v\nto see it again: SIM_SEED=%d SIM_SEEDS=1 go test -run TestRecentCopies ./server/internal/sim/replicas",
				r.Mix, err, seed)
			if v, ok := errors.AsType[*events.Violation](err); ok && seeds == 1 {
				t.Log(strings.Join(v.Last, "\n"))
			}
		}
		if r.Excused > 0 && strings.Contains(r.Mix, "wary") {
			t.Errorf("seed %d is excused, although its brokers do not trust an unclean stop", seed)
		}
		witnessed, excused = witnessed+r.Witnessed, excused+r.Excused
	}
	t.Logf("%d seeds: %d replicas on unnoticed copies have cost no record; %d runs are excused", seeds, witnessed, excused)
	if seeds >= 20 && witnessed == 0 {
		t.Error("the runs did not do enough")
	}
}

func TestPlantedBugsOfRecentCopiesAreFound(t *testing.T) {
	testrun.Needs(t, "planted bugs", planted.Enabled)
	for says, broken := range map[string]replica.PlantedBugs{
		"its log continues the leader's": replica.TrustsOwnLog,
		"has not set it aside":           replica.KeepsNoStrayLogs,
	} {
		t.Run(says, func(t *testing.T) {
			for seed := uint64(1); seed <= 200; seed++ {
				if _, err := runRecentCopies(seed, broken); err != nil && strings.Contains(err.Error(), says) {
					t.Logf("found by %v", err)
					return
				}
			}
			t.Error("not found within 200 seeds")
		})
	}
}
