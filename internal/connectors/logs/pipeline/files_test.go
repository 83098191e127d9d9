package pipeline

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func writeFile(t *testing.T, path, content string) {
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

// fieldsOf runs a record, and returns these fields of the event.
func fieldsOf(p *Pipeline, record, fields string) string {
	r := p.Run([]byte(record), time.Now(), Origin{})
	t, _ := newTemplate(fields)
	return strings.Clone(t.expand(&r.event))
}

func TestChangedFilesAreReadAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		words, networks := filepath.Join(dir, "words.json"), filepath.Join(dir, "networks")
		writeFile(t, words, `{"a": "first"}`)
		writeFile(t, networks, "10.0.0.0/8")
		p := mustCompile(t, `filter {
			translate { source => "k" target => "merged" dictionary_path => "words.json" fallback => "-" }
			translate { source => "k" target => "replaced" dictionary_path => "words.json" fallback => "-" refresh_behaviour => "replace" }
			cidr { address => "192.0.2.1" network_path => "networks" separator => ";" refresh_interval => 300 add_tag => "inside" }
		}`, Settings{Dir: dir})
		expect := func(key, want string) {
			t.Helper()
			if got := fieldsOf(p, `{"k": "`+key+`"}`, "%{merged} %{replaced} %{tags}"); got != want {
				t.Errorf("%s: %s, want %s", key, got, want)
			}
		}
		writeFile(t, words, `{"b": "second"}`)
		writeFile(t, networks, "10.0.0.0/8;192.0.2.0/24")
		expect("b", "- - %{tags}")
		time.Sleep(5 * time.Minute)
		expect("a", "first - inside")
		writeFile(t, words, `{"b": `)
		time.Sleep(5 * time.Minute)
		expect("b", "second second inside")
	})
}

func TestFilesInOtherEncodingsAreRefused(t *testing.T) {
	for content, want := range map[string]string{"a\x00,\x00": "not UTF-8", "a,\xe9": "not UTF-8", "a,b\n\"c": "row 2 is no valid CSV",
		"a;b\nc;d": "separated by commas", "a\tb": "separated by commas"} {
		path := filepath.Join(t.TempDir(), "words.csv")
		writeFile(t, path, content)
		if _, err := DictionaryLiteral(path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", content, err)
		}
	}
}

func TestDictionaryLiteralGivesTheSameValues(t *testing.T) {
	literal, err := DictionaryLiteral("testdata/files/words.json")
	if err != nil {
		t.Fatal(err)
	}
	p := mustCompile(t, `filter { translate { source => "k" dictionary => `+literal+` } }`, Settings{})
	if got := fieldsOf(p, `{"k": 200}`, "%{k}"); got != "1,2.5" {
		t.Error(literal, got)
	}
	if literal, err := DictionaryLiteral("testdata/files/words.yml"); err == nil {
		t.Error("a boolean was written:", literal)
	}
}

// cityDatabase is a MaxMind DB of IPv4 with one node: 0.0.0.0/1 has a city, and the rest is unknown.
func cityDatabase(city string) string {
	text := func(s string) string { return string([]byte{0x40 | byte(len(s))}) + s }
	short := func(n byte) string { return string([]byte{0xa1, n}) }
	object := func(pairs ...string) string {
		encoded := string([]byte{0xe0 | byte(len(pairs)/2)})
		for i := 0; i < len(pairs); i += 2 {
			encoded += text(pairs[i]) + pairs[i+1]
		}
		return encoded
	}
	const half = "\x68\x3f\xe0\x00\x00\x00\x00\x00\x00" // the double 0.5
	return "\x00\x00\x11\x00\x00\x01" + strings.Repeat("\x00", 16) +
		object("city", object("names", object("en", text(city))), "location", object("latitude", half, "longitude", half)) +
		"\xab\xcd\xefMaxMind.com" + object("binary_format_major_version", short(2), "node_count", "\xc1\x01", "record_size", short(24),
		"ip_version", short(4), "database_type", text("Test-City"))
}

func TestGeoIPSharesItsDatabaseAndFollowsTheFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "city.mmdb")
		writeFile(t, path, cityDatabase("Here"))
		const text = `filter { geoip { source => "ip" target => "at" } }`
		p, other := mustCompile(t, text, Settings{GeoIPDatabase: path}), mustCompile(t, text, Settings{GeoIPDatabase: path, Legacy: true})
		expect := func(p *Pipeline, ip, want string) {
			t.Helper()
			if got := fieldsOf(p, fmt.Sprintf(`{"ip": %q}`, ip), "%{at} %{tags}"); got != want {
				t.Errorf("%s: %s, want %s", ip, got, want)
			}
		}
		expect(p, "010.1.2", `{"geo":{"city_name":"Here","location":{"lat":0.5,"lon":0.5}},"ip":"10.1.0.2"} %{tags}`)
		expect(p, "192.0.2.1", "{} _geoip_lookup_failure")
		expect(p, "localhost", "{} _geoip_lookup_failure")
		expect(p, " ", "%{at} _geoip_lookup_failure")
		if n := len(geoDatabases.open); n != 1 {
			t.Errorf("%d databases are open", n)
		}
		writeFile(t, path, cityDatabase("There"))
		time.Sleep(time.Minute)
		expect(other, "::ffff:10.0.0.1", `{"city_name":"There","location":{"lat":0.5,"lon":0.5},"latitude":0.5,"longitude":0.5,"ip":"10.0.0.1"} %{tags}`)
		p.Close()
		other.Close()
		if n := len(geoDatabases.open); n != 0 {
			t.Errorf("%d databases stay open", n)
		}
	})
}

func TestLargeObjectsAndBadBytes(t *testing.T) {
	var pairs strings.Builder
	for i := range 3 * keptMembers {
		fmt.Fprintf(&pairs, "k%d=%d ", i, i)
	}
	p := mustCompile(t, `filter { kv { remove_field => ["k0", "message"] } mutate { rename => { k1 => "k700" } } }`, Settings{})
	for range 2 {
		if got := fieldsOf(p, pairs.String()+"k2=\xe9", "%{k0} %{k1} %{k2} %{k699} %{k700}"); got != "%{k0} %{k1} 2,\ufffd 699 1" {
			t.Error(got)
		}
	}
}

func TestNoProblemNamesAFileOutsideTheDirectories(t *testing.T) {
	allowed, private := t.TempDir(), t.TempDir()
	err := errors.Join(os.WriteFile(filepath.Join(private, "merger"), nil, 0o600), os.Symlink(private, filepath.Join(allowed, "link")))
	if err != nil {
		t.Fatal(err)
	}
	for _, glob := range []string{"../" + filepath.Base(private) + "/*", "../*/*", "link/*", "*/*"} {
		tree, err := Parse("", `filter { grok { patterns_dir => "`+allowed+`" patterns_files_glob => "`+glob+`" } }`)
		if err != nil {
			t.Fatal(err)
		}
		problems := ""
		for _, p := range Check(tree, Settings{Within: []string{allowed}}) {
			problems += p.Error()
		}
		if !strings.Contains(problems, "patterns_dir") || strings.Contains(problems, "merger") {
			t.Errorf("%s: %s", glob, problems)
		}
	}
}
