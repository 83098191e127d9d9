package amount

import "testing"

func TestParseBytes(t *testing.T) {
	for text, want := range map[string][2]float64{ // decimal and binary; 0 is a refusal
		"10MB": {10e6, 10 << 20}, "10MiB": {10 << 20, 10 << 20}, " 1.5 kB": {1500, 1536}, "8Gbit": {1e9, 1e9}, "7B": {7, 7},
		"10Mb": {0, 10 << 20}, "2g": {0, 2 << 30}, "512Mi": {0, 512 << 20}, "100": {0, 100},
		"": {}, "MB": {}, "0MB": {}, "-1MB": {}, "1XB": {}, "1KMB": {}, "1,5GB": {}, "NaN B": {}, "1e308PB": {},
	} {
		for i, base := range []Base{Decimal, Binary} {
			if got, ok := ParseBytes(text, base); ok != (want[i] > 0) || ok && got != want[i] {
				t.Errorf("%q with base %v is %v, %t; want %v", text, base, got, ok, want[i])
			}
		}
	}
}

func TestParseRate(t *testing.T) {
	for _, c := range []struct {
		text            string
		decimal, binary float64 // 0: refused
	}{
		{"10MB/s", 10e6, 10 << 20}, {"10MB", 10e6, 10 << 20}, {"10MiB / s", 10 << 20, 10 << 20}, {"64m", 0, 64 << 20}, {"1024", 0, 1024},
		{"8Gbit/s", 1e9, 1e9}, {"80Mbps", 10e6, 10e6}, {"60kB/min", 1000, 1024}, {"86400KB/d", 1000, 1024},
		{"10MBps", 0, 0}, {"1GB/m", 0, 0}, {"1GB/", 0, 0}, {"0MB/s", 0, 0}, {"-1MB/s", 0, 0}, {"/s", 0, 0},
	} {
		for base, want := range map[Base]float64{Decimal: c.decimal, Binary: c.binary} {
			if got, ok := ParseRate(c.text, base); got != want || ok != (want > 0) {
				t.Errorf("%q with the base %v is %v, %t; want %v", c.text, base, got, ok, want)
			}
		}
	}
}
