package javadate

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Simple is a pattern of Java's SimpleDateFormat, in UTC and in English. Weeks begin on Sunday, and the first one has January 1.
type Simple struct {
	// Proleptic makes days before October 15, 1582 Gregorian too. Java has them in the Julian calendar.
	Proleptic bool
	// CountsMillis has the letter S always count milliseconds, as in Java, even where it looks like the fraction of a second.
	CountsMillis bool

	pattern string
	items   []dateItem
}

// NewSimple checks a pattern. Its errors are in Java's words.
func NewSimple(pattern string) (*Simple, error) {
	items, err := split(pattern, "GyMLwWDdFEuaHkKhmsSzZXY")
	if err != nil {
		return nil, err
	}
	for _, item := range items {
		if item.letter == 'X' && item.count > 3 {
			return nil, errors.New("invalid ISO 8601 format: length=" + fmt.Sprint(item.count))
		}
	}
	return &Simple{pattern: pattern, items: items}, nil
}

func (f *Simple) String() string { return f.pattern }

// Resolution returns the smallest part of a second that the pattern writes, or 0 if it lacks the letter S.
func (f *Simple) Resolution() (unit time.Duration) {
	for i, item := range f.items {
		if item.letter != 'S' {
			continue
		}
		unit = time.Millisecond
		for n := 3; n < min(item.count, 9) && f.isFraction(i); n++ {
			unit /= 10
		}
	}
	return unit
}

// isFraction reports whether an item is the letter S after the seconds and a decimal point or comma. More than three S need no point.
func (f *Simple) isFraction(i int) bool {
	if f.CountsMillis || i == 0 || f.items[i].letter != 'S' {
		return false
	}
	before, separator := f.items[i-1], f.items[i-1].text
	if before.letter == 0 && i >= 2 {
		before = f.items[i-2]
	}
	return before.letter == 's' && (f.items[i].count > 3 || separator == "." || separator == ",")
}

// cutover is the first day of the Gregorian calendar, October 15, 1582. Java writes earlier days in the Julian one.
const cutover = -141427

// civil returns the date of a day since 1970.
func (f *Simple) civil(day int64) (year int64, month time.Month, dayOfMonth int) {
	if day >= cutover || f.Proleptic {
		y, m, d := time.Unix(day*86400, 0).UTC().Date()
		return int64(y), m, d
	}
	c := day + 2440588 + 32082 // Julian day number, counted from March 1 of the year -4800
	d := floor(4*c+3, 1461)
	e := c - floor(1461*d, 4)
	m := (5*e + 2) / 153
	return d - 4800 + m/10, time.Month(m + 3 - 12*(m/10)), int(e - (153*m+2)/5 + 1)
}

// dayOf is the reverse of civil; a month or a day beyond its range counts on.
func (f *Simple) dayOf(year, month, dayOfMonth int64) int64 {
	year, month = year+floor(month-1, 12), month-1-12*floor(month-1, 12)
	first := func(leaps func(y int64) int64, epoch int64) int64 { // from March on, so that the leap day is the last of a year
		y, m := year, month-2
		if m < 0 {
			y, m = y-1, m+12
		}
		return 365*y + leaps(y) + (153*m+2)/5 + dayOfMonth - 1 - epoch
	}
	if day := first(func(y int64) int64 { return floor(y, 4) - floor(y, 100) + floor(y, 400) }, 719468); day >= cutover || f.Proleptic {
		return day
	}
	return min(first(func(y int64) int64 { return floor(y, 4) }, 719470), cutover-1)
}

func floor(a, b int64) int64 {
	q := a / b
	if a%b < 0 {
		q--
	}
	return q
}

// Format writes a time, given in milliseconds since 1970 and the rest below a millisecond.
func (f *Simple) Format(ms int64, remainder time.Duration) string {
	day := floor(ms, dayMs)
	rest := ms - day*dayMs
	year, month, dom := f.civil(day)
	hour := rest / 3_600_000
	weekday := time.Weekday((day%7 + 7 + 4) % 7) // January 1, 1970 was a Thursday
	first := f.dayOf(year, 1, 1)
	yearday := day - first + 1
	// week counts from the Sunday at or before the first day of a month or year that lies n days back.
	week := func(n int64) int64 {
		start := (int64(weekday) - n%7 + 7) % 7
		return (n+start)/7 + 1
	}
	weekYear, weekOfYear := year, week(yearday-1)
	if next := f.dayOf(year+1, 1, 1); next-day <= 6-int64(weekday) { // the week of the next January 1
		weekYear, weekOfYear = year+1, 1
	}
	var out strings.Builder
	out.Grow(len(f.pattern))
	number := func(n int64, digits int) { // n is never negative
		var buf [20]byte
		text := strconv.AppendInt(buf[:0], n, 10)
		for range digits - len(text) {
			out.WriteByte('0')
		}
		out.Write(text)
	}
	name := func(full string, short, count int) {
		if count < 4 {
			full = full[:short]
		}
		out.WriteString(full)
	}
	for i, item := range f.items {
		n := item.count
		switch item.letter {
		case 0:
			out.WriteString(item.text)
		case 'G':
			if year > 0 {
				out.WriteString("AD")
			} else {
				out.WriteString("BC")
			}
		case 'y', 'Y':
			y := year
			if item.letter == 'Y' {
				y = weekYear
			}
			if y <= 0 {
				y = 1 - y
			}
			if n == 2 {
				y %= 100
			}
			number(y, n)
		case 'M', 'L':
			if n >= 3 {
				name(month.String(), 3, n)
			} else {
				number(int64(month), n)
			}
		case 'w':
			number(weekOfYear, n)
		case 'W':
			number(week(int64(dom)-1), n)
		case 'D':
			number(yearday, n)
		case 'd':
			number(int64(dom), n)
		case 'F':
			number(int64(dom-1)/7+1, n)
		case 'E':
			name(weekday.String(), 3, n)
		case 'u':
			number((int64(weekday)+6)%7+1, n)
		case 'a':
			if hour < 12 {
				out.WriteString("AM")
			} else {
				out.WriteString("PM")
			}
		case 'H':
			number(hour, n)
		case 'k':
			number((hour+23)%24+1, n)
		case 'K':
			number(hour%12, n)
		case 'h':
			number((hour+11)%12+1, n)
		case 'm':
			number(rest/60_000%60, n)
		case 's':
			number(rest/1000%60, n)
		case 'S':
			if n > 3 && f.isFraction(i) { // Java would put the zeros first
				out.WriteString(fmt.Sprintf("%03d%06d", rest%1000, int64(remainder))[:min(n, 9)])
				out.WriteString(strings.Repeat("0", max(n-9, 0)))
			} else {
				number(rest%1000, n)
			}
		case 'z':
			if n < 4 {
				out.WriteString("UTC")
			} else {
				out.WriteString("Coordinated Universal Time")
			}
		case 'Z':
			out.WriteString("+0000")
		case 'X':
			out.WriteString("Z")
		}
	}
	return out.String()
}
