package pgtypes

import (
	"bytes"
	"encoding/hex"
	"math"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/logical"
	types "github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

func decodeString(text []byte) (connect.Value, error) { return connect.StringValue(string(text)), nil }

func (m *Mapping) text(s *connect.Schema) codec {
	return codec{schema: s, decode: decodeString, unavailable: connect.StringValue(string(m.placeholder))}
}

// UnknownLabel is the error for a value that Type.Labels lacks. The enumeration has changed since it was read.
type UnknownLabel struct{ Label string }

func (e UnknownLabel) Error() string { return "the enumeration lacks the label of a value" }
func (e UnknownLabel) Unwrap() error { return envelope.ErrStale }

func enumeration(labels []string) codec {
	values := make(map[string]connect.Value, len(labels))
	for _, label := range labels {
		values[label] = connect.StringValue(label)
	}
	s := logical.Schema(types.DebeziumEnum).WithParam("allowed", strings.Join(labels, ","))
	return codec{schema: s, decode: func(text []byte) (connect.Value, error) {
		if v, ok := values[string(text)]; ok {
			return v, nil
		}
		return connect.StringValue(string(text)), &UnknownLabel{string(text)}
	}}
}

// Binary returns a copy of bytes in the form that binary.handling.mode asks for.
func (m *Mapping) Binary(b []byte) connect.Datum { return m.modes.Binary(append([]byte{}, b...)) }

// opaque is the codec of include.unknown.datatypes.
func (m *Mapping) opaque() codec {
	unavailable := m.modes.Binary(m.placeholder)
	if unavailable.Type() == connect.TypeString {
		unavailable = connect.String(string(m.placeholder))
	}
	return codec{schema: unavailable.Schema, unavailable: unavailable.Value, decode: func(text []byte) (connect.Value, error) {
		return m.Binary(text).Value, nil
	}}
}

// bytea reads \x00ff.
func (m *Mapping) bytea() codec {
	c := m.opaque()
	c.decode = func(text []byte) (connect.Value, error) {
		b, err := hex.AppendDecode([]byte{}, bytes.TrimPrefix(text, []byte(`\x`)))
		if err != nil {
			return logical.Malformed("bytea in hexadecimal digits")
		}
		return m.modes.Binary(b).Value, nil
	}
	return c
}

// bits reads 0101 as a number, and writes its lowest byte first. A single bit is a boolean.
func bits(length int32) codec {
	if length == 1 {
		return boolean
	}
	if length < 0 {
		length = math.MaxInt32
	}
	s := logical.Bits(int(length))
	return codec{schema: s, decode: func(text []byte) (connect.Value, error) {
		digits := bytes.TrimLeft(text, "0")
		out := make([]byte, (len(digits)+7)/8)
		for i := range digits {
			bit := digits[len(digits)-1-i] - '0'
			if bit > 1 {
				return logical.Malformed("a string of bits")
			}
			out[i/8] |= bit << (i % 8)
		}
		return connect.BytesValue(out), nil
	}}
}

var bitString = connect.StringSchema.Named(types.BitString.Name)

func (m *Mapping) varbit(length int32) codec {
	if m.varbitMode == "string" {
		return m.text(bitString)
	}
	c := bits(length)
	c.decode = withBitLength(c.decode, int(length))
	return c
}

// Verdict: stops: The record names the column in a header, and sinks stop at it.
const errBitLength = envelope.Caution("records lack the length of a bit string, so a sink gets other leading zeros; " +
	"varbit.handling.mode=string keeps it")

// withBitLength warns of a varbit that a consumer cannot restore from its number and its declared length, which may be negative.
func withBitLength(decode decoder, length int) decoder {
	return func(text []byte) (connect.Value, error) {
		v, err := decode(text)
		if exact := len(text) == length || length < 0 && bytes.HasPrefix(text, []byte("1")); err == nil && !exact {
			err = errBitLength
		}
		return v, err
	}
}
