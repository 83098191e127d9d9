package decode

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"math"
	"math/big"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/sql/plan"
)

// meaning returns the logical type. The name decides, and each value is checked against it.
func (t *connectType) meaning() *logical.Type {
	if t.logical == nil {
		t.logical = logical.ByName(t.Name)
	}
	return t.logical
}

// appendStored appends the JSON that a converter has written for a value of a type. A value that does not fit its type stays as it is.
func appendStored(b []byte, t *connectType, stored []byte, style Style) []byte {
	switch meaning := t.meaning(); {
	case stored[0] == 'n':
	case meaning == logical.KafkaDecimal:
		if raw, is := bytesIn(stored, t); is && len(raw) > 0 {
			if scale, err := strconv.ParseInt(string(t.Parameters.Scale), 10, 32); err == nil {
				return appendDecimal(b, raw, int(scale))
			}
		} else if unscaled, scale, is := withExponent(stored); is {
			return appendScaled(b, unscaled, scale)
		}
	case meaning == logical.VariableScaleDecimal:
		var decimal struct {
			Scale *int32
			Value []byte
		}
		if json.Unmarshal(stored, &decimal) == nil && decimal.Scale != nil && len(decimal.Value) > 0 {
			return appendDecimal(b, decimal.Value, int(*decimal.Scale))
		}
	case meaning.Unit != 0:
		if n, err := strconv.ParseInt(string(stored), 10, 64); err == nil {
			return appendCount(b, meaning, n, style)
		}
	case changesText(meaning) && stored[0] == '"':
		return appendText(b, meaning, unquote(stored))
	case style != ForConditions:
	case t.Type == "float", t.Type == "double":
		return appendStoredFloat(b, stored, t.Type)
	default:
		if raw, is := bytesIn(stored, t); is {
			return appendBytes(b, raw)
		}
	}
	return append(b, stored...)
}

// bytesIn returns the content of a value of the type bytes.
func bytesIn(stored []byte, t *connectType) (raw []byte, is bool) {
	if t.Type != "bytes" || stored[0] != '"' {
		return nil, false
	}
	raw, err := base64.StdEncoding.DecodeString(unquote(stored))
	return raw, err == nil
}

// withExponent reads a number such as 1.25E+5, which decimal.format=NUMERIC writes, and which a statement would take for a double.
func withExponent(stored []byte) (unscaled *big.Int, scale int, is bool) {
	at := bytes.IndexAny(stored, "eE")
	if at < 0 || at > maxDecimalBytes {
		return nil, 0, false
	}
	whole, fraction, _ := strings.Cut(string(stored[:at]), ".")
	unscaled, is = new(big.Int).SetString(whole+fraction, 10)
	exponent, err := strconv.ParseInt(string(stored[at+1:]), 10, 32)
	return unscaled, len(fraction) - int(exponent), is && err == nil
}

// appendStoredFloat replaces Java's spellings, such as 1.0E7 and "NaN", by those that the binary formats get.
func appendStoredFloat(b, stored []byte, kind string) []byte {
	bits := 64
	if kind == "float" {
		bits = 32
	}
	switch string(stored) {
	case `"NaN"`:
		return plan.AppendFloat(b, math.NaN(), bits)
	case `"Infinity"`:
		return plan.AppendFloat(b, math.Inf(1), bits)
	case `"-Infinity"`:
		return plan.AppendFloat(b, math.Inf(-1), bits)
	}
	if f, err := strconv.ParseFloat(string(stored), bits); err == nil && logical.FloatReproduces(stored, f, bits) {
		return plan.AppendFloat(b, f, bits)
	}
	return append(b, stored...)
}
