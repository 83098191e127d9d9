package footprint

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
)

// Package avro decodes each decimal as a fraction whose denominator is ten to the power of the scale. So a few bytes can take tens of kilobytes.
// Each digit of that power is charged as one byte.
const (
	maxScale   = 1 << 16 // package avro computes no larger power
	scaleUsual = 100     // up to this scale, the usual charge for a value includes the power
)

// bigScale returns the size of the scale that follows the unscaled value in a big-decimal; 0 for other bytes.
func bigScale(content []byte) int {
	length, size := binary.Varint(content)
	if size <= 0 || length < 0 || length > int64(len(content)-size) {
		return 0
	}
	rest := content[size+int(length):]
	scale, size := binary.Varint(rest)
	if size != len(rest) || scale < -maxScale || scale > maxScale {
		return 0
	}
	return int(max(scale, -scale))
}

// digitsIn returns the total digits of those powers of ten for a JSON text with the given number of values. It assumes that each value is a
// decimal.
func (t *Avro) digitsIn(text []byte, values int) (digits int) {
	for i := 0; t.decimal && i < len(text); i++ {
		switch start := i; text[i] {
		case '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
			if t.bigDecimal && i < len(text) {
				digits += bigScale(avroBytes(text[start : i+1]))
			}
		case 'e', 'E':
			exponent := 0
			for _, c := range bytes.TrimLeft(text[i+1:], "+-") {
				if c < '0' || c > '9' {
					break
				}
				exponent = min(10*exponent+int(c-'0'), maxScale)
			}
			digits += max(0, exponent-scaleUsual)
		}
	}
	return digits + values*max(0, t.scale-scaleUsual)
}

// avroBytes returns the bytes that a string of Avro's JSON stands for.
func avroBytes(quoted []byte) (b []byte) {
	var text string
	_ = json.Unmarshal(quoted, &text) // the decoder reports an invalid one
	for _, c := range text {
		b = append(b, byte(c))
	}
	return b
}
