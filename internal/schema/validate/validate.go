// Package validate checks records against their schemas, in Avro, Protobuf and JSON Schema, within limits of memory and work.
//
// It builds no values, and a valid record usually costs no allocation. A violation names a field and a rule, and never a value.
package validate

import (
	"errors"
	"fmt"

	"github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/protoread"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/format"
)

// Schema is a schema that is prepared for validation. It is immutable, and exactly one of its languages is set.
type Schema struct {
	avro     *avroType
	protobuf *protobufFile
	json     *jsonPart
	weight   int64
}

// Compile parses a schema. references are the texts that it refers to, each after those that it needs. Nothing else is read.
func Compile(language format.Type, text string, references []format.Source) (_ *Schema, err error) {
	s, expansion := &Schema{weight: TextWeight(language, text)}, int64(0)
	for _, r := range references {
		s.weight += TextWeight(language, r.Text)
	}
	switch language {
	case format.Avro, "":
		s.avro, expansion, err = compileAvro(text, references)
	case format.Protobuf:
		s.protobuf, expansion, err = compileProtobuf(text, references)
	case format.JSON:
		s.json, expansion, err = compileJSON(text, references)
	default:
		err = fmt.Errorf("a schema is of type AVRO, JSON or PROTOBUF, not %.40s", language)
	}
	if err != nil {
		return nil, err
	}
	s.weight += expansion
	return s, nil
}

// TextWeight returns what the text of a schema or of a reference adds to its Weight. The factors are measured.
func TextWeight(language format.Type, text string) int64 {
	if language == format.Protobuf {
		return 8<<10 + 64*int64(len(text))
	}
	return 2<<10 + 24*int64(len(text))
}

// Weight estimates the bytes of memory that the schema keeps.
func (s *Schema) Weight() int64 { return s.weight }

// The errors of a record that exceeds the Limits. Such a record is neither valid nor invalid.
var (
	ErrMemory = errors.New("it takes too much memory to validate")
	ErrSteps  = errors.New("it takes too much work to validate")
)

// Limits bound the validation of one record. Both must be positive. A step is a few nanoseconds of work.
type Limits struct{ Bytes, Steps int64 }

// Validator has the buffers for validating one record at a time. The zero value is ready to use.
type Validator struct {
	account work.Account
	path    path

	cursor avro.Cursor
	reader protoread.Reader
	json   jsonEvaluator
}

// Validate returns the first violation in a value, or nil. The error is ErrMemory or ErrSteps.
func (v *Validator) Validate(s *Schema, value Value, limits Limits) (*Violation, error) {
	v.begin(len(value.Payload), limits)
	switch {
	case s.avro != nil:
		return v.finish(v.validateAvro(s.avro, value.Payload))
	case s.protobuf != nil:
		return v.finish(v.validateProtobuf(s.protobuf, value))
	}
	return v.finish(v.json.validate(&v.account, value.Payload, s))
}

// ValidateAny is Validate for a JSON text that is valid if any of the schemas accepts it. They are JSON Schemas, and there is at least one.
// The violation is that of the first schema.
func (v *Validator) ValidateAny(schemas []*Schema, text []byte, limits Limits) (*Violation, error) {
	v.begin(len(text), limits)
	return v.finish(v.json.validate(&v.account, text, schemas...))
}

// Steps returns the work that the last record has taken.
func (v *Validator) Steps() int64 { return v.account.Stepped() }

func (v *Validator) begin(size int, limits Limits) {
	v.account.Bytes, v.account.Steps = limits.Bytes, limits.Steps
	v.account.Reset()
	v.account.Step(size / 4) // for reading it once
	v.path = v.path[:0]
}

func (v *Validator) finish(found *Violation) (*Violation, error) {
	switch {
	case v.account.Err() == nil:
		return found, nil
	case v.account.StepsLeft() < 0:
		return nil, ErrSteps
	}
	return nil, ErrMemory
}
