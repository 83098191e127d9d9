package jdbc

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"time"
)

// zone is a time zone, with the name that PostgreSQL has for it.
type zone struct {
	*time.Location
	setting string
}

// javaZones are Java's three-letter names that the time zone database lacks.
var javaZones = map[string]string{
	"ACT": "Australia/Darwin", "AET": "Australia/Sydney", "AGT": "America/Argentina/Buenos_Aires", "ART": "Africa/Cairo", "AST": "America/Anchorage",
	"BET": "America/Sao_Paulo", "BST": "Asia/Dhaka", "CAT": "Africa/Harare", "CNT": "America/St_Johns", "CST": "America/Chicago", "CTT": "Asia/Shanghai",
	"EAT": "Africa/Addis_Ababa", "ECT": "Europe/Paris", "IET": "America/Indiana/Indianapolis", "IST": "Asia/Kolkata", "JST": "Asia/Tokyo",
	"MIT": "Pacific/Apia", "NET": "Asia/Yerevan", "NST": "Pacific/Auckland", "PLT": "Asia/Karachi", "PNT": "America/Phoenix", "PRT": "America/Puerto_Rico",
	"PST": "America/Los_Angeles", "SST": "Pacific/Guadalcanal", "VST": "Asia/Ho_Chi_Minh", "Z": "UTC", "": "UTC",
}

var zoneOffset = regexp.MustCompile(`^(?:GMT|UTC|UT)?([+-])(0?\d|1[0-4])(?::?([0-5]\d))?$`)

// loadZone takes the names and offsets of Java's ZoneId.
func loadZone(name string) (zone, error) {
	if m := zoneOffset.FindStringSubmatch(name); m != nil {
		hours, _ := strconv.Atoi(m[2])
		minutes, _ := strconv.Atoi(m[3])
		east, posix := hours*3600+minutes*60, "-" // POSIX counts westward
		if m[1] == "-" {
			east, posix = -east, "+"
		}
		return zone{time.FixedZone(name, east), fmt.Sprintf("<%s%02d%02d>%s%02d:%02d", m[1], hours, minutes, posix, hours, minutes)}, nil
	}
	name = cmp.Or(javaZones[name], name)
	location, err := time.LoadLocation(name)
	return zone{location, name}, err
}

// beforeRepeat returns t, unless the zone's clocks will go back and show the local time of t again. Then it returns the start of the period that
// repeats. No later moment has an earlier local time than the result.
func (z zone) beforeRepeat(t time.Time) time.Time {
	t = t.In(z.Location)
	_, change := t.ZoneBounds()
	if change.IsZero() {
		return t
	}
	_, before := t.Zone()
	_, after := change.Zone()
	if start := change.Add(time.Duration(after-before) * time.Second); start.Before(t) {
		return start
	}
	return t
}
