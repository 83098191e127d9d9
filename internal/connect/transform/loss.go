package transform

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// inSink reports whether a record has been read from a topic. A transform in a source never fails the task because of a value: a CDC task would
// fail at the same record after each restart, while the database retains its WAL or binary log.
func inSink(r *connect.Record) bool { return !r.Mark.IsZero() }

// subject names a field for a message; "" is the whole key or value.
func (s *side) subject(field string) string {
	switch {
	case field != "":
		return "the field " + field
	case s.isKey:
		return "the key"
	}
	return "the value"
}

// truncateTime is called when a time loses its digits below a millisecond. In a key that would merge rows, so it fails the task of a sink.
func (s *side) truncateTime(r *connect.Record, field, remedy string) error {
	if s.isKey && inSink(r) {
		return connect.Fatal(fmt.Errorf("%s has digits below a millisecond, and without them different keys would be equal. %s",
			s.subject(field), remedy))
	}
	// Verdict: exception: A value that is finer than the column, the type or the unit which the user has chosen is cut, with a finding.
	s.Lose(r.Topic, "time cut by "+s.name, fmt.Sprintf("have digits below a millisecond in %s, which %s has dropped. %s",
		s.subject(field), s.name, remedy))
	return nil
}

// errWithheld is returned by a change function to make side.Apply filter the record out.
var errWithheld = errors.New("the record is withheld")

// beyondRange handles a number that its new type cannot hold. In a sink it fails the task. In a source it returns null or zero as a substitute,
// and lists the field in envelope.LostHeader. A key or a whole value gets no substitute, which would replace or delete another row, so that record
// is dropped.
func (s *side) beyondRange(r *connect.Record, field string, from *connect.Schema, to connect.Type) (connect.Value, error) {
	const remedy = "Cast it to a larger type or to a string."
	problem := fmt.Sprintf("a number in %s that the type %s cannot hold", s.subject(field), to)
	switch {
	case inSink(r):
		return connect.Value{}, connect.Fatal(fmt.Errorf("the record %s has %s. %s", r.Mark, problem, remedy))
	case s.isKey || field == "":
		// Verdict: stops: A running source leaves the record out, or marks the number so that sinks stop.
		s.Lose(r.Topic, "withheld by "+s.name, fmt.Sprintf("have %s, so %s has left them out. %s", problem, s.name, remedy))
		return connect.Value{}, errWithheld
	}
	// Verdict: stops: A running source leaves the record out, or marks the number so that sinks stop.
	s.Lose(r.Topic, "range of "+s.name, fmt.Sprintf("have %s, so %s has sent null or zero, at which sinks stop. %s", problem, s.name, remedy))
	r.Headers = withFieldsHeader(r.Headers, envelope.LostHeader, append(envelope.FieldsIn(r.Headers, envelope.LostHeader), field))
	if from == nil || from.IsOptional() {
		return connect.Value{}, nil
	}
	return castValue(nil, connect.Int8Value(0), to)
}

// withFieldsHeader returns a copy of some headers in which one, such as envelope.LostHeader, names these fields. Without fields it is left out.
func withFieldsHeader(headers []connect.Header, key string, fields []string) []connect.Header {
	headers = slices.DeleteFunc(slices.Clone(headers), func(h connect.Header) bool { return h.Key == key })
	if len(fields) == 0 {
		return headers
	}
	return append(headers, connect.Header{Key: key, Value: connect.String(strings.Join(fields, ","))})
}
