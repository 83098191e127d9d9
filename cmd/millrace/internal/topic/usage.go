package topic

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/usage"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// printUsage prints the lines of `topic describe` about the last write and read.
func printUsage(w io.Writer, t *usage.Topic, now time.Time) {
	if t.Unknown != "" && t.LastWrite == nil && t.LastRead == nil && t.LastPoll == nil {
		fmt.Fprintf(w, "%-11s unknown: %s\n", "Last use", t.Unknown)
		return
	}
	layout := amount.DateTime
	fmt.Fprintf(w, "%-11s %s\n", "Last write", lastEvent(t, t.LastWrite, now, layout))
	fmt.Fprintf(w, "%-11s %s\n", "Last read", lastEvent(t, t.LastRead, now, layout))
	// A poll that got records is the read above.
	if t.LastPoll != nil && (t.LastRead == nil || t.LastPoll.Time.Sub(t.LastRead.Time) > time.Minute) {
		fmt.Fprintf(w, "%-11s %s\n", "Last poll", lastEvent(t, t.LastPoll, now, layout))
	}
}

func lastEvent(t *usage.Topic, e *usage.Event, now time.Time, layout string) string {
	switch {
	case e == nil && t.KnownSince == nil:
		return "unknown: " + t.Unknown
	case e == nil:
		return fmt.Sprintf("none since %s (%s); the time before is unknown", t.KnownSince.Format(layout), command.Ago(*t.KnownSince, now))
	}
	text := fmt.Sprintf("%s (%s)", e.Time.Format(layout), command.Ago(e.Time, now))
	if e.Client != "" {
		text += " by " + command.Printable(e.Client)
	}
	if t.KnownSince == nil {
		text += ", or later: " + t.Unknown
	}
	return text
}

// printLastUse is the table of `topic list --last-use`. It states what the brokers have seen, by their own clocks. Whether a topic is
// needed does not follow from that.
func printLastUse(cmd *cobra.Command, out command.OutputFlag, lines []topicLine, none string) error {
	var (
		unknown int64
		example string
	)
	slices.SortStableFunc(lines, func(a, b topicLine) int { return compareLastUse(a.Usage, b.Usage) })
	list := out.Listing(cmd, "TOPIC", ">SIZE", "LAST WRITE", "LAST READ", "LAST POLL", "KNOWN SINCE")
	layout := "2006-01-02 15:04" + amount.Zone
	for _, line := range lines {
		t, since := line.Usage, "unknown"
		if t.KnownSince != nil {
			since = t.KnownSince.Format(layout)
		} else {
			unknown++
			example = cmp.Or(example, line.Topic+": "+t.Unknown)
		}
		list.Add(line, line.Topic, command.SizeOrDash(line.Size),
			eventCell(t, t.LastWrite, layout), eventCell(t, t.LastRead, layout), eventCell(t, t.LastPoll, layout), since)
	}
	if err := list.End(none); err != nil {
		return err
	}
	if unknown > 0 {
		cmd.PrintErrf("The last use of %s is unknown (%s).\n", command.Plural(unknown, "topic"), example)
	}
	return nil
}

func eventCell(t *usage.Topic, e *usage.Event, layout string) string {
	switch {
	case e == nil && t.KnownSince == nil:
		return "unknown"
	case e == nil:
		return "none"
	case t.KnownSince == nil:
		return e.Time.Format(layout) + " or later"
	}
	return e.Time.Format(layout)
}

// compareLastUse orders topics by how long they are known to be without a write and a read: the longest first, the unknown last.
func compareLastUse(a, b *usage.Topic) int {
	switch {
	case a.KnownSince != nil && b.KnownSince != nil:
		return quietSince(a).Compare(quietSince(b))
	case a.KnownSince != nil:
		return -1
	case b.KnownSince != nil:
		return 1
	}
	return 0
}

// quietSince needs KnownSince.
func quietSince(t *usage.Topic) time.Time {
	since := *t.KnownSince
	for _, e := range []*usage.Event{t.LastWrite, t.LastRead} {
		if e != nil && e.Time.After(since) {
			since = e.Time
		}
	}
	return since
}
