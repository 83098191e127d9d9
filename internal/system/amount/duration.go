package amount

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Duration returns n times a unit. Users write the largest number for "never", so a result beyond 292 years stays at the longest duration.
func Duration(n int64, unit time.Duration) time.Duration {
	limit := math.MaxInt64 / int64(unit)
	return time.Duration(max(-limit, min(n, limit))) * unit
}

// Millis is Duration for a number of milliseconds.
func Millis(n int64) time.Duration { return Duration(n, time.Millisecond) }

// The units beyond those of package time. They do not depend on the calendar.
const (
	Day  = 24 * time.Hour
	Week = 7 * Day
	Year = 365 * Day
)

// periods are the units that may follow the slash of a rate. Durations also have those of [time.ParseDuration].
var periods = map[string]time.Duration{
	"s": time.Second, "min": time.Minute, "h": time.Hour, "d": Day, "day": Day, "days": Day, "w": Week, "y": Year,
}

var durationTerm = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^([0-9.]+(?:[eE][-+]?[0-9]+)?)\s*(\pL+)\s*`) })

// ParseDuration reads a duration as people write it: 500ms, 1h30m, 5 min, 1.5d, 1d12h, -2w or 1y. The unit m is a minute.
func ParseDuration(text string) (d time.Duration, ok bool) {
	text = strings.TrimSpace(text)
	if d, err := time.ParseDuration(text); err == nil {
		return d, true
	}
	rest, negative := strings.CutPrefix(text, "-")
	if !negative {
		rest = strings.TrimPrefix(rest, "+")
	}
	total := 0.0
	for first := true; first || rest != ""; first = false {
		term := durationTerm().FindStringSubmatch(rest)
		if term == nil {
			return 0, false
		}
		number, err := strconv.ParseFloat(term[1], 64)
		unit, known := periods[term[2]]
		if !known && err == nil {
			unit, err = time.ParseDuration("1" + term[2])
		}
		total += number * float64(unit)
		if err != nil || total >= math.MaxInt64 {
			return 0, false
		}
		rest = rest[len(term[0]):]
	}
	if negative {
		total = -total
	}
	return time.Duration(math.Round(total)), true
}

// MaxISODuration is the longest duration that [ParseISODuration] returns, about 146 years. It can be added to any present time.
const MaxISODuration time.Duration = math.MaxInt64 / 2

var isoDuration = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?i)^([-+]?)P(?:([-+]?[0-9]+)D)?(T(?:([-+]?[0-9]+)H)?(?:([-+]?[0-9]+)M)?(?:([-+]?[0-9]+)(?:[.,]([0-9]*))?S)?)?$`)
})

// ParseISODuration reads an ISO 8601 duration of days and less, such as P1DT2H3M4.5S, in the spellings of Java's Duration.parse. A longer one
// than MaxISODuration is returned as that, with its sign.
func ParseISODuration(text string) (d time.Duration, ok bool) {
	m := isoDuration().FindStringSubmatch(text)
	if m == nil || strings.EqualFold(m[3], "T") || m[2]+m[3] == "" {
		return 0, false
	}
	sign, counts, seconds, fraction := m[1], []string{m[2], m[4], m[5], m[6]}, m[6], m[7]
	var sum, magnitude float64
	for i, unit := range []time.Duration{Day, time.Hour, time.Minute, time.Second} {
		n, _ := strconv.ParseFloat(counts[i], 64) // an absent count is 0, and one of hundreds of digits is infinite
		sum += n * float64(unit)
		magnitude += math.Abs(n) * float64(unit)
		d += time.Duration(n) * unit
	}
	nanos, _ := strconv.Atoi((fraction + "000000000")[:9])
	if strings.HasPrefix(seconds, "-") {
		nanos = -nanos
	}
	d += time.Duration(nanos)
	if magnitude >= float64(MaxISODuration) {
		d = MaxISODuration
		if sum < 0 {
			d = -d
		}
	}
	if sign == "-" {
		d = -d
	}
	return d, true
}
