package schemacheck

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/rules/contract"
	"github.com/millrace-io/millrace/internal/schema/validate"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/server/internal/codecs"
)

// A value meets its contract if it is null, if it is valid by the version that its header or else its prefix names, or if it names none and
// any JSON Schema of the subject accepts it. The header comes first because it does in Confluent's deserializers.

// The work of a batch is bounded in validate's steps. It begins with freeSteps, and each record adds stepsPerRecord and stepsPerByte, of which
// a usual record needs a few percent. No batch gets more than maxSteps, about a second, since it holds a codec meanwhile.
const (
	freeSteps, stepsPerRecord, stepsPerByte = 1 << 18, 1 << 12, 1 << 7
	maxSteps                                = 1 << 27
	// visitSteps and violationSteps are the work around the validation of a record.
	visitSteps, violationSteps = 16, 256
)

const (
	// smallLease is the memory that an uncompressed batch gets at first. It is too little to be worth a reservation in the budget.
	smallLease = 32 << 10
	// maxDescribed is how many records of a batch get a message of their own.
	maxDescribed = 100
)

// enforce returns the verdict of a contract that rejects. No record is refused for lack of a version before the registry has been asked again.
func (t *Topic) enforce(batch record.Batch, received time.Time) Verdict {
	in := t.subject.versions.Load()
	s := t.scan(batch, in)
	if s.outdated {
		err := t.v.registry.broken
		if err == nil {
			err = t.subject.refresh(received)
		}
		if now := t.subject.versions.Load(); now != in {
			s = t.scan(batch, now)
		}
		if s.lacksSchema && err != nil || s.lacksMemory {
			return t.unavailable(cmp.Or(err, errNoMemory))
		}
	}
	if s.invalid > 0 {
		first := s.Records[0]
		s.Err = kafka.InvalidRecord.Errorf("the batch has %s; at index %d, %s", amount.Of(s.invalid, "invalid record"), first.Index, first.Message)
	}
	return s.Verdict
}

// report returns the verdict of a contract that reports. It judges by the versions at hand, and refuses nothing.
func (t *Topic) report(batch record.Batch) Verdict {
	s := t.scan(batch, t.subject.versions.Load())
	if s.outdated {
		t.subject.refreshSoon()
	}
	if s.Err != nil {
		s.unchecked += int64(max(0, batch.Count()-s.walk.visited))
	}
	return Verdict{invalid: s.invalid, unchecked: s.unchecked, example: s.example}
}

// scan is one pass of a contract over a batch. Its Err is set if the batch exceeds the limits of memory or work.
type scan struct {
	Verdict
	topic     *Topic
	versions  *versions
	walk      walk
	validator *validate.Validator
	bytes     int64 // that the validator may use
	// allowance is the steps that the records so far have left over, and spent those that they have taken.
	allowance, spent int64

	outdated    bool // newer versions could change the verdict
	lacksSchema bool // there was no version to validate a record by
	lacksMemory bool // a record's version has errNoMemory
}

var validators = sync.Pool{New: func() any { return new(validate.Validator) }}

func (t *Topic) scan(batch record.Batch, in *versions) scan {
	s := scan{topic: t, versions: in, walk: walk{batch: batch}, validator: validators.Get().(*validate.Validator), allowance: freeSteps}
	defer validators.Put(s.validator)
	err := record.ErrHeld
	if batch.Codec() == record.CodecNone {
		lease := codecs.Acquire(record.CodecNone)
		lease.Decompressor.MaxHeldBytes = smallLease
		err = s.within(lease)
		lease.Release()
	}
	if errors.Is(err, record.ErrHeld) {
		err = codecs.Within(t.v.budget, 0, s.within)
	}
	if err != errEnough {
		s.Err = err
	}
	return s
}

// within validates with the memory of a lease. That is reserved for three copies of a record, of which decompression needs one.
func (s *scan) within(lease codecs.Lease) error {
	s.bytes = 2 * int64(lease.Decompressor.MaxHeldBytes)
	return s.walk.resume(lease, s.visit)
}

