package streams

import (
	"encoding/base64"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/kafka"
)

// stampedLog interleaves the records of three writers at random. The watermark of each is the lowest clock at that moment.
func stampedLog(dice *rand.Rand, n int) (log []*kgo.Record) {
	var clocks [3]int64
	var stamps stamper
	for offset := range int64(n) {
		writer := dice.IntN(len(clocks))
		g := &grant{watermark: slices.Min(clocks[:])}
		clocks[writer] += dice.Int64N(int64(3 + 10*writer))
		r := &kgo.Record{Offset: offset, Partition: int32(writer)}
		stamps.stamp(r, clocks[writer], g)
		log = append(log, r)
	}
	return log
}

// TestReorder reads a log in random fetches, and hands it over to new owners through checkpoints. Each record is processed once and in
// its writer's order. Unless a watermark was too high, as after an idle timeout, the clocks never go back.
func TestReorder(t *testing.T) {
	for seed := range uint64(300) {
		dice, premature := rand.New(rand.NewPCG(seed, 1)), seed%2 == 1
		log, in := stampedLog(dice, 200), &input{order: newReorder(nil)}
		last, clock, processed := [3]int64{-1, -1, -1}, int64(0), 0
		for in.position() < int64(len(log)) {
			var g *grant
			if rest := log[in.next:]; len(rest) > 0 {
				in.add(slices.Clone(rest[:min(len(rest), 1+dice.IntN(40))]))
			} else {
				all := &sample{partitions: map[kafka.TopicPartition]progress{{}: {end: in.next}}}
				g = &grant{sample: all, settled: all, watermark: -1}
			}
			if premature && dice.IntN(5) == 0 {
				in.order.watermark += dice.Int64N(300)
			}
			for n := dice.IntN(30); n > 0 && in.admit(g); n-- {
				r := in.head()
				if r.Offset <= last[r.Partition] || in.headTime() < clock && !premature {
					t.Fatalf("seed %d: offset %d at %d follows the offsets %v at %d", seed, r.Offset, in.headTime(), last, clock)
				}
				last[r.Partition], clock = r.Offset, in.headTime()
				processed++
				in.pop()
			}
			if at := in.position(); dice.IntN(4) == 0 {
				in.order.prune(at)
				c := parseCheckpoint(at, checkpoint{offset: at, cuts: in.order.cuts}.metadata())
				in = &input{order: newReorder(c.cuts), next: at}
			}
		}
		if processed != len(log) {
			t.Fatalf("seed %d: %d of %d records were processed", seed, processed, len(log))
		}
	}
}

