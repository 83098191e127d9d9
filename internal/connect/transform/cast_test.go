package transform

import (
	"math"
	"math/big"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/internal/values/supplement"
)

func TestCastRefusesANumberOutOfRange(t *testing.T) {
	const refused = ""
	number := func(text string) connect.Datum { return connect.Datum{Value: connect.NumberValue([]byte(text))} }
	decimal := func(unscaled int64, scale int) connect.Datum {
		return connect.Datum{Schema: connect.Decimal(scale), Value: connect.DecimalValue(big.NewInt(unscaled))}
	}
	for _, c := range []struct {
		in       connect.Datum
		to, want string
	}{
		{connect.Int32(127), "int8", "127"}, {connect.Int32(-128), "int8", "-128"},
		{connect.Int32(128), "int8", refused}, {connect.Int32(-129), "int8", refused},
		{connect.Int32(32768), "int16", refused}, {connect.Int64(1 << 31), "int32", refused},
		{connect.Float64(-128.9), "int8", "-128"}, {connect.Float64(300), "int8", refused},
		{connect.Float64(-1 << 63), "int64", "-9223372036854775808"}, {connect.Float64(1 << 63), "int64", refused},
		{connect.Float64(math.NaN()), "int32", refused}, {connect.Float64(math.NaN()), "boolean", refused},
		{connect.Float64(math.NaN()), "float32", "NaN"}, {connect.Float64(math.Inf(1)), "int64", refused},
		{connect.Float64(math.Inf(-1)), "float32", "-Infinity"}, {connect.Float64(1e39), "float32", refused},
		{connect.Float64(0.123456789012), "float32", "0.12345679"},
		{number("9223372036854775807.5"), "int64", "9223372036854775807"}, {number("-9223372036854775809.5"), "int64", refused},
		{number("1e999999999"), "int32", refused}, {number("1e400"), "float32", refused},
		{decimal(-12799, 2), "int8", "-127"}, {decimal(3, -2), "int16", "300"}, {decimal(3, -2), "int8", refused},
		{decimal(1, -19), "int64", refused}, {decimal(1, -64), "boolean", "true"}, {decimal(1, -400), "float64", refused},
		{decimal(1, 1<<30), "int8", "0"},
		{connect.String("1e39"), "float32", refused}, {connect.String("1e400"), "float64", refused},
		{connect.String("Infinity"), "float32", "Infinity"},
		{connect.Datum{Schema: connect.Int32Schema.WithDefault(connect.Int32Value(300)), Value: connect.Int32Value(1)}, "int8", "1"},
	} {
		out, problems := through(t, "Cast$Value", "spec=v:"+c.to, c.in, true)
		if c.want == refused && problems != "fatal" || c.want != refused && (problems != "" || out.Value.String() != c.want) {
			t.Errorf("%s as %s is %s, with %q; want %q", c.in.Value, c.to, out.Value, problems, c.want)
		}
	}
}

func TestASourceContinuesAfterANumberOutOfRange(t *testing.T) {
	row := connect.Struct(connect.StructOf("", named("a", connect.Int32Schema), named("b", connect.Int32Schema.Optional())),
		connect.Int32Value(300), connect.Int32Value(300))
	for _, c := range []struct {
		name, spec string
		in         connect.Datum
		want       string // nothing: the record is withheld
	}{
		{"Cast$Value", "a:int8,b:int8", row, `{"a":0,"b":null} earlier,a,b`},
		{"Cast$Value", "a:int8", connect.Free(map[string]any{"a": 300}), `{"a":null} earlier,a`},
		{"Cast$Value", "int8", connect.Int32(300), ""},
		{"Cast$Key", "a:int8", row, ""},
	} {
		f, err := open(t, c.name, "spec="+c.spec)
		if err != nil {
			t.Fatal(err)
		}
		findings, got := 0, ""
		f.(connect.Lossy).OnLoss(func(connect.Loss) { findings++ })
		r := connect.Record{Topic: "t", Key: c.in, Value: c.in, Headers: []connect.Header{{Key: envelope.LostHeader, Value: connect.String("earlier")}}}
		keep, err := f.Apply(&r)
		if keep {
			got = string(r.Value.AppendJSON(nil)) + " " + r.Headers[0].Value.Str()
		}
		if err != nil || got != c.want || findings != 1 {
			t.Errorf("%s with %s gives %q and %d findings: %v", c.name, c.spec, got, findings, err)
		}
	}
}

func TestMaskFieldRefusesAReplacementThatDoesNotFit(t *testing.T) {
	small := connect.Datum{Schema: connect.Int8Schema, Value: connect.Int8Value(1)}
	single := connect.Datum{Schema: connect.Float32Schema, Value: connect.Float32Value(1)}
	for _, c := range []struct {
		in          connect.Datum
		replacement string
		fits        bool
	}{
		{small, "-128", true}, {small, "1e2", true}, {small, "128", false}, {small, "1.5", false}, {connect.Int64(1), "18446744073709551617", false},
		{single, "0.1", true}, {single, "1e39", false}, {connect.Float64(1), "1e400", false},
	} {
		_, ofSink := through(t, "MaskField$Value", "fields=v; replacement="+c.replacement, c.in, true)
		out, ofSource := through(t, "MaskField$Value", "fields=v; replacement="+c.replacement, c.in, false)
		if (ofSink == "fatal") == c.fits || (ofSource == "") != c.fits || ofSource == "fatal" || out.Value.Float() == 1 && c.fits {
			t.Errorf("%s for a %s gives %q in a sink, and %s with %q in a source", c.replacement, c.in.Type(), ofSink, out.Value, ofSource)
		}
	}
}

func TestAMaskedStringLosesOnlyATypeFromAHeader(t *testing.T) {
	name := logical.ZonedTimestamp.Name
	for schema, want := range map[*connect.Schema]*logical.Type{
		connect.StringSchema.WithLogicalType(name).WithParam(supplement.TypeParam, name): logical.Plain,
		connect.StringSchema.Named(name): logical.ZonedTimestamp,
	} {
		in := connect.Datum{Schema: schema, Value: connect.StringValue("2026-06-15T10:00:00Z")}
		out, problems := through(t, "MaskField$Value", "fields=v", in, true)
		if got := logical.Of(out.Schema); got != want || out.Str() != "" || problems != "" {
			t.Errorf("the field is %s of the type %q, want %q: %s", out.Value, got.Name, want.Name, problems)
		}
	}
}
