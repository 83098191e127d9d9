package syslog

import (
	"strings"
	"testing"
	"time"
)

var (
	arrival = time.Date(2024, 12, 31, 23, 0, 0, 0, time.UTC)
	eastern = time.FixedZone("", 2*3600)
)

// devices has messages with their type, time, host, appName, processId, messageId and message.
var devices = map[string]string{
	"<13>2024-04-22T11:31:10.123456+02:00 web1 app[12]: one: rsyslog":                "RFC3164|2024-04-22 09:31:10.123|web1|app|12||one: rsyslog",
	"<166>2024-04-22T11:31:10.123Z esx1.example Hostd: info [Originator@6876] done":  "RFC3164|2024-04-22 11:31:10.123|esx1.example|Hostd|||info [Originator@6876] done",
	"<13>2024-04-22 11:31:10 fe80::1 postfix/smtpd[7]:no space":                      "RFC3164|2024-04-22 09:31:10|fe80::1|postfix/smtpd|7||no space",
	"<13>Apr  2 11:31:10 web1 app: first line\n  at second line":                     "RFC3164|2024-04-02 09:31:10|web1|app|||first line\n  at second line",
	"<13>Apr 22 11:31:10 CRON[5]: no host":                                           "RFC3164|2024-04-22 09:31:10||CRON|5||no host",
	"<13>Apr 22 11:31:10 AUDIT: no zone":                                             "RFC3164|2024-04-22 09:31:10||AUDIT|||no zone",
	"<13>Apr 22 11:31:10 web1 last message repeated 2 times":                         "RFC3164|2024-04-22 09:31:10|web1||||last message repeated 2 times",
	"<13>Apr 22 11:31:10 fw CEF:0|Acme|Wall|1|7|blocked|5|src=10.0.0.1":              "RFC3164|2024-04-22 09:31:10|fw||||CEF:0|Acme|Wall|1|7|blocked|5|src=10.0.0.1",
	"<13>Apr 22 11:31:10 2021 web1 app: a year":                                      "RFC3164|2021-04-22 09:31:10|web1|app|||a year",
	"<13>Jan  1 01:00:00 web1 app: new year in the zone of the sender":               "RFC3164|2024-12-31 23:00:00|web1|app|||new year in the zone of the sender",
	"<189>82: *Feb 28 00:20:10.663: %SYS-5-CONFIG_I: two: IOS":                       "RFC3164|2024-02-27 22:20:10.663||||SYS-5-CONFIG_I|%SYS-5-CONFIG_I: two: IOS",
	"<189>82: r1: 000081: .Feb 29 2020 00:20:10 PST: %LINK-3-UPDOWN: down":           "RFC3164|2020-02-29 08:20:10|r1|||LINK-3-UPDOWN|%LINK-3-UPDOWN: down",
	"<189>: 2024 Jun 27 12:17:46 UTC: %ETHPORT-5-IF_UP: up":                          "RFC3164|2024-06-27 12:17:46||||ETHPORT-5-IF_UP|%ETHPORT-5-IF_UP: up",
	"<166>2024-06-27T12:17:46Z fw1 : %FTD-6-110002: three: FTD":                      "RFC3164|2024-06-27 12:17:46|fw1|||FTD-6-110002|%FTD-6-110002: three: FTD",
	"<166>Jun 27 2024 12:17:46 fw1: %ASA-6-110002: ASA":                              "RFC3164|2024-06-27 10:17:46|fw1|||ASA-6-110002|%ASA-6-110002: ASA",
	"<13>1 2024-04-22T11:31:10.1234567Z web1 app - - - four: seven digits":           "RFC5424|2024-04-22 11:31:10.123|web1|app|||four: seven digits",
	"<13>1 - web1 " + strings.Repeat("a", 60) + " 1 id [a@1 b=\"c\"] \ufeffno time":  "RFC5424||web1|" + strings.Repeat("a", 60) + "|1|id|no time",
	"<13>1 2024-04-22T11:31:10Z web1 app - - [INFO started] no structured data \xff": "RFC5424|2024-04-22 11:31:10|web1|app|||[INFO started] no structured data \xff",
	"<13>1 apple and 2 pears":                                                        "UNKNOWN||||||<13>1 apple and 2 pears",
	"<166>%ASA-6-110002: no time":                                                    "RFC3164|||||ASA-6-110002|%ASA-6-110002: no time",
	"<166>fw1 : %ASA-6-110002: a host":                                               "RFC3164||fw1|||ASA-6-110002|%ASA-6-110002: a host",
	"<166>:%ASA-session-6-302013: EMBLEM":                                            "RFC3164|||||ASA-session-6-302013|%ASA-session-6-302013: EMBLEM",
	"<189>29: r1: %SYS-5-CONFIG_I: no time":                                          "RFC3164||r1|||SYS-5-CONFIG_I|%SYS-5-CONFIG_I: no time",
	"<189>29: *Dec 23 10:00:01.123: %SYS-5-CONFIG_I: IOS":                            "RFC3164|2024-12-23 08:00:01.123||||SYS-5-CONFIG_I|%SYS-5-CONFIG_I: IOS",
	"<166>Jun 27 2024 12:17:46: %ASA-6-110002: a year":                               "RFC3164|2024-06-27 10:17:46||||ASA-6-110002|%ASA-6-110002: a year",
	`<189>date=2024-06-27 time=12:17:46 devname="fw 1" tz="-0700"`:                   `RFC3164|2024-06-27 19:17:46|fw 1||||date=2024-06-27 time=12:17:46 devname="fw 1" tz="-0700"`,
	"<189>date=2024-06-27 time=12:17:46 devname=fw1 level=notice":                    "RFC3164|2024-06-27 10:17:46|fw1||||date=2024-06-27 time=12:17:46 devname=fw1 level=notice",
	"<189>date=today time=noon":                                                      "UNKNOWN||||||<189>date=today time=noon",
	"<13>Apr 22 11:31:10 2001:db8::1 app: IPv6":                                      "RFC3164|2024-04-22 09:31:10|2001:db8::1|app|||IPv6",
	"<13>Apr 22 11:31:10 web1 app: \ufeffa mark":                                     "RFC3164|2024-04-22 09:31:10|web1|app|||a mark",
	"\ufeff<13>Apr 22 11:31:10 web1 app: a mark first":                               "RFC3164|2024-04-22 09:31:10|web1|app|||a mark first",
	"<13>1 2024-04-22T11:31:10 web1 app - - - no zone":                               "RFC5424|2024-04-22 09:31:10|web1|app|||no zone",
	`<13>1 2024-04-22T11:31:10Z web1 app - - [a@1 b="c] broken`:                      `RFC5424|2024-04-22 11:31:10|web1|app|||[a@1 b="c] broken`,
	"<13>Feb 30 11:31:10 web1 app: no such day":                                      "UNKNOWN||||||<13>Feb 30 11:31:10 web1 app: no such day",
}

func TestDevices(t *testing.T) {
	for raw, want := range devices {
		d := newParser(eastern).parse([]byte(raw), "", arrival)
		var got []string
		for _, name := range []string{"type", "timestamp", "host", "appName", "processId", "messageId", "message"} {
			v, _ := d.Field(name)
			if got = append(got, v.Str()); name == "timestamp" && !v.IsNull() {
				got[1] = time.UnixMilli(v.Int()).UTC().Format("2006-01-02 15:04:05.999")
			}
		}
		if got := strings.Join(got, "|"); got != want {
			t.Errorf("%q is\n%q, want\n%q", raw, got, want)
		}
	}
}

// Whatever the header is, the text that follows it is in the field message.
func FuzzNoTextIsLost(f *testing.F) {
	for raw := range devices {
		f.Add(raw)
	}
	f.Fuzz(func(t *testing.T, start string) {
		const end = " the end"
		raw := start + " a b c d e f g" + end // enough words to fill any header
		m, _ := newParser(eastern).parse([]byte(raw), "", arrival).Field("message")
		if !strings.HasSuffix(m.Str(), end) || !strings.HasSuffix(raw, m.Str()) {
			t.Errorf("%q has the message %q", raw, m.Str())
		}
	})
}
