package plan

import (
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"
	"unicode"
)

var (
	isoDateUnits  = strings.NewReplacer("Y", " years ", "M", " months ", "W", " weeks ", "D", " days ")
	isoClockUnits = strings.NewReplacer("H", " hours ", "M", " minutes ", "S", " seconds ")
)

// intervalOf reads numbers with units, such as "1 day 2.5 hours" or "90m", times such as "01:30:00", and ISO 8601: "P1Y2M3DT4H5M6.5S".
func intervalOf(s string) (Value, bool) {
	var us, days, months float64
	rest := strings.TrimSpace(s)
	if iso, is := strings.CutPrefix(rest, "P"); is && len(iso) <= smallText {
		date, clock, _ := strings.Cut(iso, "T")
		rest = strings.TrimSpace(isoDateUnits.Replace(date) + isoClockUnits.Replace(clock))
	}
	if rest == "" {
		return Value{}, false
	}
	take := func(in func(rune) bool) string {
		after := strings.TrimLeftFunc(rest, in)
		part := rest[:len(rest)-len(after)]
		rest = strings.TrimSpace(after)
		return part
	}
	for rest != "" {
		amount := take(func(c rune) bool { return strings.ContainsRune("+-.:0123456789", c) })
		if strings.Contains(amount, ":") {
			d, err := time.ParseDuration(clockDuration(amount))
			if err != nil {
				return Value{}, false
			}
			us += float64(d.Microseconds())
			continue
		}
		n, err := strconv.ParseFloat(amount, 64)
		unitUs, unitMonths := unitOf(take(unicode.IsLetter))
		if err != nil || unitUs+unitMonths == 0 {
			return Value{}, false
		}
		if unitMonths > 1 { // a fraction of a year gives whole months
			n, unitMonths = math.RoundToEven(n*float64(unitMonths)), 1
		}
		switch {
		case unitUs >= day:
			days += n * float64(unitUs/day)
		case unitUs == second && strings.Contains(amount, "."): // without the digits beyond microseconds, which finerDigits compares
			n, _ = strconv.ParseFloat(amount[:min(len(amount), strings.IndexByte(amount, '.')+len(".000000"))], 64)
			fallthrough
		default:
			us += n * float64(unitUs)
		}
		months += n * float64(unitMonths)
	}
	v, err := interval(months, days, us)
	return v, err == nil
}

// clockDuration turns 01:30 into 01h30m, and 01:30:05 into 01h30m05s.
func clockDuration(clock string) string {
	hours, rest, _ := strings.Cut(clock, ":")
	if minutes, seconds, has := strings.Cut(rest, ":"); has {
		return hours + "h" + minutes + "m" + seconds + "s"
	}
	return hours + "h" + rest + "m"
}

// interval makes an interval as PostgreSQL does: a fraction of a month becomes days, and a fraction of a day becomes hours.
func interval(months, days, us float64) (Value, error) {
	if !(math.Abs(us) <= maxInterval && math.Abs(days) <= maxInterval/day && math.Abs(months) <= maxMonths) {
		return Value{}, errTimeRange
	}
	inMicroseconds := func(x float64) float64 { return math.RoundToEven(x*1e6) / 1e6 }
	months, monthRest := math.Modf(months)
	days, dayRest := math.Modf(days)
	monthDays, monthRest := math.Modf(inMicroseconds(monthRest * (month / day)))
	rest := inMicroseconds((dayRest + monthRest) * (day / second))
	restDays := math.Trunc(rest / (day / second))
	us += (rest - restDays*(day/second)) * second
	return newInterval(int64(months), int64(days+monthDays+restDays), int64(math.RoundToEven(us)))
}

const maxMonths = 120_000

// newInterval takes the three parts that PostgreSQL keeps apart, so that 36 hours are not a day and 12 hours.
func newInterval(months, days, us int64) (Value, error) {
	v := Value{Kind: Interval, scale: int32(months), n: days*day + us}
	if max(months, -months) > maxMonths || max(days, -days) > maxInterval/day || max(us, -us, v.n, -v.n) > maxInterval {
		return Value{}, errTimeRange
	}
	if days != v.n/day {
		v.big = big.NewInt(days)
	}
	return v, nil
}

// days returns the days of an interval. They are stored only where they are not the whole days of its microseconds.
func (v Value) days() int64 {
	switch {
	case v.Kind == Clock:
		return 0
	case v.big != nil:
		return v.big.Int64()
	}
	return v.n / day
}

// clock returns the microseconds of an interval without its days.
func (v Value) clock() int64 { return v.n - v.days()*day }

// timeOfDay returns the time since the last midnight.
func timeOfDay(us int64) Value {
	return Value{Kind: Clock, n: us - floorTo(us, day)}
}

// length returns the microseconds of an interval.
func (v Value) length() int64 { return v.n + int64(v.scale)*month }

// intervalText writes an interval as PostgreSQL does: 1 year 2 mons 3 days 04:05:06.7.
func (v Value) intervalText() string {
	var parts []string
	plus := "" // for a positive part that follows a negative one
	for i, n := range []int64{int64(v.scale / 12), int64(v.scale % 12), v.days()} {
		unit := [...]string{"year", "mon", "day"}[i]
		if n != 1 {
			unit += "s"
		}
		if n > 0 {
			parts, plus = append(parts, fmt.Sprintf("%s%d %s", plus, n, unit)), ""
		} else if n < 0 {
			parts, plus = append(parts, fmt.Sprintf("%d %s", n, unit)), "+"
		}
	}
	if us := v.clock(); us != 0 || parts == nil {
		if us < 0 {
			us, plus = -us, "-"
		}
		parts = append(parts, fmt.Sprintf("%s%02d:%s", plus, us/hour, time.UnixMicro(us).UTC().Format("04:05.999999")))
	}
	return strings.Join(parts, " ")
}
