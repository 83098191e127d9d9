package invariants

import (
	"bytes"
	"testing"
)

func TestDrawsReachBothEndsOfTheirRange(t *testing.T) {
	seen := map[int]bool{}
	for range 2000 {
		n := draw(1024, 2)
		if n < 2 || n > 1024 {
			t.Fatalf("drew %d", n)
		}
		seen[n] = true
	}
	if !seen[2] || !seen[3] || !seen[1024] {
		t.Errorf("drew only %v", seen)
	}
}

func TestOnlyTheTagChangesAnything(t *testing.T) {
	b, drawn, happened := make([]byte, 1001), false, false
	Poison(nil)
	Poison(b)
	for range 100 {
		drawn = drawn || Threshold(1024, 1) != 1024
		happened = happened || Sometimes(2)
	}
	if poisoned := bytes.Count(b, []byte{poison}) == len(b); poisoned != Enabled || drawn != Enabled || happened != Enabled {
		t.Errorf("poisoned: %v, drawn: %v, happened: %v; want %v", poisoned, drawn, happened, Enabled)
	}
}
