package transform

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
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
