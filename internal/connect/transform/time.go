package transform

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/java/javadate"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

var (
	timeField = connect.Optional("field", "", "The field to convert. The default is the whole key or value.",
		connect.Importance("HIGH"), connect.Trimmed())
	timeTarget = connect.Required[string]("target.type", "The type to convert to: Timestamp, Date, Time, unix or string.",
		connect.OneOf("string", "unix", "Date", "Time", "Timestamp"))
	timeFormat    = connect.Optional("format", "", "The SimpleDateFormat pattern with which strings are parsed and written.")
	timePrecision = connect.Optional("unix.precision", "milliseconds", "The unit of Unix times: nanoseconds, microseconds, "+
		"milliseconds or seconds. A field whose schema states a unit is read in that unit.",
		connect.OneOf("nanoseconds", "microseconds", "milliseconds", "seconds"), connect.Importance("LOW"))
	timeCalendar = connect.Optional("date.calendar.system", "PROLEPTIC_GREGORIAN",
		"The calendar of strings for dates before October 1582: PROLEPTIC_GREGORIAN, as in PostgreSQL, or LEGACY (Julian), as in Kafka.",
		connect.AnyCase("PROLEPTIC_GREGORIAN", "LEGACY"), connect.Importance("LOW"))
	timeDigits = timeModeKey("exact keeps the digits below a millisecond, or reports their loss. connect drops them as Kafka does, also in keys. " +
		"It also has the letter S count milliseconds, as in Kafka, which reads .123456 as 123 seconds.")
	timestampConverter = lossySided("TimestampConverter",
		"Converts a timestamp to a string, a Unix time, a date, a time of day or a timestamp.",
		connect.ConfigDef{timeField, timeTarget, timeFormat, timePrecision, timeCalendar, timeDigits, replaceNull}, newTimestamp)
)

// timestamps converts times from one form to another.
type timestamps struct {
	*side
	field     string
	target    string
	format    *javadate.Simple // nil: none is set
	unit      time.Duration    // of Unix times
	unitIsSet bool
	inMillis  bool // time.precision.mode=connect
	bareNulls bool // replace.null.with.default=false is written, with which Kafka too has a null in a later key

	kafka *timestamps // the same with time.precision.mode=connect, to compare keys with; nil if the mode is set
}

func newTimestamp(c connect.Config, side *side) (change, error) {
	name, pattern, replace := timeField.Get(c), timeFormat.Get(c), replaceNull.Get(c)
	t := &timestamps{side: side, field: name, target: timeTarget.Get(c), unit: unixUnits[timePrecision.Get(c)], unitIsSet: timePrecision.IsSet(c)}
	mode := side.timeModeOf(c, timeDigits)
	t.inMillis = mode == timeModeConnect
	t.bareNulls = replaceNull.IsSet(c) && !replace
	if strings.TrimSpace(pattern) != "" {
		var err error
		if t.format, err = javadate.NewSimple(pattern); err != nil {
			return nil, fmt.Errorf("TimestampConverter requires a SimpleDateFormat-compatible pattern for string timestamps: %s: %w", pattern, err)
		}
		t.format.Proleptic = timeCalendar.Get(c) != "LEGACY"
		t.format.CountsMillis = t.inMillis
	} else if t.target == "string" {
		return nil, errors.New("TimestampConverter requires format option to be specified when using string timestamps")
	}
	if mode == timeModeUnset {
		t.kafka = t.asInKafka()
	}
	to := map[string]*connect.Schema{"string": connect.StringSchema, "unix": connect.Int64Schema, "Date": connect.DateSchema, "Time": connect.TimeSchema, "Timestamp": connect.TimestampSchema}[t.target]
	target := func(s *connect.Schema) *connect.Schema {
		if s.IsOptional() {
			return to.Optional()
		}
		return to
	}
	var schemas memo[*connect.Schema]
	return func(r *connect.Record, d *connect.Datum) (err error) {
		switch {
		case d.Schema == nil && (d.IsNull() || name == ""):
			d.Value, err = t.convert(r, nil, d.Value)
			return err
		case d.Schema == nil:
			if err := isMap(d, "converting timestamp formats"); err != nil {
				return err
			}
			old, _ := d.Field(name)
			v, err := t.convert(r, nil, old)
			if err != nil {
				return err
			}
			d.Value = connect.UniqueMapValue(put(slices.Clone(d.Entries()), name, v)...)
			return nil
		case name == "":
			v, err := t.convert(r, d.Schema, d.Value)
			if err != nil {
				return err
			}
			*d = connect.Datum{Schema: target(d.Schema), Value: v}
			return nil
		case !d.IsNull():
			if err := isStruct(d, "converting timestamp formats"); err != nil {
				return err
			}
		}
		old := d.Schema
		convert := func(s *connect.Schema, v connect.Value) (connect.Value, error) {
			if v.IsNull() {
				return v, nil
			}
			values := make([]connect.Value, len(old.Fields()))
			for i, f := range old.Fields() {
				values[i] = field(f, v.StructFields()[i], replace)
				if f.Name != name {
					continue
				}
				if values[i], err = t.convert(r, f.Schema, values[i]); err != nil {
					return v, err
				}
				if values[i].IsNull() {
					values[i] = t.null(r, connect.Datum{Schema: f.Schema, Value: values[i]})
				}
			}
			return connect.StructValue(s, values...), nil
		}
		s, err := schemas.get(old, func() (*connect.Schema, error) {
			fields := slices.Clone(old.Fields())
			for i, f := range fields {
				if f.Name == name {
					fields[i].Schema = target(f.Schema)
				}
			}
			s := envelope.Like(old, connect.StructOf("", fields...))
			if old.IsOptional() {
				s = s.Optional()
			}
			if def, has := old.Default(); has && !def.IsNull() {
				if def, err = convert(s, def); err != nil {
					return nil, err
				}
				s = s.WithDefault(def)
			}
			return s, nil
		})
		if err != nil {
			return err
		}
		v, err := convert(s, d.Value)
		if err != nil {
			return err
		}
		*d = connect.Datum{Schema: s, Value: v}
		return nil
	}, nil
}