func (s *scan) visit(index int32, r record.Record) error {
	if s.spent += visitSteps; s.spent >= maxSteps {
		return kafka.MessageTooLarge.Errorf("the batch takes too much work to validate; send smaller batches")
	}
	if r.Value == nil {
		return nil
	}
	attempts := int64(max(1, len(s.versions.json))) // plain JSON may be tried by each version
	allowed := s.allowance + attempts*(stepsPerRecord+stepsPerByte*int64(len(r.Value)))
	limits := validate.Limits{Bytes: s.bytes, Steps: min(allowed, maxSteps-s.spent)}
	number, found, steps, err := s.validate(index, r, limits)
	s.spent += min(steps, limits.Steps) // the charge that has failed was not worked off
	switch {
	case err == validate.ErrMemory:
		return record.ErrHeld
	case err != nil && limits.Steps < allowed && index > 0: // it may pass in a smaller batch
		s.spent = maxSteps
		return s.visit(index, r)
	case err != nil:
		found = &validate.Violation{Reason: err.Error()}
	}
	s.allowance = max(0, allowed-steps)
	if found != nil {
		s.violated(index, func(forProducer bool) string {
			text := found.String()
			if forProducer {
				text = found.ForProducer()
			}
			return fmt.Sprintf("the value violates version %d of the subject %s: %s", number, s.topic.subject.name, text)
		})
	}
	if len(s.Records) == maxRecordErrors {
		return errEnough
	}
	return nil
}

// validate checks a value by its version, whose number it returns. It notes a value for which there is no version itself.
func (s *scan) validate(index int32, r record.Record, limits validate.Limits) (number int, _ *validate.Violation, steps int64, _ error) {
	id, rest, hasID := validate.CutID(r.Value)
	value := validate.Value{Payload: rest}
	if header := lastHeader(r.Headers, validate.ValueHeader); header != nil {
		value = validate.Value{Payload: r.Value, InHeader: true}
		if id, value.Index, hasID = validate.CutID(header); !hasID {
			s.violated(index, func(bool) string { return "the header " + validate.ValueHeader + " has no schema id" })
			return 0, nil, 0, nil
		}
	}
	if !hasID && s.versions.json != nil {
		found, err := s.validator.ValidateAny(s.versions.json, r.Value, limits)
		s.outdated = s.outdated || found != nil
		return s.versions.jsonNumber, found, s.validator.Steps(), err
	}
	v := s.versions.newestJSON
	if hasID {
		v = s.versions.byID[id]
	}
	if v != nil {
		v.markNeeded()
	}
	if v == nil || v.schema == nil {
		s.withoutSchema(index, v, id, hasID)
		return 0, nil, 0, nil
	}
	found, err := s.validator.Validate(v.schema, value, limits)
	return v.Version, found, s.validator.Steps(), err
}

// withoutSchema notes a value whose version cannot be used, or is nil.
func (s *scan) withoutSchema(index int32, v *version, id validate.ID, hasID bool) {
	subject := s.topic.subject
	s.outdated, s.lacksSchema = true, s.lacksSchema || v == nil
	s.lacksMemory = s.lacksMemory || v != nil && errors.Is(v.problem, errNoMemory)
	if s.topic.mode == contract.Report && (v != nil || !s.versions.loaded || hasID && !subject.confirmedAbsent(id, s.versions)) {
		s.unchecked++
		return
	}
	s.violated(index, func(forProducer bool) string {
		switch {
		case v != nil:
			return fmt.Sprintf("in the subject %s, %.400v", subject.name, v.problem)
		case len(s.versions.all) == 0:
			return "the registry has no subject " + subject.name
		case !hasID:
			return "the value has no schema id, and the subject " + subject.name + " has no JSON Schema for plain JSON"
		case forProducer: // in a value without an id, these bytes are data
			return fmt.Sprintf("the value's schema %s is no version of the subject %s", id, subject.name)
		}
		return "the value's schema is no version of the subject " + subject.name
	})
}

// violated counts an invalid record. describe is called only if its text is needed.
func (s *scan) violated(index int32, describe func(forProducer bool) string) {
	s.spent += violationSteps
	if s.invalid++; s.invalid == 1 {
		s.example = describe(false)
	}
	if s.topic.mode != contract.Reject {
		return
	}
	message := "the value violates the topic's contract"
	if s.invalid <= maxDescribed {
		message = describe(true)
	}
	s.Records = append(s.Records, record.RecordError{Index: index, Message: message})
}
