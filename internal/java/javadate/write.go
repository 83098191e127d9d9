package javadate

import (
	"strconv"
	"strings"
	"time"
)

// Append writes a time in UTC.
func (j *Joda) Append(dst []byte, t time.Time) []byte {
	t = t.UTC()
	for _, item := range j.items {
		switch n := item.count; item.letter {
		case 'Y':
			dst = appendYear(dst, t.Year(), n)
		case 'x':
			year, _ := t.ISOWeek()
			dst = appendYear(dst, year, n)
		case 'w':
			_, week := t.ISOWeek()
			dst = appendNumber(dst, week, n)
		case 'e':
			dst = appendNumber(dst, isoWeekday(t), n)
		case 'C':
			dst = appendNumber(dst, t.Year()/100, n)
		case 'S':
			dst = appendFraction(dst, t.Nanosecond()/1e6*1e6, n)
		case 'Z':
			dst = append(dst, [...]string{"+0000", "+00:00", "UTC"}[min(n, 3)-1]...)
		default:
			dst = item.append(dst, t, j.names)
		}
	}
	return dst
}

// Modern is a pattern of java.time's DateTimeFormatter, for writing, in English. Weeks begin on Sunday, and the first one has January 1.
type Modern struct{ items []dateItem }

// NewModern checks a pattern.
func NewModern(pattern string) (*Modern, error) {
	items, err := split(pattern, "GuyYDMLdQqwWEecFahKkHmsSAnNVzOXxZ")
	return &Modern{items}, err
}

// Append writes a time in UTC.
func (m *Modern) Append(dst []byte, t time.Time) []byte {
	t = t.UTC()
	for _, item := range m.items {
		switch n := item.count; item.letter {
		case 'u':
			dst = appendYear(dst, t.Year(), n)
		case 'Y':
			dst = appendYear(dst, saturday(t).Year(), n)
		case 'w':
			dst = appendNumber(dst, (saturday(t).YearDay()+6)/7, n)
		case 'W':
			dst = appendNumber(dst, (t.Day()+12-int(t.Weekday()))/7, n)
		case 'F':
			dst = appendNumber(dst, (t.Day()+6)/7, n)
		case 'e', 'c':
			if n > 2 {
				dst = dateItem{letter: 'E', count: n}.append(dst, t, English())
			} else {
				dst = appendNumber(dst, int(t.Weekday())+1, n)
			}
		case 'Q', 'q':
			if n > 2 {
				dst, n = append(dst, 'Q'), 1
			}
			dst = appendNumber(dst, (int(t.Month())+2)/3, n)
		case 'S':
			dst = appendFraction(dst, t.Nanosecond(), n)
		case 'n':
			dst = appendNumber(dst, t.Nanosecond(), n)
		case 'A':
			dst = appendNumber(dst, int(t.Sub(t.Truncate(24*time.Hour)).Milliseconds()), n)
		case 'N':
			dst = appendNumber(dst, int(t.Sub(t.Truncate(24*time.Hour))), n)
		case 'V', 'z', 'X':
			dst = append(dst, 'Z')
		case 'O':
			dst = append(dst, "GMT"...)
		case 'x':
			dst = append(dst, [...]string{"+00", "+0000", "+00:00", "+0000", "+00:00"}[min(n, 5)-1]...)
		case 'Z':
			dst = append(dst, [...]string{"+0000", "+0000", "+0000", "GMT", "Z"}[min(n, 5)-1]...)
		default:
			dst = item.append(dst, t, English())
		}
	}
	return dst
}

func saturday(t time.Time) time.Time { return t.AddDate(0, 0, int(time.Saturday-t.Weekday())) }

func isoWeekday(t time.Time) int { return (int(t.Weekday())+6)%7 + 1 }

// append writes the letters that mean the same in Joda-Time and in java.time.
func (item dateItem) append(dst []byte, t time.Time, names *Names) []byte {
	var number int
	switch long := item.count >= 4; item.letter {
	case 0:
		return append(dst, item.text...)
	case 'G':
		return append(dst, "AD"...)
	case 'z':
		if long {
			return append(dst, "Coordinated Universal Time"...)
		}
		return append(dst, "UTC"...)
	case 'y':
		return appendYear(dst, t.Year(), item.count)
	case 'E':
		return append(dst, names.weekdays.name(isoWeekday(t), long)...)
	case 'a':
		return append(dst, names.halves.name(t.Hour()/12+1, false)...)
	case 'M', 'L':
		if number = int(t.Month()); item.count >= 3 {
			return append(dst, names.months.name(number, long)...)
		}
	case 'D':
		number = t.YearDay()
	case 'd':
		number = t.Day()
	case 'H':
		number = t.Hour()
	case 'k':
		number = (t.Hour()+23)%24 + 1
	case 'K':
		number = t.Hour() % 12
	case 'h':
		number = (t.Hour()+11)%12 + 1
	case 'm':
		number = t.Minute()
	case 's':
		number = t.Second()
	}
	return appendNumber(dst, number, item.count)
}

func appendYear(dst []byte, year, digits int) []byte {
	if digits == 2 {
		year = max(year, -year) % 100
	}
	return appendNumber(dst, year, digits)
}

func appendNumber(dst []byte, n, digits int) []byte {
	if n < 0 {
		dst, n = append(dst, '-'), -n
	}
	if digits == 2 && n < 100 {
		return append(dst, '0'+byte(n/10), '0'+byte(n%10))
	}
	for rest := n / 10; rest > 0; rest /= 10 {
		digits--
	}
	for ; digits > 1; digits-- {
		dst = append(dst, '0')
	}
	return strconv.AppendInt(dst, int64(n), 10)
}

func appendFraction(dst []byte, nanos, digits int) []byte {
	end := len(dst) + min(digits, 9)
	return append(appendNumber(dst, nanos, 9)[:end], strings.Repeat("0", max(digits-9, 0))...)
}

// AppendInstant writes a time as ISO 8601 in UTC, with 3, 6 or 9 digits of a second.
func AppendInstant(dst []byte, t time.Time) []byte {
	t = t.UTC()
	year, month, day := t.Date()
	hour, minute, second := t.Clock()
	if year > 9999 {
		dst = append(dst, '+')
	}
	dst = appendNumber(dst, year, 4)
	dst = appendNumber(append(dst, '-'), int(month), 2)
	dst = appendNumber(append(dst, '-'), day, 2)
	dst = appendNumber(append(dst, 'T'), hour, 2)
	dst = appendNumber(append(dst, ':'), minute, 2)
	dst = appendNumber(append(dst, ':'), second, 2)
	fraction, digits := t.Nanosecond(), 9
	for digits > 3 && fraction%1000 == 0 {
		fraction, digits = fraction/1000, digits-3
	}
	return append(appendNumber(append(dst, '.'), fraction, digits), 'Z')
}
