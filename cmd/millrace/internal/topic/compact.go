package topic

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/config"
	"github.com/millrace-io/millrace/internal/client/moves"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/retry"
)

// compactionRequested is the topic config that asks for compaction, with a value that it has not had before.
const compactionRequested = "compaction.requested.ms"

func compactCommand() *cobra.Command {
	var c command.Connection
	cmd := &cobra.Command{
		Use:   "compact TOPIC...",
		Short: "Compact topics now",
		Long: `Compact makes the brokers compact topics now, and waits until they finish. It ignores min.cleanable.dirty.ratio and includes
the active segments. The topics need cleanup.policy=compact, and the brokers must be Millrace nodes.

Records that are younger than min.compaction.lag.ms, or that follow an open transaction, are not compacted.`,
		Example:           `  millrace topic compact customers`,
		Args:              command.Arguments(1, -1, "the name of a topic"),
		ValidArgsFunction: command.CompleteTopics(&c, -1),
	}
	c.Flags(cmd)
	command.DryRunFlag(cmd)
	cmd.RunE = c.Run(func(cmd *cobra.Command, cl *command.Cluster, names []string) error {
		var failures command.Failures
		for _, name := range names {
			if err := compactTopic(cmd, cl, name); err != nil {
				failures.Add("%w", err)
			}
		}
		return failures.Error()
	})
	return cmd
}

func compactTopic(cmd *cobra.Command, c *command.Cluster, name string) error {
	ctx := cmd.Context()
	detail, err := c.Topic(ctx, name)
	if err != nil {
		return err
	}
	entity := config.Entity{Kind: kmsg.ConfigResourceTypeTopic, Name: name}
	configs, err := config.Entries(ctx, c, entity, false)
	if err != nil {
		return err
	}
	for _, e := range configs {
		if policy := command.OrNull(e.Value); e.Name == "cleanup.policy" && !slices.Contains(strings.Split(strings.ReplaceAll(policy, " ", ""), ","), "compact") {
			return fmt.Errorf("topic %s has cleanup.policy=%s, and only those with compact are compacted: millrace config set topic %s cleanup.policy=compact", name, policy, name)
		}
	}
	partitions := detail.Partitions.Numbers()
	look := func() []moves.Dir {
		dirs, _ := moves.Logs(ctx, c.Client, offsets.Partitions(name, partitions...)) // of the brokers that answer
		return dirs
	}
	before := total(look())
	asked := time.Now().UnixMilli()
	request := map[string]string{compactionRequested: strconv.FormatInt(asked, 10)}
	err = config.AlterConfigs(ctx, c, entity, request, nil, command.DryRun(cmd))
	if errors.Is(err, kerr.InvalidConfig) {
		return fmt.Errorf("topic %s: its brokers compact when they like: they don't know %s, as Millrace nodes do: %w", name, compactionRequested, err)
	}
	if err != nil {
		return err
	}
	if command.DryRun(cmd) {
		return command.Would(cmd, "compact topic %s, which has %s", name, command.Size(before.Size))
	}
	defer func() { // also after the command was interrupted
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		if now, err := config.Entries(ctx, c, entity, false); err == nil && !slices.ContainsFunc(now, func(e kmsg.DescribeConfigsResponseResourceConfig) bool {
			return e.Name == compactionRequested && command.OrNull(e.Value) == strconv.FormatInt(asked, 10)
		}) {
			return // another one has asked since
		}
		if err := config.AlterConfigs(ctx, c, entity, nil, []string{compactionRequested}, false); err != nil {
			fmt.Fprintf(cmd.ErrOrStderr(), "The config %s of topic %s stays, and can be deleted: %v\n", compactionRequested, name, err)
		}
	}()
	bar := command.NewProgress(cmd.ErrOrStderr())
	defer bar.End()
	for silent := 0; ; {
		replicas := look()
		reported := len(moves.Largest(replicas))
		if silent++; reported == len(partitions) {
			silent = 0
		}
		if silent == 25 { // five seconds
			return fmt.Errorf("topic %s: the brokers report %d of its %d partitions; `millrace topic describe %s` shows which have no leader", name, reported, len(partitions), name)
		}
		done, failed, percent := compacted(replicas, asked)
		if done == len(partitions) {
			bar.End()
			after := total(replicas)
			fmt.Fprintf(cmd.OutOrStdout(), "Compacted topic %s: from %s to %s.\n", name, command.Size(before.Size), command.Size(after.Size))
			if after.Uncompacted > 0 {
				fmt.Fprintf(cmd.OutOrStdout(), "%s are not compacted: they are younger than min.compaction.lag.ms, lie behind an open transaction, or were written since.\n", command.Size(after.Uncompacted))
			}
			return nil
		}
		if len(failed) > 0 {
			return fmt.Errorf("topic %s: partitions %s cannot be compacted: the logs of their brokers say why, or log.cleaner.enable or log.cleaner.threads has turned it off", name, strings.Join(failed, ", "))
		}
		bar.Line(fmt.Sprintf("%s: %d of %d partitions are compacted%s", name, done, len(partitions), percent))
		if retry.Sleep(ctx, 200*time.Millisecond) != nil {
			return ctx.Err()
		}
	}
}

// compacted counts the partitions all of whose replicas have satisfied a request, names those that cannot, and says how far the
// others are.
func compacted(dirs []moves.Dir, asked int64) (done int, failed []string, percent string) {
	replicas := make(map[int32][]moves.Replica)
	for _, d := range dirs {
		for _, r := range d.Replicas {
			replicas[r.Partition] = append(replicas[r.Partition], r)
		}
	}
	for _, partition := range slices.Sorted(maps.Keys(replicas)) {
		all := true
		for _, r := range replicas[partition] {
			switch {
			case r.Uncompactable:
				failed = append(failed, strconv.Itoa(int(partition)))
			case r.Compacting >= 0 && percent == "":
				percent = fmt.Sprintf(", partition %d is at %d %%", partition, r.Compacting)
			}
			all = all && r.CompactedFor >= asked
		}
		if all {
			done++
		}
	}
	return done, slices.Compact(failed), percent
}

// total adds up the largest replica of each partition.
func total(dirs []moves.Dir) (sum moves.Replica) {
	for _, r := range moves.Largest(dirs) {
		sum.Size, sum.Uncompacted = sum.Size+r.Size, sum.Uncompacted+max(r.Uncompacted, 0)
	}
	return sum
}
