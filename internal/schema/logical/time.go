package logical

import (
	"math"
	"strconv"
	"strings"
	"time"
)

const secondsPerDay = int64(Day / time.Second)

// Time returns the time, in UTC, that lies n units after the start of 1970. A time of day thus falls on 1970-01-01. The type must have a
// unit, and n must fit its carrier. Debezium's numbers for PostgreSQL's infinities become times like any other.
func (t *Type) Time(n int64) time.Time {
	if t.Unit == Day {
		return time.Unix(n*secondsPerDay, 0).UTC()
	}
	perSecond := int64(time.Second / t.Unit)
	return time.Unix(n/perSecond, n%perSecond*int64(t.Unit)).UTC()
}

// Count is the inverse of [Type.Time]. It rounds towards the past, and returns what that has lost, which is less than the unit. It reports
// false if the carrier cannot hold the count.
func (t *Type) Count(at time.Time) (n int64, lost time.Duration, ok bool) {
	seconds, nanos := at.Unix(), time.Duration(at.Nanosecond())
	if t.Unit == Day {
		rest := (seconds%secondsPerDay + secondsPerDay) % secondsPerDay
		n, lost = (seconds-rest)/secondsPerDay, time.Duration(rest)*time.Second+nanos
	} else {
		n, lost = seconds*int64(time.Second/t.Unit)+int64(nanos/t.Unit), nanos%t.Unit
	}
	overflowed := t.Time(n).Add(lost).Unix() != seconds
	if overflowed || t.Carrier == Int32 && (n < math.MinInt32 || n > math.MaxInt32) {
		return 0, 0, false
	}
	return n, lost, true
}

// Parse reads a date, a time or a timestamp in ISO 8601, as the types with a string have it. The result keeps the offset of the text, and a
// time of day falls on 1970-01-01. A type without a zone needs no Z. Parse reports false for any other text, such as "infinity".
func (t *Type) Parse(text string) (time.Time, bool) {
	if !t.Zoned {
		text = strings.TrimSuffix(text, "Z")
	}
	layout := "2006-01-02T15:04:05"
	if t.Zoned {
		layout += "Z07:00"
		if n := len(text) - len("+00:00:00"); n > 0 && (text[n] == '+' || text[n] == '-') { // local mean times have seconds in the offset
			layout += ":00"
		}
	}
	switch t.Kind {
	case Date:
		return parseAnyYear(time.DateOnly, text)
	case Timestamp:
		return parseAnyYear(layout, text)
	case Time:
		if rest, endOfDay := strings.CutPrefix(text, "24:00:00"); endOfDay { // PostgreSQL has this time
			at, ok := parseAnyYear(layout, "1970-01-02T00:00:00"+rest)
			return at, ok && at.Nanosecond() == 0
		}
		return parseAnyYear(layout, "1970-01-01T"+text)
	}
	return time.Time{}, false
}

// parseAnyYear also reads a year that has a sign or more than four digits, which the package time does not.
func parseAnyYear(layout, text string) (time.Time, bool) {
	if at, err := time.ParseInLocation(layout, text, time.UTC); err == nil || text == "" {
		return at, err == nil
	}
	digits, rest, _ := strings.Cut(text[1:], "-")
	year, err := strconv.ParseInt(text[:1]+digits, 10, 32)
	if err != nil || len(digits) < 4 {
		return time.Time{}, false
	}
	const cycle = 400 // the calendar repeats after this many years
	near := 2000 + int(year)%cycle
	at, err := time.ParseInLocation(layout, strconv.Itoa(near)+"-"+rest, time.UTC)
	if err != nil {
		return time.Time{}, false
	}
	return at.AddDate(int(year)-near, 0, 0), true
}

// AppendISO appends a result of [Type.Time] or [Type.Parse] in ISO 8601: 2026-06-15, 10:00:00.5 or 2026-06-15T10:00:00.5. The fraction has
// all digits but its trailing zeros, and only a type with a zone has Z or an offset. The hours of a time without a zone, or of a duration,
// may be negative or more than 23.
func (t *Type) AppendISO(dst []byte, at time.Time) []byte {
	layout := "15:04:05.999999999"
	switch {
	case t.Kind == Date:
		layout = time.DateOnly
	case t.Kind == Timestamp:
		layout = "2006-01-02T" + layout
	case !t.Zoned:
		return appendClock(dst, at)
	}
	if at.Year() > 9999 {
		dst = append(dst, '+')
	}
	dst = at.AppendFormat(dst, layout)
	if !t.Zoned {
		return dst
	}
	if _, offset := at.Zone(); offset%60 != 0 {
		return at.AppendFormat(dst, "Z07:00:00")
	}
	return at.AppendFormat(dst, "Z07:00")
}

func appendClock(dst []byte, at time.Time) []byte {
	if at.Unix() < 0 {
		dst = append(dst, '-')
		at = time.Unix(-at.Unix(), -int64(at.Nanosecond()))
	}
	hours := at.Unix() / 3600
	if hours < 10 {
		dst = append(dst, '0')
	}
	return at.UTC().AppendFormat(strconv.AppendInt(dst, hours, 10), ":04:05.999999999")
}

// Debezium's counts for PostgreSQL's -infinity and infinity.
var (
	infiniteDays   = [2]int64{-2147472691, 2146033979}
	infiniteMillis = [2]int64{-9223372036832400000, 9223372036825200000}
	infiniteFiner  = [2]int64{math.MinInt64, math.MaxInt64}
)

// Infinities returns the counts that CDC writes for -infinity and infinity. The type must be a date or a timestamp with a unit.
func (t *Type) Infinities() (negative, positive int64) {
	counts := infiniteFiner
	switch t.Unit {
	case Day:
		counts = infiniteDays
	case time.Millisecond:
		counts = infiniteMillis
	}
	return counts[0], counts[1]
}

// Infinite returns -1 or 1 if a count of a date or a timestamp stands for -infinity or infinity, and otherwise 0. Debezium's releases have
// written different counts, so this accepts all that are about as far from 1970.
func (t *Type) Infinite(n int64) int {
	farthest := int64(9_223_372_036_000_000_000)
	if t.Kind == Date {
		farthest = 2145042905 // PostgreSQL's last day
	}
	switch {
	case t.Kind != Date && t.Kind != Timestamp:
	case n > farthest:
		return 1
	case n < -farthest:
		return -1
	}
	return 0
}
