package sim

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// number reads a number from the environment.
func number(t *testing.T, key string, otherwise uint64) uint64 {
	text := os.Getenv(key)
	if text == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", key, err)
	}
	return n
}

// TestSeeds runs groups.
func TestSeeds(t *testing.T) {
	sum, ran := runSeeds(t, Run, func(r Report) bool { return r.Deaths > 0 })
	if ran > 10 && (sum.Commits == 0 || sum.Reloads == 0) || ran > 100 && sum.Deletions == 0 {
		t.Errorf("no commit or deletion was acknowledged, or no reload compared: %+v", sum)
	}
}

// TestSeedsOfShares runs share groups.
func TestSeedsOfShares(t *testing.T) {
	sum, ran := runSeeds(t, RunShares, func(r Report) bool { return r.Deaths > 0 })
	if ran > 100 && (sum.Commits == 0 || sum.Reloads == 0 || sum.Deletions == 0) {
		t.Errorf("no change of an offset or deletion was acknowledged, or no reload compared: %+v", sum)
	}
}

// TestSeedsOfStreams runs streams groups.
func TestSeedsOfStreams(t *testing.T) {
	sum, ran := runSeeds(t, RunStreams, func(r Report) bool { return r.Deaths > 0 })
	if ran > 100 && (sum.Commits == 0 || sum.Reloads == 0 || sum.Deletions == 0) {
		t.Errorf("no commit or deletion was acknowledged, or no reload compared: %+v", sum)
	}
}

// TestSeedsOfTransactions runs transactions.
func TestSeedsOfTransactions(t *testing.T) {
	runSeeds(t, RunTransactions, func(r Report) bool { return r.Deaths > 0 && r.Committed > 0 && r.Aborted > 0 && r.Compactions > 0 })
}

// runSeeds runs SIM_SEEDS seeds from SIM_SEED on, and tells SIM_LAST events of one that fails; without them 20, or in CI
// a few hundred, as far as some seconds carry.
func runSeeds(t *testing.T, run func(uint64, Bug) (Report, error), enough func(Report) bool) (sum Report, ran uint64) {
	first, seeds := number(t, "SIM_SEED", 1), number(t, "SIM_SEEDS", 0)
	remembered = int(number(t, "SIM_LAST", uint64(remembered)))
	limit := 24 * time.Hour
	if seeds == 0 {
		seeds, limit = testrun.Size[uint64](20, 300), 6*time.Second
	}
	began := time.Now()
	var mu sync.Mutex
	failed := map[uint64]error{}
	next := func(done *Report, err error) (seed uint64, more bool) {
		mu.Lock()
		defer mu.Unlock()
		if done != nil {
			ran++
			sum.add(done)
			if err != nil {
				failed[done.Seed] = err
			}
			if ran%1000 == 0 {
				t.Logf("%d seeds after %v", ran, time.Since(began).Round(time.Second))
			}
		}
		if len(failed) > 0 || seeds == 0 || time.Since(began) > limit {
			return 0, false
		}
		first, seeds = first+1, seeds-1
		return first - 1, true
	}
	from := first
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for seed, more := next(nil, nil); more; {
				r, err := run(seed, NoBug)
				if err == nil && (r.Events < minEvents || r.Crashes == 0 || r.LostLeaderships == 0 || !enough(r)) {
					err = fmt.Errorf("seed %d did not do enough: %+v", seed, r)
				}
				seed, more = next(&r, err)
			}
		})
	}
	workers.Wait()
	for seed, err := range failed {
		t.Errorf("%v\nto see it again: SIM_SEED=%d SIM_SEEDS=1 go test -run '%s$' ./server/internal/sim", err, seed, t.Name())
	}
	sum.Seed = from
	t.Logf("%d seeds: %+v", ran, sum)
	return sum, ran
}

func (r *Report) add(o *Report) {
	r.Events += o.Events
	r.Crashes += o.Crashes
	r.LostLeaderships += o.LostLeaderships
	r.Deaths += o.Deaths
	r.Commits += o.Commits
	r.Reloads += o.Reloads
	r.Deletions += o.Deletions
	r.Committed += o.Committed
	r.Aborted += o.Aborted
	r.Compactions += o.Compactions
}

// TestSameSeedSameRun: a run is its seed, to the bit.
func TestSameSeedSameRun(t *testing.T) {
	testrun.NeedsWhole(t)
	for name, run := range map[string]func(uint64, Bug) (Report, error){"groups": Run, "share groups": RunShares, "streams groups": RunStreams, "transactions": RunTransactions} {
		seen := map[uint64]bool{}
		seeds := testrun.Size(3, 10)
		for seed := uint64(1); seed <= uint64(seeds); seed++ {
			a, errA := run(seed, NoBug)
			b, errB := run(seed, NoBug)
			if a != b || fmt.Sprint(errA) != fmt.Sprint(errB) {
				t.Errorf("%s, seed %d: %+v, %v; and then %+v, %v", name, seed, a, errA, b, errB)
			}
			seen[a.Hash] = true
		}
		if len(seen) != seeds {
			t.Errorf("%d seeds of %s made %d transcripts", seeds, name, len(seen))
		}
	}
}

// TestPlantedBugs: each is found within so many seeds, as the invariant that it breaks.
func TestPlantedBugs(t *testing.T) {
	testrun.NeedsWhole(t)
	for _, c := range []struct {
		name      string
		bug       Bug
		seeds     uint64
		invariant string
	}{
		{"answers before the commit", RespondsBeforeCommit, 3, "nothing is answered before it is committed"},
		{"a member stays after its session", KeepsTheDead, 20, "when everything has healed, every group is stable"},
		{"a commit of an old generation is taken", TakesOldCommits, 20, "no commit of an older generation is taken"},
		{"commits without a sync", LeavesUnsynced, 5, "what is committed stays"},
		{"a replaced static member commits", TakesReplaced, 60, "only members commit"},
		{"offsets expire too early", ForgetsEarly, 60, "an acknowledged commit is never lost"},
		{"the offsets of a deleted topic stay", KeepsOffsets, 20, "a deleted topic has no offsets"},
		{"a copy looks like the deleted topic", HidesBirths, 20, ownOffsets},
		{"a regular expression misses a topic", HidesTopics, 120, "when everything has healed, every group is stable"},
		{"a share coordinator loses a state", LosesStates, 3, "a partition is assigned when it has a state"},
		{"a member says that it has closed tasks which it runs", StopsEarly, 20, "a partition has one owner"},
		{"a marker is lost", LosesMarker, 20, "when everything has healed, every producer commits again"},
		{"an older producer is heard", TakesOldEpochs, 20, "nothing is taken from an older producer"},
		{"an aborted transaction commits offsets", CountsAborted, 5, "the offsets of an aborted transaction do not count"},
		{"compaction goes beyond the last stable offset", CompactsUndecided, 20, "compaction keeps the last committed record of each key"},
	} {
		t.Run(c.name, func(t *testing.T) {
			run := Run
			switch {
			case c.bug == LosesStates:
				run = RunShares
			case c.bug == StopsEarly:
				run = RunStreams
			case c.bug >= LosesMarker:
				run = RunTransactions
			}
			for seed := uint64(1); seed <= c.seeds; seed++ {
				_, err := run(seed, c.bug)
				var f *Failure
				if errors.As(err, &f) {
					if f.Invariant != c.invariant {
						t.Errorf("found by another invariant: %v", f)
					}
					t.Logf("seed %d: %s: %s", seed, f.Invariant, f.What)
					return
				}
			}
			t.Errorf("not found in %d seeds", c.seeds)
		})
	}
}
