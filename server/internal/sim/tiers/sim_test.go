package tiers

import (
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/planted"
	"github.com/millrace-io/millrace/server/internal/tier"
)

func number(key string, otherwise uint64) uint64 {
	if n, err := strconv.ParseUint(os.Getenv(key), 10, 64); err == nil {
		return n
	}
	return otherwise
}

func run(t *testing.T, seed uint64, o Options) (r Report, err error) {
	synctest.Test(t, func(t *testing.T) {
		o.Wait = synctest.Wait
		if number("SIM_SEEDS", 0) == 1 {
			o.Trace = t.Logf
		}
		r, err = Run(seed, o)
	})
	return r, err
}

func TestSeeds(t *testing.T)         { runSeeds(t, Options{}) }
func TestSeedsOfRivals(t *testing.T) { runSeeds(t, Options{Rivals: true}) }

func TestSeedsOutsideTheModel(t *testing.T) { runSeeds(t, Options{Mode: OutsideModel}) }
func TestSeedsOfRivalsOutsideTheModel(t *testing.T) {
	runSeeds(t, Options{Mode: OutsideModel, Rivals: true})
}

// In this run, a leader drops the start of a predecessor whose retention had run ahead, and that one leads again during the first uploads.
func TestALeaderThatDropsAStartMarksItsBound(t *testing.T) {
	if _, err := run(t, 3155798907, Options{}); err != nil {
		t.Error(err)
	}
}

// runSeeds runs SIM_SEEDS seeds from SIM_SEED on, or a few.
func runSeeds(t *testing.T, o Options) {
	const enough, maxFailures = 200, 10
	first, seeds, failures := number("SIM_SEED", 1), number("SIM_SEEDS", testrun.Size[uint64](enough/2, enough)), 0
	var total Report
	sum := reflect.ValueOf(&total).Elem()
	counts := sum.NumField() - 1 // all but the hash
	for seed := first; seed < first+seeds && failures < maxFailures; seed++ {
		r, err := run(t, seed, o)
		if err != nil {
			failures++
			t.Errorf("%v\nto see it again: SIM_SEED=%d SIM_SEEDS=1 go test -run '^%s$' ./server/internal/sim/tiers", err, seed, t.Name())
		}
		for i := range counts {
			sum.Field(i).SetInt(sum.Field(i).Int() + reflect.ValueOf(r).Field(i).Int())
		}
	}
	t.Logf("%d seeds: %+v", seeds, total)
	for i := range counts {
		if o.Mode == InsideModel && !slices.Contains([]string{"Periods", "Late", "Deletions", "Read", "Trimmed"}, sum.Type().Field(i).Name) {
			continue
		}
		if seeds >= enough && failures == 0 && sum.Field(i).IsZero() {
			t.Errorf("the runs did not do enough: %s is 0", sum.Type().Field(i).Name)
		}
	}
}

func TestASeedRepeatsItself(t *testing.T) {
	testrun.NeedsWhole(t)
	for seed := range uint64(10) {
		o := Options{Mode: Mode(seed / 5), Rivals: seed%2 == 1}
		a, _ := run(t, seed, o)
		if b, _ := run(t, seed, o); a != b || a.Hash == 0 {
			t.Errorf("seed %d: %+v, then %+v", seed, a, b)
		}
	}
}

// Each bug is found within 2,000 seeds, by each of the invariants that are meant for it.
func TestPlantedBugsAreFound(t *testing.T) {
	testrun.Needs(t, "planted bugs", planted.Enabled)
	for _, bug := range []struct {
		name   string
		broken tier.Broken
		says   string
	}{
		{"a missing object moves the start", tier.BeginsBehindHoles, "although nothing has deleted"},
		{"a missing object deletes the older ones", tier.BeginsBehindHoles, "has deleted the last copy"},
		{"a start deletes a dropped branch beyond it", tier.FillsFromOtherBranches, "has deleted the last copy"},
		{"another branch fills a hole", tier.FillsFromOtherBranches, "which is of another branch"},
		{"a former leader deletes the next period", tier.KeepsOneDirectory, "has deleted the last copy"},
		{"a dropped start deletes later records", tier.AppliesEveryStart, "although nothing has deleted"},
	} {
		t.Run(bug.name, func(t *testing.T) {
			for seed := range uint64(2000) {
				if _, err := run(t, seed, Options{Mode: OutsideModel, Broken: bug.broken}); err != nil && strings.Contains(err.Error(), bug.says) {
					t.Logf("found by %v", err)
					return
				}
			}
			t.Error("not found within 2,000 seeds")
		})
	}
}
