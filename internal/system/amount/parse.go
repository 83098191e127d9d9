package amount

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// Base is what the prefix of a unit such as MB multiplies by. MiB is binary with either.
type Base float64

const (
	// Decimal is for disks and networks. Mb is refused, as it is a megabit to some and a megabyte to others.
	Decimal Base = 1000
	// Binary is for memory and limits. As in Java's options, the unit is case-insensitive, and the B or the whole unit may be missing.
	Binary Base = 1024
)

// split returns the number at the start of a text, and the unit behind it.
func split(text string) (number float64, unit string, ok bool) {
	text = strings.TrimSpace(text)
	digits := strings.TrimRightFunc(text, unicode.IsLetter)
	number, err := strconv.ParseFloat(strings.TrimSpace(digits), 64)
	return number, text[len(digits):], err == nil
}

// ParseBytes reads a size above 0, such as 512MiB, 1.5 GB or 10Gbit.
func ParseBytes(text string, base Base) (bytes float64, ok bool) {
	bytes, unit, ok := split(text)
	prefix, named := strings.CutSuffix(unit, "bit")
	switch {
	case named:
		bytes, base = bytes/8, Decimal
	case base == Binary:
		prefix, named = strings.TrimSuffix(strings.ToLower(unit), "b"), true
	default:
		prefix, named = strings.CutSuffix(unit, "B")
	}
	if letter, binary := strings.CutSuffix(prefix, "i"); binary && letter != "" {
		prefix, base = letter, Binary
	}
	power := slices.Index([]string{"", "K", "M", "G", "T", "P"}, strings.ToUpper(prefix))
	bytes *= math.Pow(float64(base), float64(power))
	return bytes, ok && named && power >= 0 && bytes > 0 && !math.IsInf(bytes, 0)
}

// ParseRate reads a rate above 0, such as 20MB/s, 2TB/d or 10Gbps. A size without a period is per second.
func ParseRate(text string, base Base) (bytesPerSecond float64, ok bool) {
	if front, bits := strings.CutSuffix(strings.TrimSpace(text), "bps"); bits {
		text = front + "bit/s"
	}
	size, unit, hasPeriod := strings.Cut(text, "/")
	if !hasPeriod {
		unit = "s"
	}
	bytes, ok := ParseBytes(size, base)
	period, known := periods[strings.TrimSpace(unit)]
	if !ok || !known {
		return 0, false
	}
	return bytes / period.Seconds(), true
}
