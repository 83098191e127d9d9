package pattern

import (
	"maps"
	"strings"
	"testing"
)

const accessLine = `203.0.113.9 - frank [10/Oct/2026:13:55:36 -0700] "GET /shop/cart?item=17 HTTP/1.1" 500 2326 "https://example.com/shop" ` +
	`"Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/126.0.0.0 Safari/537.36"`

// captured returns the fields that g finds in s, as name:type=value.
func captured(g *Grok, s string) string {
	offsets := g.Find(nil, nil, s, 0)
	if offsets == nil {
		return "none"
	}
	var found []string
	for _, f := range g.Fields {
		if start, end, ok := f.Span(offsets); ok {
			found = append(found, strings.TrimSuffix(f.Name+":"+f.Type, ":")+"="+s[start:end])
		}
	}
	return strings.Join(found, " ")
}

func TestGrok(t *testing.T) {
	const syslog = "Jun  5 12:00:01 web1 sshd[41]: two\nlines"
	for _, c := range []struct {
		library          Library
		expr, text, want string
	}{
		{Library{}, "%{SYSLOGLINE}", syslog, "timestamp=Jun  5 12:00:01 logsource=web1 program=sshd pid=41 message=two\nlines"},
		{Library{ECS: true}, "%{SYSLOGBASE}", syslog, "timestamp=Jun  5 12:00:01 [host][hostname]=web1 [process][name]=sshd [process][pid]:int=41"},
		{Library{}, "%{COMMONAPACHELOG}", accessLine,
			"clientip=203.0.113.9 ident=- auth=frank timestamp=10/Oct/2026:13:55:36 -0700 verb=GET request=/shop/cart?item=17 httpversion=1.1 response=500 bytes=2326"},
		{Library{ECS: true}, "%{COMMONAPACHELOG}", `::1 - - [10/Oct/2026:13:55:36 -0700] "x" 400 -`,
			"[source][address]=::1 timestamp=10/Oct/2026:13:55:36 -0700 [http][response][status_code]:int=400"},
		{Library{}, `%{INT:a:int} (?<[b][c]>\w) %{INT:a:int}`, "1 x 2", "a:int=1 a=2 [b][c]=x"},
		{Library{Definitions: map[string]string{"USERNAME": "x+"}}, "%{USER:u}", "axx", "u=xx"},
		{Library{AllCaptures: true}, "%{USER} %{INT:n}", "a 1", "USER=a USERNAME=a n=1"},
		{Library{}, `%{TWO:a=\d{2}}%{TWO:b}%%{INT:c junk}`, "1234%5", "a=12 b=34 c=5"},
		{Library{}, "%{IPV4:ip}", "1.2.3.256", "none"},
	} {
		g, err := c.library.Compile(c.expr)
		if err != nil {
			t.Fatal(err)
		}
		if got := captured(g, c.text); got != c.want {
			t.Errorf("%s on %q:\n got %s\nwant %s", c.expr, c.text, got, c.want)
		}
	}
}

func TestGrokRefusals(t *testing.T) {
	l := Library{Definitions: map[string]string{"A": "%{B}", "B": "%{A}", "X0": strings.Repeat("x", 2000), "X1": strings.Repeat("%{X0}", 2000)}}
	for expr, want := range map[string]string{
		"%{IPORHOTS:a}": `IPORHOTS is not defined (did you mean IPORHOST?): define it with pattern_definitions => { "IPORHOTS"`,
		"%{IPTABLES}":   "only with ecs_compatibility => v8",
		"%{A}":          "A -> B -> A",
		"%{X1}":         "too large",
	} {
		if _, err := l.Compile(expr); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", expr, err, want)
		}
	}
}

func TestParseDefinitions(t *testing.T) {
	got := ParseDefinitions("\ufeffA a b \r\n  # comment\n\n  B\t \\d+\nALONE\n")
	if want := map[string]string{"A": "a b ", "B": `\d+`}; !maps.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestEveryNameCompiles(t *testing.T) {
	for _, l := range []Library{{}, {ECS: true}} {
		for _, name := range l.Names() {
			if _, err := l.Compile("%{" + name + "}"); err != nil || strings.ContainsAny(builtIn(l.ECS)[name], "«¦»") {
				t.Errorf("%s, with ECS %v: %v", name, l.ECS, err)
			}
		}
	}
}

func BenchmarkGrok(b *testing.B) {
	for _, c := range []struct{ name, expr, line string }{
		{"access", "%{COMBINEDAPACHELOG}", accessLine},
		{"syslog", "%{SYSLOGLINE}", "Jun  5 12:00:01 web1 sshd[4123]: Accepted publickey for deploy from 203.0.113.9 port 50312 ssh2"},
		{"foreign", "%{COMBINEDAPACHELOG}", "2026-06-05 12:00:01.123  INFO 4123 --- [main] com.example.shop.Application : Started in 3.2 seconds"},
	} {
		for set, l := range map[string]Library{"legacy": {}, "ecs": {ECS: true}} {
			g, _ := l.Compile(c.expr)
			b.Run(c.name+"/"+set, func(b *testing.B) {
				b.ReportAllocs()
				offsets := make([]int, 64)
				for b.Loop() {
					g.Find(nil, offsets, c.line, 0)
				}
			})
		}
	}
}
