package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/balance"
	"github.com/millrace-io/millrace/internal/system/retry"
)

func drainCommand() *cobra.Command {
	var (
		c      command.Connection
		cancel bool
	)
	cmd := &cobra.Command{
		Use:   "drain BROKER",
		Short: "Move all replicas off a broker, to decommission it",
		Long: `Drain sets balance.broker=drain for a broker, which may be down, and returns when the broker is empty. The broker gives up
leadership immediately and gets no new replicas. The cluster does the work, in any balance.mode, so Ctrl-C does not stop it.

Drain refuses if the other brokers are too few for the replicas, or have too little free space.`,
		Example: `  millrace cluster drain 4
  millrace cluster drain 4 --cancel`,
		Args: command.Arguments(1, 1, "the id of a broker"),
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	cmd.Flags().BoolVar(&cancel, "cancel", false, "cancel the drain; the broker gets its share of replicas again, unless balancing is off")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		id, err := strconv.ParseInt(args[0], 10, 32)
		if err != nil {
			return command.Usagef("%q is not the id of a broker", args[0])
		}
		cl, err := c.Open(cmd, nil)
		if err != nil {
			return err
		}
		defer cl.Close()
		d := drainer{cl, cmd, int32(id)}
		status, err := moves.Read(cmd.Context(), cl.Client)
		switch {
		case err != nil:
			return kafkaerr.Explain(err)
		case !status.Supported:
			return fmt.Errorf("%w\n`%s cluster balance --execute --without %d` empties a broker of any Kafka", moves.ErrUnsupported, c.Called, id)
		case status.Broker(d.id) == nil:
			return fmt.Errorf("the cluster has no broker %d; `%s cluster status` lists them", id, c.Called)
		case cancel:
			return d.cancel(cmd.Context(), status)
		}
		return d.drain(cmd.Context(), status)
	}
	return cmd
}

// drainer implements `cluster drain` for one broker.
type drainer struct {
	*command.Cluster
	cmd *cobra.Command
	id  int32
}

func (d drainer) set(ctx context.Context, value string) error {
	if command.DryRun(d.cmd) {
		return moves.CheckBroker(ctx, d.Client, d.id, value)
	}
	return moves.SetBroker(ctx, d.Client, d.id, value)
}

func (d drainer) cancel(ctx context.Context, status *moves.Status) error {
	if status.Broker(d.id).Setting != balance.Drain.String() {
		return fmt.Errorf("broker %d does not drain", d.id)
	}
	next, then := balance.Fill, "It gets its share again."
	if status.Mode == balance.Off.String() {
		next, then = balance.Open, "Balancing is off, so the replicas that have left do not come back."
	}
	if err := d.set(ctx, next.String()); err != nil {
		return kafkaerr.Explain(err)
	}
	fmt.Fprintf(d.cmd.OutOrStdout(), "Broker %d %s. %s\n", d.id, command.Did(d.cmd, "no longer drains", "would no longer drain"), then)
	return nil
}

func (d drainer) drain(ctx context.Context, status *moves.Status) error {
	b, out := status.Broker(d.id), d.cmd.OutOrStdout()
	if b.Setting != balance.Drain.String() {
		if err := d.set(ctx, balance.Drain.String()); err != nil {
			return kafkaerr.Explain(err)
		}
	}
	var voters []VoterState // none if the quorum cannot be described
	if q, err := DescribeQuorum(ctx, d.Cluster); err == nil {
		voters = q.CurrentVoters
	}
	if warning := voterWarning(voters, d.id); warning != "" {
		fmt.Fprintln(d.cmd.ErrOrStderr(), warning)
	}
	if command.DryRun(d.cmd) {
		return command.Would(d.cmd, "drain broker %d: %s", d.id, holdings(b))
	}
	if b.Replicas > 0 {
		fmt.Fprintf(out, "Broker %d drains: %s. Ctrl-C leaves it to the cluster; --cancel ends it.\n", d.id, holdings(b))
	}
	if err := d.follow(ctx); err != nil {
		return err
	}
	fmt.Fprintf(out, "Broker %d is empty.", d.id)
	if b.Registered {
		fmt.Fprintf(out, " Stop it, and then: %s kafka-cluster unregister --bootstrap-server %s --id %d", d.From.Called, command.Quoted(d.From.Address), d.id)
	}
	fmt.Fprintln(out)
	if slices.ContainsFunc(voters, func(v VoterState) bool { return v.ReplicaID == d.id }) {
		fmt.Fprintf(out, "Node %d also votes in the metadata quorum, which counts it as lost once it stops.\n", d.id)
	}
	return nil
}

// holdings says what a broker has. One that is down reports no sizes.
func holdings(b *moves.Broker) string {
	replicas := command.Plural(int64(b.Replicas), "replica")
	if b.Bytes == 0 && (b.Fenced || !b.Registered) {
		return replicas
	}
	return replicas + " with " + command.Size(b.Bytes)
}

// voterWarning says what the stop of a drained node would do to a quorum that has no voter to spare, or returns "".
func voterWarning(voters []VoterState, id int32) string {
	i := slices.IndexFunc(voters, func(v VoterState) bool { return v.ReplicaID == id })
	if i < 0 || len(voters) > 3 {
		return ""
	}
	instead := "or add another controller and remove this one"
	if kafka.UUID(voters[i].ReplicaDirectoryID).IsZero() {
		instead = "since controller.quorum.voters fixes the voters"
	}
	return fmt.Sprintf("Node %d is one of only %s: while it is stopped, no other can restart or fail. "+
		"Keep it running with process.roles=controller, %s.", id, command.Plural(int64(len(voters)), "voter"), instead)
}

const (
	drainPoll    = 250 * time.Millisecond
	drainTimeout = 2 * time.Minute // with a cluster that does not answer
)

// follow waits until the broker is empty. It names each reason for which replicas wait once.
func (d drainer) follow(ctx context.Context) error {
	progress, printed := command.NewProgress(d.cmd.ErrOrStderr()), make(map[string]bool)
	defer progress.End()
	for lastResponse, seen := time.Now(), false; ; {
		status, err := moves.Read(ctx, d.Client)
		if err == nil && !status.Supported {
			err = moves.ErrUnsupported
		}
		if err != nil && time.Since(lastResponse) > drainTimeout {
			return errors.Join(kafkaerr.Explain(err), errors.New("the drain belongs to the cluster and goes on; the same command follows it again"))
		}
		if err == nil {
			b := status.Broker(d.id)
			if b == nil || b.Replicas == 0 {
				return nil
			}
			drains := b.Setting == balance.Drain.String()
			if seen && !drains {
				return fmt.Errorf("the drain of broker %d was cancelled, with %s left", d.id, command.Plural(int64(b.Replicas), "replica"))
			}
			lastResponse, seen = time.Now(), drains
			for _, m := range status.Waiting {
				if m.Blocked && m.From == d.id && !printed[m.Why] {
					printed[m.Why] = true
					progress.End()
					fmt.Fprintf(d.cmd.ErrOrStderr(), "%s waits: %s\n", PartitionOf(m), m.Why)
				}
			}
			text := fmt.Sprintf("broker %d has %s, and leads %d", d.id, holdings(b), b.Leaders)
			if left := command.About(status.Left); left != "" {
				text = strings.TrimPrefix(left, ", ") + " left: " + text
			}
			progress.Line(text)
		}
		if err := retry.Sleep(ctx, drainPoll); err != nil {
			return err
		}
	}
}
