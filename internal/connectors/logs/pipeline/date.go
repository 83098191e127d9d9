package pipeline

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/java/javadate"
)

var dateFilter = filter{"date", "Reads a time, to the millisecond. A missing field is no failure.", []option{
	{"match", anArray, required, "A field, then patterns of Joda-Time, ISO8601, UNIX, UNIX_MS or TAI64N. The first that fits counts."},
	{"target", aText, `"@timestamp"`, "The field that gets the time."},
	{"timezone", aText, "", "The zone of a time that names none; a template. By default the setting `timezone`."},
	{"locale", aText, "en", "The language of months and weekdays, such as de or pt-BR."},
	{"tag_on_failure", anArray, `["_dateparsefailure"]`, "The tags for a value that fits no pattern."},
}, newDate}

// timeReader parses a value with one pattern of the date filter. zone is nil if the event names an unknown time zone.
type timeReader func(v value, zone *time.Location, now time.Time) (time.Time, bool)

func newDate(a *arguments) run {
	match := a.literal("match").list()
	if len(match) < 2 {
		a.reject(a.at("match"), "match takes a field and at least one pattern.")
		return nil
	}
	names := javadate.NamesOf(a.text("locale"))
	if names == nil {
		a.reject(a.at("locale"), "The locale %s is not built in. The languages are %s.", a.text("locale"), strings.Join(javadate.Languages(), ", "))
	}
	var readers []timeReader
	for _, l := range match[1:] {
		readers = append(readers, newTimeReader(a, l, names))
	}
	source, target, zoneOf, tags := a.fieldAt(match[0].Start, a.textOf(match[0])), a.field("target"), newZone(a), a.texts("tag_on_failure")
	return func(e *event) bool {
		v := e.get(source)
		if v.isNil() {
			return false
		}
		zone := zoneOf(e)
		for _, read := range readers {
			if t, ok := read(v, zone, e.arrival); ok {
				e.set(target, timeValue(t))
				return true
			}
		}
		return e.fail("did not match", tags)
	}
}

func newZone(a *arguments) func(e *event) *time.Location {
	name, zone := a.template("timezone"), a.settings.Zone
	if !name.isConstant() {
		return func(e *event) *time.Location { return javadate.Zone(name.expand(e)) }
	}
	if a.has("timezone") {
		if zone = javadate.Zone(name.text); zone == nil {
			a.reject(a.at("timezone"), "There is no time zone %q. Write a name such as Europe/Berlin, or an offset such as +01:00.", name.text)
		}
	}
	return func(*event) *time.Location { return zone }
}

func newTimeReader(a *arguments, l Literal, names *javadate.Names) timeReader {
	millis := func(read func(v value) (int64, bool)) timeReader {
		return func(v value, _ *time.Location, _ time.Time) (time.Time, bool) {
			ms, ok := read(v)
			return time.UnixMilli(ms), ok
		}
	}
	parse := func(text string, zone *time.Location, _ time.Time) (time.Time, bool) {
		return javadate.ParseISO(text, zone)
	}
	switch pattern := a.textOf(l); pattern {
	case "UNIX":
		return millis(fromSeconds)
	case "UNIX_MS":
		return millis(fromMillis)
	case "TAI64N":
		return millis(fromTAI)
	case "ISO8601":
	default:
		joda, err := javadate.NewJoda(pattern, names)
		if err != nil {
			a.reject(l.Start, "The pattern %q is invalid: %v. Put literal letters in single quotes.", pattern, err)
		}
		parse = joda.Parse
	}
	return func(v value, zone *time.Location, now time.Time) (time.Time, bool) {
		if v.kind != kindText || zone == nil {
			return time.Time{}, false
		}
		return parse(v.text, zone, now)
	}
}

// lastEpochSecond is in January 2038. Logstash takes no later one for UNIX, so that UNIX_MS can follow it in match.
const lastEpochSecond = math.MaxInt32

func fromSeconds(v value) (ms int64, ok bool) {
	switch v.kind {
	case kindInt:
		return v.num * 1000, v.num <= lastEpochSecond
	case kindFloat:
		return int64(v.float() * 1000), v.float() < lastEpochSecond+1
	case kindDecimal:
		d, _ := readDecimal(v.text)
		d.exponent += 3
		n, _ := d.integer()
		return n.num, n.kind == kindInt && n.num/1000 <= lastEpochSecond
	case kindText:
		whole, fraction, pointed := strings.Cut(v.text, ".")
		seconds, err := strconv.ParseInt(whole, 10, 64)
		if fraction = fraction[:min(len(fraction), 3)]; pointed && err == nil {
			ms, err = strconv.ParseInt(fraction, 10, 64)
			ms *= [...]int64{0, 100, 10, 1}[len(fraction)]
		}
		return seconds*1000 + ms, err == nil && seconds <= lastEpochSecond
	}
	return 0, false
}

func fromMillis(v value) (ms int64, ok bool) {
	if v.kind == kindText {
		ms, err := strconv.ParseInt(v.text, 10, 64)
		return ms, err == nil
	}
	n, _ := truncate(v)
	return n.num, v.isNumber() && n.kind == kindInt && (v.kind != kindDecimal || n.num <= lastEpochSecond*1000)
}

func fromTAI(v value) (ms int64, ok bool) {
	const leapSeconds = 10
	label := strings.TrimPrefix(v.text, "@")
	if v.kind != kindText || len(label) < 24 {
		return 0, false
	}
	seconds, first := strconv.ParseInt(label[:16], 16, 64)
	nanos, second := strconv.ParseInt(label[16:24], 16, 32)
	return (seconds&(1<<62-1)-leapSeconds)*1000 + nanos/1e6, first == nil && second == nil
}
