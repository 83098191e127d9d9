package javadate

import (
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // a container may have no zone files
)

// maxZones bounds the names that are remembered: events can bring any number.
const maxZones = 2000

var zones struct {
	sync.RWMutex
	byName map[string]*time.Location
}

// Zone returns the zone with a name such as Europe/Berlin or +05:30, and nil if there is none.
func Zone(name string) *time.Location {
	const longest = 40
	if name == "UTC" {
		return time.UTC
	}
	if name == "" || name == "Local" || len(name) > longest {
		return nil
	}
	zones.RLock()
	zone, known := zones.byName[name]
	zones.RUnlock()
	if known {
		return zone
	}
	name = strings.Clone(name)
	if name[0] != '+' && name[0] != '-' {
		zone, _ = time.LoadLocation(name) // nil says that it is unknown
	} else if r := (timeParts{rest: name}); r.offset() && r.rest == "" {
		zone = time.FixedZone(name, r.east)
	}
	zones.Lock()
	defer zones.Unlock()
	if zones.byName == nil || len(zones.byName) >= maxZones {
		zones.byName = map[string]*time.Location{}
	}
	zones.byName[name] = zone
	return zone
}

// fromLocal turns the seconds on a zone's clocks into seconds since 1970. Of a time that occurs twice it returns the first.
func fromLocal(local int64, zone *time.Location) (seconds int64, exists bool) {
	if zone == time.UTC {
		return local, true
	}
	east := func(at int64) int64 {
		_, offset := time.Unix(at, 0).In(zone).Zone()
		return int64(offset)
	}
	for _, near := range [...]int64{local - 86400, local + 86400} {
		if offset := east(near); east(local-offset) == offset {
			return local - offset, true
		}
	}
	return 0, false
}
