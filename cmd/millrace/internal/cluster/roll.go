package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/roll"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/system/retry"
)

func rollCommand() *cobra.Command {
	var (
		c      command.Connection
		r      roller
		since  string
		dryRun bool
	)
	cmd := &cobra.Command{
		Use:   "roll -- COMMAND...",
		Short: "Do a rolling restart of the nodes, without interrupting writes",
		Long: `Roll does a rolling restart. It runs your restart command for each node, without a shell, and replaces {host} and {id} with
the node's values. Brokers come first, then the standby controllers, and the active controller last.

Before each restart it waits until the node can stop without leaving a partition with too few replicas for acks=all, or the quorum without a
majority. After each restart it waits for a new process with all its replicas in sync, and moves leadership back to the broker, unless
auto.leader.rebalance.enable is false. It stops at the first failure.

Without --since it does a rolling upgrade: each node must come back with the same new version, and nodes that already run it are skipped. If
all nodes run the same version, that is assumed to be the old one. With --since it restarts the nodes that started before that time,
whatever their version.`,
		Example: `  millrace cluster roll -- ssh {host} sudo systemctl restart millrace
  millrace cluster roll --since now -- docker restart millrace-{id}`,
		Args: command.Arguments(1, -1, "the command that restarts a node, after --"),
	}
	c.Flags(cmd)
	f := cmd.Flags()
	f.StringVar(&since, "since", "", "restart the nodes that started before this `TIME`: now, -1h, or 2026-11-25T10:00:00Z")
	f.BoolVar(&r.allowOffline, "allow-offline", false, "also restart nodes without which a partition or the quorum cannot work")
	command.DurationFlag(f, &r.timeout, "timeout", 30*time.Minute, "how long the command, and each wait, may take")
	f.BoolVar(&dryRun, "dry-run", false, "print the commands in their order, and run none")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		r.command, r.out, r.errOut = args, cmd.OutOrStdout(), cmd.ErrOrStderr()
		if !r.command.NamesNode() {
			return command.Usagef("the command has neither {host} nor {id}, so it would be the same for every node")
		}
		if r.timeout <= 0 {
			return command.Usagef("--timeout is %v; it is a positive time, such as 10m", r.timeout)
		}
		command.NoteLocalTime(cmd, "--since")
		if since == "now" {
			r.since = time.Now()
		} else if since != "" {
			if r.since, err = command.ParseTime(since, time.Now()); err != nil || r.since.After(time.Now()) {
				return command.Usagef("--since is %q; it is now, or a time in the past such as -1h or 2026-11-25T10:00:00Z", since)
			}
		}
		if r.Cluster, err = c.Open(cmd, nil); err != nil {
			return err
		}
		defer r.Close()
		return r.run(cmd.Context(), dryRun)
	}
	return cmd
}

// roller performs the restarts that the package roll decides on.
type roller struct {
	rollView
	command      roll.Command
	since        time.Time
	allowOffline bool
	timeout      time.Duration
	out, errOut  io.Writer
}

func (r *roller) run(ctx context.Context, dryRun bool) error {
	c, err := r.describe(ctx)
	if err != nil {
		return kafkaerr.Explain(err)
	}
	plan := roll.New(c, r.since)
	for _, n := range plan.Skipped {
		fmt.Fprintf(r.out, "%s  is skipped: it has run %s since %s\n", n, n.Version, Clock(&n.Started))
	}
	for _, n := range plan.Order(c) {
		words, err := r.command.For(n)
		if err != nil {
			return err
		}
		if dryRun {
			for i := range words {
				words[i] = command.Quoted(words[i])
			}
			fmt.Fprintf(r.out, "%s  %s\n", n, strings.Join(words, " "))
		}
	}
	if err := r.refuseOutages(c, plan.Left...); err != nil {
		return err
	}
	for len(plan.Left) > 0 && !dryRun {
		if err := r.restartNext(ctx, plan); err != nil {
			return errors.Join(err, r.howToContinue())
		}
	}
	for _, n := range plan.Down {
		err = errors.Join(err, fmt.Errorf("%s is down, and is left out", n))
	}
	return err
}

func (r *roller) howToContinue() error {
	again := "the same command"
	if !r.since.IsZero() {
		again += " with --since " + r.since.UTC().Format("2006-01-02T15:04:05.999Z")
	}
	return fmt.Errorf("the roll has stopped; %s continues it", again)
}

