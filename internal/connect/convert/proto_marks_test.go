package convert

import (
	"bytes"
	"errors"
	"math/big"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/supplement"
)

func converterWith(t testing.TB, class connect.ConverterClass, use connect.Use, settings ...string) (connect.Converter, *[]string) {
	c, err := class.New(connect.Config{}.With(settings...), use)
	if err != nil {
		t.Fatal(err)
	}
	causes := new([]string)
	c.(connect.Lossy).OnLoss(func(l connect.Loss) { *causes = append(*causes, l.Cause) })
	return c, causes
}

// changeEvent has a row with logical types, and with a null of each kind.
func changeEvent() connect.Datum {
	day, micros := connect.Int32Schema.Named(logical.DebeziumDate.Name), connect.Int64Schema.Named(logical.MicroTimestamp.Name)
	row := connect.StructOf("Value",
		connect.Field{Name: "id", Schema: connect.Int64Schema},
		connect.Field{Name: "day", Schema: day.Optional()},
		connect.Field{Name: "epoch", Schema: day.Optional()},
		connect.Field{Name: "created", Schema: micros.Optional()},
		connect.Field{Name: "state", Schema: connect.StringSchema.Optional().WithDefault(connect.StringValue("new"))},
		connect.Field{Name: "none", Schema: connect.ArrayOf(day.Optional()).Optional()},
		connect.Field{Name: "empty", Schema: connect.ArrayOf(connect.StringSchema).Optional()},
		connect.Field{Name: "tags", Schema: connect.MapOf(connect.StringSchema, micros).Optional()}).Optional()
	event := connect.StructOf("Envelope", connect.Field{Name: "before", Schema: row}, connect.Field{Name: "after", Schema: row})
	null := connect.Value{}
	return connect.Struct(event, null,
		connect.StructValue(row, connect.Int64Value(1), null, connect.Int32Value(0), connect.Int64Value(7), null, null, connect.ArrayValue()))
}

func TestAHeaderCarriesWhatProtobufLacks(t *testing.T) {
	sent := changeEvent()
	for _, setting := range []string{"optional.for.nullables", "wrapper.for.nullables", "field.headers.schema.names", "scrub.invalid.names"} {
		url, schemas := fakeRegistry(t)
		c, losses := converterWith(t, Protobuf, connect.ForValue, "schema.registry.url", url, setting, "true")
		other := connect.RawHeader{Key: "other"}
		headers := []connect.RawHeader{{Key: supplement.ValueHeader, Value: []byte("stale")}, other}
		data, err := c.Encode(nil, "t", &headers, sent)
		if err != nil || len(headers) != 2 || len(*losses) > 0 {
			t.Fatal(setting, err, headers, *losses)
		}
		plain, _ := converterWith(t, Protobuf, connect.ForValue, "schema.registry.url", url, setting, "true", "field.headers.enable", "false")
		var none []connect.RawHeader
		const prefix = 5
		if same, err := plain.Encode(nil, "t", &none, sent); err != nil || !bytes.Equal(same[prefix:], data[prefix:]) || none != nil ||
			(*schemas)[0] != (*schemas)[1] {
			t.Errorf("%s: the header changes the bytes or the schema: %q, %q, %v", setting, same, data, err)
		}
		ignoring, _ := plain.Decode("t", new(slices.Clone(headers)), data)

		got, err := c.Decode("t", &headers, data)
		if err != nil || got.Text() != sent.Text() || got.Schema.Check(got.Value) != nil || len(headers) != 1 {
			t.Fatalf("%s: %s with the headers %q, %v; want %s", setting, got.Text(), headers, err, sent.Text())
		}
		var types []string
		for i, f := range got.Schema.Fields()[1].Schema.Fields() {
			s := f.Schema
			if without := ignoring.Schema.Fields()[1].Schema.Fields()[i].Schema; s.Type() != connect.TypeMap && WithoutSupplement(s) != without {
				t.Errorf("%s: without its type, %s is not %s", setting, s, without)
			}
			if s.Values() != nil {
				s = s.Values()
			}
			if name := s.LogicalType(); name != "" && (s.Name() == name) == (setting == "field.headers.schema.names") {
				types = append(types, strings.TrimPrefix(name, "io.debezium.time."))
			}
		}
		if want := "Date Date MicroTimestamp Date MicroTimestamp"; strings.Join(types, " ") != want {
			t.Errorf("%s: the types are %v; want %s", setting, types, want)
		}
	}
}

