// Package doctor is `millrace doctor`.
package doctor

import (
	"cmp"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/bundle"
	"github.com/millrace-io/millrace/cmd/millrace/internal/cluster"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/health"
)

func Command() *cobra.Command {
	var (
		c          command.Connection
		machine    hostFlags
		production productionFlags
		out        command.OutputFlag
		path       string // of the bundle
	)
	cmd := &cobra.Command{
		Use:     "doctor [--production | --host [DIR...]]",
		GroupID: command.ClientGroup,
		Short:   "Diagnose common cluster problems, and suggest fixes",
		Long: `Doctor prints the findings of a cluster and its services, each with its code and its remedy, and changes nothing. It asks every
node for its own findings, and adds what a client can check from where you are, also on Apache Kafka:

  brokers      is each one up, and does it answer at the address that it advertises to clients (advertised.listeners)?
  controllers  are all up, or at least a majority? Are decommissioned nodes still voters?
  partitions   does each have a leader, all its replicas in sync, and enough of them for acks=all?
  disks        are all log directories online, with free space?
  balance      is balancing on, and is no move blocked?
  access       do brokers require authentication, and do their certificates expire soon?
  settings     are there enough brokers for the replicas of new topics and of the groups' offsets?

It observes such a problem for about 3 s before it reports it, so an election is not reported as one. A note is something that is
expected, as during a rolling restart.

With --host it checks the Linux machine that it runs on, for the node of --config or for some directories, and prints the worst first:

  disk         how long does an fsync take? Is the file system ext4 or XFS, with free space, on a device of its own?
  memory       does memory.budget.bytes fit the limit? Can the node be swapped out?
  descriptors  may the node open 100,000 files?
  kernel       is it 4.18 or newer?
  cpu          does a quota or the hypervisor throttle the node?
  clock        is it synchronized?
  network      what is the latency to the controllers that the file names?

That takes 15 s at most, writes up to 66 MiB to each disk, leaves no file behind, and may run beside the node.

The exit code is 1 if there is an error that is not muted, and otherwise 0. A check that could not be made is shown as skipped.

With --production it evaluates the production checklist, and prints the verdict and then each item, the failures first. The exit
code is then 1 if an item has failed, and otherwise 3 if an automatic check could not run, as for lack of a permission.`,
		Example: `  millrace doctor
  millrace doctor -b kafka-1:9092 --output json
  millrace doctor --production --skip backup
  millrace doctor --bundle millrace-bundle.zip
  millrace doctor --host --config /etc/millrace/server.properties
  millrace doctor --host /mnt/data --output json > host.json`,
	}
	c.Flags(cmd)
	machine.flags(cmd)
	out.Flag(cmd, "text")
	cmd.Flags().StringVar(&path, "bundle", "", "also write a new ZIP `FILE` for a bug report: findings, versions, settings, metrics "+
		"and profiles; no records or secrets")
	command.Exclusive(cmd, "bundle", "host")
	production.flags(cmd)
	cmd.RunE = func(cmd *cobra.Command, dirs []string) error {
		if err := cmp.Or(machine.check(dirs), production.check()); err != nil {
			return err
		}
		if machine.on {
			return machine.run(cmd, dirs, out)
		}
		if production.on {
			return production.run(cmd, &c, out)
		}
		var file *bundle.Bundle
		if cmd.Flags().Changed("bundle") {
			var err error
			if file, err = bundle.Create(path); err != nil {
				return err
			}
			defer file.Close()
		}
		cl, err := c.Open(cmd, nil)
		if err != nil {
			return err
		}
		defer cl.Close()
		report, err := health.Check(cmd.Context(), cl.Client)
		if file != nil {
			if err := file.Write(cmd.Context(), cl.Client, report, err, cmd.ErrOrStderr()); err != nil {
				return err
			}
		}
		if err != nil {
			return err
		}
		lines := linesOf(cmd.OutOrStdout(), report)
		for i := range lines {
			lines[i].Text, lines[i].Advice = cluster.Remedy(lines[i].Text, &c), cluster.Remedy(lines[i].Advice, &c)
		}
		if err := printLines(cmd.OutOrStdout(), lines, out); err != nil {
			return err
		}
		return outcomeOf(lines)
	}
	return cmd
}
