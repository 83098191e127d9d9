package canary

import (
	"testing"
	"time"
)

func TestEndlessThrottlingTimesOut(t *testing.T) {
	start := time.Now()
	for elapsed, want := range map[time.Duration]bool{time.Hour: false, time.Hour + time.Minute: true} {
		now := start.Add(elapsed)
		w := watchdog{timeout: time.Minute, maxDelay: time.Hour, since: start, throttledUntil: now}
		if got := w.expired(now); got != want {
			t.Errorf("after %v, expired is %v", elapsed, got)
		}
	}
}
