package avrojson

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/avro"
)

// readTime returns the number that Avro stores for a date, a time or a timestamp in ISO 8601.
func readTime(n *avro.SchemaNode, text string) (int64, error) {
	const noZone = "2006-01-02T15:04:05"
	var t time.Time
	var err error
	example := "2026-12-24T09:30:00Z"
	switch iso := strings.Replace(text, " ", "T", 1); {
	case isDate(n):
		example = "2026-12-24"
		t, err = time.Parse(time.DateOnly, text)
	case isTimeOfDay(n):
		example = "09:30:00"
		t, err = time.Parse(noZone, "1970-01-01T"+text)
	case isLocal(n):
		example = "2026-12-24T09:30:00"
		t, err = time.Parse(noZone, strings.TrimSuffix(iso, "Z"))
	default:
		if _, err := time.Parse(noZone, iso); err == nil {
			return 0, errors.New("has no time zone; add Z or an offset such as +01:00")
		}
		t, err = time.Parse(time.RFC3339, iso)
	}
	if err != nil {
		return 0, fmt.Errorf("is no %s; write it as %q or as a number", n.LogicalType, example)
	}
	count, lost, fits := meaning(n).Count(t)
	switch {
	case !fits:
		return 0, fmt.Errorf("is outside the range of %s", n.LogicalType)
	case lost != 0:
		return 0, fmt.Errorf("is more precise than %s", n.LogicalType)
	}
	return count, nil
}
