package transform

import (
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// recordWithNullTime has a null in the field "at", whose default is so many microseconds since 1970.
func recordWithNullTime(def int64) connect.Record {
	at := connect.Int64Schema.Named(logical.MicroTimestamp.Name).Optional().WithDefault(connect.Int64Value(def))
	return connect.Record{Topic: "t", Value: connect.Struct(connect.StructOf("", named("at", at)))}
}

func TestAConvertedNullRemembersItsDefault(t *testing.T) {
	const newYear = 1577836800000000
	for _, c := range []struct {
		settings string
		def      int64
		want     string
	}{
		{"target.type=string; format=yyyy-MM-dd", newYear, `"2020-01-01"`},
		{"target.type=Date", newYear, "18262"},
		{"target.type=Timestamp", newYear + 1, "1577836800000"},
		{"target.type=Date; replace.null.with.default=false", newYear, "null"},
	} {
		f, err := open(t, "TimestampConverter$Value", "field=at; "+c.settings)
		if err != nil {
			t.Fatal(err)
		}
		f.(connect.Lossy).OnLoss(func(l connect.Loss) { t.Errorf("%s: a null has the loss %q", c.settings, l.Text) })
		r := recordWithNullTime(c.def)
		if _, err := f.Apply(&r); err != nil {
			t.Fatal(err)
		}
		at := connect.Datum{Schema: r.Value.Schema.Fields()[0].Schema, Value: r.Value.StructFields()[0]}
		if _, has := at.Schema.Default(); has || r.Value.Text() != `{"at":null}` {
			t.Errorf("%s: the value is %s with the schema %s", c.settings, r.Value.Text(), r.Value.Schema)
		}
		if got := string(at.OrDefault().AppendJSON(nil)); got != c.want {
			t.Errorf("%s: a key would get %s; want %s", c.settings, got, c.want)
		}
	}
}