var unixUnits = map[string]time.Duration{
	"seconds": time.Second, "milliseconds": time.Millisecond, "microseconds": time.Microsecond, "nanoseconds": time.Nanosecond,
}

// asInKafka returns a copy with time.precision.mode=connect that reports nothing.
func (t *timestamps) asInKafka() *timestamps {
	kafka := *t
	kafka.side, kafka.inMillis = &side{name: t.name}, true
	if t.format != nil {
		kafka.format = new(*t.format)
		kafka.format.CountsMillis = true
	}
	return &kafka
}

// convert is convertTime with the check of keys. A Timestamp or Time that differs only below the millisecond is left to the sink, which
// knows whether it can store those digits.
func (t *timestamps) convert(r *connect.Record, s *connect.Schema, v connect.Value) (connect.Value, error) {
	out, err := t.convertTime(r, s, v)
	if err != nil || t.kafka == nil || !t.makesKey(t.field) {
		return out, err
	}
	if earlier, err := t.kafka.convertTime(r, s, v); err == nil && (earlier.Int() != out.Int() || earlier.Str() != out.Str()) {
		return out, t.changedKey(r, t.field)
	}
	return out, nil
}

func (t *timestamps) convertTime(r *connect.Record, s *connect.Schema, v connect.Value) (connect.Value, error) {
	from := logical.Of(s)
	if s != nil && !from.IsTemporal() && s.Type() != connect.TypeString && s.Type() != connect.TypeInt64 {
		return v, fmt.Errorf("Schema %s does not correspond to a known timestamp type format", s)
	}
	switch _, unsigned := v.Unsigned(); {
	case v.IsNull():
		return v, nil
	case unsigned:
		return v, connect.Fatal(fmt.Errorf("%s is a uint64 of 2^63 or more, which is no time", t.subject(t.field)))
	case t.target == "unix" && v.Type() == connect.TypeInt64 && !from.IsKafka(): // unix.precision is the unit of both, so the number stays
		return v, t.checkUnit(r, from)
	}
	if sign := infinity(from, v); sign != 0 && t.target != "Time" {
		return t.infinite(sign), nil
	}
	at, err := t.read(connect.Datum{Schema: s, Value: v})
	if err != nil {
		return v, err
	}
	if outside := at.Unix() < 0 || at.Unix() >= 24*60*60; outside && from.Kind == logical.Time && !from.Zoned && t.target == "Time" {
		// Verdict: setting target.type unix.precision: The user has chosen the type, the unit or the pattern of the result.
		t.Lose(r.Topic, "time wrapped by "+t.name, "have times that are negative or 24 hours or more in "+t.subject(t.field)+", from which "+
			t.name+" has dropped whole days. Remove the transform for that field.")
	}
	if rest := time.Duration(at.Nanosecond()) % time.Millisecond; t.inMillis && rest != 0 {
		if at.Unix() < 0 && v.Type() == connect.TypeInt64 && !from.IsKafka() { // Java's division rounds towards zero
			rest -= time.Millisecond
		}
		at = at.Add(-rest)
	}
	return t.write(r, at, s != nil)
}

// null converts a null. The new schema has no default, as in Kafka, so the null keeps the converted one in case the field becomes a key.
// The record does not have that value, so its conversion neither fails the record nor reports a loss.
func (t *timestamps) null(r *connect.Record, d connect.Datum) connect.Value {
	def := d.OrDefault()
	if def.IsNull() || t.bareNulls {
		return connect.Value{}
	}
	quiet := *t
	quiet.side = &side{name: t.name}
	def, err := quiet.convert(r, d.Schema, def)
	if err != nil {
		return connect.Value{}
	}
	return connect.NullWithDefault(def)
}

