package command

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/internal/system/amount"
)

// timeLayouts are the layouts of a time of day with its date. Each may be followed by a zone.
var timeLayouts = []string{"2006-01-02T15:04:05.999", "2006-01-02 15:04:05.999", "2006-01-02T15:04", "2006-01-02 15:04"}

// ParseTime reads a time: milliseconds since 1970, a duration counted from now, or a date with an optional time of day and zone.
// A time without a zone is in the zone of now.
func ParseTime(text string, now time.Time) (time.Time, error) {
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil && ms >= 0 {
		return time.UnixMilli(ms), nil
	}
	if d, ok := amount.ParseDuration(text); ok {
		return now.Add(d), nil
	}
	for _, layout := range timeLayouts {
		for _, zone := range []string{"Z07:00", " Z07:00", " UTC"} { // as the commands and the console print it
			if t, err := time.Parse(layout+zone, text); err == nil {
				return t, nil
			}
		}
	}
	if t, ok := parseLocalTime(text, now.Location()); ok {
		return t, nil
	}
	return time.Time{}, fmt.Errorf("%q is not a time", text)
}

func parseLocalTime(text string, zone *time.Location) (time.Time, bool) {
	for _, layout := range append([]string{time.DateOnly}, timeLayouts...) {
		if t, err := time.ParseInLocation(layout, text, zone); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// NoteLocalTime says on stderr how the value of a flag was read, if it is a time without a zone.
func NoteLocalTime(cmd *cobra.Command, flag string) {
	if f := cmd.Flag(strings.TrimPrefix(flag, "--")); f != nil {
		cmd.PrintErr(localTimeNote(flag, f.Value.String(), time.Local))
	}
}

// localTimeNote returns no note where local time is UTC, because every part of Millrace then reads the text alike.
func localTimeNote(flag, text string, zone *time.Location) string {
	t, ok := parseLocalTime(strings.TrimPrefix(text, "@"), zone)
	if _, offset := t.Zone(); !ok || offset == 0 {
		return ""
	}
	return fmt.Sprintf("millrace: %s has no time zone, so it was read as local time: %s\n", flag, t.Format(amount.DateTime))
}
