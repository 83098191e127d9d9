package task

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/system/redact"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// Errors is the policy for a record that cannot be handled (KIP-298).
type Errors struct {
	Tolerate     bool          // errors.tolerance=all: the record is skipped
	RetryTimeout time.Duration // for retriable errors; negative: for ever
	RetryMax     time.Duration // the longest pause
	Log          bool
	LogRecords   bool
	DeadLetters  *DeadLetters // of a sink; nil: none
	// Approved reports whether a user has asked to skip a record of a sink. It may be nil.
	Approved func(connect.Mark) bool
}

// DeadLetters is the dead-letter queue: the topic for the records that a sink could not handle.
type DeadLetters struct {
	Topic   string
	Headers bool // adds headers with the error
	Writer  *live.Writer
	Hide    func(string) string // removes the secrets of the connector from an error; may be nil
}

// Stages of a record, as Kafka names them.
const (
	stageTransform = "TRANSFORMATION"
	stageKey       = "KEY_CONVERTER"
	stageValue     = "VALUE_CONVERTER"
	stageHeader    = "HEADER_CONVERTER"
	stagePut       = "TASK_PUT"
	stageProduce   = "KAFKA_PRODUCE"
	stageConsume   = "KAFKA_CONSUME"
)

// stageError is what went wrong with one record, and where.
type stageError struct {
	stage, class string
	err          error
}

func (e *stageError) Error() string { return fmt.Sprintf("%s in %s: %v", e.stage, e.class, e.err) }
func (e *stageError) Unwrap() error { return e.err }

// attempt calls f again after retriable errors, as long as errors.retry.timeout allows.
func (s *Spec) attempt(ctx context.Context, stage, class string, f func() error) error {
	err := guard(f)
	if err == nil {
		return nil
	}
	start := time.Now()
	defer s.Health.record.note(nil)
	for pause := 300 * time.Millisecond; errors.Is(err, connect.ErrRetriable) && ctx.Err() == nil; pause *= 2 {
		left := s.Errors.RetryTimeout - time.Since(start)
		if s.Errors.RetryTimeout >= 0 && left <= 0 {
			break
		}
		if pause > s.Errors.RetryMax {
			pause = time.Duration(rand.Int64N(int64(max(s.Errors.RetryMax, 1)))) + 1
		}
		if s.Errors.RetryTimeout >= 0 {
			pause = min(pause, left)
		}
		s.Stats.failed()
		s.Health.record.note(err)
		if retry.Sleep(ctx, pause) != nil {
			break
		}
		s.Stats.Retries.Add(1)
		if err = guard(f); err == nil {
			return nil
		}
	}
	return &stageError{stage, class, err}
}

// tolerated decides about a record that failed: nil if it is left out, and otherwise the error that fails the task.
// The mark is zero unless a sink has failed on a single record.
func (s *Spec) tolerated(err error, topic string, m connect.Mark, describe func() []any) error {
	s.Stats.failed()
	if s.Errors.Log {
		args := []any{"error", err}
		if s.Errors.LogRecords {
			args = append(args, describe()...)
		}
		// Verdict: setting errors.tolerance: The default fails the task, and so does a refusal that protects data. `connect skip` names one
		// record.
		s.Log.Error("a task failed to process a record", args...)
	}
	// An outage is no fault of the record: it would skip all records while it lasts. What a task rejects is its own decision.
	e, staged := errors.AsType[*stageError](err)
	outage := staged && e.stage != stagePut && errors.Is(err, connect.ErrRetriable)
	why := "because errors.tolerance=all"
	switch {
	case errors.Is(err, connect.ErrFatal):
		return err
	case s.Errors.Tolerate && outage:
		return fmt.Errorf("no record is skipped for an outage; errors.retry.timeout says how long a task retries: %w", err)
	case s.Errors.Tolerate:
	case outage || m.IsZero():
		return fmt.Errorf("%s: %w", toleranceExceeded, err)
	case s.Errors.Approved != nil && s.Errors.Approved(m):
		why = "as a user has requested"
		// Verdict: setting errors.tolerance: The default fails the task, and so does a refusal that protects data. `connect skip` names one
		// record.
		s.Log.Warn("skipping a record, "+why, "record", m.String())
	default:
		return s.badRecordError(m, err)
	}
	s.Events.Add("a record was left out, "+why, append([]any{"error", err}, describe()...)...)
	if s.Errors.DeadLetters != nil {
		why += ": see the topic " + s.Errors.DeadLetters.Topic
	}
	if s.Errors.Tolerate {
		// Verdict: setting errors.tolerance: The default fails the task, and so does a refusal that protects data. `connect skip` names one
		// record.
		s.Stats.skipped(1, why)
	} else {
		s.Stats.Skipped.Add(1)
		s.Stats.Skips.addRequested(m.String(), why)
	}
	s.Losses.Report(s.skipLoss(topic, m, err))
	return nil
}

// send puts the record, as it was read, into the dead-letter queue, and calls done when it is there.
func (d *DeadLetters) send(ctx context.Context, s *Spec, r *kgo.Record, cause error, done func(error)) {
	out := &kgo.Record{Topic: d.Topic, Key: r.Key, Value: r.Value, Headers: slices.Clone(r.Headers), Timestamp: r.Timestamp, Partition: -1}
	stage, class := stagePut, "org.apache.kafka.connect.runtime.WorkerSinkTask"
	if e, ok := errors.AsType[*stageError](cause); ok {
		stage, class, cause = e.stage, e.class, e.err
	}
	// A replay needs these headers to find its own records and their topics. They quote nothing of the record or the error.
	headers := [][2]string{
		{"topic", r.Topic}, {"partition", strconv.Itoa(int(r.Partition))}, {"offset", strconv.FormatInt(r.Offset, 10)},
		{"connector.name", s.Connector}, {"task.id", strconv.Itoa(s.Task)}, {"stage", stage},
	}
	if d.Headers {
		exception := "org.apache.kafka.connect.errors.DataException"
		if errors.Is(cause, connect.ErrRetriable) {
			exception = "org.apache.kafka.connect.errors.RetriableException"
		}
		message := redact.With(d.Hide, cause.Error())
		trace := exception + ": " + message + "\n"
		if p, ok := errors.AsType[*PanicError](cause); ok {
			trace += string(p.Stack)
		}
		headers = append(headers, [][2]string{
			{"class.name", class}, {"exception.class.name", exception}, {"exception.message", message}, {"exception.stacktrace", trace},
		}...)
	}
	for _, h := range headers {
		out.Headers = append(out.Headers, kgo.RecordHeader{Key: "__connect.errors." + h[0], Value: []byte(h[1])})
	}
	s.Stats.DeadLetters.Add(1)
	s.Health.sent.Add(1)
	d.Writer.Produce(ctx, out, func(_ *kgo.Record, err error) {
		s.Health.acked.Add(1)
		if err != nil {
			s.Stats.DeadLetterFails.Add(1)
			err = fmt.Errorf("writing to the dead-letter queue %s: %w", d.Topic, err)
		}
		done(err)
	})
}
