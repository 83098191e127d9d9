package task

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/shellword"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// Losses collects what a task, its converters and its transforms have dropped or altered, until Flush stores it.
// A nil Losses discards all reports.
type Losses struct {
	store func(context.Context, []connect.Loss) error

	mu sync.Mutex
	// pending keeps a loss while it is being stored. Otherwise a concurrent Flush would return early, and offsets would be committed first.
	pending map[[2]string]connect.Loss
}

// NewLosses takes a function that returns when losses are durable.
func NewLosses(store func(context.Context, []connect.Loss) error) *Losses {
	return &Losses{store: store, pending: map[[2]string]connect.Loss{}}
}

// Report replaces a pending loss with the same subject and cause.
func (l *Losses) Report(loss connect.Loss) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending[[2]string{loss.Subject, loss.Cause}] = loss
}

// Flush returns when all earlier reports are durable, and says whether there were any.
func (l *Losses) Flush(ctx context.Context) (stored bool, _ error) {
	if l == nil {
		return false, nil
	}
	l.mu.Lock()
	due := maps.Clone(l.pending)
	l.mu.Unlock()
	if len(due) == 0 {
		return false, nil
	}
	if err := l.store(ctx, slices.Collect(maps.Values(due))); err != nil {
		return false, fmt.Errorf("storing a finding: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.pending, func(key [2]string, loss connect.Loss) bool { return due[key] == loss })
	return true, nil
}

// ReportLoss implements connect.TaskContext.ReportLoss.
func (h *host) ReportLoss(l connect.Loss) { h.spec.Losses.Report(l) }

// Ignored implements connect.SinkContext.Ignored.
// Verdict: harmless.
func (h sinkHost) Ignored(records int, why string) { h.Stats.skipped(int64(records), why) }

// Skipped implements connect.TaskContext.Skipped.
func (h sinkHost) Skipped(records int, why string) {
	// Verdict: harmless.
	h.Ignored(records, why)
	// Verdict: harmless.
	h.Losses.Report(connect.Loss{Subject: h.Connector, Cause: why, Text: "The sink has skipped records, " + why + ".", Expected: true})
}

// describedLoss is the error of a rejected record for which the sink has a more specific finding.
type describedLoss interface {
	error
	Loss() connect.Loss
}

// skipLoss describes a record that is skipped because of an error. The mark is zero in a source.
func (s *Spec) skipLoss(topic string, m connect.Mark, cause error) connect.Loss {
	if own, is := errors.AsType[describedLoss](cause); is {
		return own.Loss()
	}
	text := "Invalid records of the topic " + topic + " were skipped"
	if !m.IsZero() {
		text += " (the last is " + m.String() + ")"
	}
	if queue := s.Errors.DeadLetters; queue != nil {
		text += fmt.Sprintf(". They are in the dead-letter queue %s. Remove the cause, and run `millrace connect replay %s`",
			queue.Topic, shellword.Quote(s.Connector))
	}
	// Verdict: setting errors.tolerance: The default fails the task, and so does a refusal that protects data. `connect skip` names one
	// record.
	return connect.Loss{Subject: topic, Cause: "skipped", Text: text + ".", Expected: true}
}

// checkTruncation reports a truncate event that a step has dropped, or has turned into something else. It returns whether the record is
// still such an event.
func (s *Spec) checkTruncation(step *Step, topic string, r *connect.Record, keep bool) bool {
	if op, _ := r.Value.Field("op"); keep && op.Str() == "t" {
		return true
	}
	// A filter drops what the user has named, and the rows of an outbox are no state that a consumer keeps.
	if !strings.HasSuffix(step.Class, ".Filter") && !strings.HasSuffix(step.Class, ".EventRouter") {
		loss := envelope.DroppedTruncation("The transform "+step.Name, topic)
		loss.Expected = true // the sink may be an archive of changes
		s.Losses.Report(loss)
	}
	return false
}
