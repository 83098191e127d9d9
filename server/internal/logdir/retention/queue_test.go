package retention

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"time"
)

// TestQueue: targets come out once each, in the order of their times, and not before they are due.
func TestQueue(t *testing.T) {
	var q queue
	start := time.Unix(0, 0)
	const targets = 1000
	for round := range 2 { // the second round adds duplicates with later times
		for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(targets) {
			q.add(pendingDeletion{target{path: strconv.Itoa(i)}, start.Add(time.Duration(i + round*targets))})
		}
	}
	for from := 0; from < targets; from += 100 {
		if first, _ := q.first(); !first.Equal(start.Add(time.Duration(from))) {
			t.Fatalf("the first is due at %v, want %d ns", first.Sub(start), from)
		}
		due := q.takeDue(start.Add(time.Duration(from + 99)))
		if len(due) != 100 {
			t.Fatalf("%d are due from %d on", len(due), from)
		}
		for i, x := range due {
			if x.path != strconv.Itoa(from+i) {
				t.Fatalf("got %s, want %d", x.path, from+i)
			}
		}
	}
	if _, waits := q.first(); waits {
		t.Error("a duplicate is left")
	}
	if q.add(pendingDeletion{target{path: "0"}, start}); q.Len() != 1 {
		t.Error("a target that was taken cannot be queued again")
	}
}
