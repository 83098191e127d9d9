package javadate

import (
	"strings"
	"time"
)

// The parts of a time that a text can give.
const (
	partYear = iota
	partWeekYear
	partCentury
	partMonth
	partWeek
	partYearDay
	partDay
	partWeekday // Monday is 1
	partHalf    // AM is 1
	partHour
	partHalfHour
	partMinute
	partSecond
	partCount
)

const maxYear = 292_278_993 // Joda-Time's

// timeParts collects the parts of a time from the front of a text. A method that returns false leaves it unusable, unless it says otherwise.
type timeParts struct {
	rest  string
	parts [partCount]int
	given uint16 // a bit for each part
	extra time.Duration
	zone  *time.Location // nil: none was read
	east  int            // seconds; with an offset, zone is UTC
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func (r *timeParts) set(part, n int)   { r.parts[part], r.given = n, r.given|1<<part }
func (r *timeParts) has(part int) bool { return r.given&(1<<part) != 0 }

// literal takes a text in any case of letters, or nothing.
func (r *timeParts) literal(text string) bool {
	n := len(text)
	if len(r.rest) < n || !(n == 1 && r.rest[0] == text[0]) && !strings.EqualFold(r.rest[:n], text) {
		return false
	}
	r.rest = r.rest[n:]
	return true
}

// digits takes up to maxDigits digits, and returns their value and count.
func (r *timeParts) digits(maxDigits int) (n, count int) {
	for maxDigits = min(maxDigits, len(r.rest), 18); count < maxDigits && isDigit(r.rest[count]); count++ {
		n = n*10 + int(r.rest[count]-'0')
	}
	r.rest = r.rest[count:]
	return n, count
}

func (r *timeParts) number(part, maxDigits, low, high int) bool {
	n, count := r.digits(maxDigits)
	r.set(part, n)
	return count > 0 && n >= low && n <= high
}

// fixed is number for exactly this many digits.
func (r *timeParts) fixed(part, digits, low, high int) bool {
	before := len(r.rest)
	return r.number(part, digits, low, high) && before-len(r.rest) == digits
}

func (r *timeParts) signed(part, maxDigits int) bool {
	negative := r.literal("-")
	if !negative {
		r.literal("+")
	}
	ok := r.number(part, maxDigits, 0, maxYear)
	if negative {
		r.parts[part] = -r.parts[part]
	}
	return ok
}

// fraction reads the digits behind a decimal point, to the millisecond.
func (r *timeParts) fraction(maxDigits int, unit time.Duration) bool {
	n, count := r.digits(maxDigits)
	for i := count; i > 9; i-- {
		n /= 10
	}
	for i := count; i < 9; i++ {
		n *= 10
	}
	r.extra = (time.Duration(n) * (unit / time.Second)).Truncate(time.Millisecond)
	return count > 0
}

func (r *timeParts) name(part int, among *nameSet) bool {
	n, length := among.find(r.rest)
	r.set(part, n)
	r.rest = r.rest[length:]
	return length > 0
}

// offset reads Z, +02, +0200, +02:00 or +02:00:00.
func (r *timeParts) offset() bool {
	if r.zone = time.UTC; r.rest == "" || r.rest[0] != '+' && r.rest[0] != '-' {
		return r.literal("Z")
	}
	sign := 1
	if r.rest[0] == '-' {
		sign = -1
	}
	r.rest = r.rest[1:]
	hours, count := r.digits(2)
	if r.east = sign * hours * 3600; count < 2 || hours > 23 {
		return false
	}
	colons := strings.HasPrefix(r.rest, ":")
	for _, unit := range [...]int{60, 1} {
		if colons && !r.literal(":") {
			break
		}
		n, count := r.digits(2)
		if count == 0 && !colons {
			break
		}
		if r.east += sign * n * unit; count < 2 || n > 59 {
			return false
		}
	}
	return true
}

// zoneID reads a name such as Europe/Berlin.
func (r *timeParts) zoneID() bool {
	end := strings.IndexFunc(r.rest, func(c rune) bool {
		return !(c >= '0' && c <= '9' || c|0x20 >= 'a' && c|0x20 <= 'z' || strings.ContainsRune("/_+-", c))
	})
	if end < 0 {
		end = len(r.rest)
	}
	r.zone, r.rest = Zone(r.rest[:end]), r.rest[end:]
	return r.zone != nil
}

// zoneName reads the abbreviations that Joda-Time knows.
func (r *timeParts) zoneName() bool {
	for _, known := range [...][2]string{
		{"UTC", "UTC"}, {"UT", "UTC"}, {"GMT", "UTC"}, {"EST", "America/New_York"}, {"EDT", "America/New_York"},
		{"CST", "America/Chicago"}, {"CDT", "America/Chicago"}, {"MST", "America/Denver"}, {"MDT", "America/Denver"},
		{"PST", "America/Los_Angeles"}, {"PDT", "America/Los_Angeles"},
	} {
		if rest, found := strings.CutPrefix(r.rest, known[0]); found {
			r.zone, r.rest = Zone(known[1]), rest
			return r.zone != nil
		}
	}
	return false
}

// day returns the days since 1970. As in Joda-Time, a weekday moves the date within its week.
func (r *timeParts) day() (day int, ok bool) {
	year := 1970
	switch {
	case r.has(partYear):
		year = r.parts[partYear]
	case r.has(partWeekYear):
		year = r.parts[partWeekYear]
	case r.has(partCentury):
		year = r.parts[partCentury] * 100
	}
	month, ofMonth := max(r.parts[partMonth], 1), max(r.parts[partDay], 1)
	if day = days(year, month, ofMonth); ofMonth > 28 && day >= days(year, month+1, 1) {
		return 0, false
	}
	if r.has(partYearDay) && !r.has(partDay) {
		if day = days(year, 1, r.parts[partYearDay]); day >= days(year+1, 1, 1) {
			return 0, false
		}
	}
	if (r.has(partWeek) || r.has(partWeekYear)) && !r.has(partMonth) {
		if day = monday(days(year, 1, 4)) + 7*(max(r.parts[partWeek], 1)-1); day >= monday(days(year+1, 1, 4)) {
			return 0, false
		}
	}
	if r.has(partWeekday) {
		day = monday(day) + r.parts[partWeekday] - 1
	}
	return day, true
}

// days counts from 1970 in the Gregorian calendar. month is 1 to 13.
func days(year, month, day int) int {
	y, m := int64(year), month-3
	if m < 0 {
		y, m = y-1, m+12
	}
	return int(365*y+floor(y, 4)-floor(y, 100)+floor(y, 400)) + (153*m+2)/5 + day - 1 - 719468
}

func monday(day int) int { return day - ((day+3)%7+7)%7 }

// time puts the parts together. It returns false for a date that the calendar lacks, and for a time that summer time skips.
func (r *timeParts) time(zone *time.Location) (time.Time, bool) {
	day, ok := r.day()
	hour := r.parts[partHour] % 24
	if !r.has(partHour) {
		hour = max(r.parts[partHalf]-1, 0)*12 + r.parts[partHalfHour]%12
	}
	local := int64(day)*86400 + int64(hour*3600+r.parts[partMinute]*60+r.parts[partSecond]-r.east)
	if r.zone != nil {
		zone = r.zone
	}
	seconds, exists := fromLocal(local, zone)
	return time.Unix(seconds, int64(r.extra)).UTC(), ok && exists
}