// checkUnit refuses a unix.precision that contradicts the schema of a number that stays as it is.
func (t *timestamps) checkUnit(r *connect.Record, from *logical.Type) error {
	if !t.unitIsSet || !from.IsTemporal() || from.Unit == t.unit {
		return nil
	}
	problem := fmt.Sprintf("the type %s in %s, whose unit target.type=unix does not change to that of unix.precision. "+
		"Convert it with target.type=Timestamp first, or remove unix.precision to keep the number", from.Name, t.subject(t.field))
	if inSink(r) {
		return connect.Fatal(errors.New("the record has " + problem))
	}
	// Verdict: setting target.type unix.precision: The user has chosen the type, the unit or the pattern of the result.
	t.Lose(r.Topic, "unit kept by "+t.name, "have "+problem+".")
	return nil
}

// infinity returns -1 or 1 for the infinite dates and timestamps of CDC, and otherwise 0.
func infinity(from *logical.Type, v connect.Value) int {
	switch {
	case from != logical.ZonedTimestamp:
		return from.Infinite(v.Int())
	case v.Str() == "infinity":
		return 1
	case v.Str() == "-infinity":
		return -1
	}
	return 0
}

// infinite returns an infinity as CDC writes it for the target's type.
func (t *timestamps) infinite(sign int) connect.Value {
	to := logical.KafkaTimestamp
	if t.target == "Date" {
		to = logical.KafkaDate
	}
	negative, n := to.Infinities()
	text := "infinity"
	if sign < 0 {
		n, text = negative, "-infinity"
	}
	switch t.target {
	case "string":
		return connect.StringValue(text)
	case "Date":
		return connect.Int32Value(int32(n))
	}
	return connect.Int64Value(n)
}

// read takes a time by its logical type. The settings describe only values without one, except that Kafka parses every string with the format.
func (t *timestamps) read(d connect.Datum) (time.Time, error) {
	if t.inMillis && t.format != nil && d.Type() == connect.TypeString {
		if at, err := t.format.Parse(d.Str()); err == nil {
			return at, nil
		}
	}
	if at, ok := d.Time(); ok {
		return at, nil
	}
	switch d.Type() {
	case connect.TypeInt64:
		if t.unit == time.Second {
			return time.UnixMilli(multiply(d.Int(), 1000)), nil
		}
		return (&logical.Type{Unit: t.unit}).Time(d.Int()), nil
	case connect.TypeString:
		if t.format == nil {
			return time.Time{}, errors.New("a time that is a text needs the setting format")
		}
		at, err := t.format.Parse(d.Str())
		if err != nil {
			return time.Time{}, fmt.Errorf("Could not parse timestamp: value (%s) does not match pattern (%s): %w", d.Str(), t.format, err)
		}
		return at, nil
	}
	return time.Time{}, fmt.Errorf("TimestampConverter does not support %s objects as timestamps", d.Type())
}

// write returns a time in the target's type. Without a schema, Date, Time and Timestamp are all milliseconds.
func (t *timestamps) write(r *connect.Record, at time.Time, hasSchema bool) (connect.Value, error) {
	const dayMs = int64(logical.Day / time.Millisecond)
	ms, rest, ok := logical.KafkaTimestamp.Count(at)
	if !ok {
		return connect.Value{}, fmt.Errorf("%s is in the year %d, which no timestamp holds", t.subject(t.field), at.Year())
	}
	clock := (ms%dayMs + dayMs) % dayMs
	v := connect.Int64Value(ms)
	switch {
	case t.target == "Date" && hasSchema:
		return connect.Int32Value(int32((ms - clock) / dayMs)), nil
	case t.target == "Date":
		return connect.Int64Value(ms - clock), nil
	case t.target == "unix" && t.unit == time.Second:
		return connect.Int64Value(ms / 1000), nil
	case t.target == "unix":
		v = connect.Int64Value(multiply(ms, int64(time.Millisecond/t.unit)))
		if finer := int64(rest / t.unit); v.Int() <= math.MaxInt64-finer {
			v, rest = connect.Int64Value(v.Int()+finer), rest%t.unit
		}
	case t.target == "string":
		v = connect.StringValue(t.format.Format(ms, rest))
		unit := t.format.Resolution()
		if unit == 0 {
			return v, nil // the pattern asks for less than milliseconds
		}
		rest %= unit
	case t.target == "Time" && hasSchema:
		v = connect.Int32Value(int32(clock))
	case t.target == "Time":
		v = connect.Int64Value(clock)
	}
	switch {
	case rest == 0:
		return v, nil
	case (t.target == "Time" || t.target == "Timestamp") && hasSchema && inSink(r): // a source's converter would drop the rest
		return v.WithSubMillis(rest), nil
	}
	remedy := "Remove the transform, use target.type=unix with a finer unix.precision, " +
		"or set time.precision.mode=connect on the transform to accept that."
	if t.format != nil && t.format.Resolution() != 0 {
		remedy += " That setting reads and writes wrong times unless the fractions of the strings have three digits."
	}
	return v, t.truncateTime(r, t.field, remedy)
}

// multiply stays at the end of the range, as Java's TimeUnit does.
func multiply(a, b int64) int64 {
	switch {
	case a > math.MaxInt64/b:
		return math.MaxInt64
	case a < math.MinInt64/b:
		return math.MinInt64
	}
	return a * b
}
