package transform

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func TestHidingReachesTheRowsOfAChangeEvent(t *testing.T) {
	text := connect.StringValue
	row := connect.StructOf("Value", connect.Field{Name: "ssn", Schema: connect.StringSchema},
		connect.Field{Name: "scan", Schema: connect.BytesSchema.Optional()}, connect.Field{Name: "op", Schema: connect.StringSchema}).Optional()
	schema := connect.StructOf("Envelope", connect.Field{Name: "before", Schema: row}, connect.Field{Name: "after", Schema: row},
		connect.Field{Name: "op", Schema: connect.StringSchema})
	values := connect.StructValue(row, text("secret"), connect.BytesValue([]byte("secret")), text("column"))
	update := connect.Struct(schema, values, values, text("u"))
	truncation := connect.Struct(schema, connect.Value{}, connect.Value{}, text("t"))
	plain := func(json string) connect.Datum {
		v, err := connect.ParseJSON([]byte(json))
		if err != nil {
			t.Fatal(err)
		}
		return connect.Datum{Value: v}
	}
	for _, tc := range []struct {
		class    connect.TransformClass
		settings string
		event    connect.Datum
		after    string
	}{
		{maskField[1], "fields ssn,scan", update, `{"ssn":"","scan":null,"op":"column"}`},
		{maskField[1], "fields ssn,scan,op replacement x", update, `{"ssn":"x","scan":null,"op":"column"}`},
		{replaceField[1], "exclude ssn,scan,op", update, `{"op":"column"}`},
		{maskField[1], "fields ssn", plain(`{"before":{"ssn":"secret"},"after":{"ssn":"secret"},"op":"u"}`), `{"ssn":""}`},
		{replaceField[1], "exclude ssn", plain(`{"before":null,"after":{"ssn":"secret","id":1},"op":"c"}`), `{"id":1}`},
		{replaceField[1], "exclude name", plain(`{"before":null,"after":{"name":"inner"},"name":"secret"}`), `{"name":"inner"}`},
	} {
		hide, err := tc.class.New(connect.Config{}.With(strings.Fields(tc.settings)...))
		if err != nil {
			t.Fatal(err)
		}
		r := connect.Record{Value: tc.event}
		if _, err := hide.Apply(&r); err != nil {
			t.Fatalf("%s: %v", tc.settings, err)
		}
		after, _ := r.Value.Field("after")
		if got := string(r.Value.AppendJSON(nil)); strings.Contains(got, "secret") || string(after.AppendJSON(nil)) != tc.after {
			t.Errorf("%s: got %s, want the row %s", tc.settings, got, tc.after)
		}
		if tc.event.Schema == nil {
			continue
		}
		empty := connect.Record{Value: truncation}
		if _, err := hide.Apply(&empty); err != nil || empty.Value.Schema.JSON() != r.Value.Schema.JSON() {
			t.Errorf("%s: an event without rows has the schema %s (%v)", tc.settings, empty.Value.Schema.JSON(), err)
		}
	}
}
