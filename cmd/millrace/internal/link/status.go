package link

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/links"
)

func statusCommand() *cobra.Command {
	var (
		c   command.Connection
		out command.OutputFlag
	)
	cmd := &cobra.Command{
		Use:     "status [LINK [TOPIC...]]",
		Aliases: []string{"list", "ls"},
		Short:   "Show the state and lag of linked topics",
		Long: `Status shows the linked topics of a link, or of all links. With names of topics it shows their partitions and groups.

BEHIND is how many offsets the source has beyond those that consumers can read here, and how long ago that lag was zero.
It is "-" if that is unknown, as for a paused copy, which does not ask the source.

For a link in standby mode, status without topics also compares the clusters. It says whether a failover is possible and what it would
lose, and exits with 1 if the standby is not ready. What cannot be compared is "unknown", and does not change the exit code.`,
		Example: `  millrace link status
  millrace link status eu orders`,
		ValidArgsFunction: completeLink(&c, itsCopies),
	}
	c.Flags(cmd)
	out.Flag(cmd, "table")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var unready error
		show := func(l *links.Link) error {
			topics := args[min(1, len(args)):]
			s, err := statusOf(cmd.Context(), l, topics)
			if err != nil {
				return fmt.Errorf("link %s: %w", l.Name, err)
			}
			if s.Standby != nil && !s.Standby.Ready {
				unready = command.ExitCode(1)
			}
			if out.JSON {
				return command.PrintJSON(cmd.OutOrStdout(), s)
			}
			printLinkStatus(cmd.OutOrStdout(), s, len(topics) > 0)
			return nil
		}
		if len(args) > 0 {
			err := withLink(cmd, &c, args[0], show)
			return cmp.Or(err, unready)
		}
		cl, err := c.Open(cmd, nil)
		if err != nil {
			return err
		}
		defer cl.Close()
		names, err := links.List(cmd.Context(), cl.Client)
		if err != nil {
			return err
		}
		if len(names) == 0 && !out.JSON {
			cmd.PrintErrln("There are no links; " + c.Suggest("link", "create", "NAME", "--from", "HOST:PORT", "--topics", ".*") + " creates one.")
		}
		var failures command.Failures
		for i, name := range names {
			if i > 0 && !out.JSON {
				fmt.Fprintln(cmd.OutOrStdout())
			}
			l, err := links.Open(cmd.Context(), cl.Client, name)
			if err == nil {
				err = show(l)
			}
			failures = append(failures, err)
		}
		return cmp.Or(failures.Error(), unready)
	}
	return cmd
}

func statusOf(ctx context.Context, l *links.Link, topics []string) (*links.Status, error) {
	if len(topics) > 0 {
		return l.Status(ctx, topics...)
	}
	return l.Assess(ctx)
}

func printReadiness(w io.Writer, r *links.Readiness) {
	fmt.Fprintln(w)
	for _, f := range r.Findings {
		if f.Unknown {
			fmt.Fprintln(w, "unknown:", f)
		} else {
			printLinkFindings(w, []links.Finding{f})
		}
	}
	switch lag := behindText(&r.Behind, r.BehindMs); {
	case r.Role == links.Active && r.Ready:
		fmt.Fprintln(w, "This cluster is active. Check the readiness for a failover in the standby.")
	case r.Role == links.Active:
		fmt.Fprintln(w, "This cluster is active, and not ready for a failover.")
	case r.Ready && r.Unknown:
		fmt.Fprintf(w, "The readiness for a failover is unknown. A forced one would lose at least %s.\n", lag)
	case r.Ready:
		fmt.Fprintf(w, "Ready for a failover. A forced one would lose %s.\n", lag)
	default:
		fmt.Fprintf(w, "Not ready for a failover. A forced one would lose what is listed above, and at least %s.\n", lag)
	}
}

