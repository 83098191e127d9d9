package decode

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/schema/jsonout"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/sql/plan"
)

// This file writes the values that JSON has no type for. All formats call it, so that one table has the same JSON in each of them.

// Parts are the fields of the structs and messages that become one number, date or time, unless a decoder has KeepParts.
var Parts = []string{"value", "scale", "precision", "year", "month", "day", "hours", "minutes", "seconds", "nanos"}

// maxDecimalBytes is the size of the largest decimal that is converted: the time for its digits grows faster than its length.
const maxDecimalBytes = 4 << 10

// appendCount appends an integer of a type. It stays a number unless it is a date, a time or a timestamp that ISO 8601 can express.
func appendCount(b []byte, t *logical.Type, n int64, style Style) []byte {
	if t.IsTemporal() && t.Unit != 0 && (t.Carrier != logical.Int32 || n == int64(int32(n))) {
		// A statement treats a number that is used with a time as milliseconds. That fails for a timestamp outside the years 1 to 9999, as
		// it should, but would move such a date into 1970.
		if at := t.Time(n); inCalendar(at) || t.Kind == logical.Date && style == ForConditions {
			return appendTime(b, t.Kind, at)
		}
	}
	return strconv.AppendInt(b, n, 10)
}

// inCalendar reports whether a year has four digits. Debezium writes PostgreSQL's infinity as a time beyond these.
func inCalendar(t time.Time) bool {
	const first, end = -62135596800, 253402300800 // the seconds of the years 1 and 10000
	return first <= t.Unix() && t.Unix() < end
}

// appendTime appends a date, a time or a timestamp in UTC. A fraction has six digits, or nine if they are needed, so that equal times
// have equal texts.
func appendTime(b []byte, kind logical.Kind, at time.Time) []byte {
	at, b = at.UTC(), append(b, '"')
	switch kind {
	case logical.Date:
		return append(at.AppendFormat(b, time.DateOnly), '"')
	case logical.Time:
		if at.Unix() < 0 { // as in MySQL
			at, b = time.Unix(-at.Unix(), -int64(at.Nanosecond())), append(b, '-')
		}
		return append(appendFraction(logical.MicroTime.AppendISO(b, at.Truncate(time.Second)), at.Nanosecond()), '"')
	}
	return append(appendFraction(jsonout.AppendTimestamp(b, at, 0), at.Nanosecond()), 'Z', '"')
}

func appendFraction(b []byte, nanos int) []byte {
	point := len(b)
	b = strconv.AppendInt(b, int64(time.Second)+int64(nanos), 10)
	b[point] = '.' // in place of the leading 1
	if nanos%1000 == 0 {
		return b[:len(b)-len("000")]
	}
	return b
}

// changesText reports whether appendText may write more than a string of a type.
func changesText(t *logical.Type) bool {
	return t.Carrier == logical.String && (t.Kind == logical.JSON || t.IsTemporal() && t != logical.ZonedTime)
}

// appendText appends a string of a type. A time with a zone keeps its offset, because UTC could move it to another day.
func appendText(b []byte, t *logical.Type, text string) []byte {
	switch {
	case !changesText(t):
	case t.Kind == logical.JSON:
		out, trimmed := bytes.NewBuffer(b), strings.TrimSpace(text)
		if trimmed != "" && (trimmed[0] == '{' || trimmed[0] == '[') && json.Compact(out, []byte(trimmed)) == nil {
			return out.Bytes()
		}
	default:
		if at, valid := t.Parse(text); valid && inCalendar(at) {
			return appendTime(b, t.Kind, at)
		}
	}
	return plan.AppendQuoted(b, text)
}

// appendDecimal appends an integer in two's complement, divided by 10 to the power of scale.
func appendDecimal(b, unscaled []byte, scale int) []byte {
	if n, fits := smallUnscaled(unscaled); fits && 0 <= scale && scale < plan.MaxDigits {
		return plan.AppendExact(b, n, scale)
	}
	if len(unscaled) > maxDecimalBytes {
		return appendBytes(b, unscaled)
	}
	return appendScaled(b, logical.Unscaled(unscaled), scale)
}

// appendScaled writes a number that is too long for an exact one of SQL as a string. That keeps its digits, and a statement that
// calculates with it fails instead of rounding it.
func appendScaled(b []byte, unscaled *big.Int, scale int) []byte {
	if max(scale, -scale) > plan.MaxDigits {
		return fmt.Appendf(b, `"%de%d"`, unscaled, -int64(scale))
	}
	start := len(b)
	b, _ = logical.AppendDecimal(b, unscaled, scale)
	digits := len(bytes.TrimPrefix(b[start:], []byte("-")))
	if scale > 0 {
		digits -= len(".")
	}
	if digits > plan.MaxDigits {
		return append(slices.Insert(b, start, '"'), '"')
	}
	return b
}

// appendBytes writes bytes as PostgreSQL does.
func appendBytes(b, bytes []byte) []byte {
	return append(hex.AppendEncode(append(b, `"\\x`...), bytes), '"')
}

// sortMembers orders the members at the end of b by their names, because each format has another order for a map. Of several with one
// name it keeps the last. starts has the position of each member's name; commas stand between the members.
func sortMembers(b []byte, starts []int) []byte {
	members := make([]jsonout.Member, len(starts))
	for i, start := range starts {
		members[i] = jsonout.Member{Start: start, Key: b[start+1 : skipValue(b, start)-1]}
	}
	b, _ = jsonout.SortMembers(b, members)
	return b
}
