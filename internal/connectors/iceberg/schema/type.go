package schema

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Kind is the name of a type without its parameters. A type that has no constant here, such as variant, keeps its whole text as its kind.
type Kind string

// The kinds whose values this package knows.
const (
	Boolean       Kind = "boolean"
	Int           Kind = "int"
	Long          Kind = "long"
	Float         Kind = "float"
	Double        Kind = "double"
	Decimal       Kind = "decimal"
	Date          Kind = "date"
	Time          Kind = "time"
	Timestamp     Kind = "timestamp"
	Timestamptz   Kind = "timestamptz"
	TimestampNs   Kind = "timestamp_ns"
	TimestamptzNs Kind = "timestamptz_ns"
	String        Kind = "string"
	UUID          Kind = "uuid"
	Fixed         Kind = "fixed"
	Binary        Kind = "binary"
	Struct        Kind = "struct"
	List          Kind = "list"
	Map           Kind = "map"
)

// MaxPrecision is the greatest number of digits of a decimal.
const MaxPrecision = 38

// Type is the type of a field.
type Type struct {
	Kind             Kind
	Precision, Scale int     // of a decimal
	Length           int     // of a fixed
	Fields           []Field // the fields of a struct, the "element" of a list, or the "key" and the "value" of a map

	other jsontext.Value // the members of a nested type that this package does not know
}

// ParseType reads a primitive type whose values this package knows, such as "long" or "decimal(38, 9)".
func ParseType(text string) (Type, error) {
	t, err := parsePrimitive(strings.ToLower(strings.TrimSpace(text)))
	if err == nil && !t.IsPrimitive() {
		err = fmt.Errorf("%q is not a type; use boolean, int, long, float, double, decimal(P, S), date, time, timestamp, timestamptz, string, "+
			"uuid, fixed[L] or binary", text)
	}
	return t, err
}

func parsePrimitive(text string) (Type, error) {
	number := func(digits string) int {
		n, err := strconv.ParseUint(strings.TrimSpace(digits), 10, 31)
		if err != nil {
			return -1
		}
		return int(n)
	}
	if rest, is := strings.CutPrefix(text, "decimal"); is {
		rest, opened := strings.CutPrefix(rest, "(")
		rest, closed := strings.CutSuffix(rest, ")")
		precision, scale, _ := strings.Cut(rest, ",")
		t := Type{Kind: Decimal, Precision: number(precision), Scale: number(scale)}
		if !opened || !closed || t.Precision < 1 || t.Precision > MaxPrecision || t.Scale < 0 {
			return Type{}, fmt.Errorf("the type %q must be decimal(P, S), with a precision P of 1 to %d", text, MaxPrecision)
		}
		return t, nil
	}
	if rest, is := strings.CutPrefix(text, "fixed"); is {
		rest, opened := strings.CutPrefix(rest, "[")
		rest, closed := strings.CutSuffix(rest, "]")
		t := Type{Kind: Fixed, Length: number(rest)}
		if !opened || !closed || t.Length < 1 {
			return Type{}, fmt.Errorf("the type %q must be fixed[L], with a positive length L", text)
		}
		return t, nil
	}
	if t := (Type{Kind: Kind(text)}); text != "" && !t.IsNested() {
		return t, nil
	}
	return Type{}, fmt.Errorf("%q is not a primitive type", text)
}

// IsNested reports whether the type is a struct, a list or a map.
func (t Type) IsNested() bool { return t.Kind == Struct || t.Kind == List || t.Kind == Map }

// IsPrimitive reports whether the type is a primitive one whose values this package knows.
func (t Type) IsPrimitive() bool {
	return t.Size() > 0 || t.Kind == Decimal || t.Kind == String || t.Kind == Binary
}

// Size returns the number of bytes of each value, or 0 if that varies.
func (t Type) Size() int {
	switch t.Kind {
	case Boolean:
		return 1
	case Int, Float, Date:
		return 4
	case Long, Double, Time, Timestamp, Timestamptz, TimestampNs, TimestamptzNs:
		return 8
	case UUID:
		return 16
	case Fixed:
		return t.Length
	}
	return 0
}

// String returns a primitive type as the metadata has it, and a nested one as Spark prints it.
func (t Type) String() string {
	switch {
	case t.Kind == Decimal:
		return fmt.Sprintf("decimal(%d, %d)", t.Precision, t.Scale)
	case t.Kind == Fixed:
		return fmt.Sprintf("fixed[%d]", t.Length)
	case !t.IsNested():
		return string(t.Kind)
	}
	parts := make([]string, len(t.Fields))
	for i, f := range t.Fields {
		parts[i] = f.Type.String()
		if t.Kind == Struct {
			parts[i] = f.Name + ": " + parts[i]
		}
	}
	return string(t.Kind) + "<" + strings.Join(parts, ", ") + ">"
}

// nestedType is the JSON form of a struct, a list or a map.
type nestedType struct {
	Kind            Kind           `json:"type"`
	Fields          []Field        `json:"fields,omitzero"`
	ElementID       *int           `json:"element-id,omitzero"`
	Element         *Type          `json:"element,omitzero"`
	ElementRequired *bool          `json:"element-required,omitzero"`
	KeyID           *int           `json:"key-id,omitzero"`
	Key             *Type          `json:"key,omitzero"`
	ValueID         *int           `json:"value-id,omitzero"`
	Value           *Type          `json:"value,omitzero"`
	ValueRequired   *bool          `json:"value-required,omitzero"`
	Other           jsontext.Value `json:",embed"`
}

// MarshalJSONTo writes the type as the specification's appendix C has it.
func (t Type) MarshalJSONTo(out *jsontext.Encoder) error {
	n := nestedType{Kind: t.Kind, Other: t.other}
	switch t.Kind {
	case Struct:
		n.Fields = append([]Field{}, t.Fields...)
	case List:
		n.ElementID, n.Element, n.ElementRequired = &t.Fields[0].ID, &t.Fields[0].Type, &t.Fields[0].Required
	case Map:
		n.KeyID, n.Key = &t.Fields[0].ID, &t.Fields[0].Type
		n.ValueID, n.Value, n.ValueRequired = &t.Fields[1].ID, &t.Fields[1].Type, &t.Fields[1].Required
	default:
		return out.WriteToken(jsontext.String(t.String()))
	}
	return json.MarshalEncode(out, &n)
}

// UnmarshalJSONFrom reads what MarshalJSONTo writes.
func (t *Type) UnmarshalJSONFrom(in *jsontext.Decoder) (err error) {
	if in.PeekKind() == '"' {
		var text string
		if err = json.UnmarshalDecode(in, &text); err == nil {
			*t, err = parsePrimitive(text)
		}
		return err
	}
	var n nestedType
	if err := json.UnmarshalDecode(in, &n); err != nil {
		return err
	}
	*t = Type{Kind: n.Kind, other: n.Other}
	switch {
	case n.Kind == Struct:
		t.Fields = n.Fields
	case n.Kind == List && n.ElementID != nil && n.Element != nil && n.ElementRequired != nil:
		t.Fields = []Field{{ID: *n.ElementID, Name: "element", Required: *n.ElementRequired, Type: *n.Element}}
	case n.Kind == Map && n.KeyID != nil && n.Key != nil && n.ValueID != nil && n.Value != nil && n.ValueRequired != nil:
		t.Fields = []Field{
			{ID: *n.KeyID, Name: "key", Required: true, Type: *n.Key},
			{ID: *n.ValueID, Name: "value", Required: *n.ValueRequired, Type: *n.Value},
		}
	default:
		return errors.New("a nested type is no complete struct, list or map")
	}
	return nil
}
