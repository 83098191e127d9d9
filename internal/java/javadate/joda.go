package javadate

import (
	"slices"
	"strings"
	"time"
)

// Joda is a pattern of Joda-Time. Y is the year of the era, x the year of the week, and weeks are those of ISO 8601.
type Joda struct {
	items              []dateItem
	names              *Names
	hasYear, hasOffset bool
}

// NewJoda checks a pattern.
func NewJoda(pattern string, names *Names) (*Joda, error) {
	items, err := split(pattern, "GCYxweEyDMdaKhHkmsSzZ")
	return &Joda{items, names, strings.ContainsAny(pattern, "yY"), strings.Contains(pattern, "Z")}, err
}

// HasZone reports whether the pattern has a time zone.
func (j *Joda) HasZone() bool {
	return slices.ContainsFunc(j.items, func(i dateItem) bool { return i.letter == 'z' || i.letter == 'Z' })
}

// HasNames reports whether the pattern has a part that depends on the language.
func (j *Joda) HasNames() bool {
	return slices.ContainsFunc(j.items, func(i dateItem) bool {
		return i.letter == 'G' || i.letter == 'E' || i.letter == 'a' || i.letter == 'M' && i.count >= 3
	})
}

// Parse reads the whole text, to the millisecond. zone applies if the text names none.
//
// now decides the century of a year with two digits. It also gives the year if the pattern has none, as in Logstash: December read
// in January is last year's, and January read in December is next year's.
func (j *Joda) Parse(text string, zone *time.Location, now time.Time) (time.Time, bool) {
	r := timeParts{rest: text}
	for i := range j.items {
		item := &j.items[i]
		if item.letter == 0 && !r.literal(item.text) || item.letter != 0 && !j.read(&r, i, now) {
			return time.Time{}, false
		}
	}
	if r.rest != "" {
		return time.Time{}, false
	}
	if j.hasYear {
		return r.time(zone)
	}
	year, month, _ := now.UTC().Date()
	if r.set(partYear, year); !j.hasOffset {
		r.zone = nil
	}
	t, ok := r.time(zone)
	t = t.In(zone)
	switch {
	case month == time.January && t.Month() == time.December:
		year--
	case month == time.December && t.Month() == time.January:
		year++
	}
	if year != t.Year() {
		t = t.AddDate(year-t.Year(), 0, 0)
	}
	return t, ok
}

func (j *Joda) read(r *timeParts, i int, now time.Time) bool {
	switch n := j.items[i].count; j.items[i].letter {
	case 'y', 'Y', 'x':
		return j.year(r, i, now)
	case 'M':
		if n >= 3 {
			return r.name(partMonth, &j.names.months)
		}
		return r.number(partMonth, 2, 1, 12)
	case 'd':
		return r.number(partDay, max(n, 2), 1, 31)
	case 'D':
		return r.number(partYearDay, max(n, 3), 1, 366)
	case 'w':
		return r.number(partWeek, max(n, 2), 1, 53)
	case 'e':
		return r.number(partWeekday, n, 1, 7)
	case 'E':
		return r.name(partWeekday, &j.names.weekdays)
	case 'a':
		return r.name(partHalf, &j.names.halves)
	case 'H':
		return r.number(partHour, max(n, 2), 0, 23)
	case 'k':
		return r.number(partHour, max(n, 2), 1, 24)
	case 'K':
		return r.number(partHalfHour, max(n, 2), 0, 11)
	case 'h':
		return r.number(partHalfHour, max(n, 2), 1, 12)
	case 'm':
		return r.number(partMinute, max(n, 2), 0, 59)
	case 's':
		return r.number(partSecond, max(n, 2), 0, 59)
	case 'S':
		return r.fraction(n, time.Second)
	case 'C':
		return r.number(partCentury, n, 0, 99)
	case 'G':
		return r.literal("AD") || r.literal("CE")
	case 'Z':
		if n >= 3 {
			return r.zoneID()
		}
		return r.offset()
	}
	return r.zoneName()
}

func (j *Joda) year(r *timeParts, i int, now time.Time) bool {
	item, which, maxDigits := j.items[i], partYear, 9
	if item.letter == 'x' {
		which = partWeekYear
	}
	if i+1 < len(j.items) && j.items[i+1].isJodaNumber() {
		maxDigits = item.count
	}
	before := r.rest
	if item.letter == 'Y' && item.count != 2 {
		return r.number(which, maxDigits, 1, maxYear)
	}
	if !r.signed(which, maxDigits) {
		return false
	}
	if item.count == 2 && len(before)-len(r.rest) == 2 && isDigit(before[0]) {
		first := now.Year() - 80
		r.set(which, first+(r.parts[which]-first%100+100)%100)
	}
	return true
}

func (item dateItem) isJodaNumber() bool {
	return item.letter != 0 && strings.IndexByte("CxyYdhHmsSeDwkK", item.letter) >= 0 || item.letter == 'M' && item.count <= 2
}
