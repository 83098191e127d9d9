package task

import (
	"context"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/envelope"
)

type schemasInMemory map[string]string

func (m schemasInMemory) Load(name string) string { return m[name] }

func (m schemasInMemory) Store(_ context.Context, name, digest string) error {
	m[name] = digest
	return nil
}

// rowOfLetters takes a timestamp, a letter for each column, and an option after a slash. The column n is a number.
func rowOfLetters(text string) *connect.Record {
	letters, options, _ := strings.Cut(text[1:], "/")
	structOf := func(name string, d connect.Datum) connect.Datum {
		return connect.Struct(connect.StructOf("", envelope.Field(name, d.Schema)), d.Value)
	}
	var fields []connect.Field
	for _, letter := range letters {
		schema := connect.StringSchema
		if letter == 'n' {
			schema = connect.ScalarSchema(connect.TypeInt32)
		}
		fields = append(fields, envelope.Field(string(letter), schema))
	}
	if options == "op" {
		fields = append(fields, envelope.Field("__op", connect.StringSchema))
	}
	r := &connect.Record{Time: time.Unix(int64(text[0]), 0), Value: connect.Datum{Schema: connect.StructOf("t.Value", fields...)}}
	switch option, value, _ := strings.Cut(options, "="); option {
	case "Value":
		r.Value.Schema = r.Value.Schema.Named("Value")
	case "omits":
		r.Headers = []connect.Header{{Key: "unchanged", Value: connect.Datum{Value: connect.ArrayValue(connect.StringValue(value))}}}
	case "table":
		r.Key = structOf("__dbz__physicalTableIdentifier", connect.String(value))
	case "__table", "__source_db":
		r.Headers = []connect.Header{{Key: option, Value: connect.String(value)}}
	case "pg":
		source := structOf("connector", connect.String("postgresql"))
		event := connect.StructOf("t.Envelope", envelope.Field("after", r.Value.Schema.Optional()), envelope.Field("source", source.Schema))
		r.Value = connect.Struct(event, connect.Value{}, source.Value)
	}
	return r
}

// The sink hides s and t, and must leave out the columns after a "!".
func TestWhichRecordsLookLikeARenameOfAHiddenColumn(t *testing.T) {
	for name, records := range map[string]string{
		"a rename":                                        "1as 2ab!b",
		"a rename at once":                                "1as 1ab!b",
		"a rename with a new type":                        "1sa 2na!n",
		"a rename with a move":                            "1sa 2ab!b",
		"a rename in PostgreSQL":                          "1sa/pg 2ba/pg!b",
		"a rename and a hidden addition":                  "1sa/pg 2bat/pg!b",
		"a hidden addition at the end":                    "1as 2abt!b",
		"a hidden addition before it":                     "1as 2atb!b",
		"a rename and an addition in PostgreSQL":          "1as/pg 2abc/pg!b",
		"a hidden new name and an addition in PostgreSQL": "1as/pg 2atc/pg",
		"two renames in PostgreSQL":                       "1axs/pg 2abcd/pg!bc",
		"a name that is used again in PostgreSQL":         "1xsa/pg 2ybax/pg!yb",
		"two tables with Protobuf's name":                 "1as/Value 2ab/Value 3as/Value",
		"a hidden new name":                               "1as 2at",
		"a drop, then an addition":                        "1as 2a 3ab",
		"both at once in PostgreSQL":                      "1sa/pg 2ab/pg",
		"both at once, with two types":                    "1sa 2an",
		"a lagging partition":                             "1as 2a 3ab 1as 3ab",
		"a replay":                                        "3as 1ab 2a 3as",
		"a rename after a replay":                         "3as 1ab 4ab!b",
		"omitted columns":                                 "1as/omits=b 2ab/omits=s 3as/omits=b 4ab/omits=s",
		"a rename after an omission":                      "1as 2a/omits=s 3ab!b",
		"two tables":                                      "1as/table=x 2ab/table=y 3as/table=x",
		"a rename in the second shard":                    "1as/table=x 1as/table=y 2ab/table=y!b",
		"a rename of an omitted column":                   "1as 2a/omits=b 3ab!b",
		"a rename before its first value":                 "1a/omits=s 2ab!b",
		"two tables in a header":                          "1as/__table=x 2ab/__table=y 3ab/__table=x!b",
		"two databases in a header":                       "1as/__source_db=x 2ab/__source_db=y",
		"both at once, with added fields":                 "1sa/op 2an/op",
		"a rename before added fields":                    "1as/op 2an/op!n",
		"a filter":                                        "1as 2ab/filtered 3ab/filtered 4ab!b",
		"later records":                                   "1as 2ab!b 3ab!b",
		"a later addition":                                "1as 2ab!b 3abc!b",
		"a second rename":                                 "1as 2ab!b 3ac!c 2ab!b",
		"a rollback":                                      "1as 2ab!b 3as 4ab!b",
		"a replay of a dropped column":                    "1as 2ab!b 3a 1as 2ab!b",
		"two renames":                                     "1ast 2abc!bc",
	} {
		g := renameGuard{sink: &sink{Sink: &Sink{KeySchemas: schemasInMemory{}}, hidden: []hiddenFields{{names: []string{"s", "t"}}}}}
		for text := range strings.FieldsSeq(records) {
			text, want, _ := strings.Cut(text, "!")
			record := rowOfLetters(text)
			g.inspect(record)
			omit, err := g.check(t.Context(), record, !strings.HasSuffix(text, "/filtered"))
			if err != nil || strings.Join(omit, "") != want {
				t.Errorf("%s: record %s: the sink leaves out %q, %v", name, text, omit, err)
			}
		}
	}
}

