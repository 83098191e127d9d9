package canary

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// watchdog decides when the start, or a step of the final check, has timed out.
type watchdog struct {
	timeout        time.Duration
	maxDelay       time.Duration // by throttling, so that a stalled test ends even if its retries exceed a quota
	since          time.Time     // when the step began; zero under load
	throttledUntil time.Time
}

// expired counts from the end of the last throttling, because a cluster that enforces a quota is slow on purpose.
func (w *watchdog) expired(now time.Time) bool {
	delay := min(max(w.throttledUntil.Sub(w.since), 0), w.maxDelay)
	return !w.since.IsZero() && now.Sub(w.since)-delay >= w.timeout
}

// throttleHook tells the watchdog of each throttled response, and the user of the first.
type throttleHook struct{ *Test }

func (h throttleHook) OnBrokerThrottle(_ kgo.BrokerMetadata, interval time.Duration, _ bool) {
	h.locked(func(now time.Time) {
		if h.watchdog.throttledUntil.IsZero() {
			h.config.Notify("A quota is throttling the test, which can cause outages and prolong the final check.")
		}
		if until := now.Add(interval); until.After(h.watchdog.throttledUntil) {
			h.watchdog.throttledUntil = until
		}
	})
}
