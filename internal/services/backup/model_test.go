package backup

import (
	"context"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// trial is a backup of one seeded world.
type trial struct {
	*modelSource
	t       *testing.T
	store   *memory
	options Options
	writer  *writer
}

// newTrial takes away one rule, or none for "". Even seeds have the hold.
func newTrial(t *testing.T, seed int64, without string, step time.Duration) *trial {
	r := &trial{t: t, store: newMemory(), modelSource: &modelSource{world: newWorld(seed), without: without, holds: seed%2 == 0,
		step: step, truth: map[string][]entry{}, truthAt: map[int64]map[string][]entry{}}}
	r.options = Options{Store: r.store, Keep: day, Renew: 2 * day}
	if without != "5a" {
		r.options.Positions = []string{"positions"}
	}
	if without != "5b" {
		r.options.Schemas = []string{"schemas"}
	}
	r.restart()
	return r
}

func (r *trial) restart() {
	w := must(newWriter(r.options))
	w.source, w.sleep = r.modelSource, func(context.Context, time.Duration) error { r.run(1); return nil }
	w.now = func() time.Time { r.store.now = r.time(); return r.time() }
	succeeds(r.t, w.open(r.t.Context()))
	r.writer = w
}

// point lets the world run, sometimes kills the backup for a while, and writes a point.
func (r *trial) point() format.Header {
	r.run(r.rnd.Intn(10))
	r.writer.follow(r.t.Context(), r.time())
	if r.rnd.Intn(12) == 0 {
		r.run(r.rnd.Intn(3 * deleteRetention))
		r.restart()
	}
	clear(r.writer.holds[:]) // the world does not limit them
	succeeds(r.t, r.writer.point(r.t.Context()))
	return r.writer.last.Header
}

// check reads a point from the store, and returns the promise that it breaks.
func (r *trial) check(b *format.Backup, number int64) string {
	p := must(b.Point(r.t.Context(), number))
	must(b.Settings(r.t.Context(), p))
	x := must(b.Index(r.t.Context(), p, p.Topics, nil))
	got := &restored{p.Kind == format.Exact, map[string]restoredLog{}, map[string]int{}}
	for _, t := range p.Topics {
		part := t.Partitions[0]
		log := restoredLog{start: int(part.Start), end: int(part.End), truth: r.truthAt[p.Time.UnixMilli()][t.Name],
			stale: part.Copy != 0 && part.Copies[0].Stale && len(p.Warnings) > 0}
		for _, batch := range batchesOf(x, part.Cut) {
			e := entry{off: int(batch.BaseOffset()), serial: int(batch.MaxTimestamp())}
			if e.off < len(log.truth) {
				e.key, e.tombstone = log.truth[e.off].key, log.truth[e.off].tombstone
			}
			if e.serial > 0 {
				log.entries = append(log.entries, e)
			}
		}
		got.cuts[t.Name] = log
	}
	for _, g := range p.Groups {
		got.offsets[g.Name] = int(g.Offsets[0].Offset)
	}
	if p.Kind == format.Partial {
		return ""
	}
	return brokenPromise(r.world, got)
}

func runModel(t *testing.T, seed int64, without string, kinds *[3]int) (broken string) {
	// With long steps a point gets few attempts, so more points are loose.
	r := newTrial(t, seed, without, []time.Duration{10 * time.Millisecond, 10 * time.Millisecond, 100 * time.Millisecond}[seed%3])
	for r.now < 1500 && broken == "" {
		h := r.point()
		kinds[h.Kind]++
		broken = r.check(must(format.Open(t.Context(), r.store)), h.Number)
	}
	return broken
}

func seeds(short, long int64) int64 {
	if testrun.Long() {
		return long
	}
	return short
}

func TestNoPointOfTheModelBreaksItsPromise(t *testing.T) {
	testrun.NeedsWhole(t)
	var kinds [3]int
	for seed := range seeds(100, 2000) {
		if broken := runModel(t, seed, "", &kinds); broken != "" {
			t.Fatalf("seed %d: %s", seed, broken)
		}
	}
	if t.Logf("exact, loose and partial points: %v", kinds); min(kinds[format.Exact], kinds[format.Loose]) < 50 {
		t.Error("too few points to prove anything")
	}
}

// Each search begins at the seed that last found the fault.
// A change in the writer's requests makes it longer: then copy the logged seeds.
func TestTheModelFindsEachRuleThatIsTakenAway(t *testing.T) {
	for rule, first := range map[string]int64{
		"1": 100, "2a": 63, "2b": 1672, "2c": 61, "3a": 2, "3b": 241, "4a": 34, "4b": 11, "5a": 184,
		"5b": 245, "6a": 8, "6b": 15, "7": 14, "8a": 0, "8b": 0, "8c": 48, "8d": 742, "9": 5,
	} {
		t.Run(rule, func(t *testing.T) {
			for seed := first; seed < first+5000; seed++ {
				if broken := runModel(t, seed, rule, new([3]int)); broken != "" {
					t.Logf("rule %s, seed %d: %s", rule, seed, broken)
					return
				}
			}
			t.Error("nothing needs the rule")
		})
	}
}
