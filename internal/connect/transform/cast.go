package transform

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/digits"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

var (
	castSpec = connect.Required[[]string]("spec", "The casts, as FIELD:TYPE pairs, or one TYPE for the whole key or value. A type is "+
		"string, boolean, float64, float32, int64, int32, int16 or int8. Bytes can only become a string.",
		connect.Check(func(all []string) error { _, err := parseCasts(all); return err }))
	castDigits = timeModeKey("exact keeps the digits of a time below a millisecond, or reports their loss. connect drops them as Kafka does.")
	cast       = lossySided("Cast", "Casts fields, or the whole key or value, to another type.",
		connect.ConfigDef{castSpec, castDigits, replaceNull}, newCast)
)

// casting is a field with its new type; field is "" and whole true for the key or value itself.
type casting struct {
	field string
	whole bool
	to    *connect.Schema
}

var castTypes = map[string]*connect.Schema{
	"int8": connect.Int8Schema, "int16": connect.Int16Schema, "int32": connect.Int32Schema, "int64": connect.Int64Schema,
	"float32": connect.Float32Schema, "float64": connect.Float64Schema, "boolean": connect.BoolSchema, "string": connect.StringSchema,
}

func parseCasts(all []string) ([]casting, error) {
	if len(all) == 0 {
		return nil, errors.New("Must specify at least one field to cast.")
	}
	var out []casting
	for _, text := range all {
		name, kind, named := strings.Cut(text, ":")
		if !named {
			name, kind = "", text
		}
		kind = strings.TrimSpace(kind)
		to := castTypes[strings.ToLower(kind)]
		if to == nil {
			return nil, fmt.Errorf("Invalid type found in casting spec: %s", kind)
		}
		if !named && len(all) > 1 {
			return nil, errors.New("Cast transformations that specify a type to cast the entire value to may only specify a single cast in their spec")
		}
		out = append(out, casting{strings.TrimSpace(name), !named, to})
	}
	return out, nil
}

func newCast(c connect.Config, side *side) (change, error) {
	casts, err := parseCasts(castSpec.Get(c))
	if err != nil {
		return nil, err
	}
	replace, caster := replaceNull.Get(c), caster{side, side.timeModeOf(c, castDigits)}
	of := func(name string) *connect.Schema { // the last one counts
		for _, cast := range slices.Backward(casts) {
			if cast.field == name {
				return cast.to
			}
		}
		return nil
	}
	var schemas memo[*connect.Schema]
	return func(r *connect.Record, d *connect.Datum) error {
		if d.IsNull() {
			return nil
		}
		if d.Schema == nil {
			if casts[0].whole {
				v, err := caster.cast(r, "", *d, casts[0].to.Type())
				d.Value = v
				return err
			}
			if err := isMap(d, "cast types"); err != nil {
				return err
			}
			entries := slices.Clone(d.Entries())
			for _, cast := range casts {
				old, _ := d.Field(cast.field)
				v, err := caster.cast(r, cast.field, connect.Datum{Value: old}, of(cast.field).Type())
				if err != nil {
					return fmt.Errorf("field %s: %w", cast.field, err)
				}
				entries = put(entries, cast.field, v)
			}
			d.Value = connect.UniqueMapValue(entries...)
			return nil
		}
		s, err := schemas.get(d.Schema, func() (*connect.Schema, error) {
			if casts[0].whole {
				to, err := castSchema(d.Schema, casts[0].to)
				return envelope.Like(d.Schema, to), err
			}
			if err := isStruct(d, "cast types"); err != nil {
				return nil, err
			}
			fields := slices.Clone(d.Schema.Fields())
			for i, f := range fields {
				if to := of(f.Name); to != nil {
					if fields[i].Schema, err = castSchema(f.Schema, to); err != nil {
						return nil, fmt.Errorf("the default of field %s: %w", f.Name, err)
					}
				}
			}
			to, err := structOf(fields)
			if err != nil {
				return nil, err
			}
			to = envelope.Like(d.Schema, to)
			if d.Schema.IsOptional() {
				to = to.Optional()
			}
			return to, nil
		})
		if err != nil {
			return err
		}
		if casts[0].whole {
			v, err := caster.cast(r, "", *d, casts[0].to.Type())
			if err != nil {
				return err
			}
			*d = connect.Datum{Schema: s, Value: v}
			return nil
		}
		values := make([]connect.Value, len(s.Fields()))
		for i, f := range d.Schema.Fields() {
			values[i] = field(f, d.StructFields()[i], replace)
			if to := of(f.Name); to != nil {
				if values[i], err = caster.cast(r, f.Name, connect.Datum{Schema: f.Schema, Value: values[i]}, to.Type()); err != nil {
					return fmt.Errorf("field %s: %w", f.Name, err)
				}
			}
		}
		*d = connect.Struct(s, values...)
		return nil
	}, nil
}

