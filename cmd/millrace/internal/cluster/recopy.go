package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/replicas"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

func recopyCommand() *cobra.Command {
	var (
		c       command.Connection
		yes     command.YesFlag
		node    int32
		request verifyproto.RecopyRequest
	)
	cmd := &cobra.Command{
		Use:   "recopy TOPIC PARTITION --node ID",
		Short: "Re-replicate one replica from the leader",
		Long: `Recopy replaces a replica that differs from the others. The replica leaves the ISR, gives up leadership, and fetches the
whole log again. Its old log stays on the disk until a day after it is back in sync. Recopy waits until the replica has rejoined the ISR,
and then compares the replicas. The cluster does the work, so Ctrl-C does not stop it.

Recopy refuses the last in-sync replica. It also refuses while another in-sync replica is damaged, does not answer, or was reported by the
last verification instead of this one.`,
		Example:           `  millrace cluster recopy orders 3 --node 2`,
		Args:              command.Arguments(2, 2, "a topic and the number of a partition"),
		ValidArgsFunction: command.CompleteTopics(&c, 1),
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	yes.Flag(cmd)
	cmd.Flags().Int32Var(&node, "node", 0, "the `id` of the broker whose replica is replaced")
	cmd.Flags().BoolVar(&request.BelowMinISR, "below-min-isr", false,
		"continue even if the partition falls below min.insync.replicas, and so commits no records until the replica has caught up")
	var index int64
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		if index, err = strconv.ParseInt(args[1], 10, 32); err != nil {
			return command.Usagef("%q is not the number of a partition", args[1])
		}
		if !cmd.Flags().Changed("node") {
			return command.Usagef("--node is missing: name the broker whose replica is replaced")
		}
		return nil
	}
	cmd.RunE = c.Run(func(cmd *cobra.Command, cl *command.Cluster, args []string) error {
		topic, err := cl.Topic(cmd.Context(), args[0])
		if err != nil {
			return err
		}
		detail, exists := topic.Partitions[int32(index)]
		p := replicas.Partition{Topic: topic.Topic, ID: kafka.TopicID(topic.ID), Index: int32(index), Leader: detail.Leader}
		switch {
		case !exists:
			return fmt.Errorf("topic %s has no partition %d", p.Topic, index)
		case !slices.Contains(detail.Replicas, node):
			return fmt.Errorf("node %d has no replica of %s; its replicas are on %s", node, p, command.JoinIDs(detail.Replicas))
		}
		if command.DryRun(cmd) {
			return checkRecopy(cmd, cl, p, node, detail.ISR)
		}
		if err := yes.Confirm(cmd, "Set the replica of %s on node %d aside, and copy it anew?", p, node); err != nil {
			return err
		}
		return verifier{Cluster: cl, cmd: cmd}.recopy(p, node, request)
	})
	return cmd
}

// checkRecopy is the dry run. It sends a request with Watch set, for which the node checks the user's permission, the replica and its disk.
func checkRecopy(cmd *cobra.Command, cl *command.Cluster, p replicas.Partition, node int32, inSync []int32) error {
	_, err := replicas.Recopy(cmd.Context(), cl.Client, p, node, verifyproto.RecopyRequest{Watch: true})
	if err == nil && !slices.ContainsFunc(inSync, func(id int32) bool { return id != node }) {
		err = errors.New("no other replica is in sync")
	}
	if err != nil {
		return fmt.Errorf("cannot re-replicate %s on node %d: %w", p, node, kafkaerr.Explain(err))
	}
	command.Unchecked(cmd, "min.insync.replicas, free space, and damage in the replicas")
	return command.Would(cmd, "set the replica of %s on node %d aside, and copy it anew", p, node)
}

func (v verifier) recopy(p replicas.Partition, node int32, request verifyproto.RecopyRequest) error {
	ctx, out := v.cmd.Context(), v.cmd.OutOrStdout()
	begun, err := replicas.Recopy(ctx, v.Client, p, node, request)
	if kafka.CodeOf(err) == kafka.NotEnoughReplicas {
		err = fmt.Errorf("%w; --below-min-isr accepts that", err)
	}
	if err != nil {
		return fmt.Errorf("cannot re-replicate %s on node %d: %w", p, node, kafkaerr.Explain(err))
	}
	fmt.Fprintf(out, "Node %d copies %s anew. Ctrl-C leaves it to the cluster.\n", node, p)
	if begun.StrayDir != "" {
		fmt.Fprintf(out, "Its old log stays in %s until a day after that.\n", begun.StrayDir)
	}
	line := command.NewProgress(v.cmd.ErrOrStderr())
	err = replicas.AwaitInSync(ctx, v.Client, p, node, func(end int64) { line.Line(fmt.Sprintf("Copied up to offset %d", end)) })
	line.End()
	if err != nil {
		return fmt.Errorf("%w\nWhen the replica is in sync, run `%s`", kafkaerr.Explain(err), v.From.Suggest("cluster", "verify", p.Topic))
	}
	fmt.Fprintln(out, "The replica is in sync again.")
	rate, _ := parseVerifyRate(defaultVerifyRate)
	return v.run([]replicas.Partition{p}, verifyproto.CompareRequest{Rate: rate})
}
