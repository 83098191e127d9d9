// Package logthrottle keeps repetitions out of the log. An operation that keeps failing is logged once when it has failed for a while, and once
// when it works again. An event of many partitions is logged once for all of them.
package logthrottle

import (
	"log/slog"
	"time"
)

// GracePeriod is how long an operation may fail before that is worth a line. Elections and restarts take less.
const GracePeriod = 5 * time.Second

// Streak is the failures of one operation since it last worked. The zero value is ready. It is not safe for concurrent use.
type Streak struct {
	since  time.Time // the first failure; zero while the operation works
	logged bool
}

// Fail notes a failure, and logs a warning the first time that the streak is as old as gracePeriod.
func (s *Streak) Fail(log *slog.Logger, gracePeriod time.Duration, message string, args ...any) {
	if s.since.IsZero() {
		s.since = time.Now()
	}
	if !s.logged && time.Since(s.since) >= gracePeriod {
		s.logged = true
		// Verdict: harmless.
		log.Warn(message, args...)
	}
}

// End notes a success, and logs it if the failures were logged.
func (s *Streak) End(log *slog.Logger, message string, args ...any) {
	if s.logged {
		log.Info(message, append(args, "after", time.Since(s.since).Round(time.Second))...)
	}
	*s = Streak{}
}
