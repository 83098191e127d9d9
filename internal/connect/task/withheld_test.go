package task

import (
	"context"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

type schemasInMemory map[string]string

func (m schemasInMemory) Load(name string) string { return m[name] }

func (m schemasInMemory) Store(_ context.Context, name, digest string) error {
	m[name] = digest
	return nil
}

// withholding returns what release 0.7.0 has stored under a name after the hidden column s has become b.
func withholding(name string) schemasInMemory {
	return schemasInMemory{name: "50000\nstring a\nstring b\nwithheld b"}
}

const unwrappedTable = "in t.Value [  ]"

// rowOfLetters returns a record of the topic "in" that has a column for each letter.
func rowOfLetters(letters string) *connect.Record {
	var fields []connect.Field
	for _, letter := range letters {
		fields = append(fields, envelope.Field(string(letter), connect.StringSchema))
	}
	return &connect.Record{Topic: "in", Value: connect.Datum{Schema: connect.StructOf("t.Value", fields...)}}
}

// written returns the letters of the columns that a new task of a sink writes.
func written(t *testing.T, s *Sink, record *connect.Record) (letters string, err error) {
	g := withholder{sink: &sink{Sink: s, hidden: s.hiddenFields()}}
	_, _, err = g.apply(t.Context(), record.Mark, record)
	for _, f := range record.Value.Schema.Fields() {
		letters += f.Name
	}
	return letters, err
}

type transformFunc func(*connect.Record) (bool, error)

func (f transformFunc) Apply(r *connect.Record) (bool, error) { return f(r) }

// maskingSink has a mask m, and a transform r. Both route records to the topic "out".
func maskingSink(stored schemasInMemory, settings string) *Sink {
	route := transformFunc(func(r *connect.Record) (bool, error) {
		r.Topic = "out"
		return true, nil
	})
	return &Sink{KeySchemas: stored,
		Spec: Spec{Config: connect.Config{}.With(strings.Fields("transforms.m.fields s " + settings)...),
			Steps: []Step{{Name: "m", Class: "MaskField$Value", Apply: route}, {Name: "r", Apply: route}}},
		Class: connect.Sink{Config: connect.ConfigDef{
			connect.Optional("field.include.list", "", ""), connect.Optional("field.exclude.list", "", ""),
		}}}
}

// Each record is read by a new task. A prime marks the record of another table, and a star one that no name or header identifies.
func TestASinkStopsAtAHiddenFieldThatMayHaveBeenRenamed(t *testing.T) {
	for _, c := range []struct {
		records, settings string
		stops             bool
	}{
		{"as ab", "", true},
		{"asb as ab", "", true},
		{"asc abc", "transforms.r.renames c:c", true},
		{"as abc", "transforms.r.renames b:b", true},
		{"as ab as ab", "transforms.r.renames b:b", false},
		{"as abc", "transforms.m.fields s,b", false},
		{"as ab", "field.include.list out:a,out:s", false},
		{"as a ab as ab", "", false},
		{"as asb ab", "", false},
		{"asc asb", "", false},
		{"as 'ab as 'ab", "", false},
		{"*as *ab", "", false},
	} {
		stored, stopped := schemasInMemory{}, false
		for letters := range strings.FieldsSeq(c.records) {
			r := rowOfLetters(strings.TrimLeft(letters, "'*"))
			r.Value = connect.Struct(r.Value.Schema, make([]connect.Value, len(r.Value.Schema.Fields()))...)
			if letters[0] == '*' {
				r.Value.Schema = r.Value.Schema.Named("Value")
			} else if letters[0] == '\'' {
				r.Headers = []connect.Header{{Key: "__table", Value: connect.String("other")}}
			}
			_, err := written(t, maskingSink(stored, c.settings), r)
			stopped = stopped || err != nil
		}
		if stopped != c.stops {
			t.Errorf("%+v: the task has stopped: %t", c, stopped)
		}
	}
}

// A router merges the tables t and u into one topic, and gives their change events one schema name. Only t has the masked column s.
func TestTheTablesOfAMergedTopicAreComparedOneByOne(t *testing.T) {
	event := func(table, letters string) *connect.Record {
		r := rowOfLetters(letters)
		row := connect.Struct(r.Value.Schema, make([]connect.Value, len(letters))...)
		text := func(name string) connect.Field { return envelope.Field(name, connect.StringSchema) }
		source := connect.Struct(connect.StructOf("Source", text("db"), text("table")), connect.StringValue("shop"), connect.StringValue(table))
		r.Value = connect.Struct(connect.StructOf("in.Envelope", envelope.Field("before", row.Schema.Optional()),
			envelope.Field("after", row.Schema.Optional()), envelope.Field("source", source.Schema), text("op")),
			connect.Value{}, row.Value, source.Value, connect.StringValue("c"))
		return r
	}
	sink := maskingSink(schemasInMemory{}, "")
	for i, r := range []*connect.Record{event("t", "as"), event("u", "ab"), event("t", "as"), event("u", "abc"), event("t", "as")} {
		if _, err := written(t, sink, r); err != nil {
			t.Fatalf("the task has stopped at record %d: %v", i, err)
		}
	}
	if _, err := written(t, sink, event("t", "ab")); err == nil || !strings.Contains(err.Error(), `lacks the fields ["s"]`) {
		t.Errorf("after the rename of s to a name that u has too: %v", err)
	}
}

// A prime marks the record of another table, a minus a deletion, and a star a row that is no change event.
func TestASinkStopsAtARenameInChangeEventsWithoutSchemas(t *testing.T) {
	const unwrap = "ExtractField$Value field=after | "
	for _, c := range []struct {
		records, chain, settings string
		stops                    bool
	}{
		{"as as ab", "", "", true},
		{"as -ab", "", "", true},
		{"as - ab", "", "", true},
		{"as ab", unwrap + "ReplaceField$Value include=a,b", "transforms..include a,b", true},
		{"as ab", unwrap + "ReplaceField$Value include=a", "transforms..include a", false},
		{"as ab as ab", "", "transforms.r.renames b:b", false},
		{"as ab", "", "transforms.m.fields s,b", false},
		{"as asb ab", "", "", false},
		{"as 'ab as 'ab", "", "", false},
		{"*as *ab", "", "", false},
	} {
		s, stopped := maskingSink(schemasInMemory{}, c.settings), false
		if c.chain != "" {
			s.Steps = append(s.Steps, chainOf(t, c.chain)...)
		}
		g := withholder{sink: &sink{Sink: s, hidden: s.hiddenFields()}}
		for letters := range strings.FieldsSeq(c.records) {
			row, source := map[string]any{}, map[string]any{"table": "t"}
			for _, letter := range strings.TrimLeft(letters, "'-*") {
				row[string(letter)] = "x"
			}
			event := map[string]any{"before": nil, "after": row, "source": source}
			switch letters[0] {
			case '\'':
				source["table"] = "other"
			case '-':
				event["before"], event["after"] = row, nil
			case '*':
				event = row
			}
			_, _, err := g.apply(t.Context(), connect.Mark{}, &connect.Record{Topic: "in", Value: connect.Free(event)})
			stopped = stopped || err != nil
		}
		if stopped != c.stops {
			t.Errorf("%+v: the task has stopped: %t", c, stopped)
		}
	}
}

// The sink's class does not have fields.whitelist.
func TestWhichSettingsEndTheWithholding(t *testing.T) {
	for settings, want := range map[string]string{
		"":                               "ac",
		"transforms.m.fields s,b":        "abc",
		"field.exclude.list out:b":       "abc",
		"field.exclude.list in:b":        "ac",
		"fields.whitelist a,s":           "ac",
		"field.include.list a,s":         "abc",
		"field.include.list out:a,out:s": "abc",
		"field.include.list out:a,out:b": "ac",
		"field.include.list other:a":     "ac",
		"transforms.r.renames b:b":       "abc",
		"transforms.r.renames a:a,b:c":   "ac",
	} {
		if got, err := written(t, maskingSink(withholding(unwrappedTable), settings), rowOfLetters("abc")); got != want || err != nil {
			t.Errorf("with %q the task gets %s, want %s: %v", settings, got, want, err)
		}
	}
}

func TestTheSettingsOfAnotherTopicDoNotEndTheWithholding(t *testing.T) {
	s := maskingSink(withholding(unwrappedTable), "transforms.m.fields s,b transforms.r.renames b:b")
	for i := range s.Steps {
		s.Steps[i].If = func(r *connect.Record) bool { return r.Topic == "other" }
	}
	if got, err := written(t, s, rowOfLetters("ab")); got != "a" || err != nil {
		t.Errorf("the task gets %s: %v", got, err)
	}
}

// A sink stops only if it would otherwise skip records, or give different rows the same key.
func TestWhenASinkCannotLeaveAColumnOut(t *testing.T) {
	anyRow := func(*connect.Record) (bool, error) { return true, nil }
	needsRow := func(r *connect.Record) (bool, error) { return len(r.Value.Schema.Fields()) == 2, nil }
	for name, c := range map[string]struct {
		class, key string
		transform  transformFunc
		stops      bool
	}{
		"a value":                  {"MaskField$Value", "a", anyRow, false},
		"a key that is not masked": {"MaskField$Value", "b", anyRow, false},
		"a masked key":             {"MaskField$Key", "b", anyRow, true},
		"another column of a key":  {"MaskField$Key", "a", anyRow, false},
		"a transform needs it":     {"MaskField$Value", "a", needsRow, true},
	} {
		s, record := maskingSink(withholding(unwrappedTable), ""), rowOfLetters("ab")
		s.Steps = []Step{{Name: "m", Class: c.class, Apply: c.transform}}
		record.Key = rowOfLetters(c.key).Value
		if got, err := written(t, s, record); (err != nil) != c.stops || got != "a" {
			t.Errorf("%s: %v, with the columns %s", name, err, got)
		}
	}
}

// The record of a repair has the source's name of the schema, and the stored entry has that of a converter.
func TestARepairKnowsWhatASinkWithholds(t *testing.T) {
	for _, c := range []struct{ stored, header, event string }{
		{"in my_db.t.Value [  ]", "", ""},
		{"in Value [  t]", "t", ""},
		{"in  [  t]", "", "t"},
	} {
		for letters, refused := range map[string]bool{"as": false, "ab": true} {
			r := rowOfLetters(letters)
			r.Value.Schema = r.Value.Schema.Named("my-db.t.Value")
			r.Headers = []connect.Header{{Key: "__table", Value: connect.String(c.header)}}
			if c.event != "" {
				source := connect.Struct(connect.StructOf("", envelope.Field("table", connect.StringSchema)), connect.StringValue(c.event))
				event := connect.StructOf("", envelope.Field("after", r.Value.Schema.Optional()), envelope.Field("source", source.Schema))
				r.Value = connect.Struct(event, connect.Value{}, source.Value)
			}
			if err := maskingSink(withholding(c.stored), "").CheckWithheld(t.Context(), *r, *r); (err != nil) != refused {
				t.Errorf("%q, with the columns %s: %v", c, letters, err)
			}
		}
	}
}
