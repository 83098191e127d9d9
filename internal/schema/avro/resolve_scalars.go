package avro

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strings"

	"github.com/millrace-io/millrace/internal/schema/logical"
)

// scalar converts between two primitive types or fixed types that match. A type without a logical type takes and gives the plain value.
func (r *resolver) scalar(reader, writer *node) conversion {
	to, from := reader.meaning(), writer.meaning()
	var convert conversion
	switch {
	case reader.kind != writer.kind && (reader.kind == "float" || reader.kind == "double"):
		convert = toFloat(reader.kind, writer.kind)
	case to.Kind == logical.Decimal && (from.Kind == logical.Decimal || writer.kind == "string") && to != from,
		from.Kind == logical.Decimal && reader.kind == "string":
		convert = convertDecimal(reader, writer)
	case to.Unit != 0 && from.Unit != 0 && (to.Kind == from.Kind || to.Kind == logical.Timestamp && from.Kind == logical.Date):
		if to.Unit != from.Unit {
			convert = convertCount(to.Type, from.Type)
		}
	case to.Kind != from.Kind && to.Kind != logical.None && from.Kind != logical.None && reader.kind != "string":
		return r.refuse("the reader's schema has %s where the writer's has %s", to.label(), from.label())
	}
	if convert != nil {
		r.structural = false
		return convert
	}
	return func(dst []byte, c *Cursor) []byte { // an int is encoded as a long, and a string as bytes
		value := c.rest
		c.skip(writer)
		return append(dst, value[:len(value)-len(c.rest)]...)
	}
}

func (m Meaning) label() string {
	switch {
	case m.BigDecimal:
		return "big-decimal"
	case m.Duration:
		return "duration"
	case m.Kind == logical.Decimal:
		return fmt.Sprintf("decimal(%d,%d)", m.Precision, m.Scale)
	case m.Avro != "":
		return m.Avro
	}
	return m.Name
}

func toFloat(reader, writer string) conversion {
	if writer == "float" {
		return func(dst []byte, c *Cursor) []byte { return appendFloat(dst, reader, float64(c.Float())) }
	}
	return func(dst []byte, c *Cursor) []byte {
		n := c.Long()
		f := float64(n)
		if reader == "float" {
			f = float64(float32(f))
		}
		if f >= 1<<63 || int64(f) != n {
			c.Fail(fmt.Errorf("the reader's %s would round %d; read it as a long", reader, n))
		}
		return appendFloat(dst, reader, f)
	}
}

func appendFloat(dst []byte, kind string, f float64) []byte {
	if kind == "float" {
		return binary.LittleEndian.AppendUint32(dst, math.Float32bits(float32(f)))
	}
	return binary.LittleEndian.AppendUint64(dst, math.Float64bits(f))
}

// convertCount changes the unit of a date, a time or a duration.
func convertCount(to, from *logical.Type) conversion {
	return func(dst []byte, c *Cursor) []byte {
		written := c.Long()
		if from.Carrier == logical.Int32 && written != int64(int32(written)) {
			c.Fail(fmt.Errorf("%d is too large for an int", written))
			return dst
		}
		at := from.Time(written)
		n, lost, fits := to.Count(at)
		if lost != 0 || !fits {
			c.Fail(fmt.Errorf("the reader's %s cannot hold %s; read it as %s",
				Meaning{Type: to}.label(), from.AppendISO(nil, at), Meaning{Type: from}.label()))
		}
		return binary.AppendVarint(dst, n)
	}
}

// maxDecimalDigits bounds a decimal that is converted, since the time for its digits grows faster than its length.
const maxDecimalDigits = 20_000

var (
	errDecimalLength = fmt.Errorf("a decimal with more than %d digits is not converted", maxDecimalDigits)
	decimalText      = regexp.MustCompile(`^[-+]?[0-9]+(\.[0-9]+)?$`)
)

// convertDecimal converts between decimals of different scales or precisions, and between a decimal and the string of its digits.
func convertDecimal(reader, writer *node) conversion {
	to, from := reader.meaning(), writer.meaning()
	widened := reader.kind == writer.kind && !to.BigDecimal && !from.BigDecimal && to.Scale == from.Scale &&
		(to.Precision == 0 || from.Precision > 0 && to.Precision >= from.Precision)
	return func(dst []byte, c *Cursor) []byte {
		value := c.rest
		b := c.Content(Type{writer})
		if widened || c.err != nil {
			return append(dst, value[:len(value)-len(c.rest)]...)
		}
		unscaled, scale, err := readDecimal(b, from)
		if err == nil && c.spend(int64(max(scale-to.Scale, to.Scale-scale))) {
			dst, err = appendDecimal(dst, unscaled, scale, reader, to)
		}
		if err != nil {
			c.Fail(err)
		}
		return dst
	}
}

func readDecimal(b []byte, from Meaning) (unscaled *big.Int, scale int, err error) {
	switch scale = from.Scale; {
	case len(b) > maxDecimalDigits:
		return nil, 0, errDecimalLength
	case from.Kind != logical.Decimal:
		if !decimalText.Match(b) {
			return nil, 0, fmt.Errorf("the string %.40q is no decimal; read it as a string", b)
		}
		whole, fraction, _ := strings.Cut(string(b), ".")
		unscaled, _ = new(big.Int).SetString(whole+fraction, 10)
		return unscaled, len(fraction), nil
	case from.BigDecimal:
		b, scale, err = SplitBigDecimal(b)
	}
	if err == nil && max(scale, -scale) > maxDecimalDigits {
		err = errDecimalLength
	}
	return logical.Unscaled(b), scale, err
}

func appendDecimal(dst []byte, unscaled *big.Int, scale int, reader *node, to Meaning) ([]byte, error) {
	text := func() []byte {
		digits, _ := logical.AppendDecimal(nil, unscaled, scale)
		return digits
	}
	switch {
	case reader.kind == "string":
		return appendBytes(dst, text()), nil
	case to.BigDecimal:
		return appendBytes(dst, binary.AppendVarint(appendBytes(nil, twosComplement(unscaled)), int64(scale))), nil
	case max(to.Scale, -to.Scale) > maxDecimalDigits:
		return dst, errDecimalLength
	}
	power := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(to.Scale-scale, scale-to.Scale))), nil)
	scaled, rest := new(big.Int), new(big.Int)
	if to.Scale >= scale {
		scaled.Mul(unscaled, power)
	} else {
		scaled.QuoRem(unscaled, power, rest)
	}
	b, digits := twosComplement(scaled), len(new(big.Int).Abs(scaled).String())
	switch {
	case rest.Sign() != 0, to.Precision > 0 && digits > to.Precision, reader.kind == "fixed" && len(b) > reader.size:
		return dst, fmt.Errorf("the reader's %s cannot hold %.80s; widen it", to.label(), text())
	case reader.kind == "fixed":
		sign := []byte{byte(int8(b[0]) >> 7)}
		return append(append(dst, bytes.Repeat(sign, reader.size-len(b))...), b...), nil
	}
	return appendBytes(dst, b), nil
}

// twosComplement is the inverse of [logical.Unscaled], with the fewest bytes.
func twosComplement(n *big.Int) []byte {
	if n.Sign() >= 0 {
		return n.FillBytes(make([]byte, n.BitLen()/8+1))
	}
	b := twosComplement(new(big.Int).Not(n))
	for i := range b {
		b[i] = ^b[i]
	}
	return b
}
