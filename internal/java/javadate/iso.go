package javadate

import (
	"strings"
	"time"
)

// ParseISO reads ISO 8601 as Joda-Time does, to the millisecond: a date by month, week or day of the year, of which the end may be missing,
// then T, a time and an offset. As in Logstash, a blank may replace the T if the seconds have a fraction.
func ParseISO(text string, zone *time.Location) (time.Time, bool) {
	r := timeParts{rest: text}
	ok := strings.HasPrefix(text, "T") || r.isoDate()
	switch {
	case !ok || r.rest == "":
	case r.literal("T"):
		ok = (r.rest == "" || !isDigit(r.rest[0]) || r.isoTime()) && (r.rest == "" || r.offset())
	default:
		ok = r.has(partDay) && r.literal(" ") && r.number(partHour, 2, 0, 23) && r.literal(":") && r.number(partMinute, 2, 0, 59) &&
			r.literal(":") && r.number(partSecond, 2, 0, 59) && r.point() && r.fraction(3, time.Second) && (r.rest == "" || r.offset())
	}
	if !ok || r.rest != "" {
		return time.Time{}, false
	}
	return r.time(zone)
}

func (r *timeParts) point() bool { return r.literal(".") || r.literal(",") }

func (r *timeParts) isoDate() bool {
	switch {
	case !r.signed(partYear, 9):
		return false
	case !r.literal("-"):
		return true
	case r.literal("W"):
		return r.number(partWeek, 2, 1, 53) && (!r.literal("-") || r.number(partWeekday, 1, 1, 7))
	case len(r.rest) >= 3 && isDigit(r.rest[1]) && isDigit(r.rest[2]):
		return r.number(partYearDay, 3, 1, 366)
	}
	return r.number(partMonth, 2, 1, 12) && (!r.literal("-") || r.number(partDay, 2, 1, 31))
}

// isoTime reads hours, minutes and seconds. The last one that is there may have a fraction.
func (r *timeParts) isoTime() bool {
	unit, ok := time.Hour, r.number(partHour, 2, 0, 23)
	for part := partMinute; ok && part <= partSecond && r.literal(":"); part++ {
		unit, ok = unit/60, r.number(part, 2, 0, 59)
	}
	return ok && (!r.point() || r.fraction(9, unit))
}

// ParseInstant reads a time as Logstash reads @timestamp with java.time, to the nanosecond: a full date, then perhaps T and a time,
// then perhaps an offset or a zone. February 30 is the last day of February, and 24:00 the next midnight.
func ParseInstant(text string, zone *time.Location) (time.Time, bool) {
	r := timeParts{rest: text}
	ok := r.fixed(partYear, 4, 0, 9999) && r.literal("-") && r.fixed(partMonth, 2, 1, 12) && r.literal("-") && r.fixed(partDay, 2, 1, 31)
	if ok && r.literal("T") {
		ok = r.fixed(partHour, 2, 0, 24) && r.literal(":") && r.fixed(partMinute, 2, 0, 59) && (!r.literal(":") || r.exactSeconds())
	}
	if ok && r.rest != "" {
		if len(r.rest) == 1 || r.rest[0] == '+' || r.rest[0] == '-' {
			ok = r.offset()
		} else {
			ok = r.zoneID()
		}
	}
	if !ok || r.rest != "" {
		return time.Time{}, false
	}
	year, month := r.parts[partYear], r.parts[partMonth]
	r.parts[partDay] = min(r.parts[partDay], days(year, month+1, 1)-days(year, month, 1))
	if r.parts[partHour] == 24 {
		ok = r.parts[partMinute] == 0 && r.parts[partSecond] == 0 && r.extra == 0
		r.extra = 24 * time.Hour
	}
	t, exists := r.time(zone)
	return t, ok && exists
}

func (r *timeParts) exactSeconds() bool {
	ok := r.fixed(partSecond, 2, 0, 59)
	if r.literal(".") {
		n, count := r.digits(9)
		for ; count < 9; count++ {
			n *= 10
		}
		r.extra = time.Duration(n)
	}
	return ok
}
