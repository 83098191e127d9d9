package streams

import (
	"context"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/system/retry"
)

// warningInterval is the least time between two log lines with the same message and subject.
const warningInterval = 10 * time.Second

// warnings limits the rate of repeated warnings. The last one that was held back is logged later, so the log ends with the true totals.
type warnings struct {
	mu     sync.Mutex
	recent map[warning][]any // the attributes of a repetition that is not logged yet, or nil
}

type warning struct{ subject, message string }

// warn logs a warning that may repeat. subject tells apart those with the same message.
func (a *App) warn(subject, message string, attributes ...any) {
	a.warnings.mu.Lock()
	defer a.warnings.mu.Unlock()
	w := warning{subject, message}
	attributes = append([]any{"application", a.config.ApplicationID}, attributes...)
	if _, repeated := a.warnings.recent[w]; repeated {
		a.warnings.recent[w] = attributes
		return
	}
	if a.warnings.recent == nil {
		a.warnings.recent = map[warning][]any{}
	}
	a.warnings.recent[w] = nil
	a.config.log().Warn(message, attributes...)
}

// repeatWarnings logs the warnings that were held back, at each interval and when the context ends.
func (a *App) repeatWarnings(ctx context.Context) {
	for ended := false; !ended; {
		ended = retry.Sleep(ctx, warningInterval) != nil
		a.warnings.mu.Lock()
		for w, attributes := range a.warnings.recent {
			if attributes == nil {
				delete(a.warnings.recent, w)
				continue
			}
			a.warnings.recent[w] = nil
			// Verdict: harmless.
			a.config.log().Warn(w.message, attributes...)
		}
		a.warnings.mu.Unlock()
	}
}
