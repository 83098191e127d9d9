package syslog

import (
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/system/smallfile"
)

var (
	// tagPattern matches "app: ", "app[12]:" and "app[12] ". Without a process id the colon needs a space, so that CEF:0 and URLs stay text.
	tagPattern = regexp.MustCompile(`^([^\s:\[\]]+)(?:\[([^\s\]]+)\](?:: ?| |$)|:(?: |$))`)
	// ciscoPattern matches the facility, severity and mnemonic that begin the text of Cisco's devices.
	ciscoPattern = regexp.MustCompile(`^%([A-Z][\w-]*-[0-7]-\w+) ?:`)
	// pairPattern matches the next name=value of a message of FortiGate.
	pairPattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^ *(\w+)=(?:"([^"]*)"|(\S*))`) })
)

// parse3164 reads what follows the priority. RFC 3164 only describes common practice, and devices vary it:
//
//	Apr 22 11:31:10 web1 app[12]: text                             RFC 3164; the host or the tag may be missing
//	2024-04-22T11:31:10.123456+02:00 web1 app[12]: text            rsyslog's forward format, ESXi
//	82: r1: 000081: *Feb 28 00:20:10.663 UTC: %SYS-5-CONFIG_I: …   Cisco IOS; the counters and the host may be missing
//	2024-06-27T12:17:46Z fw1 : %FTD-6-110002: text                 Cisco ASA and FTD
func (p *parser) parse3164(s string, now time.Time) (f fields, ok bool) {
	f.kind = "RFC3164"
	for words := 0; ; words++ {
		s = strings.TrimLeft(s, " ")
		// IOS marks the time of a clock that is not synchronized.
		if at, rest, found := splitTime(strings.TrimLeft(s, "*."), p.zone, now); found {
			f.at, s = at, rest
			break
		}
		word, rest, _ := strings.Cut(s, " ")
		word, colon := strings.CutSuffix(word, ":")
		isCounter := strings.Trim(word, "0123456789") == ""
		if !colon || words == 3 || !isCounter && f.host != "" {
			return f, false
		}
		if s = rest; !isCounter {
			f.host = word
		}
	}
	s, ended := strings.CutPrefix(s, ":") // no host follows
	s = strings.TrimLeft(s, " ")
	if word, rest, _ := strings.Cut(s, " "); !ended && f.host == "" && !ciscoPattern.MatchString(s) {
		if cisco := strings.TrimLeft(rest, " :"); ciscoPattern.MatchString(cisco) && !strings.Contains(word, "[") {
			f.host, s = strings.TrimSuffix(word, ":"), cisco
		} else if rest != "" && isHost(word) {
			f.host, s = word, rest
		}
	}
	if m := tagPattern.FindStringSubmatch(s); m != nil && !ciscoPattern.MatchString(s) {
		f.app, f.process, s = m[1], m[2], s[len(m[0]):]
	}
	if m := ciscoPattern.FindStringSubmatch(s); m != nil {
		f.id = m[1]
	}
	f.text = smallfile.TrimMark(s)
	return f, true
}

// parseUndated reads what follows the priority where devices send no time before their text:
//
//	fw1 : %ASA-6-110002: text                                  Cisco ASA without "logging timestamp"; the host may be missing
//	82: r1: %SYS-5-CONFIG_I: text                              Cisco IOS without "service timestamps"
//	date=2024-06-27 time=12:17:46 devname="fw1" tz="+0200" …   FortiGate; all of it is the text
func (p *parser) parseUndated(s string, now time.Time) (f fields, ok bool) {
	f.kind = "RFC3164"
	if strings.HasPrefix(s, "date=") {
		return p.parsePairs(s, now)
	}
	for range 4 {
		s = strings.TrimLeft(s, " :")
		if m := ciscoPattern.FindStringSubmatch(s); m != nil {
			f.id, f.text = m[1], s
			return f, true
		}
		word, rest, _ := strings.Cut(s, " ")
		word = strings.TrimSuffix(word, ":")
		if s = rest; strings.Trim(word, "0123456789") == "" { // a counter
			continue
		}
		if f.host != "" || !isHost(word) {
			break
		}
		f.host = word
	}
	return f, false
}

func (p *parser) parsePairs(s string, now time.Time) (f fields, ok bool) {
	const header = 12 // pairs; the time, the zone and the host are among the first
	pairs := map[string]string{}
	for rest := s; len(pairs) < header; {
		m := pairPattern().FindStringSubmatch(rest)
		if m == nil {
			break
		}
		pairs[m[1]], rest = m[2]+m[3], rest[len(m[0]):]
	}
	at, rest, found := splitTime(pairs["date"]+" "+pairs["time"]+pairs["tz"], p.zone, now)
	return fields{kind: "RFC3164", at: at, host: pairs["devname"], text: s}, found && rest == ""
}

// isHost reports whether a word may be a name or an address, and is not a tag or the start of the text.
func isHost(word string) bool {
	return word != "" && !strings.ContainsAny(word, "[]|={}\"\n") && (!strings.HasSuffix(word, ":") || strings.HasSuffix(word, "::"))
}
