// Package group is `millrace group`.
package group

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/records"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
)

func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "group",
		Short:   "Inspect, reset and delete consumer, share and streams groups",
		GroupID: command.ClientGroup,
		Args:    cobra.ArbitraryArgs,
		RunE:    command.Parent,
	}
	cmd.AddCommand(listCommand(), describeCommand(), membersCommand(), explainCommand(), resetCommand(), deleteCommand())
	cmd.AddCommand(records.DeadLetterCommands()...)
	return cmd
}

func listCommand() *cobra.Command {
	var (
		c             command.Connection
		out           command.OutputFlag
		states, kinds []string
		withLag       bool
	)
	cmd := &cobra.Command{
		Use:     "list [REGEXP]",
		Aliases: []string{"ls"},
		Short:   "List groups",
		Example: `  millrace group list --lag
  millrace group list '^billing-' --state stable`,
		Args:              command.Arguments(0, 1, "at most one regular expression"),
		ValidArgsFunction: command.CompleteGroups(&c, 1),
	}
	c.Flags(cmd)
	out.Flag(cmd, "table")
	cmd.Flags().StringSliceVar(&states, "state", nil, "list only groups in these comma-separated `STATES`, such as stable,empty")
	cmd.Flags().StringSliceVar(&kinds, "type", nil, "list only groups of these `TYPES`: classic, consumer, share, streams")
	cmd.Flags().BoolVar(&withLag, "lag", false, "show the lag of each group, or - if it is unknown (default true for a table)")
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
		all, err := cl.Groups(cmd.Context())
		if err != nil {
			return err
		}
		warnOfUnknown(cmd, "state", states, groupStates)
		warnOfUnknown(cmd, "type", kinds, []string{groups.Classic, groups.Consumer, groups.Share, groups.Streams})
		var chosen []*groups.Group
		for _, g := range all {
			found, err := matches(g.Name)
			if err != nil {
				return err
			}
			if found && anyFold(states, g.State) && anyFold(kinds, g.Type) {
				chosen = append(chosen, g)
			}
		}
		var lags map[string]groups.Measured
		showLag := withLag || !cmd.Flags().Changed("lag") && !out.JSON
		if showLag {
			lags = totalLags(cmd.Context(), cl, chosen)
		}
		list := out.Listing(cmd, "GROUP", "TYPE", "STATE", "PROTOCOL", ">COORDINATOR", ">LAG", ">WITHOUT COMMIT")
		var showWithoutCommit bool
		for _, listed := range chosen {
			total := lags[listed.Name]
			g := listedGroup{groupLine: lineOf(listed), WithoutCommit: total.WithoutCommit}
			if total.HasLag {
				g.Lag = &total.Lag
			}
			showWithoutCommit = showWithoutCommit || total.WithoutCommit > 0
			warnOfUncounted(cmd, g.Group, total)
			list.Add(g, g.Group, g.Type, g.State, cmp.Or(g.ProtocolType, "-"), g.Coordinator, command.OrDash(g.Lag), g.WithoutCommit)
		}
		if !showWithoutCommit {
			list.Drop("WITHOUT COMMIT")
		}
		if !showLag {
			list.Drop("LAG")
		}
		if len(all) > 0 {
			return list.End("No group matches.")
		}
		return list.End("There are no groups yet; a consumer with a group id creates one.")
	}
	return cmd
}

var groupStates = []string{"Empty", "Stable", "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling", "NotReady", "Dead"}

func warnOfUnknown(cmd *cobra.Command, what string, words, known []string) {
	for _, word := range words {
		if !anyFold(known, strings.TrimSpace(word)) {
			// Verdict: harmless.
			command.Warn(cmd, fmt.Sprintf("there is no group %s %q; it is one of %s", what, word, strings.Join(known, ", ")))
		}
	}
}

// anyFold reports whether a word is in a list, ignoring case. An empty list matches every word.
func anyFold(list []string, word string) bool {
	return len(list) == 0 || slices.ContainsFunc(list, func(s string) bool { return strings.EqualFold(strings.TrimSpace(s), word) })
}

