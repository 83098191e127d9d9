package plan

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// Lengths of time in microseconds. In UTC each day has 24 hours.
const (
	second = 1_000_000
	minute = 60 * second
	hour   = 60 * minute
	day    = 24 * hour
	month  = 30 * day // where a month must have a length, as in PostgreSQL

	minTime     = -62135596800 * second // the year 1
	maxTime     = 253402300800 * second // the year 10000
	maxInterval = maxTime - minTime
	maxYear     = 290_000 // whose microseconds an int64 still holds
)

var errTimeRange = errors.New("the time is out of range")

func checkedTime(us float64, exact int64) (Value, error) {
	if !(minTime <= us && us < maxTime) {
		return Value{}, errTimeRange
	}
	return instant(exact), nil
}

// infinite returns PostgreSQL's infinity or -infinity as a Time or a Date.
func infinite(kind Kind, sign int) Value { return Value{Kind: kind, n: int64(sign) * math.MaxInt64} }

// IsInfinite reports whether a value is the infinity or the -infinity of dates and timestamps.
func (v Value) IsInfinite() bool { return v.Kind.instant() && max(v.n, -v.n) == math.MaxInt64 }

// infinityIn returns -1 or 1 for the words -infinity and infinity, and otherwise 0.
func infinityIn(s string) int {
	switch {
	case strings.EqualFold(strings.TrimPrefix(s, "+"), "infinity"):
		return 1
	case strings.EqualFold(s, "-infinity"):
		return -1
	}
	return 0
}

// timeShaped reports whether a text may be a time. It is a cheap test that most other texts fail.
func timeShaped(s string) bool {
	return len(s) >= len(time.DateOnly) && len(s) <= 40 && s[4] == '-' && s[7] == '-' && s[0]-'0' <= 9 && s[9]-'0' <= 9 &&
		(len(s) == len(time.DateOnly) || s[10] == 'T' || s[10] == ' ')
}

// TimeOf reads a date, or a date and a time, as ISO 8601 and PostgreSQL write them. Without an offset it is in UTC.
func TimeOf(s string) (time.Time, bool) {
	if !timeShaped(s) {
		return time.Time{}, false
	}
	if len(s) == len(time.DateOnly) {
		t, err := time.Parse(time.DateOnly, s)
		return t, err == nil
	}
	if len(s) > len(time.DateTime) && s[10] == 'T' && (s[len(s)-1] == 'Z' || s[len(s)-3] == ':') { // the usual form needs no allocation
		if t, err := time.Parse(time.RFC3339, s); err == nil {
			return t, true
		}
	}
	clock, zone := 0, 0
	if len(s) > len("2006-01-02T15:04") && s[len("2006-01-02T15:04")] == ':' {
		clock = 1
	}
	if s = strings.TrimSuffix(s, " UTC"); len(s) == len(time.DateOnly) {
		return time.Time{}, false
	}
	if i := strings.IndexAny(s[10:], "Z+-"); i >= 0 {
		switch len(s) - 10 - i {
		case len("+01"):
			zone = 1
		case len("+0100"):
			zone = 2
		default:
			zone = 3
		}
		if s[10+i-1] == ' ' {
			zone += 3
		}
	}
	t, err := time.Parse(timeLayouts[strings.IndexByte("T ", s[10])][clock][zone], s)
	return t, err == nil
}

// hasNanoseconds reports whether the text of a value has a time that is finer than microseconds.
func (v Value) hasNanoseconds() bool { return v.finerDigits() != "" }

// finerDigits returns the digits of such a time after its microseconds, without zeros at the end.
func (v Value) finerDigits() string {
	point := strings.IndexByte(v.s, '.')
	if point < 0 || v.Kind == JSON || v.Kind == Bytes {
		return ""
	}
	if isClock := point >= len(":00") && v.s[point-len(":00")] == ':'; !isClock && !strings.HasSuffix(v.s, "s") { // as in Protobuf's 1.5s
		return ""
	}
	beyond, end := point+len(".000000"), skipDigits(v.s, point+1)
	if end <= beyond {
		return ""
	}
	return strings.TrimRight(v.s[beyond:end], "0")
}

func haveNanoseconds(values []Value) bool { return slices.ContainsFunc(values, Value.hasNanoseconds) }

// timeLayouts has the layouts of TimeOf, so that no row allocates one. A layout with seconds takes a fraction, too.
var timeLayouts = func() (all [2][2][7]string) {
	for i, date := range []string{"2006-01-02T", "2006-01-02 "} {
		for j, clock := range []string{"15:04", "15:04:05"} {
			for k, zone := range []string{"", "Z07", "Z0700", "Z07:00", " Z07", " Z0700", " Z07:00"} {
				all[i][j][k] = date + clock + zone
			}
		}
	}
	return all
}()

