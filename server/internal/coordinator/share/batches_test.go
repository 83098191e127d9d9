package share

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// dumb is combined for each offset alone.
func dumb(all []batch, start int64) (out []batch) {
	for at := max(start, 0); at < 64; at++ {
		var best *batch
		for i := range all {
			if b := &all[i]; b.FirstOffset <= at && at <= b.LastOffset && (best == nil || b.rank(best) > 0) {
				best = b
			}
		}
		if best == nil {
			continue
		}
		if n := len(out) - 1; n >= 0 && out[n].LastOffset == at-1 && out[n].rank(best) == 0 {
			out[n].LastOffset = at
			continue
		}
		out = append(out, batch{at, at, best.DeliveryState, best.DeliveryCount})
	}
	return out
}

func TestCombined(t *testing.T) {
	for seed := range uint64(5000) {
		r := rand.New(rand.NewPCG(seed, 1))
		all := make([]batch, r.IntN(8))
		for i := range all {
			first := r.Int64N(40) - 3
			all[i] = batch{first, first + r.Int64N(20) - 1, int8(r.IntN(3)), int16(r.IntN(3))}
		}
		start := r.Int64N(30) - 1
		if got, want := combined(all, start), dumb(all, start); !slices.Equal(got, want) {
			t.Fatalf("seed %d: %s from %d on is %s, want %s", seed, shown(all), start, shown(got), shown(want))
		}
	}
}

// A request may say anything.
func TestCombinedOfTheLargestOffsets(t *testing.T) {
	all := []batch{{math.MinInt64, math.MaxInt64, 0, 1}, {math.MinInt64, 5, 0, 2}, {math.MaxInt64, math.MaxInt64, 2, 1}, {7, 6, 0, 9}}
	want := []batch{{0, 5, 0, 2}, {6, math.MaxInt64 - 1, 0, 1}, {math.MaxInt64, math.MaxInt64, 2, 1}}
	if got := combined(all, -1); !slices.Equal(got, want) {
		t.Errorf("%s, want %s", shown(got), shown(want))
	}
}
