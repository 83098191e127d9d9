package pgtypes

import (
	"bytes"
	"strconv"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/logical"
	types "github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

var (
	boolean = codec{schema: connect.BoolSchema, zero: "f", decode: func(text []byte) (connect.Value, error) {
		b, err := strconv.ParseBool(string(text))
		if err != nil {
			return logical.Malformed("a boolean")
		}
		return connect.BoolValue(b), nil
	}}
	float4, float8 = number(logical.Float32), number(logical.Float64)

	variableDecimal = envelope.Struct(types.VariableScaleDecimal.Name,
		envelope.Field("scale", connect.Int32Schema), envelope.Field("value", connect.BytesSchema)).WithDoc("Variable scaled decimal")
)

func number(f logical.Form) codec { return codec{schema: f.Schema, decode: f.Decode, zero: "0"} }

func (m *Mapping) numeric(modifier int32) codec {
	precision, scale := numericSize(modifier)
	if precision == 0 && m.modes.Precise() {
		return codec{schema: variableDecimal, zero: "0", decode: decodeVariableDecimal}
	}
	return number(m.modes.Decimal(precision, scale))
}

// decodeVariableDecimal drops trailing zeros, so that equal numbers give equal keys.
func decodeVariableDecimal(text []byte) (connect.Value, error) {
	_, fraction, _ := bytes.Cut(text, []byte("."))
	scale := len(bytes.TrimRight(fraction, "0"))
	v, err := logical.Unscaled(text, scale)
	if err != nil {
		return v, err
	}
	return connect.StructValue(variableDecimal, connect.Int32Value(int32(scale)), v), nil
}

func (m *Mapping) money() codec {
	c := number(logical.Decimal(0, m.moneyDigits))
	if !m.modes.Precise() {
		c = m.numeric(-1)
	}
	decode := c.decode
	c.zero = strconv.FormatFloat(0, 'f', m.moneyDigits, 64)
	c.decode = func(text []byte) (connect.Value, error) { return decode(m.amount(text)) }
	return c
}

// amount returns the number in a text of any lc_monetary, such as -$1,234.56 or (1.234,56 €).
// A last group of three digits is a fraction only if money.fraction.digits says so.
func (m *Mapping) amount(text []byte) (number []byte) {
	if bytes.ContainsAny(text, "-−(") {
		number = append(number, '-')
	}
	groups := bytes.FieldsFunc(text, func(r rune) bool { return r < '0' || r > '9' })
	for i, group := range groups {
		if i > 0 && i == len(groups)-1 && (len(group) != 3 || m.moneyDigits == 3) {
			number = append(number, '.')
		}
		number = append(number, group...)
	}
	return number
}
