package pipeline

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/oschwald/maxminddb-golang/v2"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/work"
)

// geoDatabase is one version of a MaxMind DB file, shared by all filters of the process. It is read into memory, because overwriting a
// memory-mapped file in place would crash the process.
type geoDatabase struct {
	reader  *maxminddb.Reader
	kind    *geoKind
	version fileVersion
	users   int        // guarded by geoDatabases
	pool    *work.Pool // the pool from which the file's memory was acquired; nil for none
}

var errGeoMemory = errors.New("raise --memory, or run the pipeline on a worker")

var geoDatabases struct {
	sync.Mutex
	open []*geoDatabase
}

// shareGeoDatabase returns the shared copy of a file, and loads it if necessary. It acquires the memory from pool, unless pool is nil. The error
// is retriable if other tasks are using that memory.
func shareGeoDatabase(f *openFile, pool *work.Pool) (*geoDatabase, error) {
	geoDatabases.Lock()
	defer geoDatabases.Unlock()
	for _, d := range geoDatabases.open {
		if d.version == f.version {
			d.users++
			return d, nil
		}
	}
	const metadataBytes = 128 << 10
	end := make([]byte, min(f.version.size, metadataBytes))
	if _, err := f.ReadAt(end, f.version.size-int64(len(end))); err != nil {
		return nil, err
	} else if !bytes.Contains(end, []byte("\xab\xcd\xefMaxMind.com")) { // another large file must not be read into memory
		return nil, errors.New("it is no MaxMind DB file")
	}
	if size := f.version.size; pool != nil && size > pool.Size() {
		return nil, fmt.Errorf("it has %s, and pipelines have %s of memory; %w", amount.Bytes(size), amount.Bytes(pool.Size()), errGeoMemory)
	} else if pool != nil && !pool.TryAcquire(size) {
		return nil, connect.Retry(fmt.Errorf("it has %s, and running pipelines have %s of %s of memory; raise --memory, or use a worker",
			amount.Bytes(size), amount.Bytes(pool.Used()), amount.Bytes(pool.Size())))
	}
	reader, kind, err := readGeoDatabase(f)
	d := &geoDatabase{reader: reader, kind: kind, version: f.version, users: 1, pool: pool}
	if err != nil {
		d.returnMemory()
		return nil, err
	}
	geoDatabases.open = append(geoDatabases.open, d)
	return d, nil
}

func (d *geoDatabase) returnMemory() {
	if d.pool != nil {
		d.pool.Release(d.version.size)
	}
}

func readGeoDatabase(f *openFile) (*maxminddb.Reader, *geoKind, error) {
	const largest = 1 << 30
	content, err := f.read(largest)
	if err != nil {
		return nil, nil, err
	}
	reader, err := maxminddb.OpenBytes(content)
	if err != nil {
		return nil, nil, err
	}
	i := slices.IndexFunc(geoKinds, func(k geoKind) bool { return strings.Contains(reader.Metadata.DatabaseType, k.name) })
	if i < 0 {
		return nil, nil, fmt.Errorf("its type %.100q is not one of City, Country, ASN, ISP, Domain, Enterprise, Anonymous-IP",
			reader.Metadata.DatabaseType)
	}
	return reader, &geoKinds[i], nil
}

// release does nothing for nil.
func (d *geoDatabase) release() {
	if d == nil {
		return
	}
	geoDatabases.Lock()
	defer geoDatabases.Unlock()
	if d.users--; d.users == 0 {
		d.returnMemory()
		geoDatabases.open = slices.DeleteFunc(geoDatabases.open, func(other *geoDatabase) bool { return other == d })
	}
}

// geoFact has its name in the option fields, and where it goes without and with ECS. An empty legacy is the name, and an empty ecs is nowhere.
type geoFact struct{ name, legacy, ecs string }

var geoFacts = []geoFact{
	{"autonomous_system_number", "asn", "as.number"}, {"autonomous_system_organization", "as_org", "as.organization.name"},
	{"city_name", "", "geo.city_name"}, {"country_name", "", "geo.country_name"},
	{"continent_code", "", "geo.continent_code"}, {"continent_name", "", "geo.continent_name"},
	{"country_code2", "", "geo.country_iso_code"}, {"country_code3", "", ""},
	{"region_name", "", "geo.region_name"}, {"region_code", "", "geo.region_code"}, {"region_iso_code", "", "geo.region_iso_code"},
	{"postal_code", "", "geo.postal_code"}, {"dma_code", "", "mmdb.dma_code"}, {"timezone", "", "geo.timezone"},
	{"location", "", "geo.location"}, {"latitude", "", "geo.location.lat"}, {"longitude", "", "geo.location.lon"},
	{"ip", "", "ip"}, {"domain", "", "domain"}, {"isp", "", "mmdb.isp"}, {"organization", "", "mmdb.organization"},
	{"network", "", "ip_traits.network"}, {"hosting_provider", "", "ip_traits.hosting_provider"},
	{"tor_exit_node", "", "ip_traits.tor_exit_node"}, {"anonymous_vpn", "", "ip_traits.anonymous_vpn"}, {"anonymous", "", "ip_traits.anonymous"},
	{"public_proxy", "", "ip_traits.public_proxy"}, {"residential_proxy", "", "ip_traits.residential_proxy"},
}