func printLinkStatus(w io.Writer, s *links.Status, detailed bool) {
	fact := func(name, value string) {
		if value != "" {
			fmt.Fprintf(w, "%-8s %s\n", name, value)
		}
	}
	fact("Link", s.Link+map[bool]string{true: " (paused)"}[s.Paused])
	fact("Source", s.Source)
	fact("Topics", s.TopicPatterns)
	fact("Groups", s.GroupPatterns)
	fact("Sync", s.Sync)
	fact("Left", someTopics(s.Left)+map[bool]string{true: " (promoted or deleted here)"}[len(s.Left) > 0])
	fact("Trouble", s.Problem)
	topics := command.NewTable("TOPIC", ">PARTITIONS", "STATE", "BEHIND", ">GROUPS", "NOTE")
	partitions := command.NewTable("TOPIC", ">PARTITION", "STATE", ">END", ">AT SOURCE", "BEHIND", "NOTE")
	// The list of groups is only in the coordinator's memory, so after a restart it is unknown until the source responds.
	groupsUnknown := s.Problem != "" && s.SyncedMs == nil && s.GroupPatterns != "" && len(s.Groups) == 0
	for _, t := range s.Topics {
		groups := strconv.Itoa(t.Groups)
		if groupsUnknown {
			groups = "-"
		}
		topics.Add(t.Topic, len(t.Partitions), t.State, behindText(t.Behind, t.BehindMs), groups, t.Note)
		for _, p := range t.Partitions {
			if detailed {
				partitions.Add(t.Topic, p.Partition, p.State, command.OrDash(p.End), command.OrDash(p.SourceEnd),
					behindText(p.Behind, p.BehindMs), p.Note)
			}
		}
	}
	groups := command.NewTable("GROUP", "TOPICS", "OFFSETS")
	for _, g := range s.Groups {
		if g.Note == "" && g.Pending > 0 {
			g.Note = "behind in " + command.Plural(int64(g.Pending), "partition")
		}
		if detailed || g.Note != "" {
			groups.Add(g.Group, someTopics(g.Topics), cmp.Or(g.Note, "copied"))
		}
	}
	writers := command.NewTable("REFUSED WRITER", "USER", "HOST", "TOPIC")
	for _, one := range s.Writers {
		writers.Add(one.Client, one.Principal, strings.TrimPrefix(one.Host, "/"), one.Topic)
	}
	for _, t := range []*command.Table{topics, partitions, groups, writers} {
		if len(t.Rows) > 0 {
			fmt.Fprintln(w)
			t.Print(w)
		}
	}
	if s.Standby != nil {
		printReadiness(w, s.Standby)
		return
	}
	for _, text := range s.Unverified {
		fmt.Fprintln(w, "unknown:", text)
	}
}

// CopyDescription is what `topic describe` says about a linked topic. It has only the link where the user may not see more.
type CopyDescription struct {
	Link     string      `json:"link"`
	State    links.State `json:"state,omitempty"`
	Behind   *int64      `json:"behind"`
	BehindMs int64       `json:"behindMs"`
	Note     string      `json:"note,omitempty"`
}

func DescribeCopy(ctx context.Context, c *command.Cluster, link, topic string) *CopyDescription {
	if l, err := links.Open(ctx, c.Client, link); err == nil {
		if s, err := l.Status(ctx, topic); err == nil {
			t := s.Topics[0]
			return &CopyDescription{link, t.State, t.Behind, t.BehindMs, t.Note}
		}
	}
	return &CopyDescription{Link: link}
}

func (d *CopyDescription) String() string {
	parts := []string{d.Link + ", read-only until it is promoted", string(d.State), "", d.Note}
	if d.Behind != nil {
		parts[2] = "behind by " + behindText(d.Behind, d.BehindMs)
	}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), "; ")
}

// behindText writes how far a copy is behind: 5,210 records, 3 h.
func behindText(records *int64, ms int64) string {
	d := time.Duration(ms) * time.Millisecond
	switch {
	case records == nil:
		return "-"
	case d < time.Second && *records == 0:
		return "0 records"
	case d < 10*time.Second:
		return fmt.Sprintf("%s, %.1f s", command.Plural(*records, "record"), d.Seconds())
	}
	return command.Plural(*records, "record") + strings.Replace(command.About(d), "about ", "", 1)
}
