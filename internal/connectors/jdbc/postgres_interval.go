package jdbc

import (
	"cmp"
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// An interval has months, days and a time, and PostgreSQL never converts one into another. A column such as INTERVAL DAY drops all that is
// smaller than its last unit, without an error: it stores 3 days 04:00 as 3 days, and 72:00:00 as 0.

var errIntervalUnit = errors.New("the column would drop whole days, months or years that the value has in a smaller unit, as " +
	"INTERVAL DAY stores 72 hours as 0; make it a plain INTERVAL, or set interval.handling.mode=string on a CDC source")

var (
	// intervalLastUnit finds the smallest unit of a column, unless that is the second.
	intervalLastUnit = regexp.MustCompile(`^interval (?:\w+ to )?(year|month|day|hour|minute)(?:\[\])?$`)
	// intervalPart finds ISO 8601's T, a clock, years and months as in 1-2, or a number with the first letters of its unit.
	intervalPart = regexp.MustCompile(`t|([+-]?)(\d+):(\d+)(?::([\d.]+))?|([+-]?)(\d+)-(\d+)|([+-]?[\d.]+) *(mo|mi|ms|[a-su-z]?)`)
)

const daysPerMonth = 30 // as in PostgreSQL's comparisons

type interval struct{ months, days, seconds float64 }

// intervalUnits has the units by their first letters.
var intervalUnits = map[string]interval{
	"y": {months: 12}, "mo": {months: 1}, "w": {days: 7}, "d": {days: 1}, "h": {seconds: 3600}, "mi": {seconds: 60}, "m": {seconds: 60},
	"s": {seconds: 1}, "": {seconds: 1}, "ms": {seconds: 1e-3},
}

// readInterval reads the forms that sources write: ISO 8601, PostgreSQL's output and a clock. It skips what it does not know.
func readInterval(text string) (sum interval) {
	number := func(text string) float64 {
		n, _ := strconv.ParseFloat(text, 64)
		return n
	}
	text = strings.ToLower(strings.Trim(text, `{"} `))
	isoDate := strings.HasPrefix(text, "p")
	parts := intervalPart.FindAllStringSubmatch(text, -1)
	for i, m := range parts {
		switch {
		case m[0] == "t":
			isoDate = false
		case m[2] != "":
			sum.seconds += number(m[1]+"1") * (number(m[2])*3600 + number(m[3])*60 + number(m[4]))
		case m[6] != "":
			sum.months += number(m[5]+"1") * (number(m[6])*12 + number(m[7]))
		default:
			name := m[9]
			if isoDate && name == "m" {
				name = "mo"
			} else if i+1 < len(parts) && parts[i+1][2] != "" { // as in 3 04:00
				name = cmp.Or(name, "d")
			}
			n, unit := number(m[8]), intervalUnits[name]
			sum = interval{sum.months + n*unit.months, sum.days + n*unit.days, sum.seconds + n*unit.seconds}
		}
	}
	return sum
}

// droppedUnits returns how much a column drops of a value, or of an item of an array literal, measured in the column's last unit.
func (c *columnType) droppedUnits(text string) (dropped float64) {
	if c.lastUnit == "" {
		return 0
	}
	for item := range strings.SplitSeq(text, ",") {
		v := readInterval(item)
		days := v.seconds / secondsPerDay
		months := (v.days + days) / daysPerMonth
		var part float64
		switch c.lastUnit {
		case "year":
			part = (math.Mod(v.months, 12) + months) / 12
		case "month":
			part = math.Mod(v.months, 1) + months
		case "day":
			part = math.Mod(v.days, 1) + days
		case "hour":
			part = math.Mod(v.seconds/time.Hour.Seconds(), 1)
		case "minute":
			part = math.Mod(v.seconds/time.Minute.Seconds(), 1)
		}
		dropped = max(dropped, math.Abs(part))
	}
	return dropped
}
