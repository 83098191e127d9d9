package jdbc

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// PostgreSQL's infinite timestamps have the values that the JDBC driver gives them. Infinite dates are the ends of int32.
var (
	endOfTime   = time.UnixMilli(9223372036825200000)
	startOfTime = time.UnixMilli(-9223372036832400000)
)

const (
	lastDay, firstDay = math.MaxInt32, math.MinInt32
	secondsPerDay     = 86400
)

func isInfinite(t time.Time) bool { return !t.Before(endOfTime) || !t.After(startOfTime) }

// parseTime reads a date or a timestamp in PostgreSQL's ISO style, with any year. A text without an offset is in the given zone.
func parseTime(text string, in *time.Location) (time.Time, error) {
	switch text {
	case "infinity":
		return endOfTime, nil
	case "-infinity":
		return startOfTime, nil
	}
	rest, bc := strings.CutSuffix(text, " BC")
	digits, rest, _ := strings.Cut(rest, "-")
	year, err := strconv.ParseUint(digits, 10, 23)
	if err != nil {
		return time.Time{}, fmt.Errorf("%q is not a date or a timestamp", text)
	}
	layout, zoned := "01-02", false
	if len(rest) > len(layout) {
		layout += " 15:04:05"
		if sign := strings.LastIndexAny(rest, "Z+-"); sign >= len(layout) {
			layout, zoned = layout+"Z07:00:00"[:min(9, max(3, len(rest)-sign))], true
		}
	}
	t, err := time.Parse(layout, rest) // in the year 0, which has a 29 February
	if err != nil {
		return time.Time{}, fmt.Errorf("%q is not a date or a timestamp", text)
	}
	if zoned {
		_, offset := t.Zone()
		in = time.FixedZone("", offset)
	}
	y := int(year)
	if bc {
		y = 1 - y
	}
	if t.Day() == 29 && time.Date(y, t.Month(), 29, 0, 0, 0, 0, time.UTC).Day() != 29 { // MySQL can store such a day
		return time.Time{}, fmt.Errorf("%q is not a date or a timestamp", text)
	}
	return time.Date(y, t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), in), nil
}

// formatTimestamp writes the local time of t and its offset. A TIMESTAMPTZ takes the moment from that text, and a TIMESTAMP the local time.
func formatTimestamp(t time.Time) string {
	return formatTime(t, "-01-02 15:04:05"+fractionLayout(t)+"Z07:00:00")
}

// fractionLayout has three, six or nine digits.
func fractionLayout(t time.Time) string {
	switch {
	case t.Nanosecond()%1e3 != 0:
		return ".000000000"
	case t.Nanosecond()%1e6 != 0:
		return ".000000"
	}
	return ".000"
}

// formatTime writes the year as PostgreSQL does, and what follows it by a layout.
func formatTime(t time.Time, afterYear string) string {
	switch {
	case !t.Before(endOfTime):
		return "infinity"
	case !t.After(startOfTime):
		return "-infinity"
	case t.Year() < 1:
		return fmt.Sprintf("%04d%s BC", 1-t.Year(), t.Format(afterYear))
	}
	return t.Format("2006" + afterYear)
}

// julianShift returns by how many days a date is later if java.util.Date reads it: that uses the Julian calendar before 15 October 1582.
func julianShift(t time.Time) int {
	year, month, day := t.Date()
	if isInfinite(t) || year*10000+int(month)*100+day >= 1582_10_15 {
		return 0
	}
	if month <= time.February {
		year--
	}
	return int(floorDiv(int64(year), 100) - floorDiv(int64(year), 400) - 2)
}

// fromJulian takes the date of t as one of the Julian calendar, and returns that moment.
func fromJulian(t time.Time) time.Time { return t.AddDate(0, 0, julianShift(t)) }

// toJulian is the inverse of fromJulian.
func toJulian(t time.Time) time.Time {
	return t.AddDate(0, 0, -julianShift(t.AddDate(0, 0, -julianShift(t))))
}

func floorDiv(n, by int64) int64 {
	if n%by < 0 {
		return n/by - 1
	}
	return n / by
}
