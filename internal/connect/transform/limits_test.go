package transform

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// applied returns the value that a transform makes of a JSON envelope.
func applied(t *testing.T, name, settings, schema, payload string) (connect.Datum, error) {
	t.Helper()
	f, err := open(t, name+"$Value", settings)
	if err != nil {
		t.Fatal(err)
	}
	var r connect.Record
	if r.Value, err = converter(t).Decode("", nil, []byte(`{"schema":`+schema+`,"payload":`+payload+`}`)); err != nil {
		t.Fatal(err)
	}
	_, err = f.Apply(&r)
	return r.Value, err
}

func TestOfARepeatedNameTheLastValueCounts(t *testing.T) {
	for _, test := range []struct{ name, settings, in, want string }{
		{"MaskField", "fields=a", `{"a":"secret","a":"secret"}`, `{"a":""}`},
		{"Cast", "spec=a:string", `{"a":1,"a":2}`, `{"a":"2"}`},
		{"InsertField", "static.field=a; static.value=x", `{"a":1,"a":2}`, `{"a":"x"}`},
		{"ExtractField", "field=a.b; field.syntax.version=v2", `{"a":{"b":1,"b":2}}`, `2`},
		{"ReplaceField", "renames=a:b", `{"a":1,"b":2}`, `{"b":2}`},
		{"Flatten", "", `{"a":{"b":{"c":1},"b":2}}`, `{"a.b":2}`},
		{"Flatten", "", `{"a":{"b":1},"a.b":1}`, `{"a.b":1}`},
	} {
		d, err := applied(t, test.name, test.settings, "null", test.in)
		if got := string(d.AppendJSON(nil)); err != nil || got != test.want {
			t.Errorf("%s of %s: %s, %v", test.name, test.in, got, err)
		}
	}
}

func TestTheNamesThatFlattenMakesAreBounded(t *testing.T) {
	long := strings.Repeat("a", 50_000)
	var members, fields []string
	for i := range 1000 {
		members = append(members, fmt.Sprintf(`"%d":1`, i))
		fields = append(fields, fmt.Sprintf(`{"type":"int8","field":"%d"}`, i))
	}
	nested := `{"type":"struct","fields":[{"type":"struct","field":"` + long + `","fields":[` + strings.Join(fields, ",") + `]}]}`
	for _, schema := range []string{"null", nested} {
		_, err := applied(t, "Flatten", "", schema, `{"`+long+`":{`+strings.Join(members, ",")+`}}`)
		if !strings.Contains(fmt.Sprint(err), "joined names") {
			t.Errorf("%.20s: %.100v", schema, err)
		}
	}
}

func TestAMemoCountsTheSchemasThatItMakes(t *testing.T) {
	var m memo[*connect.Schema]
	large := connect.StructOf("", connect.Field{Name: strings.Repeat("a", memoBytes/2), Schema: connect.Int8Schema})
	for _, s := range []*connect.Schema{connect.Int8Schema, connect.Int16Schema} {
		if _, err := m.get(s, func() (*connect.Schema, error) { return large, nil }); err != nil || len(m.made) != 1 {
			t.Errorf("%d are kept: %v", len(m.made), err)
		}
	}
}

// Each transform gets a record with many fields and headers, with a schema and without.
func TestTransformsGrowLinearly(t *testing.T) {
	settings := map[string]string{
		"Cast": "spec=1:string", "DropHeaders": "headers=1", "ExtractField": "field=1", "Filter": "", "Flatten": "",
		"HeaderFrom": "fields=1; headers=h; operation=move", "HoistField": "field=a", "InsertField": "topic.field=t",
		"InsertHeader": "header=h; value.literal=1", "MaskField": "fields=1", "RegexRouter": "regex=(.*); replacement=a$1",
		"ReplaceField": "exclude=2; renames=1:a", "SetSchemaMetadata": "schema.name=a", "TimestampRouter": "",
		"TimestampConverter": "field=1; target.type=Timestamp", "ValueToKey": "fields=1",
		"ByLogicalTableRouter": "topic.regex=.*; topic.replacement=a", "ExtractNewRecordState": "add.fields=op",
		"outbox.EventRouter": "table.expand.json.payload=true", readToInsertEvent.Class: "",
		sql.Class: `where="1" = 1; unmatched=drop; select=*, ("1" + 1)::int as a`,
	}
	wide := func(n int, withSchema bool) connect.Record {
		r, schema := connect.Record{Topic: "t", Time: time.Unix(1, 0)}, "null"
		var members, fields []string
		for i := range n {
			members = append(members, fmt.Sprintf(`"%d":1`, i))
			fields = append(fields, fmt.Sprintf(`{"type":"int64","field":"%d"}`, i))
			r.Headers = append(r.Headers, connect.Header{Key: fmt.Sprint(i)})
		}
		if withSchema {
			schema = `{"type":"struct","fields":[` + strings.Join(fields, ",") + `]}`
		}
		d, err := converter(t).Decode("", nil, []byte(`{"schema":`+schema+`,"payload":{`+strings.Join(members, ",")+`}}`))
		if err != nil {
			t.Fatal(err)
		}
		r.Key, r.Value = d, d
		return r
	}
	for _, class := range Transforms {
		name, ofChanges := strings.CutPrefix(strings.TrimPrefix(class.Class, javaPackage), debeziumPackage)
		kind, _, _ := strings.Cut(name, "$")
		if _, has := settings[kind]; !has {
			t.Errorf("the table lacks the transform %s", kind)
			continue
		}
		for _, withSchema := range []bool{true, false} {
			if !withSchema && (kind == "SetSchemaMetadata" || ofChanges) {
				continue
			}
			testrun.Linear(t, name, 200, func(n int) func() {
				r := wide(n, withSchema)
				if kind == "outbox.EventRouter" {
					r.Value = outboxRow("a", r.Value.Text())
				}
				if ofChanges {
					r = changeOf("c", r.Value)
				}
				f, err := open(t, name, settings[kind])
				if err != nil {
					t.Fatal(name, err)
				}
				return func() {
					if _, err := f.Apply(&r); err != nil {
						t.Errorf("%s: %v", name, err)
					}
				}
			})
		}
	}
}