func TestAHeaderOfAKeyHasNoNulls(t *testing.T) {
	url, _ := fakeRegistry(t)
	c, _ := converterWith(t, Protobuf, connect.ForKey, "schema.registry.url", url)
	var headers []connect.RawHeader
	if _, err := c.Encode(nil, "t", &headers, changeEvent()); err != nil || len(headers) != 1 || headers[0].Key != supplement.KeyHeader ||
		!strings.HasSuffix(string(headers[0].Value), ";1-2(2-3:Date,4:MicroTimestamp,6:Date,8(2:MicroTimestamp));;") {
		t.Errorf("%q, %v", headers, err)
	}
	headers = nil
	if _, err := c.Encode(nil, "t", &headers, connect.Struct(orderWithState)); err != nil || headers != nil {
		t.Errorf("%q, %v", headers, err)
	}
}

func TestANullInAnArrayOrAMapDoesNotStopAProtobufSource(t *testing.T) {
	url, _ := fakeRegistry(t)
	through := func(s *connect.Schema, v connect.Value) (sent, got string, losses []string) {
		c, causes := converterWith(t, Protobuf, connect.ForValue, "schema.registry.url", url)
		d, headers := connect.Struct(connect.StructOf("Row", connect.Field{Name: "v", Schema: s}), v), new([]connect.RawHeader)
		data, err := c.Encode(nil, "t", headers, d)
		if err != nil {
			t.Fatal(s, err)
		}
		back, err := c.Decode("t", headers, data)
		if err != nil {
			t.Fatal(s, err)
		}
		return d.Text(), back.Text(), *causes
	}
	for _, item := range []connect.Datum{
		connect.Int32(0), connect.Float64(1.5), connect.String(""), connect.Bool(true), connect.Struct(orderWithState),
		{Schema: connect.Float32Schema, Value: connect.Float32Value(1)}, {Schema: connect.DateSchema, Value: connect.Int32Value(1)},
		{Schema: connect.TimestampSchema, Value: connect.Int64Value(1)}, {Schema: connect.Decimal(2), Value: connect.DecimalValue(big.NewInt(5))},
	} {
		sent, got, losses := through(connect.ArrayOf(item.Schema.Optional()), connect.ArrayValue(connect.Value{}, item.Value, connect.Value{}))
		if got != sent || !slices.Equal(losses, []string{"null item"}) {
			t.Errorf("%s arrives as %s, with the findings %v", sent, got, losses)
		}
	}
	withNull := connect.MapValue(connect.Entry{Key: connect.StringValue("k")})
	if _, _, losses := through(connect.MapOf(connect.StringSchema, optionalString), withNull); !slices.Equal(losses, []string{"null as zero"}) {
		t.Errorf("a null in a map has the findings %v", losses)
	}
}

func TestStringConverterReplacesNothingSilently(t *testing.T) {
	const refused = "fatal"
	for _, c := range []struct {
		use            connect.Use
		setting        string
		logs           bool
		want, findings string
	}{
		{connect.ForValue, "auto", false, refused, ""}, {connect.ForKey, "auto", false, "a\xff", ""}, {connect.ForHeader, "auto", false, "a\xff", ""},
		{connect.ForKey, "fail", false, refused, ""}, {connect.ForValue, "fail", true, refused, ""},
		{connect.ForValue, "replace", false, "a\uFFFD", replacedText}, {connect.ForValue, "auto", true, "a\uFFFD", replacedText},
	} {
		converter, causes := converterWith(t, String, c.use, "converter.encoding.errors", c.setting)
		if c.logs {
			converter.(*stringConverter).ReadLogs()
		}
		d, err := converter.Decode("t", nil, []byte("a\xff"))
		got := d.Str()
		if errors.Is(err, connect.ErrFatal) {
			got = refused
		}
		if got != c.want || strings.Join(*causes, "") != c.findings {
			t.Errorf("%+v: %q with the findings %v", c, got, *causes)
		}
	}
	latin, causes := converterWith(t, String, connect.ForValue, "converter.encoding", "ISO-8859-1")
	if data, _ := latin.Encode(nil, "t", nil, connect.String("é€")); string(data) != "\xe9?" || len(*causes) != 1 {
		t.Errorf("%q with the findings %v", data, *causes)
	}
}

func BenchmarkProtobufHeader(b *testing.B) {
	url, _ := fakeRegistry(b)
	for _, enable := range []string{"false", "true"} {
		c, _ := converterWith(b, Protobuf, connect.ForValue, "schema.registry.url", url, "field.headers.enable", enable)
		b.Run(enable, func(b *testing.B) {
			d, data, headers := changeEvent(), []byte(nil), []connect.RawHeader(nil)
			for b.Loop() {
				data, _ = c.Encode(data[:0], "t", &headers, d)
				if _, err := c.Decode("t", &headers, data); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
