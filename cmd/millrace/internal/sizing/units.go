package sizing

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/system/amount"
)

// Sizes are decimal here, as disks and networks are sold: a MB is 1,000,000 bytes, and a MiB 1,048,576.
const (
	kB, mB, gB, tB = 1e3, 1e6, 1e9, 1e12

	day, year = amount.Day, amount.Year
)

// Size reads bytes with a unit.
func Size(text string) (float64, error) {
	bytes, ok := amount.ParseBytes(text, amount.Decimal)
	if !ok {
		return 0, errors.New("it is a size above 0 with a unit, such as 16KB, 500GiB or 8TB")
	}
	return bytes, nil
}

// Rate reads bytes per time, and returns bytes per second. It refuses a size alone, which may be meant per second or per day.
func Rate(text string) (float64, error) {
	rate, ok := amount.ParseRate(text, amount.Decimal)
	if _, isSize := amount.ParseBytes(text, amount.Decimal); !ok || isSize {
		return 0, errors.New("it is a rate above 0 with a unit, such as 20MB/s, 2TB/d or 10Gbit/s")
	}
	return rate, nil
}

// Span reads a retention time of up to 100 years. It refuses m as the only unit, which is a minute to some and a month to others.
func Span(text string) (time.Duration, error) {
	span, ok := amount.ParseDuration(text)
	if !ok || strings.Trim(text, "0123456789.+eE \t") == "m" || span < time.Second || span > 100*year {
		return 0, errors.New("it is a time from 1s to 100y, in s, min, h, d, w or y, such as 36h or 7d")
	}
	return span, nil
}

// digits writes a number with three digits, or as many as it has before the point: 0.0125, 51.8, 1,682.
func digits(n float64) string {
	if n >= 100 {
		return amount.Grouped(int64(math.Round(n)))
	}
	rounded, _ := strconv.ParseFloat(fmt.Sprintf("%.3g", n), 64)
	return strconv.FormatFloat(rounded, 'f', -1, 64)
}

func sizeText(bytes float64) string {
	unit := 0
	for ; bytes >= 999.5 && unit < 4; unit++ {
		bytes /= 1000
	}
	return digits(bytes) + " " + []string{"B", "KB", "MB", "GB", "TB"}[unit]
}

func rateText(bytes float64) string { return sizeText(bytes) + "/s" }

func spanText(d time.Duration) string {
	switch {
	case d >= day:
		return counted(float64(d)/float64(day), "day")
	case d >= time.Hour:
		return counted(d.Hours(), "hour")
	case d >= time.Minute:
		return counted(d.Minutes(), "minute")
	}
	return counted(d.Seconds(), "second")
}

// counted writes a number with its noun: 1 day, 1.5 days.
func counted[N int | float64](n N, noun string) string {
	text := digits(float64(n))
	if text != "1" {
		noun += "s"
	}
	return text + " " + noun
}
