package mirror

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/mirror"
)

// failoverFlags are those of promote and failback.
type failoverFlags struct {
	wait                          time.Duration
	stillWriting, moveGroups      []string
	acceptGaps, acceptDifferences bool
	acceptLostSource              bool // set for promote, and not for failback
}

func (f *failoverFlags) declare(cmd *cobra.Command, wait time.Duration) {
	command.DurationFlag(cmd.Flags(), &f.wait, "wait", wait,
		"how long to wait for records that are still being replicated, and for open transactions")
	cmd.Flags().StringSliceVar(&f.stillWriting, "still-writing", nil, "the regions whose own clients stay there and keep writing")
	cmd.Flags().StringSliceVar(&f.moveGroups, "move-groups", nil,
		"the groups that are one application in all regions, although their offsets do not descend from each other")
	cmd.Flags().BoolVar(&f.acceptGaps, "accept-gaps", false,
		"succeed even if records are, or may be, permanently missing from the region, or wait behind an open transaction")
	cmd.Flags().BoolVar(&f.acceptDifferences, "accept-differences", false,
		"succeed although topics, retained records, configurations, ACLs, schemas or share groups differ, or could not be checked")
	command.DryRunFlag(cmd)
}

func promoteCommand() *cobra.Command {
	flags := failoverFlags{acceptLostSource: true}
	cmd := &cobra.Command{
		Use:   "promote FILE REGION",
		Short: "Prepare a region for the failover of clients",
		Long: `Promote is for disaster recovery and failover drills. First stop the clients that will move. Promote lists the end offsets of
the other regions once, and waits until REGION has all records below them, including those behind an open transaction. It then replicates
configurations, ACLs and the offsets of consumer groups and share groups once more, in a ring along the whole route. It fails if something
still differs, or could not be checked. The offsets of a sink connector move only if the file names it in sinks.same.store.

A group moves only if it is one application: its offsets in REGION are missing, or have a common descent with those in the other region. Promote
lists the other groups, which keep their offsets, and --move-groups moves them too.

The clients of REGION may keep writing. If those of another region write meanwhile, promote fails, because a producer may have been
forgotten. --still-writing names the regions where that is intended. Without the flag, it is accepted only if a region is unavailable.

An unavailable region is skipped: the last known offsets of its groups are used, and what could not be checked is only listed. The
replication flows are not stopped, so they resume when that region returns.`,
		Example: `  millrace mirror promote mm2.properties us
  millrace mirror promote mm2.properties us --still-writing asia`,
		Args: command.Arguments(2, 2, "the path of a properties file and the region to go to"),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := takeOver(cmd, args, flags)
			if err != nil {
				return err
			}
			for _, f := range t.Flows {
				if f.Away {
					fmt.Fprintf(cmd.ErrOrStderr(), "%s is away, and what it had not sent is missing: %v\n", f.Source, kafkaerr.Explain(f.Err))
				}
			}
			return ready(cmd, args[1], t, flags)
		},
	}
	flags.declare(cmd, time.Minute)
	return cmd
}

func failbackCommand() *cobra.Command {
	var flags failoverFlags
	cmd := &cobra.Command{
		Use:   "failback FILE REGION",
		Short: "Prepare the failback to a recovered region",
		Long: `Failback works like promote, for a region that has recovered. It fails unless all other regions are available too, because no
record may be missing. The file needs replication flows back to REGION, which copy what was written elsewhere during the outage.
If the other regions have clients of their own that keep writing, name those regions with --still-writing.`,
		Example: `  millrace mirror failback mm2.properties eu
  millrace mirror failback mm2.properties eu --still-writing us`,
		Args: command.Arguments(2, 2, "the path of a properties file and the region to go back to"),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := takeOver(cmd, args, flags)
			if err != nil {
				return err
			}
			var away []error
			for _, f := range t.Flows {
				if f.Err != nil {
					away = append(away, fmt.Errorf("%s: %w", f.Flow, kafkaerr.Explain(f.Err)))
				}
			}
			if len(away) > 0 {
				return fmt.Errorf("%s may not have all records yet: %w", args[1], errors.Join(away...))
			}
			return ready(cmd, args[1], t, flags)
		},
	}
	flags.declare(cmd, 10*time.Minute)
	return cmd
}