// The column s becomes b, and a transform routes the topic "in" to "out". The sink's class does not have fields.whitelist.
func TestWhichSettingsLetASinkPassAPossibleRename(t *testing.T) {
	const mask = "transforms.m.type MaskField$Value transforms.m.fields s "
	class := connect.Sink{Config: connect.ConfigDef{
		connect.Optional("field.include.list", "", ""), connect.Optional("field.exclude.list", "", ""),
	}}
	for settings, withholds := range map[string]bool{
		"field.exclude.list out:s":              true,
		"field.exclude.list other:s":            false,
		"field.exclude.list out:s,out:b":        false,
		"field.exclude.list s,in:b":             true,
		mask + "fields.whitelist a,s":           true,
		mask + "field.include.list a,s":         false,
		mask + "field.include.list out:a,out:s": false,
		mask + "field.include.list out:a,out:b": true,
		mask + "field.include.list other:a":     true,
		mask + "transforms.r.renames b:b":       false,
		mask + "transforms.r.renames a:a,b:c":   true,
	} {
		spec := Spec{Config: connect.Config{}.With(strings.Fields(settings)...), Steps: []Step{{Name: "m"}, {Name: "r"}}}
		s := &Sink{Spec: spec, Class: class, KeySchemas: schemasInMemory{}}
		g := renameGuard{sink: &sink{Sink: s, hidden: s.hiddenFields()}}
		var omit []string
		for _, record := range []*connect.Record{rowOfLetters("1as"), rowOfLetters("2ab")} {
			record.Topic = "in"
			g.inspect(record)
			record.Topic = "out"
			omit, _ = g.check(t.Context(), record, true)
		}
		if (len(omit) > 0) != withholds {
			t.Errorf("%s: %v", settings, omit)
		}
	}
}

func TestTheSettingsOfAnotherTopicDoNotPassARename(t *testing.T) {
	confirm := Step{Name: "r", If: func(r *connect.Record) bool { return r.Topic == "confirmed" }}
	spec := Spec{Config: connect.Config{}.With("transforms.r.renames", "b:b"), Steps: []Step{confirm}}
	for topic, withholds := range map[string]bool{"confirmed": false, "hidden": false, "other": true} {
		s := &Sink{Spec: spec, KeySchemas: schemasInMemory{}}
		g := renameGuard{sink: &sink{Sink: s, hidden: []hiddenFields{{names: []string{"s", "hidden:b"}}}}}
		var omit []string
		for text := range strings.FieldsSeq("1as 2ab/filtered 3ab") {
			record := rowOfLetters(text)
			record.Topic = topic
			g.inspect(record)
			omit, _ = g.check(t.Context(), record, !strings.HasSuffix(text, "/filtered"))
		}
		if (len(omit) > 0) != withholds {
			t.Errorf("%s: %v", topic, omit)
		}
	}
}

type transformFunc func(*connect.Record) (bool, error)

func (f transformFunc) Apply(r *connect.Record) (bool, error) { return f(r) }

// The hidden column s becomes b. A sink stops only if it would otherwise skip records, or give different rows the same key.
func TestWhenASinkCannotLeaveAColumnOut(t *testing.T) {
	anyRow := func(*connect.Record) (bool, error) { return true, nil }
	needsRow := func(r *connect.Record) (bool, error) { return len(r.Value.Schema.Fields()) == 2, nil }
	for name, c := range map[string]struct {
		class, key string
		transform  transformFunc
		stops      bool
	}{
		"a value":                  {"MaskField$Value", "0a", anyRow, false},
		"a key that is not masked": {"MaskField$Value", "0b", anyRow, false},
		"a masked key":             {"MaskField$Key", "0b", anyRow, true},
		"another column of a key":  {"MaskField$Key", "0a", anyRow, false},
		"a transform needs it":     {"MaskField$Value", "0a", needsRow, true},
	} {
		step := Step{Name: "m", Class: c.class, Apply: c.transform}
		s := &Sink{Spec: Spec{Steps: []Step{step}}, KeySchemas: schemasInMemory{}}
		g := renameGuard{sink: &sink{Sink: s, hidden: []hiddenFields{{[]string{"s"}, step}}}}
		var err error
		var record *connect.Record
		for _, text := range []string{"1as", "2ab"} {
			record = rowOfLetters(text)
			record.Key = rowOfLetters(c.key).Value
			_, _, err = g.apply(t.Context(), record.Mark, record)
		}
		if (err != nil) != c.stops || mentions(record.Value.Schema, "b") {
			t.Errorf("%s: %v, with the value %v", name, err, record.Value.Schema)
		}
	}
}

