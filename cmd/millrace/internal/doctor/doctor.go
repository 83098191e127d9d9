// Package doctor is `millrace doctor`.
package doctor

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/cmd/millrace/internal/host"
	"github.com/millrace-io/millrace/internal/client/faults"
)

func Command() *cobra.Command {
	var (
		c       command.Connection
		machine hostFlags
		out     command.OutputFlag
	)
	cmd := &cobra.Command{
		Use:     "doctor [--host [DIR...]]",
		GroupID: command.ClientGroup,
		Short:   "Look for what commonly keeps a cluster from working, and say what to do about it",
		Long: `Doctor looks at a cluster from where you are, as a client would, and changes nothing:

  brokers      is each one up, and does it answer at the address that it advertises to clients (advertised.listeners)?
  controllers  are all up, or at least a majority? Do nodes that have left still vote?
  partitions   does each have a leader, all its replicas in sync, and enough of them for acks=all?
  disks        are all log directories online, with free space?
  balance      is balancing on, and is no move blocked?
  access       do brokers require a login, and do their certificates expire soon?
  settings     are there enough brokers for the replicas of new topics and of the groups' offsets?

It watches a fault for up to 3 s before it names it, so an election is not reported as one.

With --host it checks the Linux machine that it runs on, for the node of --config or for some directories, and prints the worst first:

  disk         how long does a sync take? Is the file system ext4 or XFS, with free space, on a device of its own?
  memory       does memory.budget.bytes fit the limit? Can the node be swapped out?
  descriptors  may the node open 100,000 files?
  kernel       is it 4.18 or newer?
  cpu          does a quota or the hypervisor stop the node?
  clock        is it synchronized?
  network      how far away are the controllers that the file names?

That takes 15 s at most, writes up to 66 MiB to each disk, leaves no file behind, and may run beside the node.

The exit code is 1 if there is an error, and 0 if there are only warnings. A check that could not be made is shown as skipped.`,
		Example: `  millrace doctor
  millrace doctor -b kafka-1:9092 --output json
  millrace doctor --host --config /etc/millrace/server.properties
  millrace doctor --host /mnt/data --output json > host.json`,
	}
	c.Flags(cmd)
	machine.flags(cmd)
	out.Flag(cmd, "text")
	cmd.RunE = func(cmd *cobra.Command, dirs []string) error {
		if err := machine.check(dirs); err != nil {
			return err
		}
		if machine.on {
			return machine.run(cmd, dirs, out)
		}
		var properties dial.Properties
		cl, err := c.Open(cmd, func(p dial.Properties) ([]kgo.Opt, error) {
			properties = p
			return nil, nil
		})
		if err != nil {
			return err
		}
		defer cl.Close()
		findings, err := examine(cmd.Context(), cl, properties)
		if err == nil {
			err = cmd.Context().Err() // a cancelled request is no finding
		}
		if err != nil {
			return err
		}
		if err := printFindings(cmd.OutOrStdout(), findings, out); err != nil {
			return err
		}
		return outcomeOf(findings)
	}
	return cmd
}

// finding is one line of the doctor's output, about a cluster or a machine.
type finding host.Finding

const (
	isFine    = host.Fine
	isSkipped = host.Skipped
	isRisky   = host.Risky
	isBroken  = host.Broken
)

func (f finding) print(w io.Writer) error {
	_, err := fmt.Fprintf(w, "%-8s %-11s %s\n", f.Level, f.About, f.Text)
	if err == nil && f.Advice != "" {
		_, err = fmt.Fprintf(w, "%-8s %-11s → %s\n", "", "", f.Advice)
	}
	return err
}

func printFindings(w io.Writer, findings []finding, out command.OutputFlag) (err error) {
	for _, f := range findings {
		if out.JSON {
			err = command.PrintJSON(w, f)
		} else {
			err = f.print(w)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func hasLevel(findings []finding, level string) bool {
	return slices.ContainsFunc(findings, func(f finding) bool { return f.Level == level })
}

// outcomeOf returns the exit code of findings.
func outcomeOf(findings []finding) error {
	if hasLevel(findings, isBroken) {
		return command.ExitCode(1)
	}
	return nil
}

// examine asks the cluster, and judges the answers.
func examine(ctx context.Context, c *command.Cluster, properties dial.Properties) ([]finding, error) {
	e := &examination{Cluster: c, properties: properties}
	if err := e.watch(ctx); err != nil {
		return nil, faults.Explain(err)
	}
	findings := append(e.findings(), judgeHoles(e.status)...)
	if !e.allAnswer() { // any further request could go to a broker that does not answer
		return findings, nil
	}
	findings = append(findings, disks(ctx, c, e.meta.Brokers)...)
	if e.quorate() {
		releases := releases(ctx, c)
		findings = slices.Concat(findings, judgeReleases(releases, c.From.Called), balancing(ctx, c, releases))
	}
	findings = append(findings, access(ctx, c, properties, e.meta.Brokers)...)
	return append(findings, defaults(ctx, c, e.meta, e.brokers())...), nil
}