// listedGroup is a line of `group list --output json`.
type listedGroup struct {
	groupLine
	Lag *int64 `json:"lag,omitempty"` // with --lag, if it is known

	WithoutCommit int64 `json:"withoutCommit,omitempty"` // with --lag; see grouplag.Total
}

// groupLine is what the list and the description of a group have in common.
type groupLine struct {
	Group        string `json:"group"`
	Type         string `json:"type"`
	State        string `json:"state"`
	ProtocolType string `json:"protocolType"`
	Coordinator  int32  `json:"coordinator"`
}

func lineOf(g *groups.Group) groupLine {
	return groupLine{g.Name, g.Type, g.State, g.Protocol, g.Coordinator.NodeID}
}

// describeGroup finds a group in the list and reads its members.
func describeGroup(ctx context.Context, c *command.Cluster, all []*groups.Group, name string) (*groups.Group, error) {
	g := groups.Find(all, name)
	if g == nil {
		if err := access.HiddenGroup(ctx, c.Client, name); err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("there is no group %s; %s lists them", name, c.From.Suggest("group", "list"))
	}
	g = new(*g) // a group that is named twice is described twice at once
	if groups.Describe(ctx, c.Client, g); g.Err != nil {
		return nil, fmt.Errorf("the group %s: %w", name, kafkaerr.Explain(g.Err))
	}
	g.SortMembers()
	return g, nil
}

// groupMember is a line of `group members --output json`.
type groupMember struct {
	Group      string             `json:"group"`
	Member     string             `json:"member"`
	Instance   *string            `json:"instance,omitempty"` // of a static member
	Client     string             `json:"client"`
	Host       string             `json:"host"`
	Epoch      *int32             `json:"epoch,omitempty"`
	Topics     []string           `json:"topics"` // its subscription
	Assignment map[string][]int32 `json:"assignment"`
	Tasks      *memberTasks       `json:"tasks,omitempty"` // of a streams group
}

type memberTasks struct {
	Active  []string `json:"active"`
	Standby []string `json:"standby"`
	Warmup  []string `json:"warmup"`
}

func membersOf(g *groups.Group) []groupMember {
	all := make([]groupMember, len(g.Members))
	for i, m := range g.Members {
		all[i] = groupMember{g.Name, m.ID, m.Instance, m.Client, m.Host, m.Epoch, append([]string{}, m.Topics...),
			offsets.ByTopic(m.Assigned), (*memberTasks)(m.Tasks)}
	}
	return all
}

func membersCommand() *cobra.Command {
	var (
		c   command.Connection
		out command.OutputFlag
	)
	cmd := &cobra.Command{
		Use:               "members GROUP",
		Short:             "List the members of a group and their partitions",
		Example:           `  millrace group members billing`,
		Args:              command.Arguments(1, 1, "the name of a group"),
		ValidArgsFunction: command.CompleteGroups(&c, 1),
	}
	c.Flags(cmd)
	out.Flag(cmd, "table")
	cmd.RunE = c.Run(func(cmd *cobra.Command, cl *command.Cluster, args []string) error {
		all, err := cl.Groups(cmd.Context())
		if err != nil {
			return err
		}
		g, err := describeGroup(cmd.Context(), cl, all, args[0])
		if err != nil {
			return err
		}
		list := out.Listing(cmd, "MEMBER", "INSTANCE", "CLIENT", "HOST", ">EPOCH", ">PARTITIONS", "ASSIGNMENT")
		for _, m := range membersOf(g) {
			count := 0
			var words []string
			for _, topic := range command.SortedKeys(m.Assignment) {
				count += len(m.Assignment[topic])
				words = append(words, topic+":"+command.JoinIDs(m.Assignment[topic]))
			}
			if m.Tasks != nil && len(m.Tasks.Standby) > 0 {
				words = append(words, "standby:"+strings.Join(m.Tasks.Standby, ","))
			}
			assignment := cmp.Or(strings.Join(words, " "), "-")
			list.Add(m, m.Member, command.OrDash(m.Instance), m.Client, m.Host, command.OrDash(m.Epoch), count, assignment)
		}
		return list.End("The group " + g.Name + " has no members.")
	})
	return cmd
}
