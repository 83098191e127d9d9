package connect

import (
	"math"
	"math/big"
	"slices"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/internal/schema/logical"
)

// Kafka Connect has fewer types than the formats that it reads: it has no microseconds, and no number with more digits than a float64. A
// schema or a value keeps the rest in addition to its plain form, so that schemas and bytes stay those of Kafka, and a sink can still be exact.

// WithLogicalType returns the schema with a logical type that its name does not state, such as Avro's "timestamp-micros" for an int64.
// The type appears neither in [Schema.JSON] nor in a registered schema. The name "" removes it.
func (s *Schema) WithLogicalType(name string) *Schema {
	return s.with(func(c *schemaContent) { c.logicalType = name })
}

// LogicalType returns the name of the logical type of the values: the one from [Schema.WithLogicalType], or else [Schema.Name]. It returns
// "" if that is no logical type of Kafka, Debezium or Avro, if it does not fit [Schema.Type], or if s is nil.
func (s *Schema) LogicalType() string { return s.logicalRow().Name }

func (s *Schema) logicalRow() *logical.Type {
	if s == nil {
		return logical.Plain
	}
	return s.logical
}

func logicalTypeOf(c *schemaContent) *logical.Type {
	for _, name := range [...]string{c.logicalType, c.name} {
		if t := logical.ByName(name); string(t.Carrier) == c.kind.String() {
			return t
		}
	}
	return logical.Plain
}

// Time returns a date, a time or a timestamp of any logical type with all its digits, and false for other values and for null. A value
// without a zone is returned as if it were in UTC, and a time of day falls on 1970-01-01.
func (d Datum) Time() (time.Time, bool) {
	t := d.Schema.logicalRow()
	switch {
	case !t.IsTemporal() || d.Type() != d.Schema.Type():
		return time.Time{}, false
	case t.Carrier == logical.String:
		return t.Parse(d.Str())
	}
	return t.Time(d.Int()).Add(d.SubMillis()), true
}

// Decimal returns a [Decimal], or a VariableScaleDecimal of Debezium, and false for other values and for null.
func (d Datum) Decimal() (unscaled *big.Int, scale int, ok bool) {
	switch d.Schema.logicalRow() {
	case logical.KafkaDecimal:
		if d.Type() == TypeBytes {
			return d.Unscaled(), d.Schema.Scale(), true
		}
	case logical.VariableScaleDecimal:
		scale, _ := d.Field("scale")
		if value, _ := d.Field("value"); value.Type() == TypeBytes && scale.Type() == TypeInt32 {
			return value.Unscaled(), int(scale.Int()), true
		}
	}
	return nil, 0, false
}

type (
	// fineTime is the type of a count of milliseconds, and the nanoseconds that follow it.
	fineTime struct {
		kind  Type
		nanos int32
	}
	// longNumber is the text of a JSON number that its float64 does not reproduce.
	longNumber string
	// unsigned says that the highest bit of an int64 is no sign.
	unsigned struct{}
)

// Uint64Value returns an int64. From 2^63 on it keeps its digits, which [Value.Unsigned] returns, and which its JSON and its text have.
// [Value.Int] then returns the negative number with the same bits.
func Uint64Value(n uint64) Value {
	if n <= math.MaxInt64 {
		return Int64Value(int64(n))
	}
	return Value{num: n, any: unsigned{}}
}

// Unsigned returns a number from 2^63 on that [Uint64Value] has made, and false for any other value. A worker passes such a value only to
// the built-in transforms and sinks that handle it.
func (v Value) Unsigned() (uint64, bool) {
	if _, is := v.any.(unsigned); is {
		return v.num, true
	}
	return 0, false
}

// WithSubMillis returns a value of [TimeSchema] or [TimestampSchema] that is later by rest, which must be from 0 to less than a
// millisecond. [Value.Int] and the JSON of the value remain its milliseconds.
func (v Value) WithSubMillis(rest time.Duration) Value {
	kind := v.Type()
	if kind != TypeInt32 && kind != TypeInt64 || rest < 0 || rest >= time.Millisecond {
		panic("connect: WithSubMillis(" + rest.String() + ") of a value of type " + kind.String())
	}
	if rest == 0 {
		return v.plain()
	}
	return Value{num: v.plain().num, any: fineTime{kind, int32(rest)}}
}

// SubMillis returns what a time has beyond its milliseconds, and 0 for any other value. A sink that cannot store it reports a loss.
func (v Value) SubMillis() time.Duration {
	fine, _ := v.any.(fineTime)
	return time.Duration(fine.nanos)
}

// NumberValue returns the float64 of a valid JSON number. If that would print as another number, the value keeps the text, which
// [Value.ExactNumber] returns and [Value.AppendJSON] writes.
func NumberValue(text []byte) Value {
	f, _ := strconv.ParseFloat(string(text), 64) // beyond the range it is infinite, as in Java
	if logical.FloatReproduces(text, f, 64) {
		return Float64Value(f)
	}
	return Value{num: math.Float64bits(f), any: longNumber(text)}
}

// ExactNumber returns the JSON text of a float64 that [Value.Float] rounds, and false for any other value.
func (v Value) ExactNumber() (string, bool) {
	if e, ok := v.any.(*encodedData); ok && e.kind == TypeFloat64 {
		v = e.decoded()
	}
	text, ok := v.any.(longNumber)
	return string(text), ok
}

// Rounded returns the value as Kafka Connect has it, without [Value.SubMillis] and [Value.ExactNumber] at any depth. The text of
// [Value.Encoded] stays.
func (v Value) Rounded() Value {
	if e, ok := v.any.(*encodedData); ok {
		return EncodedValue(e.kind, e.text, func([]byte) Value { return e.decoded().Rounded() })
	}
	if _, is := v.Unsigned(); is {
		return v
	}
	switch v = v.plain(); v.Type() {
	case TypeArray:
		return ArrayValue(allRounded(v.Items())...)
	case TypeStruct:
		return StructValue(v.StructSchema(), allRounded(v.StructFields())...)
	case TypeMap:
		entries := slices.Clone(v.Entries())
		for i, e := range entries {
			entries[i] = Entry{e.Key.Rounded(), e.Value.Rounded()}
		}
		return MapValue(entries...)
	}
	return v
}

func allRounded(values []Value) []Value {
	out := make([]Value, len(values))
	for i, v := range values {
		out[i] = v.Rounded()
	}
	return out
}
