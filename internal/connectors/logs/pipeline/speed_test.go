//go:build unix

package pipeline

import (
	"fmt"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const (
	grokApache = `grok { match => { "message" => "%{COMBINEDAPACHELOG}" } }`
	dateApache = `date { match => [ "timestamp", "dd/MMM/yyyy:HH:mm:ss Z" ] remove_field => [ "timestamp" ] }`
	webFilters = grokApache + dateApache + `useragent { source => "[user_agent][original]" }`
	geoSource  = `geoip { source => "[source][address]" target => "source" database => "GeoLite2-City-Test.mmdb" }`
)

func accessLines() (lines [][]byte) {
	agents := []string{
		"Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/126.0.6478.127 Safari/537.36",
		"Mozilla/5.0 (iPhone; CPU iPhone OS 17_5 like Mac OS X) AppleWebKit/605.1.15 (KHTML, like Gecko) Version/17.5 Mobile/15E148 Safari/604.1",
		"Mozilla/5.0 (X11; Linux x86_64; rv:127.0) Gecko/20100101 Firefox/127.0",
		"curl/8.5.0",
	}
	for i := range 100 {
		lines = append(lines, fmt.Appendf(nil,
			`81.2.69.%d - - [15/Jun/2026:11:%02d:07 +0200] "GET /shop/item/%d?page=2 HTTP/1.1" 200 %d "https://example.com/" "%s"`,
			142+i, i%60, 977*i, 512+31*i, agents[i%len(agents)]))
	}
	return lines
}

func benchmark(b *testing.B, filters string, lines [][]byte, document bool) {
	p := mustCompile(b, "filter {"+filters+"}", Settings{Plain: true, Dir: filepath.Join(referenceDir, "geoip")})
	arrival, buffer := time.Now(), make([]byte, 0, 4096)
	for _, line := range lines {
		p.Run(line, arrival, Origin{})
	}
	b.ReportAllocs()
	before := cpuTime()
	for i := 0; b.Loop(); i++ {
		if r := p.Run(lines[i%len(lines)], arrival, Origin{}); document {
			buffer = r.AppendJSON(buffer[:0], false)
		}
	}
	b.ReportMetric(float64(cpuTime()-before)/float64(b.N), "cpu-ns/op")
}

// BenchmarkAccessLog runs over lines that match, with user agents that are known. Only "document" also writes the JSON, which is no part of Logstash's filters.
func BenchmarkAccessLog(b *testing.B) {
	b.Run("grok", func(b *testing.B) { benchmark(b, grokApache, accessLines(), false) })
	b.Run("useragent", func(b *testing.B) { benchmark(b, webFilters, accessLines(), false) })
	b.Run("document", func(b *testing.B) { benchmark(b, webFilters, accessLines(), true) })
	b.Run("mixed", func(b *testing.B) { // a third of these lines is broken or foreign
		needReference(b)
		benchmark(b, webFilters, readLines(b, referenceDir, "nginx-access", "lines.txt"), false)
	})
	b.Run("geoip", func(b *testing.B) {
		needReference(b)
		benchmark(b, webFilters+geoSource, accessLines(), false)
	})
}

func TestCommonFiltersDoNotAllocate(t *testing.T) {
	testrun.Needs(t, "a run without -race", !testrun.Race) // the detector makes sync.Pool drop values
	p := mustCompile(t, `filter {`+webFilters+`
		json { source => "app" target => "app" }
		kv { source => "[url][original]" field_split => "?&" target => "query" }
		dissect { mapping => { "[url][original]" => "/%{area}/%{}" } }
		if [http][response][status_code] >= 200 and [area] =~ /^sh/ and "x" not in [tags] {
			mutate { convert => { "[query][page]" => "integer" } uppercase => "area" add_field => { "day" => "%{area}-%{+YYYY.MM.dd}" } add_tag => "x" }
		}
		translate { source => "area" dictionary => { "SHOP" => "sales" } }
		cidr { address_field => "[source][address]" network => "81.2.0.0/16" add_tag => "near" }
		fingerprint { method => "SHA256" }
	} output { elasticsearch { index => "web-%{+YYYY.MM}" } }`, Settings{})
	line := connect.AppendJSONString([]byte(`{"app":"{\"a\":[1,2.5]}","message":`), string(accessLines()[0]))
	line, buffer := append(line, '}'), make([]byte, 0, 4096)
	allocations := testing.AllocsPerRun(100, func() {
		r := p.Run(line, time.Unix(0, 0), Origin{})
		if r.AppendJSON(buffer, false); !r.Routed || len(r.Failures) > 0 {
			t.Fatal(r.Err, r.Failures)
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations for each event", allocations)
	}
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it fails only for invalid arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
