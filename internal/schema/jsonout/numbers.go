package jsonout

import (
	"math"
	"strconv"
	"time"
)

// AppendFloat appends the shortest digits that are read back as f, in a format of [strconv.AppendFloat]. NaN and the infinities are the
// strings that Avro's and Protobuf's JSON have for them.
func AppendFloat(b []byte, f float64, format byte, bits int) []byte {
	switch {
	case math.IsNaN(f):
		return append(b, `"NaN"`...)
	case math.IsInf(f, 1):
		return append(b, `"Infinity"`...)
	case math.IsInf(f, -1):
		return append(b, `"-Infinity"`...)
	}
	return strconv.AppendFloat(b, f, format, -1, bits)
}

// AppendTimestamp appends a time in UTC and ISO 8601, without quotes and without Z. Its fraction has this many digits, up to nine.
func AppendTimestamp(b []byte, at time.Time, digits int) []byte {
	b = at.UTC().AppendFormat(b, time.RFC3339) // package time is much faster with this layout than with others
	point := len(b) - len("Z")
	if digits == 0 {
		return b[:point]
	}
	b = strconv.AppendInt(b[:point], int64(time.Second)+int64(at.Nanosecond()), 10)
	b[point] = '.' // in place of the leading 1
	return b[:point+1+digits]
}
