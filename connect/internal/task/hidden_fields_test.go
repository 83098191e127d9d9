package task

import (
	"context"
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

// The sink hides s and t, and must stop at a record that ends with "!".
func TestWhichRecordsLookLikeARenameOfAHiddenColumn(t *testing.T) {
	for name, records := range map[string]string{
		"a rename":                        "1as 2ab!",
		"a rename at once":                "1as 1ab!",
		"a rename with a new type":        "1sa 2na!",
		"a rename with a move":            "1sa 2ab!",
		"a rename in PostgreSQL":          "1sa/pg 2ba/pg!",
		"a rename and a hidden addition":  "1sa/pg 2bat/pg!",
		"a hidden new name":               "1as 2at",
		"a drop, then an addition":        "1as 2a 3ab",
		"both at once in PostgreSQL":      "1sa/pg 2ab/pg",
		"both at once, with two types":    "1sa 2an",
		"a lagging partition":             "1as 2a 3ab 1as 3ab",
		"a replay":                        "3as 1ab 2a 3as",
		"a rename after a replay":         "3as 1ab 4ab!",
		"omitted columns":                 "1as/omits=b 2ab/omits=s 3as/omits=b 4ab/omits=s",
		"a rename after an omission":      "1as 2a/omits=s 3ab!",
		"two tables":                      "1as/table=x 2ab/table=y 3as/table=x",
		"a rename in the second shard":    "1as/table=x 1as/table=y 2ab/table=y!",
		"a rename of an omitted column":   "1as 2a/omits=b 3ab!",
		"a rename before its first value": "1a/omits=s 2ab!",
		"two tables in a header":          "1as/__table=x 2ab/__table=y 3ab/__table=x!",
		"two databases in a header":       "1as/__source_db=x 2ab/__source_db=y",
		"both at once, with added fields": "1sa/op 2an/op",
		"a rename before added fields":    "1as/op 2an/op!",
		"a filter":                        "1as 2ab/filtered 3ab/filtered 4ab!",
	} {
		g := renameGuard{sink: &sink{Sink: &Sink{KeySchemas: schemasInMemory{}}, hidden: []hiddenFields{{names: []string{"s", "t"}}}}}
		for text := range strings.FieldsSeq(records) {
			text, stops := strings.CutSuffix(text, "!")
			record := rowOfLetters(text)
			g.inspect(record)
			if err := g.check(t.Context(), record.Mark, record, !strings.HasSuffix(text, "/filtered")); (err != nil) != stops {
				t.Errorf("%s: record %s: %v", name, text, err)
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
	for settings, stops := range map[string]bool{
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
		var err error
		for _, record := range []*connect.Record{rowOfLetters("1as"), rowOfLetters("2ab")} {
			record.Topic = "in"
			g.inspect(record)
			record.Topic = "out"
			err = g.check(t.Context(), record.Mark, record, true)
		}
		if (err != nil) != stops {
			t.Errorf("%s: %v", settings, err)
		}
	}
}
