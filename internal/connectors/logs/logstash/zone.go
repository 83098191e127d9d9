package logstash

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/logs/pipeline"
	"github.com/millrace-io/millrace/internal/java/javadate"
)

// GuessZone returns the name of this machine's time zone, or "" if it is UTC. For a zone without a name, it returns the offset and a warning.
func GuessZone() (zone, warning string) {
	tz, set := os.LookupEnv("TZ")
	if !set {
		tz = "/etc/localtime"
	}
	return zoneOf(strings.TrimPrefix(tz, ":"), time.Now())
}

// posixZone matches a value of TZ such as CST-8 or CET-1CEST,M3.5.0,M10.5.0/3. The offset counts westwards.
var posixZone = regexp.MustCompile(`^(?:[A-Za-z]{3,}|<[^>]+>)([+-]?)(\d\d?)(?::(\d\d))?(?::\d\d)?(.*)$`)

// zoneOf reads a value of TZ: a name, the path of a file, or a rule of POSIX.
func zoneOf(tz string, now time.Time) (zone, warning string) {
	name := tz
	if target, err := os.Readlink(tz); err == nil && filepath.IsAbs(tz) {
		name = target
	}
	if _, rest, ok := strings.Cut(name, "zoneinfo/"); ok {
		name = strings.TrimPrefix(rest, "posix/")
	}
	rule := posixZone.FindStringSubmatch(tz)
	if name == "" || strings.HasSuffix(name, "UTC") {
		return "", ""
	} else if javadate.Zone(name) != nil {
		return name, ""
	}
	east, changes := 0, false
	if rule != nil {
		hours, _ := strconv.Atoi(rule[2])
		minutes, _ := strconv.Atoi(rule[3])
		if east, changes = hours*3600+minutes*60, rule[4] != ""; rule[1] != "-" {
			east = -east
		}
	} else if rules, err := readZone(tz); err == nil {
		_, east = now.In(rules).Zone()
		_, later := now.AddDate(0, 6, 0).In(rules).Zone()
		changes = later != east
	} else if tz != "/etc/localtime" { // a machine without that file has UTC
		return "", fmt.Sprintf("TZ=%s is no known zone, so times without a zone are read in UTC. Give --timezone.", tz)
	}
	if east == 0 && !changes {
		return "", ""
	}
	zone = now.In(time.FixedZone("", east)).Format("-07:00")
	return zone, "The zone of this machine has no name, so times without a zone are read at " + zone +
		", also in summer time and in winter time. Give --timezone with a name such as Europe/Berlin."
}

func readZone(path string) (*time.Location, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return time.LoadLocationFromTZData(path, data)
}

// needsZone reports whether a date filter may read a time that names no zone.
func needsZone(date *pipeline.Plugin) bool {
	match := date.Get("match").Texts()
	return date.Get("timezone") == nil && len(match) > 1 && slices.ContainsFunc(match[1:], func(format string) bool {
		return !strings.HasPrefix(format, "UNIX") && format != "TAI64N" && (!strings.Contains(format, "Z") || strings.Contains(format, "Z'"))
	})
}

func (m *mover) noteZone() {
	m.note("", false, "%s", cmp.Or(m.ZoneWarning,
		"Times without a zone are read in "+cmp.Or(m.Zone, "UTC")+". If Logstash ran in another zone, give --timezone."))
}
