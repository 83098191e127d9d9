package link

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/links"
)

func promoteCommand() *cobra.Command {
	var (
		c         command.Connection
		out       command.OutputFlag
		yes       command.YesFlag
		choice    links.Choice
		all, plan bool
		wait      time.Duration
	)
	cmd := &cobra.Command{
		Use:   "promote LINK TOPIC...",
		Short: "Stop replicating linked topics, and make them writable",
		Long: `Promote turns linked topics into ordinary, writable topics. Stop their producers and consumers at the source first.

It waits until the source has stable end offsets, no open transactions and no active group members, and until all records and group
offsets are replicated. It refuses if a group's offsets are not replicated by the link or, with --all, if a topic that matches the link is
not. It also refuses if schema ids or producer ids may conflict, and if a kind of state could not be checked. It reports the replicas,
settings, ACLs and quotas that differ. --plan runs only the checks, lists their results, and exits with 1 if one blocks.

--force is for a failover after the source is lost, and no check stops it. Records that were not yet replicated are missing, and open
transactions are aborted.`,
		Example: `  millrace link promote eu orders --plan
  millrace link promote eu orders
  millrace link promote eu --all --force`,
		Args:              command.Arguments(1, -1, "the name of a link"),
		ValidArgsFunction: completeLink(&c, itsCopies),
	}
	c.Flags(cmd)
	out.Flag(cmd, "text")
	yes.Flag(cmd)
	f := cmd.Flags()
	f.BoolVar(&all, "all", false, "promote all linked topics of the link")
	planFlags(cmd, &plan, "show what blocks the promotion, and change nothing")
	f.BoolVar(&choice.Force, "force", false, "promote immediately, without waiting for replication to catch up")
	f.BoolVar(&choice.IgnoreMembers, "ignore-members", false, "do not wait for groups that have members at the source")
	f.BoolVar(&choice.IgnoreGroups, "ignore-groups", false, "promote although the link has not copied the offsets or settings of groups")
	f.BoolVar(&choice.IgnoreSchemas, "ignore-schemas", false, "promote even if schema ids may mean other schemas in this cluster's registry")
	f.BoolVar(&choice.IgnoreProducerIDs, "ignore-producer-ids", false, "confirm that the producers that shared an id were restarted")
	f.BoolVar(&choice.IgnoreUnchecked, "ignore-unchecked", false, "promote although a kind of state could not be checked")
	command.DurationFlag(f, &wait, "wait", time.Minute, "how long to wait for the source before giving up")
	command.Exclusive(cmd, "force", "wait")
	command.Exclusive(cmd, "force", "plan")
	command.Exclusive(cmd, "force", "dry-run")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		choice.Topics = args[1:]
		if err := topicsOrAll(cmd, choice.Topics, all); err != nil {
			return err
		}
		return withLink(cmd, &c, args[0], func(l *links.Link) error {
			if plan {
				return printPromotionPlan(cmd, out, l, choice)
			}
			if choice.Force {
				if err := yes.Confirm(cmd, "Promote without the records that are not copied yet?"); err != nil {
					return err
				}
			}
			return promoteCopies(cmd, out, l, choice, wait)
		})
	}
	return cmd
}

func printLinkFindings(w io.Writer, all []links.Finding) {
	for _, f := range all {
		label := "note:"
		if f.Lasts {
			label = "stop:"
		} else if f.Blocks {
			label = "wait:"
		}
		fmt.Fprintln(w, label, f)
	}
}

// printKinds lists what the checks have covered. The findings explain the kinds that are not checked.
func printKinds(w io.Writer, results []links.KindResult) {
	for _, coverage := range []links.Coverage{links.Checked, links.NotChecked} {
		if kinds := links.KindsWith(results, coverage); kinds != "" {
			fmt.Fprintf(w, "%s: %s\n", coverage, kinds)
		}
	}
	for _, r := range results {
		if r.Coverage == links.Excluded {
			fmt.Fprintf(w, "%s: %s (%s)\n", r.Coverage, r.Kind, r.Reason)
		}
	}
}

