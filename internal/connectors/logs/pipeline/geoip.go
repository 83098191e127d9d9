package pipeline

import (
	"cmp"
	"errors"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

// DefaultGeoIPDatabase is where geoipupdate puts the free database of cities.
const DefaultGeoIPDatabase = "/usr/share/GeoIP/GeoLite2-City.mmdb"

var geoipFilter = filter{"geoip", "Looks an address up in a database of MaxMind. Without a result, a missing target becomes `{}`.", []option{
	{"source", aText, required, "The field with the address. Of an array the first item counts."},
	{"target", aText, "", "The object that gets the fields: `[client]` for the source `[client][ip]`, or `geoip` without ECS."},
	{"database", aText, "", "The `.mmdb` file. By default the setting `geoip.database`. A changed file is read within a minute."},
	{"default_database_type", "City, ASN", "City", "Without database, ASN takes `GeoLite2-ASN.mmdb` from the directory of `geoip.database`."},
	{"fields", anArray, "", "The facts to set, such as city_name, country_code2 or location. By default the usual ones of the database."},
	{"cache_size", aNumber, "1000", "The entries of the database that a task keeps decoded."},
	{"tag_on_failure", anArray, `["_geoip_lookup_failure"]`, "The tags for an address that is not found."},
}, newGeoIP}

// geoip is the state of a geoip filter. A fact is one result of a lookup, such as city_name.
type geoip struct {
	requested    []string          // the names of facts; none: the usual ones of the database
	targets      map[string]*field // by the name of a fact
	legacy       bool
	cacheEntries int

	// These change with the file.
	database    *geoDatabase
	known       *cache[uintptr, settings] // by the offset of an entry; nil for one that counts as not found
	wanted      []string
	ip, network *field // nil: not wanted
}

func newGeoIP(a *arguments) run {
	name := geoTarget(a)
	if err := a.pipeline.compiled.take(len(geoFacts) * (fieldBytes + len(name))); err != nil {
		a.reject(a.plugin.Start, "%v.", err)
		return nil
	}
	source, target, tags := a.field("source"), a.fieldAt(a.at("target"), name), a.texts("tag_on_failure")
	g := &geoip{targets: map[string]*field{}, legacy: a.legacy(), cacheEntries: int(a.number("cache_size"))}
	for _, fact := range geoFacts {
		if inner := a.byECS(cmp.Or(fact.legacy, fact.name), fact.ecs); inner != "" {
			g.targets[fact.name] = fieldOf(below(name, "["+strings.ReplaceAll(inner, ".", "][")+"]"))
		}
	}
	for _, axis := range []string{"lat", "lon"} {
		g.targets["location."+axis] = fieldOf(below(g.targets["location"].String(), axis))
	}
	for _, requested := range a.texts("fields") {
		requested = strings.ToLower(requested)
		if g.requested = append(g.requested, requested); !slices.Contains(geoFactNames(), requested) {
			a.reject(a.at("fields"), "There is no field %s. The fields are %s.", requested, strings.Join(geoFactNames(), ", "))
		}
	}
	refresh := g.open(a)
	return func(e *event) bool {
		refresh()
		v := e.get(source).first()
		if v.kind != kindText || strip(v.text) == "" {
			return e.fail("found no address", tags)
		}
		if e.get(target).isNil() {
			e.set(target, e.object())
		}
		return g.locate(e, v.text) || e.fail("did not find the address", tags)
	}
}

func geoTarget(a *arguments) string {
	parent, isIP := strings.CutSuffix(a.text("source"), "[ip]")
	switch {
	case a.has("target"):
		return a.text("target")
	case a.legacy():
		return "geoip"
	case !isIP || parent == "":
		a.reject(a.plugin.Start, `With ECS, target is required unless the source ends in [ip]. Add target => "client", or set ecs to disabled.`)
	}
	return parent
}

func (g *geoip) open(a *arguments) (refresh func()) {
	const everySeconds = 60
	files, path := *a.settings, a.text("database")
	if path == "" {
		if path = cmp.Or(files.GeoIPDatabase, DefaultGeoIPDatabase); path == DefaultGeoIPDatabase {
			files.Within = nil // the user of the API did not choose this path
		}
		if a.text("default_database_type") == "ASN" {
			path = filepath.Join(filepath.Dir(path), "GeoLite2-ASN.mmdb")
		}
	}
	pool := a.pipeline.compiled.pool
	refresh, err := files.watch(path, everySeconds, func(f *openFile) error {
		database, err := shareGeoDatabase(f, pool)
		if err == nil {
			g.use(database)
		}
		return err
	})
	switch {
	case errors.Is(err, connect.ErrRetriable):
		a.pipeline.memoryErr = err
	case errors.Is(err, errGeoMemory):
		a.reject(a.at("database"), "%v.", err)
	case err != nil:
		a.reject(a.at("database"), "%v. Millrace brings no database: get GeoLite2 with MaxMind's geoipupdate, and name the file in database "+
			"or in the setting geoip.database.", err)
	}
	a.pipeline.closers = append(a.pipeline.closers, func() { g.database.release() })
	return refresh
}

func (g *geoip) use(database *geoDatabase) {
	g.database.release()
	g.database, g.known, g.wanted = database, newCache[uintptr, settings](g.cacheEntries), database.kind.choose(g.requested, g.legacy)
	g.ip, g.network = nil, nil
	if slices.Contains(g.wanted, "ip") {
		g.ip = g.targets["ip"]
	}
	if slices.Contains(g.wanted, "network") {
		g.network = g.targets["network"]
	}
}

func (g *geoip) locate(e *event, text string) (found bool) {
	address, ok := readJavaAddress(text)
	if !ok {
		return false
	}
	entry := g.database.reader.Lookup(address)
	if !entry.Found() {
		return false
	}
	facts, known := g.known.get(entry.Offset())
	if !known {
		var record geoRecord
		if entry.Decode(&record) == nil && g.database.kind.accepts(&record) {
			facts = g.settings(record.facts())
		}
		g.known.put(entry.Offset(), facts)
	}
	if facts == nil {
		return false
	}
	facts.apply(e)
	if g.ip != nil {
		e.set(g.ip, textValue(e.keep(appendJavaAddress(e.bytes, address))))
	}
	if g.network != nil {
		network := entry.Prefix()
		e.set(g.network, textValue(e.keep(strconv.AppendInt(append(appendJavaAddress(e.bytes, network.Addr()), '/'), int64(network.Bits()), 10))))
	}
	return len(facts) > 0 || g.ip != nil || g.network != nil
}

// settings never returns nil.
func (g *geoip) settings(facts map[string]value) settings {
	all, lat, lon := settings{}, facts["latitude"], facts["longitude"]
	for _, name := range g.wanted {
		switch target, v := g.targets[name], facts[name]; {
		case name == "location" && !lat.isNil() && !lon.isNil():
			all = all.with(g.targets["location.lat"], lat).with(g.targets["location.lon"], lon)
		case target != nil && !v.isNil():
			all = all.with(target, v)
		}
	}
	return all
}

// readJavaAddress reads as Java does without the DNS. An IPv4 address may have leading zeros, and fewer than four numbers.
func readJavaAddress(text string) (netip.Addr, bool) {
	if strings.IndexByte(text, ':') >= 0 {
		address, ok := readAddress(text)
		return address.Unmap(), ok
	}
	var all int64
	for bits, rest := 32, text; len(text) <= len("255.255.255.255"); bits -= 8 {
		digits, after := splitDigits(rest)
		n, _ := decimal{whole: digits}.integer()
		if digits != "" && after == "" && n.num < 1<<bits {
			all = all<<bits | n.num
			return netip.AddrFrom4([4]byte{byte(all >> 24), byte(all >> 16), byte(all >> 8), byte(all)}), true
		}
		if digits == "" || after == "" || after[0] != '.' || n.num > 255 || bits == 8 {
			break
		}
		all, rest = all<<8|n.num, after[1:]
	}
	return netip.Addr{}, false
}

// appendJavaAddress writes all eight groups of an IPv6 address.
func appendJavaAddress(dst []byte, address netip.Addr) []byte {
	if address.Is4() {
		return address.AppendTo(dst)
	}
	b := address.As16()
	for i := 0; i < len(b); i += 2 {
		dst = append(strconv.AppendUint(dst, uint64(b[i])<<8|uint64(b[i+1]), 16), ':')
	}
	return dst[:len(dst)-1]
}
