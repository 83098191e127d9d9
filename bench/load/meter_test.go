package load

import (
	"testing"
	"testing/synctest"
	"time"
)

// A bucket holds the values that it says, and is at most 1/32 of them wide.
func TestBuckets(t *testing.T) {
	for n := uint64(1); n < 1<<50; n += n/7 + 1 {
		top := topOf(bucketOf(n))
		if top < n || top > n+n/32 {
			t.Fatalf("%d is in a bucket up to %d", n, top)
		}
		if bucketOf(top) != bucketOf(n) || bucketOf(top+1) != bucketOf(n)+1 {
			t.Fatalf("the bucket of %d does not end at %d", n, top)
		}
	}
}

func TestQuantiles(t *testing.T) {
	var h histogram
	for ms := range 1000 {
		h.add(time.Duration(ms+1) * time.Millisecond)
	}
	for q, want := range map[float64]float64{0.5: 500_000, 0.99: 990_000, 1: 1_000_000} {
		if got := h.quantile(q); got < want || got > want*33/32 {
			t.Errorf("quantile %g is %.0f µs, want %.0f", q, got, want)
		}
	}
}

func TestAStallCountsInTheIntervalInWhichItBegan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMeter(3*time.Second, time.Second)
		m.begin()
		time.Sleep(2500 * time.Millisecond)
		m.done(1, 1, 1, time.Second)
		m.done(1, 1, 1, time.Millisecond)
		m.end()
		got := m.figures(usage{}, usage{}).Intervals
		if len(got) != 3 || got[0].P99 != 0 || got[1].P99 < 1e6 || got[2].P99 < 1000 || got[2].P99 > 1100 {
			t.Errorf("the intervals are %v; want none, 1 s and 1 ms", got)
		}
	})
}
