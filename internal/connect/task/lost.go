package task

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/internal/values/unavailable"
)

// ValueKeeper is a sink task that can keep a stored column value when a change event marks the value as unchanged, as for a TOAST value.
type ValueKeeper interface {
	KeepsUnchanged() bool
}

// Unwrapper is a sink task that can write the rows of change events instead of the events.
type Unwrapper interface {
	UnwrapsEvents() bool
}

// lostFields returns the fields in which the sink would write a substitute, such as null or a placeholder, for a value that the CDC source could
// not convert or fetch. It takes a record before and after its transforms, which have kept the names in its headers up to date.
func (r *sink) lostFields(original connect.Record, record *connect.Record) (names []string) {
	lost, unchanged := envelope.FieldsIn(record.Headers, envelope.LostHeader), envelope.FieldsIn(record.Headers, envelope.UnchangedHeader)
	if lost == nil && unchanged == nil {
		return nil
	}
	keeper, keeps := r.task.(ValueKeeper)
	keeps = keeps && keeper.KeepsUnchanged()
	row := newRow(record)
	for _, entry := range slices.Concat(lost, unchanged) {
		name, moved := strings.CutPrefix(entry, envelope.MovedPrefix)
		_, present := row.Field(entry)
		isNested := !present && envelope.HasNestedField(row, name) // a sink can keep only the whole value of a column
		switch {
		case slices.Contains(names, name):
		case !moved && (record.Value.IsNull() || r.hasNoColumnFor(record, name)):
		case keeps && !isNested && (!slices.Contains(lost, entry) || present && slices.Contains(unchanged, entry)):
		case !moved && !slices.Contains(lost, entry) && r.archives(record):
		case !present && !slices.Contains(lost, entry) && !mayHavePlaceholder(original.Headers, record):
		default:
			names = append(names, name)
		}
	}
	return names
}

// archives reports whether the sink writes a record as a whole change event. In one, the placeholder of an unchanged TOAST value is
// Debezium's contract, and no substitute. A user who has written unavailable.LostMode decides otherwise.
func (r *sink) archives(record *connect.Record) bool {
	if u, can := r.task.(Unwrapper); can && u.UnwrapsEvents() || unavailable.LostMode.IsSet(r.Config) {
		return false
	}
	event := record.Value.Value
	if t := event.Type(); t == connect.TypeString || t == connect.TypeBytes {
		event, _ = connect.ParseJSONExact([]byte(event.Text())) // any other text is no event
	}
	if payload, has := event.Field("payload"); has {
		event = payload
	}
	_, hasAfter := event.Field("after")
	source, _ := event.Field("source")
	_, hasTable := source.Field("table")
	op, _ := event.Field("op")
	return hasAfter && hasTable && op.Str() != ""
}

// hasNoColumnFor reports whether the sink's own lists of fields leave out a field of a transformed record. They do not apply to keys, or to
// nested fields.
func (s *Sink) hasNoColumnFor(record *connect.Record, name string) bool {
	if envelope.HasField(record.Key.Value, name) || envelope.HasNestedField(newRow(record), name) {
		return false
	}
	listed := s.ownList("fields.whitelist")
	return namesField(s.ownList("field.exclude.list"), record.Topic, name) || s.ignores(record, name) ||
		listed != nil && !slices.Contains(listed, name)
}

// newRow returns the value of a record, without the envelope of a change event.
func newRow(record *connect.Record) connect.Value {
	row := record.Value.Value
	if envelope.Operation(row) != "" {
		row, _ = row.Field("after")
	}
	return row
}

// mayHavePlaceholder reports whether a transformed record may contain the placeholder of an unchanged TOAST value. original has the record's
// headers from before its transforms.
func mayHavePlaceholder(original []connect.Header, record *connect.Record) bool {
	p := envelope.PlaceholderOf(original)
	return p.MayBeIn(record.Value.Value) || p.MayBeIn(record.Key.Value) ||
		slices.ContainsFunc(record.Headers, func(h connect.Header) bool {
			return h.Key != envelope.PlaceholderHeader && p.MayBeIn(h.Value.Value)
		}) ||
		slices.ContainsFunc(record.Parts, func(part connect.Record) bool { return mayHavePlaceholder(original, &part) })
}

// checkLost applies unavailable.LostMode to a record. Its error fails the task, because errors.tolerance=all would lose the whole change.
func (r *sink) checkLost(mark connect.Mark, original connect.Record, record *connect.Record) (keep bool, _ error) {
	names := r.lostFields(original, record)
	if names == nil {
		return true, nil
	}
	key, fields := unavailable.LostMode.Info().Name, strings.Join(names, ", ")
	mode := unavailable.LostMode.Get(r.Config)
	if mode != "skip" && mode != "write" {
		return false, r.badRecordError(mark, fmt.Errorf("the CDC source could not convert or fetch the values of %s, so the record has "+
			"substitutes, which the sink does not write whatever errors.tolerance says. Correct the row or follow the source's finding; "+
			"for an interval with months, set interval.handling.mode in the source (string keeps them); "+
			"for a large value that an update has left out, %s. Then pass this record and those like it with %s=skip, and send the rows "+
			"again with `millrace capture copy`. To store the substitutes instead, set %[3]s=write", fields, unavailable.Advice, key))
	}
	return r.tolerateLost(mode, original.Topic, fields), nil
}

// lostColumnError is the error of a transform that cannot compute with a substitute.
type lostColumnError interface {
	error
	LostColumn() string
}

// skipsLost applies unavailable.LostMode to a record that has failed in a transform. Such a record has no result that could be written.
func (r *sink) skipsLost(topic string, failed error) bool {
	lost, is := errors.AsType[lostColumnError](failed)
	if !is {
		return false
	}
	mode := unavailable.LostMode.Get(r.Config)
	return mode == "skip" && !r.tolerateLost(mode, topic, lost.LostColumn())
}

// tolerateLost reports a record with substitutes that the sink skips or writes.
func (r *sink) tolerateLost(mode, topic, fields string) (keep bool) {
	did := map[string]string{"skip": "skipped records of %s that have", "write": "written records of %s with"}[mode]
	// Verdict: setting lost.values.handling.mode: The default fails the task.
	r.Losses.Report(connect.Loss{Subject: topic, Cause: "lost values", Expected: mode == "write",
		Text: fmt.Sprintf("The sink has "+did+" substitutes for values that the CDC source could not convert or fetch (%s). Remove the "+
			"cause, and run `millrace capture copy`, or `millrace capture verify --repair` for a JDBC sink.", topic, fields)})
	if mode == "skip" {
		// Verdict: setting lost.values.handling.mode: The default fails the task.
		r.Stats.skipped(1, "as they lack values")
	}
	return mode == "write"
}
