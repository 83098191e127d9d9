package http

import (
	"slices"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// A request has no schema, so the bytes of a decimal would arrive without their scale: 19.99 and 1999 both as "B88=".

var decimalFormat = connect.Optional("json.decimal.format", "NUMERIC",
	"How decimals are written: NUMERIC as numbers, or BASE64 as their unscaled bytes, which lack the scale. Only Millrace has this key.",
	connect.AnyCase("NUMERIC", "BASE64"))

// text is connect.Value.Text with decimals as numbers.
func (t template) text(d connect.Datum) string {
	if t.rawDecimals || d.IsNull() || !hasDecimals(d.Schema) {
		return d.Text()
	}
	return string(appendJSON(nil, d))
}

func hasDecimals(s *connect.Schema) bool {
	type key struct{}
	return s != nil && s.Cached(key{}, func() any {
		return logical.Of(s).Kind == logical.Decimal || hasDecimals(s.Keys()) || hasDecimals(s.Values()) ||
			slices.ContainsFunc(s.Fields(), func(f connect.Field) bool { return hasDecimals(f.Schema) })
	}).(bool)
}

// appendJSON is connect.Value.AppendJSON with decimals as numbers.
func appendJSON(dst []byte, d connect.Datum) []byte {
	if !hasDecimals(d.Schema) {
		return d.AppendJSON(dst)
	}
	if unscaled, scale, is := d.Decimal(); is {
		dst, _ = logical.AppendDecimal(dst, unscaled, scale) // JSON has exponents too
		return dst
	}
	switch d.Type() {
	case connect.TypeStruct:
		dst = append(dst, '{')
		for i, f := range d.StructSchema().Fields() {
			dst = append(connect.AppendJSONString(comma(dst, i), f.Name), ':')
			dst = appendJSON(dst, connect.Datum{Schema: f.Schema, Value: d.StructFields()[i]})
		}
		return append(dst, '}')
	case connect.TypeArray:
		dst = append(dst, '[')
		for i, item := range d.Items() {
			dst = appendJSON(comma(dst, i), connect.Datum{Schema: d.Schema.Values(), Value: item})
		}
		return append(dst, ']')
	case connect.TypeMap:
		return appendMap(dst, d)
	}
	return d.AppendJSON(dst)
}

// appendMap writes an object, or an array of pairs if a key is not a string.
func appendMap(dst []byte, d connect.Datum) []byte {
	open, openEntry, between, closeEntry, end := "{", "", ":", "", "}"
	if slices.ContainsFunc(d.Entries(), func(e connect.Entry) bool { return e.Key.Type() != connect.TypeString }) {
		open, openEntry, between, closeEntry, end = "[", "[", ",", "]", "]"
	}
	dst = append(dst, open...)
	for i, e := range connect.HashOrder(d.Entries()) {
		dst = appendJSON(append(comma(dst, i), openEntry...), connect.Datum{Schema: d.Schema.Keys(), Value: e.Key})
		dst = appendJSON(append(dst, between...), connect.Datum{Schema: d.Schema.Values(), Value: e.Value})
		dst = append(dst, closeEntry...)
	}
	return append(dst, end...)
}

// comma separates the element with an index from the one before it.
func comma(dst []byte, index int) []byte {
	if index == 0 {
		return dst
	}
	return append(dst, ',')
}
