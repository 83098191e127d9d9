package transform

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/envelope"
	"github.com/millrace-io/millrace/internal/connect/javadate"
)

const dayMs = 24 * 60 * 60 * 1000

// logical reports whether the values of a schema are dates, times or timestamps.
func logical(s *connect.Schema) bool {
	return s.Name() == connect.DateSchema.Name() || s.Name() == connect.TimeSchema.Name() || s.Name() == connect.TimestampSchema.Name()
}

// millis returns a date, a time or a timestamp in milliseconds since 1970.
func millis(s *connect.Schema, v connect.Value) int64 {
	if s.Name() == connect.DateSchema.Name() {
		return v.Int() * dayMs
	}
	return v.Int()
}

// timeText returns the shortest text that holds a time, as Kafka does.
func timeText(ms int64) string {
	layout := "2006-01-02T15:04:05.000Z"
	if ms < dayMs {
		layout = "15:04:05.000Z"
	} else if ms%dayMs == 0 {
		layout = "2006-01-02"
	}
	return time.UnixMilli(ms).UTC().Format(layout)
}

var (
	timeField = connect.Optional("field", "", "The field to convert. The default is the whole key or value.",
		connect.Importance("HIGH"), connect.Trimmed())
	timeTarget = connect.Required[string]("target.type", "The type to convert to: Timestamp, Date, Time, unix or string.",
		connect.OneOf("string", "unix", "Date", "Time", "Timestamp"))
	timeFormat    = connect.Optional("format", "", "The SimpleDateFormat pattern with which strings are parsed and written.")
	timePrecision = connect.Optional("unix.precision", "milliseconds", "The unit of Unix times: nanoseconds, microseconds, "+
		"milliseconds or seconds. Fractions of a millisecond are lost.",
		connect.OneOf("nanoseconds", "microseconds", "milliseconds", "seconds"), connect.Importance("LOW"))
	timestampConverter = sided("TimestampConverter", "Converts a timestamp to a string, a Unix time, a date, a time of day or a timestamp.",
		connect.ConfigDef{timeField, timeTarget, timeFormat, timePrecision, replaceNull}, newTimestamp)
)

// timestamps converts times from one form to another.
type timestamps struct {
	target    string
	format    *javadate.Simple // nil: none is set
	precision string
}

func newTimestamp(c connect.Config) (change, error) {
	t := &timestamps{target: timeTarget.Get(c), precision: timePrecision.Get(c)}
	name, pattern, replace := timeField.Get(c), timeFormat.Get(c), replaceNull.Get(c)
	if strings.TrimSpace(pattern) != "" {
		var err error
		if t.format, err = javadate.NewSimple(pattern); err != nil {
			return nil, fmt.Errorf("TimestampConverter requires a SimpleDateFormat-compatible pattern for string timestamps: %s: %w", pattern, err)
		}
	} else if t.target == "string" {
		return nil, errors.New("TimestampConverter requires format option to be specified when using string timestamps")
	}
	to := map[string]*connect.Schema{"string": connect.StringSchema, "unix": connect.Int64Schema, "Date": connect.DateSchema, "Time": connect.TimeSchema, "Timestamp": connect.TimestampSchema}[t.target]
	target := func(s *connect.Schema) *connect.Schema {
		if s.IsOptional() {
			return to.Optional()
		}
		return to
	}
	var schemas memo[*connect.Schema]
	return func(_ *connect.Record, d *connect.Datum) (err error) {
		switch {
		case d.Schema == nil && (d.IsNull() || name == ""):
			d.Value, err = t.convert(nil, d.Value)
			return err
		case d.Schema == nil:
			if err := isMap(d, "converting timestamp formats"); err != nil {
				return err
			}
			old, _ := d.Field(name)
			v, err := t.convert(nil, old)
			if err != nil {
				return err
			}
			d.Value = connect.MapValue(put(slices.Clone(d.Entries()), name, v)...)
			return nil
		case name == "":
			v, err := t.convert(d.Schema, d.Value)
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
				if f.Name == name {
					if values[i], err = t.convert(f.Schema, values[i]); err != nil {
						return v, err
					}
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

var unixNanos = map[string]int64{"seconds": 1e9, "milliseconds": 1e6, "microseconds": 1e3, "nanoseconds": 1}

func (t *timestamps) convert(s *connect.Schema, v connect.Value) (connect.Value, error) {
	isTime := s != nil && logical(s)
	if s != nil && !isTime && s.Type() != connect.TypeString && s.Type() != connect.TypeInt64 {
		return v, fmt.Errorf("Schema %s does not correspond to a known timestamp type format", s)
	}
	if v.IsNull() {
		return v, nil
	}
	var ms int64
	switch {
	case isTime:
		ms = millis(s, v)
	case v.Type() == connect.TypeInt64:
		ms = v.Int()
		if unit := unixNanos[t.precision]; unit >= 1e6 {
			ms = multiply(ms, unit/1e6)
		} else {
			ms /= 1e6 / unit
		}
	case v.Type() == connect.TypeString:
		if t.format == nil {
			return v, errors.New("a time that is a text needs the setting format")
		}
		var err error
		if ms, err = t.format.Parse(v.Str()); err != nil {
			return v, fmt.Errorf("Could not parse timestamp: value (%s) does not match pattern (%s): %w", v.Str(), t.format, err)
		}
	default:
		return v, fmt.Errorf("TimestampConverter does not support %s objects as timestamps", v.Type())
	}
	day := ms / dayMs
	if ms%dayMs < 0 {
		day--
	}
	switch t.target {
	case "string":
		return connect.StringValue(t.format.Format(ms)), nil
	case "unix":
		if unit := unixNanos[t.precision]; unit >= 1e6 {
			return connect.Int64Value(ms / (unit / 1e6)), nil
		} else {
			return connect.Int64Value(multiply(ms, 1e6/unit)), nil
		}
	case "Date":
		if s == nil { // without a schema all times are milliseconds
			return connect.Int64Value(day * dayMs), nil
		}
		return connect.Int32Value(int32(day)), nil
	case "Time":
		if s == nil {
			return connect.Int64Value(ms - day*dayMs), nil
		}
		return connect.Int32Value(int32(ms - day*dayMs)), nil
	}
	return connect.Int64Value(ms), nil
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
