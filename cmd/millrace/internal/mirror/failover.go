package mirror

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/amount"
	"github.com/millrace-io/millrace/internal/client/faults"
	"github.com/millrace-io/millrace/mirror"
)

// accepted is what an operator is willing to fail over with.
type accepted struct{ gaps, differences bool }

func (a *accepted) flags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&a.gaps, "accept-gaps", false, "succeed even if records are, or may be, permanently missing from the region")
	cmd.Flags().BoolVar(&a.differences, "accept-differences", false,
		"succeed although topics, retained records, topic configurations, ACLs or schemas differ")
}

func promoteCommand() *cobra.Command {
	var wait time.Duration
	var accept accepted
	cmd := &cobra.Command{
		Use:   "promote FILE REGION",
		Short: "Prepare a region for the failover of clients",
		Long: `Promote is for disaster recovery and failover drills. Stop the clients first. It waits until REGION has the records of the
other regions, replicates topic configurations and ACLs once more, and commits the offsets of groups there. It reports what still differs.
An unavailable region is skipped, and the last known offsets of its groups are used. The replication flows are not stopped, so they resume
when that region returns.`,
		Example: `  millrace mirror promote mm2.properties us`,
		Args:    command.Arguments(2, 2, "the path of a properties file and the region to go to"),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := takeOver(cmd, args, wait)
			if err != nil {
				return err
			}
			for _, f := range t.Flows {
				if f.Away {
					fmt.Fprintf(cmd.ErrOrStderr(), "%s is away, and what it had not sent is missing: %v\n", f.Source, faults.Explain(f.Err))
				}
			}
			return ready(cmd, args[1], t, accept)
		},
	}
	cmd.Flags().DurationVar(&wait, "wait", time.Minute, "how long to wait for records that are still being replicated")
	accept.flags(cmd)
	command.DryRunFlag(cmd)
	return cmd
}

func failbackCommand() *cobra.Command {
	var wait time.Duration
	var accept accepted
	cmd := &cobra.Command{
		Use:   "failback FILE REGION",
		Short: "Prepare the failback to a recovered region",
		Long: `Failback works like promote, for a region that has recovered. It fails unless all other regions are available too, because no
record may be missing. The file needs replication flows back to REGION, which copy what was written elsewhere during the outage.`,
		Example: `  millrace mirror failback mm2.properties eu`,
		Args:    command.Arguments(2, 2, "the path of a properties file and the region to go back to"),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := takeOver(cmd, args, wait)
			if err != nil {
				return err
			}
			var away []error
			for _, f := range t.Flows {
				if f.Err != nil {
					away = append(away, fmt.Errorf("%s: %w", f.Flow, faults.Explain(f.Err)))
				}
			}
			if len(away) > 0 {
				return fmt.Errorf("%s may not have all records yet: %w", args[1], errors.Join(away...))
			}
			return ready(cmd, args[1], t, accept)
		},
	}
	cmd.Flags().DurationVar(&wait, "wait", 10*time.Minute, "how long to wait for records that are still being replicated")
	accept.flags(cmd)
	command.DryRunFlag(cmd)
	return cmd
}

func takeOver(cmd *cobra.Command, args []string, wait time.Duration) (*mirror.Takeover, error) {
	layout, err := readLayout(args[0])
	if err != nil {
		return nil, err
	}
	r := mirror.Runner{Layout: layout, Client: command.ConnectClient}
	r.Waiting = func(reason string) { cmd.PrintErrf("Waiting: %s\n", reason) }
	if command.DryRun(cmd) {
		return lookAhead(cmd, &r, args[1])
	}
	return r.Promote(cmd.Context(), args[1], wait) // faults.Explain would drop the names of topics and groups
}

// lookAhead is the dry run: it measures the flows into a region once.
func lookAhead(cmd *cobra.Command, r *mirror.Runner, region string) (*mirror.Takeover, error) {
	flows, err := r.Status(cmd.Context())
	if err != nil {
		return nil, err
	}
	flows = slices.DeleteFunc(flows, func(s mirror.Status) bool { return s.Target != region })
	if len(flows) == 0 {
		return nil, fmt.Errorf("no flow leads to %s; the file has the clusters %s", region, strings.Join(r.Layout.Clusters, ", "))
	}
	for _, f := range flows {
		if f.Err != nil && !f.Away { // --accept-gaps does not help with a flow that has never run, or with a target that is down
			return nil, fmt.Errorf("%s cannot be measured: %w", f.Flow, f.Err)
		}
	}
	command.Unchecked(cmd, "the members of groups")
	mismatches, err := compare(cmd.Context(), r, flows)
	return &mirror.Takeover{Flows: flows, Mismatches: mismatches}, err
}

