package javadate

import (
	"testing"
	"time"
)

func shown(t time.Time, ok bool) string {
	if !ok {
		return "error"
	}
	return string(AppendInstant(nil, t))
}

func TestJodaReads(t *testing.T) {
	now := time.Date(2026, 6, 15, 12, 0, 0, 0, time.UTC)
	for _, test := range []struct{ pattern, text, want string }{
		{"yyyyMMddHHmmssSSS", "20260115100000007", "2026-01-15T09:00:00.007Z"},
		{"d/MMM/YYYY H:m Z", "5/JUNE/2026 1:2 -03:30", "2026-06-05T04:32:00.000Z"},
		{"dd.MM.yy Z", "01.01.46 Z", "1946-01-01T00:00:00.000Z"},
		{"dd.MM.yy Z", "01.01.45 Z", "2045-01-01T00:00:00.000Z"},
		{"EEE d MMM yyyy hh a z", "Tue 15 Jun 2026 12 AM EST", "2026-06-16T04:00:00.000Z"}, // the weekday wins; EST is New York
		{"xxxx-ww-e ZZZ", "2026-25-1 Asia/Tokyo", "2026-06-14T15:00:00.000Z"},
		{"D yyyy 'at' k", "366 2024 AT 24", "2024-12-30T23:00:00.000Z"},
		{"yyyy-MM-dd HH:mm", "2026-10-25 02:30", "2026-10-25T00:30:00.000Z"}, // the first of two
		{"MM-dd HH:mm", "10-25 02:30", "2026-10-25T00:30:00.000Z"},
		{"yyyy-MM-dd HH:mm", "2026-03-29 02:30", "error"}, // summer time skips it
		{"yyyy-MM-dd", "2026-02-29", "error"}, {"yyyy", "2026 ", "error"}, {"yyyy ss.SSS", "2026 01.1234", "error"}, {"yyyy MMM", "2026 jUn", "error"},
	} {
		j, err := NewJoda(test.pattern, English())
		if err != nil {
			t.Fatal(err)
		}
		if got := shown(j.Parse(test.text, Zone("Europe/Berlin"), now)); got != test.want {
			t.Errorf("%s %s: %s, want %s", test.pattern, test.text, got, test.want)
		}
	}
}

func TestISOIsReadByJodaAndByJavaTime(t *testing.T) {
	for _, test := range []struct{ text, joda, instant string }{
		{"2026-06-15t10:00:00.1234z", "2026-06-15T10:00:00.123Z", "2026-06-15T10:00:00.123400Z"},
		{"2026-06-15T10:00+0130", "2026-06-15T08:30:00.000Z", "2026-06-15T08:30:00.000Z"},
		{"2026-166T10,5", "2026-06-15T10:30:00.000Z", "error"},
		{"2026-W01-1", "2025-12-29T00:00:00.000Z", "error"},
		{"2026-06-15 10:00:00.5+01", "2026-06-15T09:00:00.500Z", "error"},
		{"2026-02-30T24:00:00Z", "error", "2026-03-01T00:00:00.000Z"},
		{"2026-06-15T10:00:00Asia/Tokyo", "error", "2026-06-15T01:00:00.000Z"},
		{"", "error", "error"},
	} {
		if joda, instant := shown(ParseISO(test.text, time.UTC)), shown(ParseInstant(test.text, time.UTC)); joda != test.joda || instant != test.instant {
			t.Errorf("%s: %s and %s, want %s and %s", test.text, joda, instant, test.joda, test.instant)
		}
	}
}

func TestLettersDifferBetweenJodaAndJavaTime(t *testing.T) {
	const pattern = "YYYY yy ww e DDD MMMM EEE h a kk SSSS ZZ 'é'''"
	at := time.Date(2026, 12, 27, 0, 5, 0, 123456789, time.UTC)
	joda, _ := NewJoda(pattern, English())
	if got := string(joda.Append(nil, at)); got != "2026 26 52 7 361 December Sun 12 AM 24 1230 +00:00 é'" {
		t.Error(got)
	}
	modern, _ := NewModern(pattern)
	if got := string(modern.Append(nil, at)); got != "2027 26 01 1 361 December Sun 12 AM 24 1234 +0000 é'" {
		t.Error(got)
	}
}

func TestEveryLanguageReadsWhatItWrites(t *testing.T) {
	for _, language := range Languages() {
		j, _ := NewJoda("EEEE, d MMMM yyyy h a", NamesOf(language))
		for month := range 12 {
			at := time.Date(2026, time.Month(month+1), 9, 2*month, 0, 0, 0, time.UTC)
			if again, ok := j.Parse(string(j.Append(nil, at)), time.UTC, at); !ok || !again.Equal(at) {
				t.Errorf("%s: %s is read as %s", language, j.Append(nil, at), again)
			}
		}
	}
}