func geoFactNames() (names []string) {
	for _, f := range geoFacts {
		names = append(names, f.name)
	}
	return names
}

// geoKind has a part of the type of a database, the facts that are set by default, and the others that it has.
type geoKind struct{ name, usual, others string }

const (
	systemFacts    = " autonomous_system_number autonomous_system_organization"
	anonymityFacts = " hosting_provider tor_exit_node anonymous_vpn anonymous public_proxy residential_proxy"
)

var geoKinds = []geoKind{
	{"City", "ip city_name continent_code country_name country_code2 country_code3 postal_code dma_code region_name region_iso_code " +
		"timezone location latitude longitude", "continent_name region_code"},
	{"Country", "ip country_code2 country_name continent_name", ""},
	{"GeoIP2-Domain", "domain", ""},
	{"GeoLite2-ASN", "ip" + systemFacts, "network"},
	{"GeoIP2-ISP", "ip isp organization" + systemFacts, ""},
	{"Enterprise", "ip country_code2 country_name continent_name region_iso_code region_name city_name location",
		"timezone network" + systemFacts + anonymityFacts},
	{"GeoIP2-Anonymous-IP", anonymityFacts, "ip"},
}

// choose returns those of the facts that the database has, or the usual ones.
func (k *geoKind) choose(requested []string, legacy bool) []string {
	if requested == nil && legacy && k.name == "City" {
		return strings.Fields(strings.Replace(k.usual, "region_iso_code", "region_code", 1))
	}
	if requested == nil {
		return strings.Fields(k.usual)
	}
	return slices.DeleteFunc(strings.Fields(k.usual+" "+k.others), func(name string) bool { return !slices.Contains(requested, name) })
}

// accepts is false for an entry of a city database that has no place.
func (k *geoKind) accepts(r *geoRecord) bool {
	return k.name != "City" || r.Location.Latitude != nil || r.Location.Longitude != nil
}

// geoRecord is an entry of any kind of database. Some have the traits at the top.
type geoRecord struct {
	City         geoArea   `maxminddb:"city"`
	Continent    geoArea   `maxminddb:"continent"`
	Country      geoArea   `maxminddb:"country"`
	Postal       geoArea   `maxminddb:"postal"`
	Subdivisions []geoArea `maxminddb:"subdivisions"`
	Location     struct {
		Latitude  *float64 `maxminddb:"latitude"`
		Longitude *float64 `maxminddb:"longitude"`
		Metro     *int64   `maxminddb:"metro_code"`
		Zone      string   `maxminddb:"time_zone"`
	} `maxminddb:"location"`
	Traits *geoTraits `maxminddb:"traits"`
	geoTraits
}

type geoArea struct {
	Code  string `maxminddb:"code"`
	ISO   string `maxminddb:"iso_code"`
	Names struct {
		English string `maxminddb:"en"`
	} `maxminddb:"names"`
}

type geoTraits struct {
	System       *int64 `maxminddb:"autonomous_system_number"`
	Operator     string `maxminddb:"autonomous_system_organization"`
	Domain       string `maxminddb:"domain"`
	ISP          string `maxminddb:"isp"`
	Organization string `maxminddb:"organization"`
	Hosting      bool   `maxminddb:"is_hosting_provider"`
	Tor          bool   `maxminddb:"is_tor_exit_node"`
	VPN          bool   `maxminddb:"is_anonymous_vpn"`
	Anonymous    bool   `maxminddb:"is_anonymous"`
	Public       bool   `maxminddb:"is_public_proxy"`
	Residential  bool   `maxminddb:"is_residential_proxy"`
}

// facts returns what the entry has, by name. It lacks location, ip and network.
func (r *geoRecord) facts() map[string]value {
	var region geoArea
	if n := len(r.Subdivisions); n > 0 {
		region = r.Subdivisions[n-1]
	}
	t := cmp.Or(r.Traits, &r.geoTraits)
	facts := map[string]value{
		"hosting_provider": boolValue(t.Hosting), "tor_exit_node": boolValue(t.Tor), "anonymous_vpn": boolValue(t.VPN),
		"anonymous": boolValue(t.Anonymous), "public_proxy": boolValue(t.Public), "residential_proxy": boolValue(t.Residential),
		"latitude": optional(r.Location.Latitude, floatValue), "longitude": optional(r.Location.Longitude, floatValue),
		"dma_code": optional(r.Location.Metro, intValue), "autonomous_system_number": optional(t.System, intValue),
	}
	for name, text := range map[string]string{
		"city_name": r.City.Names.English, "continent_code": r.Continent.Code, "continent_name": r.Continent.Names.English,
		"country_name": r.Country.Names.English, "country_code2": r.Country.ISO, "country_code3": r.Country.ISO,
		"region_name": region.Names.English, "region_code": region.ISO, "postal_code": r.Postal.Code, "timezone": r.Location.Zone,
		"autonomous_system_organization": t.Operator, "domain": t.Domain, "isp": t.ISP, "organization": t.Organization,
	} {
		if text != "" {
			facts[name] = textValue(text)
		}
	}
	if r.Country.ISO != "" && region.ISO != "" {
		facts["region_iso_code"] = textValue(r.Country.ISO + "-" + region.ISO)
	}
	return facts
}

func optional[T any](p *T, convert func(T) value) value {
	if p == nil {
		return value{}
	}
	return convert(*p)
}
