package topic

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/client/usage"
)

// printUsage prints the lines of `topic describe` about the last write and read.
func printUsage(w io.Writer, t *usage.Topic, now time.Time) {
	if t.Unknown != "" && t.LastWrite == nil && t.LastRead == nil && t.LastPoll == nil {
		fmt.Fprintf(w, "%-11s unknown: %s\n", "Last use", t.Unknown)
		return
	}
	fmt.Fprintf(w, "%-11s %s\n", "Last write", lastEvent(t, t.LastWrite, now))
	fmt.Fprintf(w, "%-11s %s\n", "Last read", lastEvent(t, t.LastRead, now))
	// A poll that got records is the read above.
	if t.LastPoll != nil && (t.LastRead == nil || t.LastPoll.Time.Sub(t.LastRead.Time) > time.Minute) {
		fmt.Fprintf(w, "%-11s %s\n", "Last poll", lastEvent(t, t.LastPoll, now))
	}
}

func lastEvent(t *usage.Topic, e *usage.Event, now time.Time) string {
	switch {
	case e == nil && t.KnownSince == nil:
		return "unknown: " + t.Unknown
	case e == nil:
		return fmt.Sprintf("none since %s (%s); the time before is unknown", t.KnownSince.Format(time.DateTime), command.Ago(*t.KnownSince, now))
	}
	text := fmt.Sprintf("%s (%s)", e.Time.Format(time.DateTime), command.Ago(e.Time, now))
	if e.Client != "" {
		text += " by " + command.Printable(e.Client)
	}
	if t.KnownSince == nil {
		text += ", or later: " + t.Unknown
	}
	return text
}

// onlyUnused returns the topics that are known to be unused since a time, and notes about those that may be.
func onlyUnused(cmd *cobra.Command, c *command.Cluster, topics []kadm.TopicDetail, since time.Time) (unused []kadm.TopicDetail, notes []string, _ error) {
	all, err := usage.Topics(cmd.Context(), c.Client, topics...)
	if err != nil {
		return nil, nil, err
	}
	var (
		polled, unknown, answered int64
		failure, why              string
	)
	for _, d := range topics {
		t := all[d.Topic]
		if t.KnownSince != nil {
			answered++
		} else {
			failure = t.Unknown
		}
		switch t.Since(since) {
		case usage.Unused:
			unused = append(unused, d)
		case usage.OnlyPolled:
			polled++
		case usage.NotKnown:
			unknown++
			why = d.Topic + ": " + t.Unknown
			if t.KnownSince != nil {
				why = d.Topic + ": a broker started or a replica was placed at " + t.KnownSince.Format(time.DateTime)
			}
		}
	}
	if answered == 0 && failure != "" {
		return nil, nil, fmt.Errorf("the last use of topics is unknown: %s", failure)
	}
	if polled > 0 {
		notes = append(notes, "Not shown: "+command.Plural(polled, "topic")+" without writes and reads, but with consumers that wait for records.")
	}
	if unknown > 0 {
		notes = append(notes, "Not shown: "+command.Plural(unknown, "topic")+" that the brokers have not watched for all of that time ("+why+").")
	}
	return unused, notes, nil
}