// A repair reads the column b before the sink has seen it. Its record has the source's name of the schema, and the sink's that of a converter.
func TestARepairKnowsWhatASinkWouldWithhold(t *testing.T) {
	for _, c := range []struct{ source, sink, header, event string }{
		{"my-db.t.Value", "my-db.t.Value", "", ""},
		{"my-db.t.Value", "my_db.t.Value", "", ""},
		{"my-db.t.Value", "Value", "t", ""},
		{"my-db.t.Value", "my_db.t.Envelope.Value", "", "t"},
	} {
		row := func(text, schema string) *connect.Record {
			r := rowOfLetters(text)
			r.Value.Schema = r.Value.Schema.Named(schema)
			r.Headers = []connect.Header{{Key: "__table", Value: connect.String(c.header)}}
			if c.event != "" {
				source := connect.Struct(connect.StructOf("", envelope.Field("table", connect.StringSchema)), connect.StringValue(c.event))
				event := connect.StructOf("", envelope.Field("after", r.Value.Schema.Optional()), envelope.Field("source", source.Schema))
				r.Value = connect.Struct(event, connect.Value{}, source.Value)
			}
			return r
		}
		stored := schemasInMemory{}
		config := connect.Config{}.With("transforms.m.type", "MaskField$Value", "transforms.m.fields", "s")
		s := &Sink{Spec: Spec{Config: config, Steps: []Step{{Name: "m"}}}, KeySchemas: stored}
		g := renameGuard{sink: &sink{Sink: s, hidden: s.hiddenFields()}}
		seen := row("2as", c.sink)
		g.inspect(seen)
		if _, err := g.check(t.Context(), seen, true); err != nil {
			t.Fatal(err)
		}
		for text, refused := range map[string]bool{"1as": false, "1asb": false, "1ab": true} {
			read := *row(text, c.source)
			if err := s.CheckWithheld(t.Context(), read, read); (err != nil) != refused || len(stored) != 1 {
				t.Errorf("%v, row %s: %v; stored: %q", c, text, err, stored)
			}
		}
	}
}

// The mask's predicate names the topic that the records have between two routers.
func TestAMaskBetweenRoutersIsFollowed(t *testing.T) {
	router := func(topic string) transformFunc {
		return func(r *connect.Record) (bool, error) {
			r.Topic = topic
			return len(r.Headers) == 0, nil
		}
	}
	mask := Step{Name: "m", Apply: router("masked"), If: func(r *connect.Record) bool { return r.Topic == "between" }}
	for _, c := range []struct {
		between, records string
		withholds        bool
	}{
		{"between", "1as 2ab", true},
		{"between", "1as 2ab/__table= 3ab", true}, // the header filters the record
		{"other", "1as 2ab", false},
	} {
		spec := Spec{Steps: []Step{{Name: "a", Apply: router(c.between)}, mask, {Name: "b", Apply: router("out")}}}
		g := renameGuard{sink: &sink{Sink: &Sink{Spec: spec, KeySchemas: schemasInMemory{}}, hidden: []hiddenFields{{[]string{"s"}, mask}}}}
		var record *connect.Record
		for text := range strings.FieldsSeq(c.records) {
			record = rowOfLetters(text)
			if _, _, err := g.apply(t.Context(), record.Mark, record); err != nil {
				t.Fatal(err)
			}
		}
		if mentions(record.Value.Schema, "b") == c.withholds {
			t.Errorf("%v: the sink writes %v", c, record.Value.Schema)
		}
	}
}

// Keys of the offsets topic are in different partitions, so another worker may see any one of them alone.
func TestAnotherTaskWithholdsAColumnWhateverItHasSeen(t *testing.T) {
	omitted := func(stored schemasInMemory, text string) []string {
		g := renameGuard{sink: &sink{Sink: &Sink{KeySchemas: stored}, hidden: []hiddenFields{{names: []string{"s"}}}}}
		record := rowOfLetters(text)
		g.inspect(record)
		omit, _ := g.check(t.Context(), record, true)
		return omit
	}
	before := schemasInMemory{}
	omitted(before, "1as")
	after := maps.Clone(before)
	omitted(after, "2ab")
	for key, value := range after {
		seen := maps.Clone(before)
		seen[key] = value
		if omit := omitted(seen, "3ab"); len(omit) != 1 {
			t.Errorf("after %q the task leaves out %q", key, omit)
		}
	}
}
