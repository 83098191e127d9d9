package cluster

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/planted"
	"github.com/millrace-io/millrace/server/internal/quorum"
	"github.com/millrace-io/millrace/server/internal/sim/events"
)

func number(key string, otherwise uint64) uint64 {
	if n, err := strconv.ParseUint(os.Getenv(key), 10, 64); err == nil {
		return n
	}
	return otherwise
}

// failSeed reports a violation. The first one of a test comes with the events before it.
func failSeed(t *testing.T, seed uint64, err error) {
	t.Helper()
	if v, ok := errors.AsType[*events.Violation](err); ok && !t.Failed() {
		t.Log(strings.Join(v.Last, "\n"))
	}
	t.Errorf("%v\nto see it again: SIM_SEED=%d SIM_SEEDS=1 go test -run '^%s$' ./server/internal/sim/cluster", err, seed, t.Name())
}

func TestEveryNumericSettingIsDrawnOrHasAReason(t *testing.T) {
	if err := settings.Check(); err != nil {
		t.Error(err)
	}
}

// TestSeeds runs SIM_SEEDS seeds from SIM_SEED on; without them 20, or in CI as many as some seconds carry.
func TestSeeds(t *testing.T) {
	first, seeds := number("SIM_SEED", 1), number("SIM_SEEDS", 0)
	limit := 24 * time.Hour
	if seeds == 0 {
		seeds, limit = testrun.Size[uint64](20, 200), 6*time.Second
	}
	begun := time.Now()
	var sum Report
	ran := uint64(0)
	for ; ran < seeds && time.Since(begun) < limit; ran++ {
		seed := first + ran
		r, err := Run(seed, []int{3, 5, 1}[seed%3], []int{0, 2}[seed%2], 0)
		if err != nil {
			failSeed(t, seed, err)
		}
		sum.Events += r.Events
		sum.Crashes += r.Crashes
		sum.Cuts += r.Cuts
		sum.Hangs += r.Hangs
		sum.Pauses += r.Pauses
		sum.Leaders += r.Leaders
		sum.Committed += r.Committed
		sum.Installed += r.Installed
		sum.Reforms += r.Reforms
	}
	t.Logf("%d seeds in %v: %+v", ran, time.Since(begun).Round(time.Millisecond), sum)
	if ran > 20 && (min(sum.Crashes, sum.Cuts, sum.Hangs, sum.Pauses, sum.Installed, sum.Reforms) == 0 || sum.Leaders < int(ran)) {
		t.Errorf("the runs did not do enough: %+v", sum)
	}
}

// TestSeedsOfSlowEvents is TestSeeds for the slow events.
func TestSeedsOfSlowEvents(t *testing.T) { runSlowSeeds(t, InsideModel, testrun.Size[uint64](10, 40)) }

func TestSeedsOfSlowEventsOutsideTheModel(t *testing.T) { runSlowSeeds(t, OutsideModel, 40) }

func runSlowSeeds(t *testing.T, mode Mode, usual uint64) {
	first, seeds := number("SIM_SEED", 1), number("SIM_SEEDS", usual)
	var sum Report
	for seed := first; seed < first+seeds; seed++ {
		r, err := RunSlow(seed, mode, 0)
		if err != nil {
			failSeed(t, seed, err)
		}
		sum.Exchanged += r.Exchanged
		sum.Relisted += r.Relisted
		sum.Excused += r.Excused
		sum.Refusing += r.Refusing
	}
	t.Logf("%d seeds: %d disks exchanged, %d lists changed, %d runs excused, %d nodes refused",
		seeds, sum.Exchanged, sum.Relisted, sum.Excused, sum.Refusing)
	if seeds >= 40 && (sum.Exchanged == 0 || sum.Relisted == 0 || mode == OutsideModel && sum.Refusing == 0 || sum.Excused > int(seeds)*3/4) {
		t.Error("the runs did not do enough")
	}
}

func TestRareSlowEvents(t *testing.T) {
	for name, seed := range map[string]uint64{
		"a leader and its electors lose their disks before the first commit": 1527155489,
		"an empty voter gets a late answer to its earlier pre-vote":          55000726,
	} {
		if _, err := RunSlow(seed, OutsideModel, 0); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestPlantedBugsOfSlowEventsAreFound(t *testing.T) {
	testrun.Needs(t, "planted bugs", planted.Enabled)
	for name, broken := range map[string]quorum.PlantedBugs{
		"tells clusters apart by the cluster id": quorum.IgnoresHistories | quorum.TrustsSnapshots,
		"compares only index and term":           quorum.IgnoresForks,
		"lets empty voters elect each other":     quorum.TrustsEmptyVoters,
		"counts votes by the configuration":      quorum.ForgetsElectors,
		"takes the snapshot of a fork":           quorum.TrustsSnapshots,
	} {
		t.Run(name, func(t *testing.T) {
			for seed := uint64(1); seed <= 1000; seed++ {
				if broken&quorum.IgnoresHistories != 0 && rewinds(seed) { // that would find the other rule
					continue
				}
				if _, err := RunSlow(seed, OutsideModel, broken); err != nil {
					t.Logf("found by %v", err)
					return
				}
			}
			t.Error("not found within 1,000 seeds")
		})
	}
}

func TestASeedRepeatsItself(t *testing.T) {
	a, errA := Run(4, 3, 2, 0)
	b, errB := Run(4, 3, 2, 0)
	if a != b || errA != nil || errB != nil || a.Hash == 0 {
		t.Errorf("%+v, %v\n%+v, %v", a, errA, b, errB)
	}
	a, errA = RunSlow(4, OutsideModel, 0)
	b, errB = RunSlow(4, OutsideModel, 0)
	if a != b || errA != nil || errB != nil {
		t.Errorf("with a slow event: %+v, %v\n%+v, %v", a, errA, b, errB)
	}
}

// Each rule that is broken on purpose is found out within 3,000 seeds. To be quick the search for the rarest begins shortly before the
// seed that finds it now.
func TestPlantedBugsAreFound(t *testing.T) {
	testrun.Needs(t, "planted bugs", planted.Enabled)
	for _, bug := range []struct {
		name   string
		broken quorum.PlantedBugs
		spare  int
		first  uint64
	}{
		{"answers before the sync", quorum.RespondsBeforeFsync, 0, 1},
		{"forgets votes", quorum.ForgetsVotes, 0, 80},
		{"takes its tail for committed", quorum.TrustsItsTail, 0, 55},
		{"keeps the floor of what it cuts", quorum.KeepsFloors, 0, 245},
		{"syncs nothing", quorum.SyncsNothing, 0, 1},
		{"changes the voters in a hurry", quorum.HurriesVoters, 2, 1},
		{"leads with a hung disk", quorum.LeadsHung, 0, 1},
		{"takes a pre-vote for a heartbeat", quorum.FollowsCandidates, 0, 1},
		{"keeps the first users out of the log", quorum.OmitsBootstrap, 0, 1},
	} {
		t.Run(bug.name, func(t *testing.T) {
			for seed := bug.first; seed < bug.first+3000; seed++ {
				if _, err := Run(seed, 3+2*int(seed%2), bug.spare, bug.broken); err != nil {
					t.Logf("found by %v", err)
					return
				}
			}
			t.Error("not found within 3,000 seeds")
		})
	}
}
