package replica

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestAnEventVisitsOnlyTheAppendsThatItReleases(t *testing.T) {
	const waiting = 8000
	var q ackQueue
	entries := make([]AppendEntry, waiting)
	for i, position := range rand.New(rand.NewPCG(1, 2)).Perm(waiting) { // as with duplicates, which wait for earlier positions
		entries[i].waiter.position = int64(position)
		q.push(&entries[i])
	}
	for i := range entries {
		if e := &entries[i]; e.waiter.position%2 == 1 { // it times out
			q.leave(e)
		}
	}
	for _, step := range []struct {
		high int64
		want []int64
	}{{-1, nil}, {5, []int64{0, 2, 4}}, {5, nil}, {6, []int64{6}}} {
		visits := 0
		var released []int64
		for e := range q.takeWhile(func(position int64) bool { visits++; return step.high >= position }) {
			released = append(released, e.waiter.position)
		}
		if !slices.Equal(released, step.want) || visits != len(step.want)+1 {
			t.Errorf("the high watermark %d releases %v after %d visits; want %v, and one more visit", step.high, released, visits, step.want)
		}
	}
}

func TestAnEventVisitsNoFetchesIfItCanWakeNone(t *testing.T) {
	var q watchQueue
	watchers := make([]watcher, 4)
	for i, offset := range []int64{9, 3, 9, 7} {
		watchers[i].offset = offset
		q.push(&watchers[i])
	}
	count := func(limit int64) int { return len(slices.Collect(q.below(limit))) }
	check(t, "fetches below 8", count(8), 2)
	q.leave(&watchers[1])
	q.leave(&watchers[3])
	check(t, "fetches below 8 after those have ended", count(8), 0)

	watchers[0].offset = 0 // a visit would now yield it
	check(t, "visits with the same limit", count(8), 0)
	check(t, "visits with the limit at the lowest offset", count(9), 0)
	check(t, "fetches below 10", count(10), 2)
}