// caster casts the fields of one side of records.
type caster struct {
	*side
	mode timeMode
}

// cast is castValue for a field of a record. It reports the digits that a time loses, and handles a number that does not fit.
func (s caster) cast(r *connect.Record, field string, d connect.Datum, to connect.Type) (connect.Value, error) {
	if d.IsNull() { // it may remember a default for a later key, which gets the new type too
		def, err := castValue(d.Schema, d.OrDefault(), to)
		if err != nil {
			return connect.Value{}, nil
		}
		return connect.NullWithDefault(def), nil
	}
	var err error
	switch {
	case d.SubMillis() == 0:
	case s.mode == timeModeConnect:
		d.Value = d.WithSubMillis(0)
	case to != connect.TypeString:
		err = s.truncateTime(r, field, "Cast it to a string, which has all digits, or set time.precision.mode=connect on the transform to accept that.")
	case s.mode == timeModeUnset && s.makesKey(field):
		err = s.changedKey(r, field)
	}
	if err != nil {
		return d.Value, err
	}
	if _, long := d.ExactNumber(); long && s.isKey && !digits.Rounds(d.Value) { // its shortest text is the same key
		d.Value = connect.Float64Value(d.Float())
	}
	v, err := castValue(d.Schema, d.Value, to)
	if errors.Is(err, errRange) {
		return s.beyondRange(r, field, d.Schema, to)
	}
	return v, err
}

// exactValue reads a JSON number. It reports false for one whose digits or exponent would take long to compute.
func exactValue(text string) (*big.Rat, bool) {
	const maxLength, maxExponentLength = 1000, len("+308")
	if _, exponent, _ := strings.Cut(strings.ToLower(text), "e"); len(text) > maxLength || len(exponent) > maxExponentLength {
		return nil, false
	}
	return new(big.Rat).SetString(text)
}

// wholePart drops the fraction of a float, which may have kept its JSON text. It reports false if the rest is no int64.
func wholePart(v connect.Value) (int64, bool) {
	if text, long := v.ExactNumber(); long {
		if number, ok := exactValue(text); ok {
			n := new(big.Int).Quo(number.Num(), number.Denom())
			return n.Int64(), n.IsInt64()
		}
	}
	f := v.Float()
	return int64(f), f >= math.MinInt64 && f < -math.MinInt64
}

// castSchema returns the schema of a new type, optional and with a default as the old one. A default beyond the type's range is left out.
func castSchema(from, to *connect.Schema) (*connect.Schema, error) {
	if from.IsOptional() {
		to = to.Optional()
	}
	if def, has := from.Default(); has && !def.IsNull() {
		v, err := castValue(from, def, to.Type())
		if errors.Is(err, errRange) {
			return to, nil
		} else if err != nil {
			return nil, err
		}
		to = to.WithDefault(v)
	}
	return to, nil
}

// errRange is the error of a number that Java would wrap, limit, or turn into an infinity.
var errRange = errors.New("the number is out of range")

// castValue drops a fraction and rounds to a float, as Java does.
func castValue(s *connect.Schema, v connect.Value, to connect.Type) (connect.Value, error) {
	if v.IsNull() {
		return v, nil
	}
	if to == connect.TypeString {
		text, err := castText(s, v)
		return connect.StringValue(text), err
	}
	decimal := s != nil && s.IsDecimal()
	var whole int64
	var fraction float64
	fits, infinite := true, false // whole is valid; the value itself is an infinity
	switch t := v.Type(); {
	case decimal:
		whole, fits, fraction = decimalNumber(v.Unscaled(), s.Scale())
	case t == connect.TypeFloat64 && to == t:
		return v, nil
	case t == connect.TypeFloat32, t == connect.TypeFloat64:
		_, long := v.ExactNumber()
		fraction, infinite = v.Float(), !long && math.IsInf(v.Float(), 0)
		whole, fits = wholePart(v)
	case t <= connect.TypeInt64:
		_, unsigned := v.Unsigned()
		whole, fits, fraction = v.Int(), !unsigned, v.Float()
	case t == connect.TypeBoolean:
		if v.Bool() {
			whole, fraction = 1, 1
		}
	case t == connect.TypeString:
		return castString(v.Str(), to)
	case t == connect.TypeBytes:
		return v, errors.New("Unexpected type in Cast transformation: bytes can only be cast to string")
	default:
		return v, fmt.Errorf("Cast transformation does not support casting from %s", t)
	}
	var out connect.Value
	switch to {
	case connect.TypeFloat32:
		if t := v.Type(); t <= connect.TypeInt64 && fits {
			return connect.Float32Value(float32(whole)), nil // not by way of a float64, which would round twice
		}
		out = connect.Float32Value(float32(fraction))
		fits = infinite || !math.IsInf(out.Float(), 0)
	case connect.TypeFloat64:
		out, fits = connect.Float64Value(fraction), infinite || !math.IsInf(fraction, 0)
	case connect.TypeBoolean:
		out, fits = connect.BoolValue(whole != 0 || !fits), !math.IsNaN(fraction)
	default:
		out = integer(whole, to)
		fits = fits && out.Int() == whole
	}
	if !fits {
		return v, errRange
	}
	return out, nil
}

