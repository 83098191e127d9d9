package javadate

import (
	"strings"
	"testing"
	"time"
)

func TestReadTimes(t *testing.T) {
	for _, test := range []struct{ pattern, text, want string }{
		{"yyyy-MM-dd HH:mm:ss.SSS", "2024-02-29 23:59:58.007", "2024-02-29T23:59:58.007Z"},
		{"yyyyMMddHHmmss", "20240229235958", "2024-02-29T23:59:58Z"},
		{"yyyy-MM-dd", "2023-02-30 and more", "2023-03-02T00:00:00Z"}, // lenient
		{"dd/MMM/yyyy:HH:mm:ss Z", "10/Oct/2000:13:55:36 -0700", "2000-10-10T20:55:36Z"},
		{"EEE, d MMMM yyyy h:mm a z", "Tue, 3 december 2024 12:05 pm GMT+02:00", "2024-12-03T10:05:00Z"},
		{"yyyy-MM-dd'T'HH:mm:ssX", "2024-01-01T00:00:00+01:30", "2023-12-31T22:30:00Z"},
		{"yyyy D", "2024 60", "2024-02-29T00:00:00Z"},
		{"H:m:s.S", "1:2:3.123456", "1970-01-01T01:02:03.123456Z"}, // SimpleDateFormat counts milliseconds
		{"HH:mm:ss.SSSX", "10:00:00.123456789Z", "1970-01-01T10:00:00.123456789Z"},
		{"ss,SSS", "01,5", "1970-01-01T00:00:01.5Z"}, {"ss.SSSSSS", "01.000123", "1970-01-01T00:00:01.000123Z"},
		{"ss.S", "01.5", "1970-01-01T00:00:01.005Z"}, {"ss SSS", "01 5", "1970-01-01T00:00:01.005Z"}, {"ss.SSS", "01.", "error"},
		{"yyyyMMddHHmmssSSSSSS", "20260615100000123456", "2026-06-15T10:00:00.123456Z"}, {"ssSSS", "015", "1970-01-01T00:00:01.005Z"},
		{"ss:SSSSSS", "01:123456", "1970-01-01T00:00:01.123456Z"}, {"ssSSSSyyyy", "0112342026", "2026-01-01T00:00:01.1234Z"},
		{"yy", "99", "1999-01-01T00:00:00Z"},
		{"yyyy", "x", "error"}, {"yyyy-MM", "2024/01", "error"}, {"yyyy ww", "2024 01", "error"},
	} {
		f, err := NewSimple(test.pattern)
		if err != nil {
			t.Fatal(err)
		}
		at, err := f.Parse(test.text)
		got := at.UTC().Format(time.RFC3339Nano)
		if err != nil {
			got = "error"
		}
		if got != test.want {
			t.Errorf("%s %s: %s (%v), want %s", test.pattern, test.text, got, err, test.want)
		}
	}
}

// FuzzTimes: what a pattern with a whole time writes, it reads again.
func FuzzTimes(f *testing.F) {
	f.Add("yyyy-MM-dd", "2024-01-01", int64(0))
	f.Add("G yy '' 'x' EEEE a z", "AD 1 ' x Monday AM CET", int64(-99999999999999))
	whole, err := NewSimple("G yyyyy-MMM-dd k:mm:ss.SSS XXX")
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, pattern, text string, ms int64) {
		ms %= 1e15
		if again, err := whole.Parse(whole.Format(ms, 0)); err != nil || again.UnixMilli() != ms {
			t.Fatalf("%d: %s is read as %v: %v", ms, whole.Format(ms, 0), again, err)
		}
		if p, err := NewSimple(pattern); err == nil {
			p.Format(ms, 999_999)
			_, _ = p.Parse(text)
		}
		at := time.UnixMilli(ms).UTC()
		if p, err := NewJoda(pattern, English()); err == nil {
			p.Append(nil, at)
			p.Parse(text, time.UTC, at)
		}
		literal := "x" + pattern
		if p, err := NewJoda("'"+strings.ReplaceAll(literal, "'", "''")+"'", English()); err != nil || string(p.Append(nil, at)) != literal {
			t.Fatalf("the quoted text %q gives %q, %v", literal, p.Append(nil, at), err)
		}
		if p, err := NewModern(pattern); err == nil {
			p.Append(nil, at)
		}
		ParseISO(text, time.UTC)
		ParseInstant(text, time.UTC)
		if again, ok := ParseISO(string(AppendInstant(nil, at)), time.UTC); !ok || !again.Equal(at) {
			t.Fatalf("%s is read as %s", AppendInstant(nil, at), again)
		}
	})
}
