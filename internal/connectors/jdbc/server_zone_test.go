package jdbc

import (
	"testing"
	"time"
)

// An application writes a row each minute, in the server's local time or in UTC. No row may appear at or behind one that was read.
func TestNoRowAppearsBehindThePositionInAnyZone(t *testing.T) {
	for name, day := range map[string]string{"America/New_York": "2026-11-01", "Europe/Berlin": "2026-10-25", "Europe/London": "2026-10-25",
		"America/Adak": "2026-11-01", "Australia/Lord_Howe": "2026-04-05", "Asia/Tokyo": "2026-10-25"} {
		z, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		offsetAt := func(at time.Time) (time.Duration, error) {
			_, seconds := at.In(z).Zone()
			return time.Duration(seconds) * time.Second, nil
		}
		midnight, _ := time.Parse(time.DateOnly, day)
		var h repeatedHour
		var newest, position, until time.Time
		for now := midnight.Add(-24 * time.Hour); now.Before(midnight.Add(24 * time.Hour)); now = now.Add(time.Minute) {
			offset, _ := offsetAt(now)
			value := now.Add(offset)
			if value.Before(position) {
				t.Fatalf("%s: at %s a row with %s is behind the position %s", name, now, value, position)
			}
			if value.After(newest) {
				newest = value
			}
			if until, err = h.holdBack(now, offsetAt); err != nil || now.Sub(until) > 12*time.Hour {
				t.Fatalf("%s: at %s the source reads until %s: %v", name, now, until, err)
			}
			if position = newest; until.Before(newest) {
				position = until
			}
		}
		if want := midnight.Add(24*time.Hour - time.Minute); !until.Equal(want) {
			t.Errorf("%s: in the end the source reads until %s, want %s", name, until, want)
		}
	}
}

func TestWhichDefaultsWriteLocalTime(t *testing.T) {
	for expression, want := range map[string]bool{
		"now()": true, "CURRENT_TIMESTAMP": true, "LOCALTIMESTAMP(3)": true, "on update current_timestamp()": true,
		"(now() AT TIME ZONE 'Europe/Berlin'::text)": true, "(now() AT TIME ZONE 'UTC'::text)": false, "timezone('utc'::text, now())": false,
		"utc_timestamp()": false, "'2020-01-01 00:00:00'::timestamp without time zone": false, "": false,
	} {
		if writesLocalTime(expression) != want {
			t.Errorf("%s: want %t", expression, want)
		}
	}
}