func (r *roller) refuseOutages(c *roll.Cluster, ids ...int32) error {
	outages := c.Outages(ids...)
	if len(outages) == 0 || r.allowOffline {
		return nil
	}
	if more := len(outages) - shownPartitions; more > 0 {
		outages = append(outages[:shownPartitions], fmt.Sprintf("and %d more", more))
	}
	return fmt.Errorf("%s\nthese stop working while their node restarts; --allow-offline accepts that", strings.Join(outages, "\n"))
}

// restartNext waits until the next node may stop, restarts it, and waits until it is in sync.
func (r *roller) restartNext(ctx context.Context, plan *roll.Roll) error {
	var n roll.Node
	c, err := r.await(ctx, &n, func(c *roll.Cluster) string {
		if n = plan.Order(c)[0]; !n.Up {
			return "it is down"
		}
		return c.Obstacle(n.ID)
	})
	if err != nil {
		return err
	}
	words, err := r.command.For(n)
	if err = cmp.Or(err, r.refuseOutages(c, n.ID)); err != nil {
		return err
	}
	restart, began := plan.Begin(n), time.Now()
	if err := r.execute(ctx, words, func(c *roll.Cluster) { restart.Back(c) }); err != nil {
		return fmt.Errorf("the command for %s failed: %w", n, err)
	}
	if _, err = r.await(ctx, &n, restart.Back); err != nil {
		return err
	}
	back := time.Since(began)
	if c, err = r.await(ctx, &n, restart.Lacks); err != nil {
		return err
	}
	versions := ""
	if now := c.Node(n.ID).Version; now != n.Version {
		versions = fmt.Sprintf(", %s → %s", cmp.Or(n.Version, "an older release"), cmp.Or(now, "an older release"))
	}
	fmt.Fprintf(r.out, "%s  restarted in %.1f s, in sync after %.1f s%s\n", n, back.Seconds(), time.Since(began).Seconds(), versions)
	if err := restart.Check(c); err != nil || !n.Broker {
		return err
	}
	if err := r.returnLeaders(ctx, n.ID); err != nil && ctx.Err() == nil {
		fmt.Fprintf(r.errOut, "%s gets its leaders back at the controller's next check: %v\n", n, kafkaerr.Explain(err))
	}
	return ctx.Err()
}

// execute runs a command, and shows the cluster to watch meanwhile: a node may be down only while the command runs.
func (r *roller) execute(ctx context.Context, words []string, watch func(*roll.Cluster)) error {
	running, cancel := context.WithTimeoutCause(ctx, r.timeout, fmt.Errorf("it did not end within %v", r.timeout))
	defer cancel()
	command := exec.CommandContext(running, words[0], words[1:]...)
	command.Stdout, command.Stderr, command.WaitDelay = r.errOut, r.errOut, time.Second // a node that it starts may keep the pipe open
	watching, stop := context.WithCancel(ctx)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		for retry.Sleep(watching, rollPoll/4) == nil {
			if c, err := r.describeBrokers(watching); err == nil {
				watch(c)
			}
		}
	}()
	err := command.Run()
	stop()
	<-watched
	if err == nil || errors.Is(err, exec.ErrWaitDelay) {
		return nil
	}
	return cmp.Or(context.Cause(running), err)
}

const (
	rollPoll  = 200 * time.Millisecond
	rollQuiet = 3 * time.Second // a shorter wait is not mentioned
)

// await looks at the cluster until nothing is missing twice in a row, because one broker's metadata may be behind.
func (r *roller) await(ctx context.Context, n *roll.Node, missing func(*roll.Cluster) string) (*roll.Cluster, error) {
	began, printed, printedAt := time.Now(), "", time.Now()
	for fine := false; ; {
		c, err := r.describe(ctx)
		why := ""
		if err != nil {
			why = fmt.Sprint("the cluster does not answer: ", kafkaerr.Explain(err))
		} else if why = missing(c); why == "" && fine {
			return c, nil
		}
		switch fine = why == ""; {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case !fine && time.Since(began) > r.timeout:
			return nil, fmt.Errorf("the roll still waits for %s after %v: %s", n, r.timeout, why)
		case !fine && why != printed && time.Since(printedAt) > rollQuiet:
			printed, printedAt = why, time.Now()
			fmt.Fprintf(r.errOut, "waiting for %s: %s\n", n, why)
		}
		if err := retry.Sleep(ctx, rollPoll); err != nil {
			return nil, err
		}
	}
}