func integer(n int64, to connect.Type) connect.Value {
	switch to {
	case connect.TypeInt8:
		return connect.Int8Value(int8(n))
	case connect.TypeInt16:
		return connect.Int16Value(int16(n))
	case connect.TypeInt32:
		return connect.Int32Value(int32(n))
	case connect.TypeBoolean:
		return connect.BoolValue(n != 0)
	}
	return connect.Int64Value(n)
}

// decimalNumber returns a decimal without its fraction, whether that is an int64, and the nearest float64.
func decimalNumber(unscaled *big.Int, scale int) (whole int64, fits bool, nearest float64) {
	nearest, _ = strconv.ParseFloat(connect.DecimalText(unscaled, scale), 64)
	if size := math.Abs(nearest); size < 1 || size > 1e19 { // a schema may name any scale, whose power of ten would take long
		return 0, size < 1, nearest
	}
	n := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(scale, -scale))), nil)
	if scale > 0 {
		n.Quo(unscaled, n)
	} else {
		n.Mul(unscaled, n)
	}
	return n.Int64(), n.IsInt64(), nearest
}

func castText(s *connect.Schema, v connect.Value) (string, error) {
	switch t := v.Type(); {
	case s != nil && s.IsDecimal():
		return connect.DecimalText(v.Unscaled(), s.Scale()), nil
	case logical.Of(s).IsKafka():
		text, _ := convert.AppendTime(nil, connect.Datum{Schema: s, Value: v})
		return string(text), nil
	case t == connect.TypeBytes:
		return base64.StdEncoding.EncodeToString(v.Bytes()), nil
	case t == connect.TypeArray, t == connect.TypeMap, t == connect.TypeStruct:
		return "", fmt.Errorf("Cast transformation does not support casting from %s", t)
	}
	return string(v.AppendExactString(nil)), nil
}

func castString(text string, to connect.Type) (connect.Value, error) {
	bits := map[connect.Type]int{connect.TypeInt8: 8, connect.TypeInt16: 16, connect.TypeInt32: 32, connect.TypeInt64: 64}[to]
	if bits > 0 {
		n, err := strconv.ParseInt(text, 10, bits)
		if err != nil {
			return connect.Value{}, outOfRange(text)
		}
		return integer(n, to), nil
	}
	switch to {
	case connect.TypeBoolean:
		return connect.BoolValue(strings.EqualFold(text, "true")), nil
	case connect.TypeFloat32:
		f, err := javaFloat(text, 32)
		return connect.Float32Value(float32(f)), err
	}
	f, err := javaFloat(text, 64)
	return connect.Float64Value(f), err
}

func outOfRange(text string) error {
	return fmt.Errorf("Value (%s) was out of range for requested data type", text)
}

// javaFloat reads what Java's parseDouble reads: blanks around it, and a letter for the type behind it.
func javaFloat(text string, bits int) (float64, error) {
	trimmed := strings.TrimFunc(text, func(r rune) bool { return r <= ' ' })
	word := strings.TrimLeft(trimmed, "+-")
	switch {
	case word == "NaN" && len(trimmed)-len(word) <= 1:
		return math.NaN(), nil
	case word == "Infinity" && len(trimmed)-len(word) <= 1:
		if trimmed[0] == '-' {
			return math.Inf(-1), nil
		}
		return math.Inf(1), nil
	case strings.ContainsAny(trimmed, "_iInN"):
		return 0, outOfRange(text)
	}
	number := trimmed
	if n := len(number); n > 0 && strings.ContainsRune("fFdD", rune(number[n-1])) {
		if hex := strings.ContainsAny(number, "xX"); !hex || strings.ContainsAny(number, "pP") {
			number = number[:n-1]
		}
	}
	f, err := strconv.ParseFloat(number, bits)
	if errors.Is(err, strconv.ErrRange) {
		return 0, errRange
	} else if err != nil {
		return 0, outOfRange(text)
	}
	return f, nil
}
