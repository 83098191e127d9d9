package jdbc

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/admin/rowdiff"
)

func TestATimeInAConditionHasOneMeaning(t *testing.T) {
	const zoned, local = "timestamp(3) with time zone", "timestamp without time zone"
	for _, c := range []struct{ declared, constant, want, refusal string }{
		{zoned, "2026-01-01", "", "has no offset"},
		{zoned, "2026-01-01 00:00:00", "", "has no offset"},
		{zoned, "2026-01-01-05", "", "is not a time"},
		{zoned, "2026-01-01 00:00+09", "2026-01-01 00:00:00+09:00", ""},
		{zoned, "2026-01-01T00:00:00.25-03:30", "2026-01-01 00:00:00.25-03:30", ""},
		{zoned, "2026-01-01 00:00:00Z", "2026-01-01 00:00:00Z", ""},
		{"time with time zone", "12:00", "", "has no offset"},
		{"time with time zone", "12:00+09", "12:00:00+09:00", ""},
		{"timestamp", "2026-01-01", "", "has no offset"},
		{local, "2026-01-01 00:00+09", "", "has an offset"},
		{local, "2026-01-01 12:30", "2026-01-01 12:30:00", ""},
		{"datetime", "2026-01-01 00:00+09", "2026-01-01 00:00:00+09:00", ""},
		{"date", "2026-01-01", "2026-01-01", ""},
		{"date", "today", "", "is not a time"},
	} {
		got, err := constantOf(rowdiff.Condition{Column: "at", Value: c.constant}, columnType{declared: c.declared, time: true})
		if got != c.want || (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s for %s: %q, %v", c.constant, c.declared, got, err)
		}
	}
}