// printMoved names the offsets that a truncation lowers, and the groups that may skip records despite that. It is also called after an error,
// which may have come after the first change.
func printMoved(cmd *cobra.Command, l *links.Link) {
	for _, m := range l.Moved {
		fmt.Fprintf(cmd.ErrOrStderr(), "%s the group %s in %s-%d back from offset %d to %d, where the truncation begins.\n",
			command.Did(cmd, "Moved", "Would move"), m.Group, m.Topic, m.Partition, m.From, m.To)
	}
	for _, group := range l.OnlyHere {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: the group %s has offsets that only this cluster has, and may skip records after a failover. "+
			"Run `millrace group delete %s` here, or leave it out of the link's --groups if it is this cluster's own.\n", group, group)
	}
}

func printPromotionPlan(cmd *cobra.Command, out command.OutputFlag, l *links.Link, choice links.Choice) error {
	p, err := l.Plan(cmd.Context(), choice)
	if err != nil {
		return err
	}
	if w := cmd.OutOrStdout(); out.JSON {
		err = command.PrintJSON(w, p)
	} else {
		printLinkFindings(w, p.Findings)
		printKinds(w, p.Kinds)
		fmt.Fprintf(w, "%s to promote %s: %s, %s.\n", map[bool]string{true: "Ready", false: "Not ready"}[p.Ready],
			someTopics(p.Topics), command.Plural(int64(p.Partitions), "partition"), command.Plural(int64(p.Groups), "group"))
	}
	if err == nil && !p.Ready {
		return command.ExitCode(1)
	}
	return err
}

func promoteCopies(cmd *cobra.Command, out command.OutputFlag, l *links.Link, choice links.Choice, wait time.Duration) error {
	progress := command.NewProgress(cmd.ErrOrStderr())
	p, err := l.Promote(cmd.Context(), choice, wait, func(obstacles []links.Finding) { progress.Line("waiting: " + obstacles[0].String()) })
	progress.End()
	if refused, waited := errors.AsType[*links.NotReady](err); waited {
		advice := "Run it again when that is settled"
		if refused.HasMembers() {
			advice += ". --ignore-members leaves running consumers at the source"
		}
		return fmt.Errorf("%w\n%s", err, advice)
	}
	if err != nil {
		return err
	}
	return printPromotion(cmd.OutOrStdout(), out, p)
}

// printPromotion returns an error if records may have stayed behind.
func printPromotion(w io.Writer, out command.OutputFlag, p *links.Promotion) (err error) {
	if p.Incomplete() {
		err = fmt.Errorf("the promotion is done, but the source may have records that are not here. "+
			"Stop its producers, and keep its topics; `millrace link verify %s` names the records", p.Link)
	}
	if out.JSON {
		return errors.Join(command.PrintJSON(w, p), err)
	}
	if printLinkFindings(w, p.Findings); err != nil {
		return err
	}
	groups := command.Plural(int64(p.Groups), "group")
	if p.GroupsUnknown {
		groups = "groups not counted"
	}
	fmt.Fprintf(w, "Promoted %s: %s, %s, %.1f s. Start the producers and consumers with the address of this cluster.\n",
		someTopics(p.Topics), command.Plural(int64(p.Partitions), "partition"), groups, float64(p.TookMs)/1000)
	return nil
}

