package syslog

import (
	"cmp"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var (
	// isoTime matches RFC 3339 with any number of digits in the fraction, and with the zone left out.
	isoTime = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d:\d\d(?:[.,]\d+)?)(Z|[+-]\d\d:?\d\d)?`)
	// bsdTime matches Apr 22 11:31:10 with a year in one of three positions, and the name of a zone where Cisco's devices have it.
	bsdTime = regexp.MustCompile(`^(?:(\d{4}) )?([A-Za-z]{3}) +(\d\d?) (?:(\d{4}) )?(\d\d?:\d\d:\d\d(?:\.\d+)?)(?: ((?:19|20)\d\d)( |:|$))?(?: ?(UTC|MSK|[A-Z]{2,3}T)(: %))?`)
)

// zoneHours has the offsets of the abbreviations that network devices use for one zone only.
var zoneHours = map[string]int{"UTC": 0, "GMT": 0, "WET": 0, "WEST": 1, "CET": 1, "CEST": 2, "EET": 2, "EEST": 3, "MSK": 3, "JST": 9, "KST": 9, "AEST": 10, "AEDT": 11,
	"EDT": -4, "EST": -5, "CDT": -5, "MDT": -6, "MST": -7, "PDT": -7, "PST": -8}

// splitTime reads a time at the start of s. It must be followed by a space, a colon or the end. zone applies if the time names none.
func splitTime(s string, zone *time.Location, now time.Time) (at time.Time, rest string, found bool) {
	if m := isoTime.FindStringSubmatch(s); m != nil {
		layout := "2006-01-02 15:04:05"
		if m[3] != "" {
			layout += "Z0700"
		}
		var err error
		at, err = time.ParseInLocation(layout, m[1]+" "+m[2]+strings.Replace(m[3], ":", "", 1), zone)
		rest, found = s[len(m[0]):], err == nil
	} else if m := bsdTime.FindStringSubmatch(s); m != nil {
		if year := len(m[0]) - len("2001:"); m[7] == ":" && m[8] == "" && isAddress(s[year:]) { // a host such as 2001:db8::1
			m = bsdTime.FindStringSubmatch(s[:year])
		}
		if hours, known := zoneHours[m[8]]; known {
			zone = time.FixedZone(m[8], hours*3600)
		}
		at, found = dated(cmp.Or(m[1], m[4], m[6]), m[2]+" "+m[3]+" "+m[5], zone, now)
		rest = s[len(m[0])-len(cmp.Or(m[9], m[7])):]
	}
	return at, rest, found && (rest == "" || rest[0] == ' ' || rest[0] == ':')
}

// isAddress reports whether the first word of s is an IP address.
func isAddress(s string) bool {
	word, _, _ := strings.Cut(s, " ")
	_, err := netip.ParseAddr(word)
	return err == nil
}

// dated parses a day and a time. Without a year it takes the latest that is at most two days ahead of now.
func dated(year, text string, zone *time.Location, now time.Time) (time.Time, bool) {
	const layout = "2006 Jan 2 15:04:05"
	if year != "" {
		at, err := time.ParseInLocation(layout, year+" "+text, zone)
		return at, err == nil
	}
	latest := now.Add(48 * time.Hour)
	for year := latest.In(zone).Year(); year >= latest.Year()-4; year-- { // February 29 is in one of four
		if at, err := time.ParseInLocation(layout, strconv.Itoa(year)+" "+text, zone); err == nil && !at.After(latest) {
			return at, true
		}
	}
	return time.Time{}, false
}
