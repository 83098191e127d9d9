package transform

import (
	"fmt"

	"github.com/millrace-io/millrace/connect"
)

// Kafka Connect cuts times to milliseconds, and misreads fractions of a second. A target may have its rows under the keys that resulted, and an
// exact key would add a second row to each. Nothing shows who has written the target, so the user must say it with time.precision.mode.

// timeMode is the value of time.precision.mode.
type timeMode uint8

const (
	timeModeUnset timeMode = iota // exact, unless that changes a key
	timeModeExact
	timeModeConnect
)

func timeModeKey(doc string) *connect.Key[string] {
	return connect.Optional("time.precision.mode", "exact", doc+" Unless it is set, a sink fails at a key for which the two differ.",
		connect.AnyCase("exact", "connect"), connect.Importance("LOW"))
}

func timeModeOf(c connect.Config, key *connect.Key[string]) timeMode {
	switch {
	case !key.IsSet(c):
		return timeModeUnset
	case key.Get(c) == "connect":
		return timeModeConnect
	}
	return timeModeExact
}

// SetKeyFields names the fields of the value that a later transform or the sink makes a key. The worker calls it before the first record.
func (s *side) SetKeyFields(isKeyField func(name string) bool) { s.isKeyField = isKeyField }

// makesKey reports whether the result for a field is part of a key.
func (s *side) makesKey(field string) bool {
	return s.isKey || s.isKeyField != nil && s.isKeyField(field)
}

// changedKey is called for a key that differs from Kafka's while time.precision.mode is not set. It fails the task of a sink.
func (s *side) changedKey(r *connect.Record, field string) error {
	problem := fmt.Sprintf("a time in %s for which %s makes another key than in Kafka Connect and Millrace 0.9.0, which cut or misread its "+
		"fraction of a second. A target that one of them has written gets a second row for that key. For such a target, set "+
		"time.precision.mode=connect on the transform; for a new or emptied one, set time.precision.mode=exact", s.subject(field), s.name)
	if inSink(r) {
		return connect.Fatal(fmt.Errorf("the record %s has %s", r.Mark, problem))
	}
	// Verdict: exception: The key has all its digits, and differs only from Kafka Connect's. A failed CDC source would fill its database's
	// disk.
	s.Lose(r.Topic, "key changed by "+s.name, "have "+problem+".")
	return nil
}