// ready says what clients find in the region, and fails if records are missing.
func ready(cmd *cobra.Command, region string, t *mirror.Takeover, accept accepted) error {
	if len(t.Moved) > 0 {
		fmt.Fprintf(cmd.OutOrStdout(), "Offsets were committed for %s.\n", strings.Join(t.Moved, ", "))
	}
	if len(t.Busy) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "These groups still have members, and what they read from now on is read again: %s.\n", strings.Join(t.Busy, ", "))
	}
	printGaps(cmd, t.Flows)
	printDoubts(cmd, t.Flows)
	printMismatches(cmd, t.Mismatches)
	if n := t.Missing(); n > 0 {
		return fmt.Errorf("%s does not have %d records yet: are producers still at work, and does `millrace mirror run` run?", region, n)
	}
	for _, f := range t.Flows {
		if f.Doubt() != nil && !accept.gaps {
			return fmt.Errorf("it is not known whether %s has all records of %s; --accept-gaps accepts that", region, f.Source)
		}
	}
	if n := len(blocking(t.Mismatches)); n > 0 && !accept.differences {
		return fmt.Errorf("%s is not ready because of %s; --accept-differences accepts that", region, amount.Of(int64(n), "difference"))
	}
	if n := t.Lost(); n > 0 && !accept.gaps {
		return fmt.Errorf("%s will never have the records of %d offsets; all else is ready, and --accept-gaps accepts the loss", region, n)
	}
	if command.DryRun(cmd) {
		return command.Would(cmd, "commit the offsets of groups in %s", region)
	}
	fmt.Fprintf(cmd.OutOrStdout(), "Clients can go to %s.\n", region)
	return nil
}

// listedMost is how many gaps or differences of a flow are printed.
const listedMost = 10

func printGaps(cmd *cobra.Command, flows []mirror.Status) {
	for _, f := range flows {
		for _, g := range f.Gaps[:min(len(f.Gaps), listedMost)] {
			cmd.PrintErrf("millrace: %s: %s\n", f.Flow, g)
		}
		if more := len(f.Gaps) - listedMost; more > 0 {
			cmd.PrintErrf("millrace: %s: %d more gaps\n", f.Flow, more)
		}
	}
}

func printDoubts(cmd *cobra.Command, flows []mirror.Status) {
	for _, f := range flows {
		if err := f.Doubt(); err != nil {
			cmd.PrintErrf("millrace: %s: %v\n", f.Flow, faults.Explain(err))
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
topic configurations, ACLs and schemas that status names.`,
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
			t := out.Listing(cmd, "FLOW", ">COMPARED", ">COPIED TWICE", ">DIFFERENCES")
			var errs []error
			for _, f := range flows {
				var mismatches []mirror.Mismatch
				if f.Err == nil {
					mismatches, f.Err = r.Compare(cmd.Context(), f.Flow, topics...)
				}
				printMismatches(cmd, mismatches)
				blocks := len(blocking(mismatches))
				if blocks > 0 {
					errs = append(errs, fmt.Errorf("%s: %s is not ready for a failover", f.Flow, f.Target))
				}
				t.Add(newVerifiedJSON(f, mismatches), f.Flow, f.Records, f.Twice, len(f.Differences)+blocks)
				if f.Err != nil {
					errs = append(errs, fmt.Errorf("%s: %w", f.Flow, faults.Explain(f.Err)))
				}
				if f.Unplaced > 0 {
					cmd.PrintErrf("millrace: %s: %d records of the target are not in the source; "+
						"others wrote them, or the source has deleted them\n", f.Flow, f.Unplaced)
				}
				for i, d := range f.Differences {
					if i == listedMost {
						errs = append(errs, fmt.Errorf("%s: %d more differences", f.Flow, len(f.Differences)-listedMost))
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
