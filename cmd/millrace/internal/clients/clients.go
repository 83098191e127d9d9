// Package clients is `millrace client`.
package clients

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/usage"
	"github.com/millrace-io/millrace/internal/system/amount"
)

func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "client",
		Short:   "List who is connected, and what each client writes and reads",
		GroupID: command.ClientGroup,
		Args:    cobra.ArbitraryArgs,
		RunE:    command.Parent,
	}
	cmd.AddCommand(listCommand())
	return cmd
}

// filter selects clients.
type filter struct {
	topic    string
	old, all bool
}

// selects reports whether a client is one that the flags ask about.
func (f filter) selects(c *usage.Client) bool {
	// A client with topics that are not listed may use this one.
	usesTopic := c.MoreTopics || slices.ContainsFunc(c.Topics, func(t usage.ClientTopic) bool { return t.Topic == f.topic })
	return (f.topic == "" || usesTopic) && (!f.old || len(c.OldVersions) > 0)
}

// hides reports whether a client is counted but not listed. Without a filter, nodes and disconnected clients are hidden. A filter by topic or
// version also lists clients that have disconnected.
func (f filter) hides(c *usage.Client) bool {
	return f == filter{} && (c.Node || c.Connections == 0)
}

func listCommand() *cobra.Command {
	var (
		c   command.Connection
		out command.OutputFlag
		f   filter
	)
	cmd := &cobra.Command{
		Use:     "list [REGEXP]",
		Aliases: []string{"ls"},
		Short:   "List the clients of the brokers",
		Long: `List asks every broker for its clients. A client is all connections with the same address, user, client id and software.
REGEXP selects by the client id. Rates are bytes per second in the last 15 to 20 seconds. A protocol version is old if it is older
than that of Apache Kafka 2.1. It needs Describe on the cluster.`,
		Example: `  millrace client list
  millrace client list --topic orders
  millrace client list --old --output json`,
		Args: command.Arguments(0, 1, "at most one regular expression"),
	}
	c.Flags(cmd)
	out.Flag(cmd, "table")
	cmd.Flags().StringVarP(&f.topic, "topic", "t", "", "list the clients that have written or read `TOPIC`, including disconnected ones")
	cmd.Flags().BoolVar(&f.old, "old", false, "list the clients with old protocol versions, including disconnected and rejected ones")
	cmd.Flags().BoolVarP(&f.all, "all", "a", false, "also list disconnected clients, and the nodes of the cluster")
	cmd.RegisterFlagCompletionFunc("topic", command.CompleteTopics(&c, -1))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		matches, err := command.NameFilter(args)
		if err != nil {
			return err
		}
		cl, err := c.Open(cmd, nil)
		if err != nil {
			return err
		}
		defer cl.Close()
		if f.topic != "" {
			if _, err := cl.Topic(cmd.Context(), f.topic); err != nil {
				return err
			}
		}
		census, err := usage.Clients(cmd.Context(), cl.Client)
		if err != nil {
			return err
		}
		var shown, hidden []usage.Client
		for _, one := range census.Clients {
			switch found, err := matches(one.ID); {
			case err != nil:
				return err
			case !found || !f.selects(&one):
			case f.hides(&one):
				hidden = append(hidden, one)
			default:
				shown = append(shown, one)
			}
		}
		none := "The brokers know no such client. They know the clients since " + census.Since.Format(amount.DateTime) + "."
		if err := printClients(cmd, out, shown, f.topic, none); err != nil {
			return err
		}
		for _, note := range slices.Concat(hiddenNotes(hidden), census.Gaps) {
			cmd.PrintErrln(note)
		}
		return nil
	}
	return cmd
}

func printClients(cmd *cobra.Command, out command.OutputFlag, clients []usage.Client, first, none string) error {
	list := out.Listing(cmd, "CLIENT ID", "ADDRESS", "USER", "SOFTWARE", ">CONNECTIONS", "WRITES", "READS", ">WRITTEN/S", ">READ/S", "LAST USE", "THROTTLED", "OLD VERSIONS")
	now, anyOld := time.Now(), false
	for _, c := range clients {
		old := make([]string, len(c.OldVersions))
		for i, v := range c.OldVersions {
			old[i] = v.String()
			anyOld = true
		}
		list.Add(c, textCell(c.ID), textCell(c.Address), textCell(strings.TrimPrefix(c.User, "User:")), textCell(strings.TrimSpace(c.Software+" "+c.Version)),
			c.Connections, topicsCell(&c, usage.ClientTopic.Writes, first), topicsCell(&c, usage.ClientTopic.Reads, first),
			rateCell(c.WriteRate), rateCell(c.ReadRate), command.Ago(c.LastUse, now), throttledCell(&c, now), strings.Join(old, ", "))
	}
	if !slices.ContainsFunc(clients, func(c usage.Client) bool { return c.ThrottledMs > 0 }) {
		list.Drop("THROTTLED")
	}
	if !anyOld {
		list.Drop("OLD VERSIONS")
	}
	return list.End(none)
}

func textCell(text string) string { return cmp.Or(command.Printable(text), "-") }

// throttledCell says for how long quotas have delayed a client in total, and when they last did.
func throttledCell(c *usage.Client, now time.Time) string {
	if c.ThrottledMs == 0 {
		return "-"
	}
	return fmt.Sprintf("%v, last %s", time.Duration(c.ThrottledMs)*time.Millisecond, command.Ago(c.LastThrottled, now))
}

func rateCell(bytes int64) string {
	if bytes == 0 {
		return "-"
	}
	return command.Size(bytes)
}

// topicsShown is how many topics a cell names.
const topicsShown = 2

// topicsCell names the topic first and the busiest ones, and counts the others.
func topicsCell(c *usage.Client, does func(usage.ClientTopic) bool, first string) string {
	topics := slices.DeleteFunc(slices.Clone(c.Topics), func(t usage.ClientTopic) bool { return !does(t) })
	slices.SortStableFunc(topics, func(a, b usage.ClientTopic) int {
		switch first {
		case a.Topic:
			return -1
		case b.Topic:
			return 1
		}
		return cmp.Compare(b.WriteRate+b.ReadRate, a.WriteRate+a.ReadRate)
	})
	var names []string
	for _, t := range topics[:min(len(topics), topicsShown)] {
		names = append(names, command.Printable(t.Topic))
	}
	cell := strings.Join(names, ",")
	if len(topics) > topicsShown {
		cell += fmt.Sprintf(" +%d", len(topics)-topicsShown)
	}
	if c.MoreTopics {
		cell = strings.TrimSpace(cell + " +?")
	}
	return cmp.Or(cell, "-")
}

func hiddenNotes(hidden []usage.Client) (notes []string) {
	var left, refused int64
	for _, c := range hidden {
		if !c.Node {
			left++
		}
		if slices.ContainsFunc(c.OldVersions, func(v usage.OldVersion) bool { return v.Refused }) {
			refused++
		}
	}
	if left > 0 {
		notes = append(notes, "Not shown: "+command.Plural(left, "client")+" without a connection now. --all lists all.")
	}
	if refused > 0 {
		notes = append(notes, "The brokers have refused the protocol version of "+command.Plural(refused, "client")+". --old lists them.")
	}
	return notes
}