// dryRunWait is how long a dry run waits by default. Without a wait, it would fail for the normal lag of a busy flow.
const dryRunWait = 10 * time.Second

func takeOver(cmd *cobra.Command, args []string, flags failoverFlags) (*mirror.Takeover, error) {
	layout, err := readLayout(args[0])
	if err != nil {
		return nil, err
	}
	r := mirror.Runner{Layout: layout, Client: command.ConnectClient}
	r.Waiting = func(reason string) { cmd.PrintErrf("Waiting: %s\n", reason) }
	options := mirror.PromoteOptions{Wait: flags.wait, AcceptOpenTransactions: flags.acceptGaps, StillWriting: flags.stillWriting,
		MoveGroups: flags.moveGroups, DryRun: command.DryRun(cmd)}
	if options.DryRun && !cmd.Flags().Changed("wait") {
		options.Wait = dryRunWait
	}
	t, err := r.PromoteWith(cmd.Context(), args[1], options)
	if err != nil || !options.DryRun {
		return t, err // kafkaerr.Explain would drop the names of topics and groups
	}
	for _, f := range t.Flows {
		if f.Err != nil && !f.Away { // --accept-gaps does not help with a target that is down
			return nil, fmt.Errorf("%s cannot be measured: %w", f.Flow, f.Err)
		}
	}
	command.Unchecked(cmd, "the members of groups")
	return t, nil
}

// ready says what clients find in the region, and fails if the readiness check refuses the failover.
func ready(cmd *cobra.Command, region string, t *mirror.Takeover, flags failoverFlags) error {
	if len(t.Moved) > 0 {
		fmt.Fprintf(cmd.OutOrStdout(), "Offsets were committed for %s.\n", strings.Join(t.Moved, ", "))
	}
	if len(t.Separate) > 0 {
		fmt.Fprintf(cmd.OutOrStdout(), "These groups are separate applications in %s, and keep their offsets unless --move-groups names them: %s.\n",
			region, strings.Join(t.Separate, ", "))
	}
	if len(t.Busy) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "These groups still have members, and what they read from now on is read again: %s.\n", strings.Join(t.Busy, ", "))
	}
	printGaps(cmd, t.Flows)
	measured := slices.Concat(t.Flows, t.Upstream)
	printUnverified(cmd, measured)
	for _, f := range measured {
		printTransactions(cmd, f.Flow, f.Transactions)
	}
	for _, f := range t.Upstream {
		if f.Records > 0 {
			cmd.PrintErrf("note: %s has yet to copy %s\n", f.Flow, amount.Of(f.Records, "record"))
		}
	}
	printLate(cmd, t.Late)
	printMismatches(cmd, t.Mismatches)
	v := t.Verdict(mirror.Accept{Gaps: flags.acceptGaps, Differences: flags.acceptDifferences, LostSource: flags.acceptLostSource})
	printExcluded(cmd, v)
	for _, text := range v.Unchecked {
		cmd.PrintErrf("not checked: %s\n", text)
	}
	if v.Refusal != "" {
		return errors.New(v.Refusal)
	}
	if command.DryRun(cmd) {
		return command.Would(cmd, "commit the offsets of groups in %s", region)
	}
	fmt.Fprintf(cmd.OutOrStdout(), "Clients can go to %s.\n", region)
	return nil
}

// maxListed is how many gaps or differences of a flow are printed.
const maxListed = 10

func printGaps(cmd *cobra.Command, flows []mirror.Status) {
	for _, f := range flows {
		for _, g := range f.Gaps[:min(len(f.Gaps), maxListed)] {
			cmd.PrintErrf("millrace: %s: %s\n", f.Flow, g)
		}
		if more := len(f.Gaps) - maxListed; more > 0 {
			cmd.PrintErrf("millrace: %s: %d more gaps\n", f.Flow, more)
		}
	}
}

