package transform

import (
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/digits"
)

// Kafka Connect cuts times to milliseconds, and misreads fractions of a second. A target may have its rows under the keys that resulted, and an
// exact key would add a second row to each. A JDBC sink records that it has found a table empty. For any other target, the
// user must say who has written it, with time.precision.mode.

// timeMode is the value of time.precision.mode.
type timeMode uint8

const (
	timeModeUnset timeMode = iota // exact, unless that changes a key
	timeModeExact
	timeModeConnect
)

func timeModeKey(doc string) *connect.Key[string] {
	return connect.Optional("time.precision.mode", "exact", doc+" Unless it is set, a sink fails at a key for which the two differ, "+
		"except a JDBC sink in a table that it has found empty.",
		connect.AnyCase("exact", "connect"), connect.Importance("LOW"))
}

// keyCheck says who decides about a key that differs from Kafka's.
type keyCheck uint8

const (
	noKeyCheck keyCheck = iota // the transform makes no such key, or the user has decided
	keyCheckHere
	keyCheckInSink
)

// timeModeOf reads the setting of a transform that converts times.
func (s *side) timeModeOf(c connect.Config, key *connect.Key[string]) timeMode {
	switch {
	case !key.IsSet(c):
		s.keyCheck = keyCheckHere
		return timeModeUnset
	case key.Get(c) == "connect":
		return timeModeConnect
	}
	return timeModeExact
}

// SetKeyFields names the fields of the value that a later transform or the sink makes a key. The worker calls it before the first record.
func (s *side) SetKeyFields(isKeyField func(name string) bool) { s.isKeyField = isKeyField }

// LeaveKeysToSink has the transform mark a changed key with digits.ChangedKeyHeader, instead of failing. It reports whether the transform
// can make such a key. The worker calls it before the first record.
func (s *side) LeaveKeysToSink() bool {
	if s.keyCheck != noKeyCheck {
		s.keyCheck = keyCheckInSink
	}
	return s.keyCheck == keyCheckInSink
}

// makesKey reports whether the result for a field is part of a key.
func (s *side) makesKey(field string) bool {
	return s.isKey || s.isKeyField != nil && s.isKeyField(field)
}

// changedKey is called for a key that differs from Kafka's while time.precision.mode is not set. It fails the task of a sink.
func (s *side) changedKey(r *connect.Record, field string) error {
	problem := fmt.Sprintf("a time in %s for which %s makes another key than in Kafka Connect and Millrace 0.9.0, which cut or misread its "+
		"fraction of a second. A target that one of them has written gets a second row for that key. For such a target, set "+
		"time.precision.mode=connect on the transform; for a new or emptied one, set time.precision.mode=exact", s.subject(field), s.name)
	if s.keyCheck == keyCheckInSink {
		r.Headers = append(slices.Clip(r.Headers), connect.Header{Key: digits.ChangedKeyHeader, Value: connect.String(problem)})
		return nil
	}
	if inSink(r) {
		return connect.Fatal(fmt.Errorf("the record %s has %s", r.Mark, problem))
	}
	// Verdict: exception: The key has all its digits, and differs only from Kafka Connect's. A failed CDC source would fill its database's
	// disk.
	s.Lose(r.Topic, "key changed by "+s.name, "have "+problem+".")
	return nil
}
