package task

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connect/transform"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

type keepingTask struct {
	connect.SinkTask
	keeps bool
}

func (k keepingTask) KeepsUnchanged() bool { return k.keeps }

// The records have the fields a, b and s, and the sink masks s.
func TestWhatASinkDoesWithALostValue(t *testing.T) {
	for _, c := range []struct {
		lost, unchanged, settings string
		keeps                     bool
		want                      string
	}{
		{"", "", "", false, "written"},
		{"b", "", "errors.tolerance all", true, "failed"},
		{"s,b", "", "", true, "failed"},
		{"", "b", "", false, "failed"},
		{"", "b", "", true, "written"},
		{"b", "b", "", true, "written"},
		{"renamed", "renamed", "", true, "failed"},
		{"s", "", "", false, "written"},
		{"b", "", "field.exclude.list b", false, "written"},
		{"b", "", "field.include.list a", false, "written"},
		{"b", "", "lost.values.handling.mode skip", false, "skipped, reported"},
		{"b", "", "lost.values.handling.mode write", false, "written, reported"},
	} {
		s, r := maskingSink(schemasInMemory{}, c.settings), rowOfLetters("abs")
		s.Stats, s.Losses = &Stats{}, NewLosses(nil)
		s.Steps = chainOf(t, "MaskField$Value fields=s")
		r.Value = connect.Struct(r.Value.Schema, make([]connect.Value, 3)...)
		for key, names := range map[string]string{envelope.LostHeader: c.lost, envelope.UnchangedHeader: c.unchanged} {
			if names != "" {
				r.Headers = append(r.Headers, connect.Header{Key: key, Value: connect.String(names)})
			}
		}
		mark := connect.NewMark(&connect.TopicPartition{Topic: "in"}, 7)
		g := withholder{sink: &sink{Sink: s, hidden: s.hiddenFields(), task: keepingTask{keeps: c.keeps}}}
		keep, tolerable, err := g.apply(t.Context(), mark, r)
		got := map[bool]string{true: "written", false: "skipped"}[keep]
		if err != nil && BadRecordIn(err.Error()).Offset() == 7 && strings.Contains(err.Error(), "lost.values.handling.mode") &&
			strings.Contains(err.Error(), "interval.handling.mode") {
			got = "failed"
		}
		if len(s.Losses.pending) > 0 {
			got += ", reported"
		}
		if got != c.want || tolerable != nil {
			t.Errorf("%+v: the record is %s: %v, %v", c, got, tolerable, err)
		}
	}
}

// The header names the column b, which the record lacks under that name.
func TestASinkStopsOnlyAtAPlaceholderThatItGets(t *testing.T) {
	const absent = "__debezium_unavailable_value"
	for _, c := range []struct {
		value       connect.Datum
		placeholder string
		stops       bool
	}{
		{connect.Int32(1), "", false},
		{connect.Free(map[string]any{"a": "x"}), "", false},
		{connect.Free(map[string]any{"a": "x"}), "hex:6162", false},
		{connect.Free(map[string]any{"renamed": "ab"}), "hex:6162", true},
		{connect.Free(map[string]any{"renamed": ""}), "hex:", true},
		{connect.Free(map[string]any{"outer": []any{map[string]any{"renamed": absent}}}), "", true},
		{connect.String(`{"b":"` + absent + `"}`), "", true},
		{connect.String(`{"b":[97,98]}`), "hex:6162", true},
		{connect.Bytes([]byte("\x00" + absent)), "", true},
	} {
		r := connect.Record{Value: c.value, Headers: []connect.Header{{Key: envelope.UnchangedHeader, Value: connect.String("b")}}}
		if c.placeholder != "" {
			r.Headers = append(r.Headers, connect.Header{Key: envelope.PlaceholderHeader, Value: connect.String(c.placeholder)})
		}
		if names := (&sink{Sink: &Sink{}}).lostFields(r, &r); (names != nil) != c.stops {
			t.Errorf("%v: %q", c.value.Value, names)
		}
	}
}

type unwrappingTask struct{ connect.SinkTask }