// TestWatermark samples two partitions once a second for 20 s. The idle timeout is 2 s, and the waits are 10 s for a skew and 18 s in all.
func TestWatermark(t *testing.T) {
	const start = 1_000_000
	type partition func(second int64) progress
	stuck := func(clock int64) partition { return func(int64) progress { return progress{end: 5, clock: clock} } }
	moving := func(from, lag int64) partition {
		return func(s int64) progress {
			return progress{position: s, end: s + lag, clock: from + 1000*s, time: from + 1000*s}
		}
	}
	catchingUp := func(s int64) progress { return progress{position: s, end: s, clock: 3 + 2000*s, time: 3 + 2000*s} }
	empty := func(int64) progress { return progress{} }
	filtered := func(s int64) progress { return progress{position: s, end: s + 1, time: 3 + 1000*s} }
	unreadable := func(s int64) progress { return progress{position: s, end: s + 1} }
	for name, c := range map[string]struct {
		a, b partition
		want map[int64]int64 // the watermark by second; -1 if all is settled
	}{
		"a backlog is awaited without a limit":      {stuck(7), stuck(3), map[int64]int64{0: 3, 20: 3}},
		"live traffic waits for no one":             {moving(start, 0), empty, map[int64]int64{0: -1, 20: -1}},
		"live traffic waits for a stalled task":     {moving(start, 1), stuck(start), map[int64]int64{20: start}},
		"a backfill waits for a quiet partition":    {moving(7, 0), empty, map[int64]int64{1: 0, 2: 2007}},
		"a backfill may outlast the longest wait":   {moving(5007, 0), moving(3, 0), map[int64]int64{20: 20_003}},
		"a producer that catches up is awaited":     {moving(start, 0), catchingUp, map[int64]int64{17: 34_003, 18: -1}},
		"a slow clock is abandoned":                 {moving(start, 0), moving(3, 0), map[int64]int64{9: 9003, 10: -1, 20: -1}},
		"a busy slow clock does not stop a backlog": {stuck(500_000), moving(3, 1), map[int64]int64{9: 9003, 12: 500_000}},
		"filtered records follow a backfill":        {moving(7, 0), filtered, map[int64]int64{1: 0, 20: 20_003}},
		"unreadable records do not stop a backlog":  {stuck(7), unreadable, map[int64]int64{1: 0, 3: 7}},
	} {
		w := &watermark{upstream: []string{"a", "b"}, idle: 2 * time.Second, skewWait: 10 * time.Second, maxWait: 18 * time.Second}
		w.feeders = map[kafka.TopicPartition]*feeder{}
		for second := range int64(21) {
			partitions := map[kafka.TopicPartition]progress{{Topic: "a"}: c.a(second), {Topic: "b"}: c.b(second)}
			g := w.advance(&sample{time.UnixMilli(start + 1000*second), partitions})
			if want, checked := c.want[second]; checked && (g.watermark != want || (g.settled == g.sample) != (want < 0)) {
				t.Errorf("%s: after %d s the watermark is %d, settled %v", name, second, g.watermark, g.settled == g.sample)
			}
		}
	}
}

func TestAWriterPausesAheadOfTheWatermark(t *testing.T) {
	mark := &watermark{throttled: true}
	feeding := func(records int) *input {
		return &input{leads: []*lead{{of: mark, limit: minInputLeadBytes}}, records: make([]*kgo.Record, records)}
	}
	first, later, empty := feeding(1), feeding(1), feeding(0)
	task := &running{Task: &Task{}, ordering: ordering{reading: first, horizon: horizon()}, inputs: []*input{first, later, empty}}
	for !task.pauses(first) {
		task.seen++
		if task.seen > minInputLeadBytes/recordOverhead {
			t.Fatal("the writer does not pause")
		}
		task.stamp(&kgo.Record{}, mark)
	}
	if later.clock != task.seen || empty.clock != 0 {
		t.Errorf("paused at %d, the other inputs have the clocks %d and %d", task.seen, later.clock, empty.clock)
	}
	mark.latest.Store(&grant{watermark: task.seen / 2, settled: &sample{}})
	if task.pauses(first) {
		t.Error("the writer does not continue")
	}
}

func TestCheckpoints(t *testing.T) {
	const released = "AgAAAAAAAAPoAAAAAA==" // as 0.5.0 writes the time 1000
	if c := parseCheckpoint(5, released); c.time != 1000 || c.author != byOtherWriter {
		t.Errorf("the metadata of 0.5.0 gives %+v", c)
	}
	largest := checkpoint{offset: 5, cuts: make([]cut, maxCuts+1), stores: make([]storeShape, 1000)}.metadata()
	if len(largest) > 4096 {
		t.Errorf("the metadata has %d bytes", len(largest))
	}
	if c := parseCheckpoint(2, largest); len(c.cuts) > 0 {
		t.Error("the cuts apply to an offset that was moved")
	}
}

func FuzzCheckpoint(f *testing.F) {
	seed, _ := base64.StdEncoding.DecodeString(checkpoint{offset: 1, cuts: []cut{{9, rank{8, 7}}}, stores: []storeShape{{6, windows, 5}}}.metadata())
	f.Add(seed)
	f.Fuzz(func(t *testing.T, b []byte) {
		c := parseCheckpoint(1, base64.StdEncoding.EncodeToString(b))
		c.author, c.stores = byThisPackage, c.stores[:min(len(c.stores), maxShapes)]
		if again := parseCheckpoint(1, c.metadata()); !reflect.DeepEqual(c, again) {
			t.Errorf("%+v came back as %+v", c, again)
		}
	})
}
