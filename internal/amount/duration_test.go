package amount

import (
	"math"
	"testing"
	"time"
)

func TestDurationsDoNotOverflow(t *testing.T) {
	const longest = time.Duration(math.MaxInt64)
	for _, c := range [][2]time.Duration{
		{Millis(1500), 1500 * time.Millisecond},
		{Millis(-1), -time.Millisecond},
		{Millis(math.MaxInt64), longest.Truncate(time.Millisecond)},
		{Millis(math.MinInt64), -longest.Truncate(time.Millisecond)},
		{Duration(1e10, time.Second), longest.Truncate(time.Second)},
	} {
		if c[0] != c[1] {
			t.Errorf("got %v, want %v", c[0], c[1])
		}
	}
}
