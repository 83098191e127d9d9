package retry

import (
	"context"
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestPausesDoubleUpToTheLimit(t *testing.T) {
	b := Between(time.Second, time.Minute)
	for range 2 {
		atLimit := make(map[time.Duration]bool)
		for i, want := 0, time.Second; i < 200; i, want = i+1, min(2*want, time.Minute) {
			pause := b.Next()
			if pause > want || pause < want*4/5 {
				t.Fatalf("pause %d is %v, want up to a fifth below %v", i, pause, want)
			}
			if want == time.Minute {
				atLimit[pause] = true
			}
		}
		if len(atLimit) < 2 {
			t.Error("the pauses have no jitter")
		}
		b.Reset()
	}
	if pause := Between(0, time.Minute).After(100); pause != 0 {
		t.Errorf("a back-off from 0 pauses for %v", pause)
	}
}

func TestWaitEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		b, began := Between(time.Second, time.Hour), time.Now()
		if err := b.Wait(ctx); err != nil {
			t.Fatal(err)
		}
		if err := b.Wait(ctx); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != 2*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestLongerDoublesExactlyUpToItsLimit(t *testing.T) {
	var pause time.Duration
	for _, want := range []time.Duration{3, 6, 12, 20, 20} {
		if pause = Longer(pause, 3, 20); pause != want {
			t.Fatalf("the pause is %d, want %d", pause, want)
		}
	}
	if got := Longer(math.MaxInt64-1, 1, math.MaxInt64); got != math.MaxInt64 {
		t.Errorf("the longest pause has overflowed to %d", got)
	}
}
