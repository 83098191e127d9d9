package jdbc

import (
	"testing"
	"time"
)

func mustZone(t *testing.T, name string) zone {
	t.Helper()
	z, err := loadZone(name)
	if err != nil {
		t.Fatal(err)
	}
	return z
}

func FuzzTimes(f *testing.F) {
	for _, text := range []string{"infinity", "-infinity", "0044-03-15 00:00:00 BC", "294276-12-31 23:59:59.999999", "2024-02-29", "1890-01-01 00:00:00+00:53:28", "0005-02-29 01:00:00-03:30 BC", "-", "1-"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		parsed, err := parseTime(text, time.UTC)
		if err != nil {
			return
		}
		parsed = parsed.UTC().Truncate(time.Microsecond)
		if again, err := parseTime(formatTimestamp(parsed), time.UTC); parsed.Year() < 1<<22 && parsed.Year() > -1<<22 && (err != nil || !again.Equal(parsed)) {
			t.Errorf("%q is %v, is written as %q, and read as %v, %v", text, parsed, formatTimestamp(parsed), again, err)
		}
	})
}

func TestJulianDatesSurviveTheRoundTrip(t *testing.T) {
	for day := time.Date(-500, 1, 1, 0, 0, 0, 0, time.UTC); day.Year() < 1600; day = day.AddDate(0, 0, 1) {
		if skipped := day.Year() == 1582 && day.Month() == time.October && day.Day() > 4 && day.Day() < 15; skipped {
			continue
		}
		if got := toJulian(fromJulian(day)); !got.Equal(day) {
			t.Fatalf("%v became %v", day, got)
		}
	}
}

func TestZones(t *testing.T) {
	for name, want := range map[string]string{
		"UTC": "00:00 UTC", "Europe/Berlin": "01:00 Europe/Berlin", "PST": "16:00 America/Los_Angeles", "GMT+8": "08:00 <+0800>-08:00", "-03:30": "20:30 <-0330>+03:30",
	} {
		z := mustZone(t, name)
		if got := time.Unix(0, 0).In(z.Location).Format("15:04 ") + z.setting; got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
	if _, err := loadZone("Mars/Olympus"); err == nil {
		t.Error("an unknown zone was accepted")
	}
}

func TestLocalBoundNeverOvertakesLaterRows(t *testing.T) {
	for name, change := range map[string]string{"Europe/Berlin": "2024-10-27T01:00:00Z", "Australia/Lord_Howe": "2024-04-06T15:00:00Z", "America/New_York": "2024-03-10T07:00:00Z"} {
		z := mustZone(t, name)
		local := func(t time.Time) string { return t.In(z.Location).Format(time.DateTime) }
		middle, _ := time.Parse(time.RFC3339, change)
		earliest := "9999" // of the local times from now on
		for now := middle.Add(2 * time.Hour); now.After(middle.Add(-2 * time.Hour)); now = now.Add(-time.Minute) {
			earliest = min(earliest, local(now))
			if got := local(z.beforeRepeat(now)); got != earliest {
				t.Fatalf("%s at %v: the bound is %s, want %s", name, now, got, earliest)
			}
		}
	}
}
