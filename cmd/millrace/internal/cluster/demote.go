package cluster

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/rules/balance"
	"github.com/millrace-io/millrace/internal/system/retry"
)

func demoteCommand() *cobra.Command {
	var (
		c      command.Connection
		cancel bool
	)
	cmd := &cobra.Command{
		Use:   "demote BROKER",
		Short: "Move the leaderships off a slow or unreliable broker",
		Long: `Demote sets balance.broker=demote, and waits until the broker has handed its leaderships over. No data is copied or lost.
Until --cancel, also across restarts, the broker leads only the partitions that no other in-sync replica can lead.

The broker stays in the ISRs, so writes with acks=all still wait for it. To end that, stop its node.

The command needs the permissions DESCRIBE and ALTER_CONFIGS on the cluster.`,
		Example: `  millrace cluster demote 3
  millrace cluster demote 3 --cancel`,
		Args: command.Arguments(1, 1, "the id of a broker"),
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	cmd.Flags().BoolVar(&cancel, "cancel", false, "end the demotion")
	cmd.RunE = c.Run(func(cmd *cobra.Command, cl *command.Cluster, args []string) error {
		id, err := strconv.ParseInt(args[0], 10, 32)
		if err != nil {
			return command.Usagef("%q is not the id of a broker", args[0])
		}
		b, err := moves.Demotion{Broker: int32(id), Cancel: cancel, CheckOnly: command.DryRun(cmd)}.Apply(cmd.Context(), cl.Client)
		if errors.Is(err, kerr.ClusterAuthorizationFailed) {
			return fmt.Errorf("%w; demote needs DESCRIBE and ALTER_CONFIGS on the cluster", kafkaerr.Explain(err))
		}
		if err != nil {
			return kafkaerr.Explain(err)
		}
		if b.Setting != "" && b.Setting != balance.Demote.String() {
			fmt.Fprintf(cmd.ErrOrStderr(), "This replaces balance.broker=%s, which --cancel does not restore.\n", b.Setting)
		}
		out := cmd.OutOrStdout()
		switch {
		case command.DryRun(cmd) && cancel:
			return command.Would(cmd, "end the demotion of broker %d", id)
		case command.DryRun(cmd):
			return command.Would(cmd, "demote broker %d, which leads %s", id, command.Plural(int64(b.Leaders), "partition"))
		case cancel:
			fmt.Fprintf(out, "Broker %d is no longer demoted. Its leaderships return, unless auto.leader.rebalance.enable is false.\n", id)
			return nil
		}
		left, err := awaitHandovers(cmd.Context(), cl, b)
		if err != nil {
			return fmt.Errorf("broker %d is demoted, but its leaderships could not be checked: %w", id, kafkaerr.Explain(err))
		}
		if left > 0 {
			return fmt.Errorf("broker %d is demoted, but still leads %s, for which no other replica is ready; "+
				"the cluster keeps trying", id, command.Plural(int64(left), "partition"))
		}
		fmt.Fprintf(out, "Broker %d is demoted, and leads no partition.\n", id)
		return nil
	})
	return cmd
}

// handoverTimeout is how long demote waits for the next leadership to move.
const handoverTimeout = 15 * time.Second

// awaitHandovers returns how many partitions a broker leads when that number has stopped falling.
func awaitHandovers(ctx context.Context, cl *command.Cluster, b *moves.Broker) (left int, err error) {
	left = b.Leaders
	for moved := time.Now(); left > 0 && time.Since(moved) < handoverTimeout; {
		if err := retry.Sleep(ctx, drainPoll); err != nil {
			return left, err
		}
		status, err := moves.Read(ctx, cl.Client)
		if err != nil {
			return left, err
		}
		if now := status.Broker(b.ID); now != nil && now.Leaders < left {
			left, moved = now.Leaders, time.Now()
		}
	}
	return left, nil
}
