package decode

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/avrojson"
)

const (
	connectData     = "org.apache.kafka.connect.data."
	debeziumTime    = "io.debezium.time."
	variableDecimal = "io.debezium.data.VariableScaleDecimal"

	// The largest decimal that is converted: the time for its digits grows faster than its length.
	maxDecimalBytes = 4 << 10
	// maxZeros is how many zeros may stand between the point and the digits. A smaller number gets an exponent.
	maxZeros = 40
)

// The units of the types that count from midnight, and of those that count from 1970.
var (
	clockUnits = map[string]time.Duration{
		connectData + "Time": time.Millisecond, debeziumTime + "Time": time.Millisecond,
		debeziumTime + "MicroTime": time.Microsecond, debeziumTime + "NanoTime": time.Nanosecond,
	}
	instantUnits = map[string]time.Duration{
		connectData + "Timestamp": time.Millisecond, debeziumTime + "Timestamp": time.Millisecond,
		debeziumTime + "MicroTimestamp": time.Microsecond, debeziumTime + "NanoTimestamp": time.Nanosecond,
	}
)

// appendLogical appends a value as Avro's types of the same meaning are written. It returns nil for a value that stays as it is.
func appendLogical(b []byte, t *connectType, stored []byte, style Style) []byte {
	switch t.Name {
	case "":
		if raw := bytesIn(stored, t); raw != nil && style == ForConditions {
			return appendBytes(b, raw)
		}
		return nil
	case connectData + "Decimal":
		scale, err := strconv.ParseInt(string(t.Parameters.Scale), 10, 32)
		if err != nil {
			return nil
		}
		return appendDecimal(b, bytesIn(stored, t), int(scale))
	case variableDecimal:
		var decimal struct {
			Scale *int32
			Value []byte
		}
		if json.Unmarshal(stored, &decimal) != nil || decimal.Scale == nil {
			return nil
		}
		return appendDecimal(b, decimal.Value, int(*decimal.Scale))
	case debeziumTime + "ZonedTimestamp":
		at, err := time.Parse(time.RFC3339Nano, unquote(stored))
		if err != nil {
			return nil
		}
		return appendInstant(b, at, style)
	case "io.debezium.data.Json":
		out, text := bytes.NewBuffer(b), strings.TrimSpace(unquote(stored))
		if text == "" || text[0] != '{' && text[0] != '[' || json.Compact(out, []byte(text)) != nil {
			return nil
		}
		return out.Bytes()
	}
	return appendCounted(b, t.Name, stored, style)
}

// bytesIn returns the bytes of a value of the type bytes, and nil for any other value.
func bytesIn(stored []byte, t *connectType) []byte {
	if t.Type != "bytes" || stored[0] != '"' {
		return nil
	}
	raw, err := base64.StdEncoding.DecodeString(unquote(stored))
	if err != nil {
		return nil
	}
	return raw
}

// appendCounted appends a date or a time that is stored as an integer.
func appendCounted(b []byte, name string, stored []byte, style Style) []byte {
	clock, instant := clockUnits[name], instantUnits[name]
	if clock == 0 && instant == 0 && name != connectData+"Date" && name != debeziumTime+"Date" {
		return nil
	}
	n, err := strconv.ParseInt(string(stored), 10, 64)
	switch {
	case err != nil:
		return nil
	case instant != 0:
		perSecond := int64(time.Second / instant)
		return appendInstant(b, time.Unix(n/perSecond, n%perSecond*int64(instant)), style)
	case clock != 0 && 0 <= n && n <= int64(24*time.Hour/clock):
		d := time.Duration(n) * clock
		b = fmt.Appendf(b, `"%02d:%02d:%02d.%06d`, d/time.Hour, d/time.Minute%60, d/time.Second%60, d%time.Second/time.Microsecond)
		if rest := d % time.Microsecond; rest != 0 && style != ForConditions {
			b = fmt.Appendf(b, "%03d", rest)
		}
		return append(b, '"')
	case clock == 0 && n == int64(int32(n)):
		if day := time.Unix(n*24*60*60, 0); inCalendar(day) {
			return avrojson.AppendTime(b, day, time.DateOnly)
		}
	}
	return nil
}

// inCalendar reports whether a year has four digits. Debezium writes PostgreSQL's infinity as a time beyond these.
func inCalendar(t time.Time) bool { return 1 <= t.UTC().Year() && t.UTC().Year() <= 9999 }

func appendInstant(b []byte, t time.Time, style Style) []byte {
	switch {
	case !inCalendar(t):
		return nil
	case t.Nanosecond()%1000 != 0 && style != ForConditions:
		return avrojson.AppendTime(b, t, "2006-01-02T15:04:05.000000000Z")
	}
	return avrojson.AppendTime(b, t, avrojson.TimeLayout)
}

// appendDecimal appends an integer in two's complement, divided by 10 to the power of scale.
func appendDecimal(b, unscaled []byte, scale int) []byte {
	if len(unscaled) == 0 || len(unscaled) > maxDecimalBytes {
		return nil
	}
	n := new(big.Int).SetBytes(unscaled)
	if unscaled[0] >= 0x80 {
		n.Sub(new(big.Int).Lsh(big.NewInt(1), uint(8*len(unscaled))), n)
		b = append(b, '-')
	}
	digits := n.String()
	switch whole := len(digits) - scale; {
	case scale == 0:
		return append(b, digits...)
	case scale < 0 || whole < -maxZeros:
		return fmt.Appendf(b, "%se%d", digits, -scale)
	case whole > 0:
		return fmt.Appendf(b, "%s.%s", digits[:whole], digits[whole:])
	default:
		return fmt.Appendf(b, "0.%s%s", strings.Repeat("0", -whole), digits)
	}
}
