package transform

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

var (
	maskFields  = connect.Required[[]string]("fields", "The fields whose values are hidden.", connect.Check(notEmptyList))
	maskReplace = connect.Optional("replacement", "", "The number or non-empty string that masked fields get.",
		connect.NullDefault(), connect.NotEmpty(), connect.Importance("LOW"))
	maskField = lossySided("MaskField",
		"Masks fields with 0, false, an empty string, or the replacement.", connect.ConfigDef{maskFields, maskReplace, replaceNull}, newMask)
)

func newMask(c connect.Config, side *side) (change, error) {
	names, replacement, custom, replace := maskFields.Get(c), maskReplace.Get(c), maskReplace.IsSet(c), replaceNull.Get(c)
	mask := func(r *connect.Record, name string, s *connect.Schema, v connect.Value) (connect.Value, error) {
		switch {
		case v.IsNull():
			return v, nil
		case custom:
			masked, err := maskWith(s, v, replacement)
			if errors.Is(err, errRange) {
				err = side.replacementMisfits(r, name, v.Type())
			}
			return masked, err
		}
		return maskEmpty(s, v)
	}
	type key struct{ fields string }
	var cacheKey any = key{fmt.Sprintf("%q", names)}
	rows := &rowHider{names: names, mask: func(r *connect.Record, name string, s *connect.Schema, v connect.Value) (connect.Value, error) {
		masked, err := mask(r, name, s, v)
		if _, is := errors.AsType[unmaskableError](err); is {
			return blank(s), nil
		}
		return masked, err
	}}
	return rows.before(marking(func(r *connect.Record, d *connect.Datum) error {
		if d.Schema == nil {
			if err := isMap(d, "mask fields"); err != nil {
				return err
			}
			entries := slices.Clone(d.Entries())
			for _, name := range names {
				old, _ := d.Field(name)
				v, err := mask(r, name, nil, old)
				if err != nil {
					return fmt.Errorf("field %s: %w", name, err)
				}
				entries = put(entries, name, v)
			}
			d.Value = connect.UniqueMapValue(entries...)
			return nil
		}
		if err := isStruct(d, "mask fields"); err != nil {
			return err
		}
		values := make([]connect.Value, len(d.Schema.Fields()))
		for i, f := range d.Schema.Fields() {
			values[i] = field(f, d.StructFields()[i], replace)
			if slices.Contains(names, f.Name) {
				var err error
				if values[i], err = mask(r, f.Name, f.Schema, values[i]); err != nil {
					return fmt.Errorf("field %s: %w", f.Name, err)
				}
			}
		}
		s := d.Schema
		d.Schema = s.Cached(cacheKey, func() any { return withPlainStrings(s, names) }).(*connect.Schema)
		d.Value = connect.StructValue(d.Schema, values...)
		return nil
	}, afterRenaming(func(name string) (string, bool) { return name, !slices.Contains(names, name) }))), nil
}

// withPlainStrings removes the logical types that ProtobufConverter's header has given to masked strings, because a masked value is no longer a
// valid time or UUID.
func withPlainStrings(s *connect.Schema, masked []string) *connect.Schema {
	fields := slices.Clone(s.Fields())
	for i, f := range fields {
		if f.Schema.Type() == connect.TypeString && slices.Contains(masked, f.Name) {
			fields[i].Schema = convert.WithoutSupplement(f.Schema)
		}
	}
	if slices.Equal(fields, s.Fields()) {
		return s
	}
	plain, _ := withFields(s, fields) // the names stay distinct
	return plain
}

// replacementMisfits fails the task of a sink. A source continues, because its database keeps the log meanwhile, and the field is hidden
// by any number.
func (s *side) replacementMisfits(r *connect.Record, field string, t connect.Type) error {
	problem := fmt.Sprintf("the type %s in %s, which cannot hold the replacement of %s", t, s.subject(field), s.name)
	if inSink(r) {
		return connect.Fatal(fmt.Errorf("the record %s has %s. Choose a replacement of that type", r.Mark, problem))
	}
	// Verdict: exception: A source must not stop at a value, and any number hides the field. A sink fails its task.
	s.Lose(r.Topic, "replacement of "+s.name, "have "+problem+", so the field has got another number. Choose a replacement of that type.")
	return nil
}

// unmaskableError is the error for a value that has no mask of its type.
type unmaskableError string

func (e unmaskableError) Error() string { return string(e) }

func unmaskable(format string, args ...any) error {
	return unmaskableError(fmt.Sprintf(format, args...))
}

func maskEmpty(s *connect.Schema, v connect.Value) (connect.Value, error) {
	switch t := v.Type(); {
	case t == connect.TypeBytes && s != nil && s.IsDecimal():
		return connect.DecimalValue(new(big.Int)), nil
	case t == connect.TypeBytes, t == connect.TypeStruct:
		return v, unmaskable("Cannot mask value of type: %s", t)
	default:
		return emptyOf(t), nil
	}
}

// emptyOf returns zero, false or the empty value of a type other than bytes and struct.
func emptyOf(t connect.Type) connect.Value {
	switch t {
	case connect.TypeFloat32:
		return connect.Float32Value(0)
	case connect.TypeFloat64:
		return connect.Float64Value(0)
	case connect.TypeString:
		return connect.StringValue("")
	case connect.TypeArray:
		return connect.ArrayValue()
	case connect.TypeMap:
		return connect.MapValue()
	default:
		return integer(0, t)
	}
}

// maskWith returns errRange together with the number that Kafka makes of a replacement which does not fit.
func maskWith(s *connect.Schema, v connect.Value, replacement string) (connect.Value, error) {
	t := v.Type()
	decimal := s != nil && s.IsDecimal()
	if t == connect.TypeString {
		return connect.StringValue(replacement), nil
	}
	if !decimal && (t > connect.TypeFloat64 || logical.Of(s).IsKafka()) {
		return v, unmaskable("Cannot mask value of type %s with custom replacement.", t)
	}
	number, ok := new(big.Rat).SetString(replacement)
	if _, exponent, _ := strings.Cut(strings.ToLower(replacement), "e"); !ok || strings.ContainsAny(replacement, "/_xXbBoOpP") || len(exponent) > 4 {
		return v, unmaskable("Unable to convert %s to number", replacement)
	}
	if decimal {
		scaled := new(big.Rat).Mul(number, new(big.Rat).SetFrac(new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(s.Scale(), 0))), nil), big.NewInt(1)))
		if !scaled.IsInt() || s.Scale() < 0 {
			return v, unmaskable("the replacement %s is no number with %d digits after the point", replacement, s.Scale())
		}
		return connect.DecimalValue(scaled.Num()), nil
	}
	fraction, _ := number.Float64()
	var fits bool
	switch t {
	case connect.TypeFloat32:
		v = connect.Float32Value(float32(fraction))
		fits = !math.IsInf(v.Float(), 0)
	case connect.TypeFloat64:
		v, fits = connect.Float64Value(fraction), !math.IsInf(fraction, 0)
	default:
		whole := new(big.Int).Quo(number.Num(), number.Denom())
		v = integer(int64(whole.And(whole, new(big.Int).SetUint64(math.MaxUint64)).Uint64()), t)
		fits = number.Cmp(new(big.Rat).SetInt64(v.Int())) == 0
	}
	if !fits {
		return v, errRange
	}
	return v, nil
}