// unitOf returns the length of a unit of time in microseconds or in months; both are 0 for other words.
func unitOf(word string) (us, months int64) {
	switch word = strings.ToLower(word); word {
	case "us":
		return 1, 0
	case "ms":
		return 1000, 0
	case "s":
		return second, 0
	}
	switch strings.TrimSuffix(word, "s") {
	case "microsecond":
		return 1, 0
	case "millisecond":
		return 1000, 0
	case "second", "sec":
		return second, 0
	case "minute", "min", "m":
		return minute, 0
	case "hour", "hr", "h":
		return hour, 0
	case "day", "d":
		return day, 0
	case "week", "w":
		return 7 * day, 0
	case "month", "mon":
		return 0, 1
	case "quarter":
		return 0, 3
	case "year", "yr", "y":
		return 0, 12
	}
	return 0, 0
}

// shift adds an interval to a time, or with a sign of -1 takes it off. 31 January and a month is the last of February.
func shift(t, by Value, sign int64) (Value, error) {
	if by.scale != 0 {
		at := t.time()
		last := time.Date(at.Year(), at.Month()+time.Month(sign*int64(by.scale))+1, 0, 0, 0, 0, 0, time.UTC)
		t.n = last.UnixMicro() + int64(min(0, at.Day()-last.Day()))*day + t.n - floorTo(t.n, day)
	}
	v, err := checkedTime(float64(t.n+sign*by.n), t.n+sign*by.n)
	v.origin = t.origin
	return v, err
}

// age returns the first time minus the second in months, days and hours. A month that is broken up has the days of the earlier time's.
func age(v []Value) (Value, error) {
	later, earlier, sign := v[0], v[1], int64(1)
	if later.n < earlier.n {
		later, earlier, sign = earlier, later, -1
	}
	sinceMonth := func(t Value) int64 { return int64(t.time().Day())*day + t.n - floorTo(t.n, day) }
	to, from := later.time(), earlier.time()
	months, us := int64(12*(to.Year()-from.Year())+int(to.Month()-from.Month())), sinceMonth(later)-sinceMonth(earlier)
	if us < 0 {
		days := time.Date(from.Year(), from.Month()+1, 0, 0, 0, 0, 0, time.UTC).Day()
		months, us = months-1, us+int64(days)*day
	}
	return Value{Kind: Interval, scale: int32(sign * months), n: sign * us}, nil
}

func floorTo(n, step int64) int64 { return n - (n%step+step)%step }

// truncate returns the beginning of the unit of time in which t lies.
func truncate(unit string, t time.Time) (Value, error) {
	us, months := unitOf(unit)
	y, m, d := t.Date()
	switch {
	case months > 0:
		m, d = m-(m-1)%time.Month(months), 1
	case us == 7*day:
		d -= (int(t.Weekday()) + 6) % 7
	case us == 0:
		return Value{}, fmt.Errorf("%q is not a unit of time; they are microsecond, millisecond, second, minute, hour, day, week, month, quarter and year", unit)
	case us < day:
		_, offset := t.Zone()
		return instant(floorTo(t.UnixMicro()+int64(offset)*second, us) - int64(offset)*second), nil
	}
	return instant(time.Date(y, m, d, 0, 0, 0, 0, t.Location()).UnixMicro()), nil
}

func seconds(us int64) Value { return Value{Kind: Decimal, n: us, scale: 6}.trimmed() }

// extract returns a part of a time or of an interval.
func extract(part string, v Value) (Value, error) {
	part = strings.ToLower(part)
	us, months := unitOf(part)
	clock := v.n - floorTo(v.n, day)
	if v.Kind.duration() {
		clock, v.Kind = v.clock(), Interval
	}
	var n int64
	switch t := v.time(); {
	case part == "epoch": // a year of an interval has 365.25 days
		return seconds(v.length() + int64(v.scale/12)*(5*day+6*hour)), nil
	case us == second:
		return seconds(clock % minute), nil
	case us == 1000:
		return Value{Kind: Decimal, n: clock % minute, scale: 3}.trimmed(), nil
	case us == 1:
		n = clock % minute
	case us == minute:
		n = clock % hour / minute
	case us == hour:
		n = clock / hour
	case v.Kind == Interval && us == day:
		n = v.days()
	case v.Kind == Interval && months == 12:
		n = int64(v.scale / 12)
	case v.Kind == Interval && months == 1:
		n = int64(v.scale % 12)
	case v.Kind == Interval:
		return Value{}, fmt.Errorf("%q is not a field of an interval; they are epoch, year, month, day, hour, minute and second", part)
	case us == day:
		n = int64(t.Day())
	case us == 7*day:
		_, week := t.ISOWeek()
		n = int64(week)
	case months == 12:
		n = int64(t.Year())
	case months > 0:
		n = (int64(t.Month())-1)/months + 1
	case part == "dow":
		n = int64(t.Weekday())
	case part == "isodow":
		n = cmp.Or(int64(t.Weekday()), 7)
	case part == "isoyear":
		year, _ := t.ISOWeek()
		n = int64(year)
	case part == "doy":
		n = int64(t.YearDay())
	default:
		return Value{}, fmt.Errorf("%q is not a field of a time; they are epoch, year, isoyear, quarter, month, week, day, dow, isodow, doy, "+
			"hour, minute, second, millisecond and microsecond", part)
	}
	return Value{Kind: Decimal, n: n}, nil
}
