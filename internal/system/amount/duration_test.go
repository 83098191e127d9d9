package amount

import (
	"math"
	"testing"
	"time"
)

func TestDurationsDoNotOverflow(t *testing.T) {
	const longest = time.Duration(math.MaxInt64)
	for _, c := range [][2]time.Duration{
		{Millis(1500), 1500 * time.Millisecond},
		{Millis(-1), -time.Millisecond},
		{Millis(math.MaxInt64), longest.Truncate(time.Millisecond)},
		{Millis(math.MinInt64), -longest.Truncate(time.Millisecond)},
		{Duration(1e10, time.Second), longest.Truncate(time.Second)},
	} {
		if c[0] != c[1] {
			t.Errorf("got %v, want %v", c[0], c[1])
		}
	}
}

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "0d": 0, "1ns": 1, "500ms": 500 * time.Millisecond, "1h30m": 90 * time.Minute, "5 min": 5 * time.Minute, "90 s": 90 * time.Second,
		"1.5d": 36 * time.Hour, ".5d": 12 * time.Hour, "1d12h": 36 * time.Hour, "1 day": Day, " 2days ": 2 * Day, "1e2d": 100 * Day,
		"-2w": -14 * Day, "+1w": 7 * Day, "100y": 36500 * Day, "-1d30m": -Day - 30*time.Minute,
	} {
		if got, ok := ParseDuration(text); got != want || !ok {
			t.Errorf("%q is %v, %t; want %v", text, got, ok, want)
		}
	}
	for _, text := range []string{"", "-", "5", "d", "1D", "1mo", "1d5", "1d-1h", "--1d", "-+1d", "1.2.3d", "1,5d", "300y", "1e999d", "NaNd", "PT1H"} {
		if got, ok := ParseDuration(text); ok {
			t.Errorf("%q is accepted as %v", text, got)
		}
	}
}

func TestParseISODuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"PT0S": 0, "pt1h": time.Hour, "P1DT2H3M4.5S": 26*time.Hour + 3*time.Minute + 4500*time.Millisecond, "PT1,5S": 1500 * time.Millisecond,
		"PT1.S": time.Second, "PT0.0000000019S": 1, "-PT1H": -time.Hour, "PT-0.5S": -500 * time.Millisecond, "-P-1DT+1H": 23 * time.Hour,
		"P99999999999999999999D": MaxISODuration, "-P99999D": -MaxISODuration, "P-99999D": -MaxISODuration,
	} {
		if got, ok := ParseISODuration(text); got != want || !ok {
			t.Errorf("%q is %v, %t; want %v", text, got, ok, want)
		}
	}
	for _, text := range []string{"", "P", "PT", "P1DT", "P1H", "PT1.5H", "P1W", "P1Y", "1h", "PT1S "} {
		if got, ok := ParseISODuration(text); ok {
			t.Errorf("%q is accepted as %v", text, got)
		}
	}
}