func (unwrappingTask) UnwrapsEvents() bool { return true }

func TestAnArchiveOfChangeEventsGetsThePlaceholder(t *testing.T) {
	const text = `{"op":"u","source":{"table":"posts"},"after":{"b":"__debezium_unavailable_value"}}`
	parsed, err := connect.ParseJSON([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	for _, event := range []connect.Datum{{Value: parsed}, connect.String(text), connect.Bytes([]byte(`{"schema":{},"payload":` + text + "}"))} {
		for _, c := range []struct {
			header, settings string
			task             connect.SinkTask
			stops            bool
		}{
			{envelope.UnchangedHeader, "", nil, false},
			{envelope.LostHeader, "", nil, true},
			{envelope.UnchangedHeader, "lost.values.handling.mode fail", nil, true},
			{envelope.UnchangedHeader, "", unwrappingTask{}, true},
		} {
			r := connect.Record{Value: event, Headers: []connect.Header{{Key: c.header, Value: connect.String("b")}}}
			s := &sink{Sink: &Sink{Spec: Spec{Config: connect.Config{}.With(strings.Fields(c.settings)...)}}, task: c.task}
			if names := s.lostFields(r, &r); (names != nil) != c.stops {
				t.Errorf("%+v, with a value of the type %s: %q", c, event.Type(), names)
			}
		}
	}
}

func sqlStep(t *testing.T, settings ...string) Step {
	class, err := (&plugin.Set{Transforms: transform.Transforms}).Transform("Sql")
	if err != nil {
		t.Fatal(err)
	}
	sql, err := class.New(connect.Config{}.With(settings...))
	if err != nil {
		t.Fatal(err)
	}
	return Step{Name: "x", Class: class.Class, Apply: sql}
}

func TestASinkSkipsALostValueThatSqlNeedsOnlyIfAsked(t *testing.T) {
	for settings, skips := range map[string]bool{
		"errors.tolerance all": false, "lost.values.handling.mode write": false, "lost.values.handling.mode skip": true,
	} {
		s := &Sink{Spec: Spec{Config: connect.Config{}.With(strings.Fields(settings)...)}}
		s.Stats, s.Losses, s.Health = &Stats{}, NewLosses(nil), &Health{}
		s.Steps = []Step{sqlStep(t, "where", "b > 0", "unmatched", "drop")}
		r := &connect.Record{Value: connect.Free(map[string]any{"b": 0}), Mark: connect.NewMark(&connect.TopicPartition{Topic: "in"}, 7),
			Headers: []connect.Header{{Key: envelope.LostHeader, Value: connect.String("b")}}}
		keep, failed, err := (&withholder{sink: &sink{Sink: s}}).apply(t.Context(), r.Mark, r)
		stops := errors.Is(failed, connect.ErrFatal) && strings.Contains(failed.Error(), "lost.values.handling.mode=skip")
		if keep || err != nil || stops == skips || (failed == nil && len(s.Losses.pending) > 0) != skips {
			t.Errorf("%s: %t, %v, %v, and %d findings", settings, keep, failed, err, len(s.Losses.pending))
		}
	}
}

func TestALostValueStopsASinkOnlyIfSqlSelectsIt(t *testing.T) {
	for columns, stops := range map[string]bool{"a": false, "a as c": false, "*": true, "a, B as c": true, "a as b, b as a": true} {
		original := connect.Record{Value: connect.Free(map[string]any{"a": 1, "b": 0}),
			Headers: []connect.Header{{Key: envelope.LostHeader, Value: connect.String("b")}}}
		s := &sink{Sink: &Sink{Spec: Spec{Steps: []Step{sqlStep(t, "select", columns)}}}}
		record := original
		if _, err := s.transform(t.Context(), &record); err != nil {
			t.Fatal(err)
		}
		inSink := s.lostFields(original, &record) != nil
		if inSource := len(record.Headers) > 0; inSink != stops || inSource != stops {
			t.Errorf("select %s: in a sink %t, in a source %t", columns, inSink, inSource)
		}
	}
}
