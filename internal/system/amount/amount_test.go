package amount

import "testing"

func TestAmounts(t *testing.T) {
	for _, c := range [][2]string{
		{Grouped(999), "999"}, {Grouped(1234567), "1,234,567"}, {Grouped(-123456), "-123,456"},
		{Of(0, "record"), "0 records"}, {Of(1, "record"), "1 record"}, {Of(1200, "record"), "1,200 records"},
		{Bytes(1023), "1023 B"}, {Bytes(1536), "1.5 KiB"}, {Bytes(1 << 62), "4096.0 PiB"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %s, want %s", c[0], c[1])
		}
	}
}
