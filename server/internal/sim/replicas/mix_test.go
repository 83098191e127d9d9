package replicas

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/planted"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/sim/events"
)

// TestDrawnSeeds runs SIM_SEEDS seeds from SIM_SEED on, or a few. With SIM_MIX it leaves out those that do not draw that word.
func TestDrawnSeeds(t *testing.T) {
	const enough = 30
	first, seeds, begun := number("SIM_SEED", 1), number("SIM_SEEDS", testrun.Size[uint64](8, enough)), time.Now()
	var sum Report
	drawn := map[string]int{}
	for seed := first; seed < first+seeds; seed++ {
		if !slices.Contains(append(strings.Fields(mixOf(seed)), ""), os.Getenv("SIM_MIX")) {
			continue
		}
		r, err := RunDrawn(seed, Options{})
		if err != nil {
			t.Errorf("%s: %v\nto see it again: SIM_SEED=%d SIM_SEEDS=1 go test -run TestDrawnSeeds ./server/internal/sim/replicas",
				r.Mix, err, seed)
			if v, ok := errors.AsType[*events.Violation](err); ok && seeds == 1 {
				t.Log(strings.Join(v.Last, "\n"))
			}
		}
		for word := range strings.FieldsSeq(r.Mix) {
			drawn[word]++
		}
		for i, n := range r.Actions {
			drawn[actions[i].name] += n
		}
		for i, e := range slowEvents {
			drawn[e.name] += r.Slow[i]
		}
		drawn["emptied"] += r.Emptied
		drawn["recalled"] += r.Recalled
		drawn["witnessed"] += r.Witnessed
		drawn["excused"] += r.Excused
		sum.Acked += r.Acked
		sum.Moves += r.Moves
		sum.Compacted += r.Compacted
		sum.Tiered += r.Tiered
		if seed < first+6 && seeds > 1 {
			if again, _ := RunDrawn(seed, Options{}); again != r {
				t.Errorf("seed %d does not repeat itself: %+v, then %+v", seed, r, again)
			}
		}
	}
	t.Logf("%d seeds in %v: %d records acknowledged, %d compacted, %d tiered; %d moves; %v",
		seeds, time.Since(begun).Round(time.Millisecond), sum.Acked, sum.Compacted, sum.Tiered, sum.Moves, drawn)
	if seeds < enough || os.Getenv("SIM_MIX") != "" {
		return
	}
	wanted := strings.Fields("replicas=1 replicas=3 acks1=0/4 acks1=4/4 compacted tiered transactional unclean cache forgets emptied")
	for _, a := range actions {
		wanted = append(wanted, a.name)
	}
	for _, e := range slowEvents {
		wanted = append(wanted, e.name)
	}
	for _, word := range wanted {
		if drawn[word] == 0 {
			t.Errorf("no seed has drawn %q", word)
		}
	}
	if sum.Compacted == 0 || sum.Tiered == 0 || sum.Moves < int(seeds) {
		t.Error("the runs did not do enough")
	}
}

// The logs of a compacted topic leave the journal for a time, which must be that of the simulator.
func TestASeedRepeatsItselfOnASlowMachine(t *testing.T) {
	testrun.NeedsWhole(t)
	const seed = 6000005 // it draws a compacted topic
	run := func(slowdown time.Duration) (r Report) {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(firstMoment)) // the records must not lie in the future
			line := &timeline{sleep: func(d time.Duration) { time.Sleep(slowdown * d) }}
			w := newWorld(line, seed, Options{Balances: true, RecordsOnly: true})
			w.drawMix()
			var err error
			if r, err = w.outcome(seed, w.drawnStory); err != nil || r.Compacted == 0 {
				t.Errorf("%d records are compacted, %v", r.Compacted, err)
			}
		})
		return r
	}
	if fast, slow := run(0), run(100); fast != slow {
		t.Errorf("seed %d does not repeat itself: %+v, then %+v", seed, fast, slow)
	}
}

// Each of these bugs is found by the invariant that is meant for it.
func TestPlantedBugsOfMovesAreFound(t *testing.T) {
	testrun.Needs(t, "planted bugs", planted.Enabled)
	for _, c := range []struct {
		name      string
		bugs      Options
		mix, says string
	}{
		{"elects a half-copied replica", Options{Bug: ElectsArriving}, "replicas=1", ""},
		{"fills a broker with another bucket", Options{Bug: ReportsNoSettings}, "tiered", "although no record was deleted"},
		{"fills a broker with other defaults", Options{Bug: ReportsNoSettings}, "replicas=1", ""},
		{"serves a tiered partition without object storage", Options{Broken: replica.HidesTieredRecords}, "tiered",
			"although no record was deleted"},
		{"moves the only replica under acks=1", Options{Bug: HandsNothingOver, Broken: replica.AcksEarlyWhileMoving}, "replicas=1", ""},
		{"continues a copy that misses a tombstone", Options{Broken: replica.MissesTombstones}, "forgets", "on its leader"},
		{"leads with a copy that has just begun", Options{Broken: replica.DropsOldLog}, "forgets", "before it began to copy anew"},
		{"keeps nothing of what it cuts", Options{Broken: replica.KeepsNoStrayLogs}, "unclean", "has destroyed the last copy"},
		{"replaces a leader without asking it", Options{Bug: HandsNothingOver}, "", "although nothing had failed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			findPlanted(t, c.bugs, c.says, func(seed uint64, o Options) (Report, error) {
				if c.mix != "" && !slices.Contains(strings.Fields(mixOf(seed)), c.mix) {
					return Report{}, nil
				}
				return RunDrawn(seed, o)
			})
		})
	}
}

func mixOf(seed uint64) string {
	w := newWorld(new(timeline), seed, Options{})
	w.drawMix()
	return w.report.Mix
}

// TestRareSeeds runs seeds whose stories the ordinary sample seldom has.
func TestRareSeeds(t *testing.T) {
	testrun.NeedsWhole(t)
	for story, seed := range map[string]uint64{
		"a crash leaves an epoch file that is older than a tiered log's start":    100808,
		"an unclean election drops the marker of records that compaction counted": 100676,
		"an unclean election drops the marker of records that are then deleted":   920811,
	} {
		if _, err := RunDrawn(seed, Options{}); err != nil {
			t.Errorf("%s: %v", story, err)
		}
	}
}
