package topic

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/sizing"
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

// unusedFlags are the flags by which `topic list` selects unused topics.
type unusedFlags struct {
	text        string
	idle        time.Duration // what text says, from check on; 0 without --unused
	ignorePolls bool
}

func (u *unusedFlags) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&u.text, "unused", "", "list only topics that no client has written, read or waited for in this `TIME`, such as 12h or 30d")
	cmd.Flags().BoolVar(&u.ignorePolls, "ignore-polls", false, "with --unused, a consumer that waits for records is no use; backups, mirrors and links wait for all topics")
}

func (u *unusedFlags) check(cmd *cobra.Command) (err error) {
	if !cmd.Flags().Changed("unused") {
		if u.ignorePolls {
			return command.Usagef("--ignore-polls needs --unused")
		}
		return nil
	}
	if u.idle, err = sizing.Span(u.text); err != nil {
		return command.Usagef("--unused %q: %w", u.text, err)
	}
	return nil
}

// filter returns the topics that are known to be unused, and notes about those that may be.
func (u *unusedFlags) filter(cmd *cobra.Command, c *command.Cluster, topics []kadm.TopicDetail) (unused []kadm.TopicDetail, notes []string, _ error) {
	all, err := usage.Judge(cmd.Context(), c.Client, u.idle, topics...)
	if err != nil {
		return nil, nil, err
	}
	var quiet []string
	for _, d := range topics {
		if verdict := all[d.Topic].Verdict; verdict == usage.Unused || verdict == usage.OnlyPolled {
			quiet = append(quiet, d.Topic)
		}
	}
	needs, err := needsOf(cmd.Context(), c.Client, quiet)
	if err != nil {
		return nil, nil, fmt.Errorf("it is unknown what depends on the topics: %w", err)
	}
	var (
		polled, needed, unknown, answered int64
		failure, need, why                string
	)
	for _, d := range topics {
		t := all[d.Topic]
		if t.KnownSince != nil {
			answered++
		} else {
			failure = t.Unknown
		}
		awaited := t.Verdict == usage.OnlyPolled || needs.subscribed[d.Topic]
		switch {
		case t.Verdict == usage.Used:
		case t.Verdict == usage.NotKnown:
			unknown++
			why = d.Topic + ": " + t.Unknown
			if t.KnownSince != nil {
				why = d.Topic + ": a broker started or a replica was placed at " + t.KnownSince.Format(time.DateTime)
			}
		case needs.why[d.Topic] != "":
			needed++
			need = d.Topic + ": " + needs.why[d.Topic]
		case awaited && needs.compacted[d.Topic]:
			needed++
			need = d.Topic + ": it is compacted, so the consumer that waits for it may keep its state there"
		case awaited && !u.ignorePolls:
			polled++
		default:
			unused = append(unused, d)
		}
	}
	if answered == 0 && failure != "" {
		return nil, nil, fmt.Errorf("the last use of topics is unknown: %s", failure)
	}
	if polled > 0 {
		notes = append(notes, "Not shown: "+command.Plural(polled, "topic")+" without writes and reads, but with consumers that wait for records. --ignore-polls lists them.")
	}
	if needed > 0 {
		notes = append(notes, "Not shown: "+command.Plural(needed, "topic")+" without writes and reads, but still needed ("+need+").")
	}
	if unknown > 0 {
		notes = append(notes, "Not shown: "+command.Plural(unknown, "topic")+" that the brokers have not watched for all of that time ("+why+").")
	}
	return unused, notes, nil
}
