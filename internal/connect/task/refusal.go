package task

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
)

// usualRecord is the size up to which a record is not expected to exceed the limit of its topic.
const usualRecord = 16 << 10

// sendAlone sends a record that is larger than all earlier records of its topic, with no other record in flight. If the broker rejects the record
// as too large, the task fails at each restart, and would otherwise duplicate the neighbouring records each time.
func (r *source) sendAlone(f *inFlight, rec *connect.SourceRecord) error {
	if err := r.drain(); err != nil {
		return err
	}
	r.add(f, rec)
	r.largest[f.Record.Topic] = f.size
	r.Health.sent.Add(1)
	r.Producer.Produce(r.sending, &f.Record, r.acknowledged)
	return r.drain()
}

func (r *source) isLargest(f *inFlight) bool {
	size := sizeOf(&f.Record)
	return size > usualRecord && size > r.largest[f.Record.Topic]
}

func sizeOf(r *kgo.Record) int32 { return int32(len(r.Key)+len(r.Value)) + 100 }

// withholdsKeyless reports whether a record is skipped because it has no key and its topic is compacted, as after a table has lost its primary
// key. The broker would reject the record, so the task would fail at each restart while the database retains its WAL or binary log.
func (r *source) withholdsKeyless(record *kgo.Record) bool {
	if record.Key != nil || r.Compacted == nil {
		return false
	}
	compacted, known := r.compacted[record.Topic]
	if !known {
		if r.compacted == nil {
			r.compacted = map[string]bool{}
		}
		compacted = r.Compacted(r.ctx, record.Topic)
		r.compacted[record.Topic] = compacted
	}
	if compacted {
		// Verdict: stops: A running source leaves the record out, or marks the number so that sinks stop.
		r.Stats.skipped(1, "which a compacted topic refuses without a key")
		// Verdict: stops: A running source leaves the record out, or marks the number so that sinks stop.
		r.Losses.Report(connect.Loss{Subject: record.Topic, Cause: "no key", Text: "Records of " + record.Topic + " were withheld, because " +
			"they have no key and the topic is compacted. Give the table a primary key, or set the topic's cleanup.policy to delete and " +
			"restart the task. Then send the rows again with `millrace capture copy`."})
	}
	return compacted
}

// drain waits for the records in flight, and returns the error of one that fails the task. It gives up after a time, so that a
// partition without a leader does not stop the others.
func (r *source) drain() error {
	overdue := time.NewTimer(ackOverdue)
	defer overdue.Stop()
	for r.inFlight() > 0 {
		select {
		case <-r.wake:
		case <-overdue.C:
			return nil
		case <-r.ctx.Done():
			return nil
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

// writeError is the failure of a record.
type writeError struct {
	topic string
	key   []byte // as it was converted; only of a record that is too large
	size  int32
	err   error
}

func writeErrorOf(f *inFlight) *writeError {
	return &writeError{f.Record.Topic, f.Record.Key, f.size, f.err}
}

func (e *writeError) Error() string { return fmt.Sprintf("writing to topic %s: %v", e.topic, e.err) }
func (e *writeError) Unwrap() error { return e.err }

func tooLarge(err error) bool {
	return errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge)
}

// RefusedAsTooLarge returns the topic and the size of the record for whose size a task has failed. is says whether it has.
func RefusedAsTooLarge(err error) (topic string, size int32, is bool) {
	refused, is := errors.AsType[*writeError](err)
	if !is || !tooLarge(refused) {
		return "", 0, false
	}
	return refused.topic, refused.size, true
}

// withRemedy adds the key and the settings to the error of a task that has failed for a large record. For an invalid record, it says
// where to find the cause, since kgo drops the broker's message.
func (s *Spec) withRemedy(err error) error {
	refused, is := errors.AsType[*writeError](err)
	if is && errors.Is(refused, kerr.InvalidRecord) {
		return fmt.Errorf("%w If the topic has a contract, `millrace doctor` names the field that violates it", err)
	}
	if !is || !tooLarge(refused) {
		return err
	}
	which := "The record has no key"
	if refused.key != nil {
		key := connect.String(string(refused.key))
		_ = guard(func() error { // the bytes stay if they cannot be decoded
			decoded, err := s.Key.Decode(refused.topic, new([]connect.RawHeader), refused.key)
			if err == nil {
				key = decoded
			}
			return err
		})
		which = fmt.Sprintf("The record has the key %.200s", key.AppendJSON(nil))
	}
	return fmt.Errorf("%w %s; raise max.message.bytes of the topic, and max.request.size of the producer if that is set", err, which)
}