func printTransactions(cmd *cobra.Command, flow mirror.Flow, open mirror.OpenTransactions) {
	for _, t := range open[:min(len(open), maxListed)] {
		cmd.PrintErrf("note: %s: %s\n", flow, t)
	}
	if more := len(open) - maxListed; more > 0 {
		cmd.PrintErrf("note: %s: open transactions in %s\n", flow, amount.Of(int64(more), "more partition"))
	}
}

// printLate prints the first partitions of each source.
func printLate(cmd *cobra.Command, all []mirror.LateRecords) {
	printed := map[string]int{}
	for _, l := range all {
		prefix := "note"
		if l.Blocks {
			prefix = "millrace"
		}
		printed[l.Source]++
		if n := printed[l.Source]; n <= maxListed {
			cmd.PrintErrf("%s: %s\n", prefix, l)
		} else if n == maxListed+1 {
			cmd.PrintErrf("%s: clients of %s have written to more partitions\n", prefix, l.Source)
		}
	}
}

func printUnverified(cmd *cobra.Command, flows []mirror.Status) {
	for _, f := range flows {
		if err := f.Doubt(); err != nil {
			cmd.PrintErrf("millrace: %s: %v\n", f.Flow, kafkaerr.Explain(err))
		}
	}
}

func verifyCommand() *cobra.Command {
	var out command.OutputFlag
	var topics []string
	cmd := &cobra.Command{
		Use:   "verify FILE",
		Short: "Compare the source and target of each replication flow",
		Long: `Verify reads the topics on both sides and compares hashes of their records. Records that are still being replicated, or that
have expired in the source after they were copied, don't count. Records that were deleted before they were copied are a
difference. Of compacted topics it compares the last value of each key. It also fails on the differences in topics, retained records,
topic configurations, ACLs and schemas that status names. BEHIND TRANSACTIONS counts the offsets that were not compared, because an open
transaction precedes them. They do not change the exit status.`,
		Example: `  millrace mirror verify mm2.properties
  millrace mirror verify mm2.properties --topic orders`,
		Args: command.Arguments(1, 1, "the path of a properties file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			layout, err := readLayout(args[0])
			if err != nil {
				return err
			}
			r := mirror.Runner{Layout: layout, Client: command.ConnectClient}
			flows, err := r.Verify(cmd.Context(), topics...)
			if err != nil {
				return err
			}
			t := out.Listing(cmd, "FLOW", ">COMPARED", ">COPIED TWICE", ">DIFFERENCES", ">BEHIND TRANSACTIONS")
			var errs []error
			for _, f := range flows {
				var mismatches []mirror.Mismatch
				if f.Err == nil {
					mismatches, f.Err = r.Compare(cmd.Context(), f.Flow, topics...)
				}
				printMismatches(cmd, mismatches)
				printTransactions(cmd, f.Flow, f.Transactions)
				differing := len(differences(mismatches))
				if differing > 0 {
					errs = append(errs, fmt.Errorf("%s: %s is not ready for a failover", f.Flow, f.Target))
				} else if slices.ContainsFunc(mismatches, blocks) {
					errs = append(errs, fmt.Errorf("%s: it is unknown whether %s is ready for a failover", f.Flow, f.Target))
				}
				t.Add(newVerifiedJSON(f, mismatches), f.Flow, f.Records, f.Twice, len(f.Differences)+differing, f.Transactions.Records())
				if f.Err != nil {
					errs = append(errs, fmt.Errorf("%s: %w", f.Flow, kafkaerr.Explain(f.Err)))
				}
				if f.Unplaced > 0 {
					cmd.PrintErrf("millrace: %s: %d records of the target are not in the source; "+
						"others wrote them, or the source has deleted them\n", f.Flow, f.Unplaced)
				}
				for i, d := range f.Differences {
					if i == maxListed {
						errs = append(errs, fmt.Errorf("%s: %d more differences", f.Flow, len(f.Differences)-maxListed))
						break
					}
					errs = append(errs, fmt.Errorf("%s: %s", f.Flow, d))
				}
			}
			return errors.Join(append(errs, t.End(""))...)
		},
	}
	cmd.Flags().StringSliceVar(&topics, "topic", nil, "the topics to compare, by their names in the source; by default all that are copied")
	out.Flag(cmd, "table")
	return cmd
}