func backCommand() *cobra.Command {
	var (
		c             command.Connection
		out           command.OutputFlag
		yes           command.YesFlag
		all, plan     bool
		maxTruncate   uint32
		ignoreWorkers bool
		ignoreGroups  bool
		force         bool
	)
	cmd := &cobra.Command{
		Use:   "back LINK TOPIC...",
		Short: "Reverse the replication of topics that have moved to another cluster",
		Long: `Back reverses the direction of replication. Run it against the old cluster, with a link whose source is the new cluster. The old
cluster's topics become linked topics: they reject writes, keep their records, and replicate what is written to the new cluster.

If the topics are not yet promoted on the new cluster, this is a planned switchover: that cluster catches up, and nothing is lost. After the
promotion, the old cluster may have records that the new one never replicated, or has deleted. --plan counts them and exits with 1 if there
are any, and --cut deletes them. In standby mode, records that have expired in the other cluster need no --cut. A group
that has read deleted records is moved back, so that it does not skip those that take their offsets.

A planned switchover changes nothing if something would stop the promotion: running consumers, groups that are not replicated, or
conflicting schema ids. Nor does it if a drill has left groups in the standby. --force closes the topics despite that.`,
		Example: `  millrace link back us orders --plan
  millrace link back us orders --cut 7
  millrace link back us --all`,
		Args:              command.Arguments(1, -1, "the name of a link"),
		ValidArgsFunction: completeLink(&c, anyTopics),
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	out.Flag(cmd, "table")
	yes.Flag(cmd)
	maxTruncateFlag(cmd, &maxTruncate)
	cmd.Flags().BoolVar(&all, "all", false, "reverse all topics that were replicated to the link's source")
	cmd.Flags().BoolVar(&plan, "plan", false, "count the records that would be deleted, and change nothing")
	cmd.Flags().BoolVar(&ignoreWorkers, "ignore-workers", false, "in standby mode, proceed although Connect workers are running connectors")
	cmd.Flags().BoolVar(&ignoreGroups, "ignore-groups", false, "in standby mode, proceed although the standby lacks the offsets of groups, or has others")
	cmd.Flags().BoolVar(&force, "force", false, "proceed although the promotion would be stopped, or a group cannot be moved back")
	cmd.Flags().Bool("strict", false, "change nothing if the promotion would be stopped, which is the default")
	command.Exclusive(cmd, "force", "strict")
	command.Exclusive(cmd, "plan", "cut")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		topics := args[1:]
		if err := topicsOrAll(cmd, topics, all); err != nil {
			return err
		}
		return withLink(cmd, &c, args[0], func(l *links.Link) error {
			l.IgnoreWorkers, l.IgnoreGroups, l.Force = ignoreWorkers, ignoreGroups, force
			returns, err := l.PlanBack(cmd.Context(), topics)
			if err != nil {
				return err
			}
			var warnings []string
			if plan || force { // otherwise Back refuses with them
				warnings = l.SwapWarnings(cmd.Context(), returns)
			}
			for _, warning := range warnings {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning:", warning)
			}
			if !plan {
				if err := yes.Confirm(cmd, "Refuse writes to these topics here from now on?"); err != nil {
					return err
				}
				returns, err = l.Back(cmd.Context(), topics, int64(maxTruncate))
				if printMoved(cmd, l); err != nil {
					return err
				}
			}
			err = printReturns(cmd.OutOrStdout(), out, l.Name, returns, plan || l.CheckOnly)
			loses := slices.ContainsFunc(returns, func(r links.Return) bool { return r.Lost > 0 })
			if err == nil && plan && (loses || len(warnings) > 0 && !force) {
				return command.ExitCode(1)
			}
			return err
		})
	}
	return cmd
}

func printReturns(w io.Writer, out command.OutputFlag, link string, returns []links.Return, plan bool) error {
	t := command.NewTable("TOPIC", ">PARTITIONS", "THERE", ">ONLY HERE", ">CUT")
	var names []string
	for _, r := range returns {
		if out.JSON {
			if err := command.PrintJSON(w, r); err != nil {
				return err
			}
		} else if r.Note != "" {
			fmt.Fprintln(w, "note:", r.Note)
		}
		if r.Expired > 0 && !out.JSON {
			fmt.Fprintf(w, "note: %s: the other cluster has deleted the oldest %s, so the link deletes them here too\n",
				r.Topic, command.Plural(r.Expired, "record"))
		}
		t.Add(r.Topic, r.Partitions, map[bool]string{true: "a copy", false: "promoted"}[r.Swap], command.Grouped(r.Lost), r.MaxTruncate)
		names = append(names, r.Topic)
	}
	switch {
	case out.JSON:
	case plan:
		t.Print(w)
	case slices.ContainsFunc(returns, func(r links.Return) bool { return r.Swap }):
		fmt.Fprintf(w, "Linked %s to %s. Neither side takes writes until `link promote` is run there.\n", someTopics(names), link)
	default:
		fmt.Fprintf(w, "Linked %s to %s.\n", someTopics(names), link)
	}
	return nil
}
