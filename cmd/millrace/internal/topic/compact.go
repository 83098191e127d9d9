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
	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/internal/system/retry"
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
		return compactTopic(cmd, cl, names...)
	})
	return cmd
}

// compactTopic compacts one or more topics, and waits until the brokers have finished.
func compactTopic(cmd *cobra.Command, c *command.Cluster, names ...string) error {
	run := &compactionRun{cmd: cmd, cluster: c, requestedAt: time.Now().UnixMilli()}
	return run.compact(names)
}

// compactionRun requests the compaction of all topics first, and then waits for each in turn.
type compactionRun struct {
	cmd         *cobra.Command
	cluster     *command.Cluster
	requestedAt int64 // the value of compactionRequested

	partitions []kafka.TopicPartition // of all topics
	dirs       []moves.Dir            // their replicas at the last refresh
}

// compaction is the part of a run that concerns one topic.
type compaction struct {
	config.Entity
	partitions []int32
	before     int64 // bytes
	err        error // why it was not requested
}

func (r *compactionRun) compact(names []string) error {
	all := make([]compaction, len(names))
	parallel.Do(len(all), parallel.Requests, func(i int) {
		all[i].Entity = config.Entity{Kind: kmsg.ConfigResourceTypeTopic, Name: names[i]}
		all[i].partitions, all[i].err = r.check(all[i].Entity)
	})
	for _, c := range all {
		r.partitions = append(r.partitions, offsets.Partitions(c.Name, c.partitions...)...)
	}
	slices.SortFunc(r.partitions, offsets.Compare)
	r.partitions = slices.Compact(r.partitions) // a topic may be named twice
	r.refresh()
	parallel.Do(len(all), parallel.Requests, func(i int) {
		if all[i].err == nil {
			all[i].before = total(r.replicasOf(all[i].Name)).Size
			all[i].err = r.request(all[i].Entity)
		}
	})
	finish := r.await
	if command.DryRun(r.cmd) {
		finish = func(c compaction) error {
			return command.Would(r.cmd, "compact topic %s, which has %s", c.Name, command.Size(c.before))
		}
	} else {
		defer r.withdrawAll(all) // also after the command was interrupted
		r.refresh()
	}
	var failures command.Failures
	for _, c := range all {
		if c.err == nil {
			c.err = finish(c)
		}
		if c.err != nil {
			failures.Add("%w", c.err)
		}
	}
	return failures.Error()
}

// check returns the partitions of a topic that can be compacted.
func (r *compactionRun) check(topic config.Entity) ([]int32, error) {
	detail, err := r.cluster.Topic(r.cmd.Context(), topic.Name)
	if err != nil {
		return nil, err
	}
	configs, err := config.Entries(r.cmd.Context(), r.cluster, topic, false)
	if err != nil {
		return nil, err
	}
	for _, e := range configs {
		if policy := command.OrNull(e.Value); e.Name == "cleanup.policy" && !slices.Contains(strings.Split(strings.ReplaceAll(policy, " ", ""), ","), "compact") {
			return nil, fmt.Errorf("topic %s has cleanup.policy=%s, and only those with compact are compacted: millrace config set topic %[1]s cleanup.policy=compact", topic.Name, policy)
		}
	}
	return detail.Partitions.Numbers(), nil
}

func (r *compactionRun) request(topic config.Entity) error {
	request := map[string]string{compactionRequested: strconv.FormatInt(r.requestedAt, 10)}
	err := config.AlterConfigs(r.cmd.Context(), r.cluster, topic, request, nil, command.DryRun(r.cmd))
	if errors.Is(err, kerr.InvalidConfig) {
		return fmt.Errorf("topic %s: its brokers compact when they like: they don't know %s, as Millrace nodes do: %w", topic.Name, compactionRequested, err)
	}
	return err
}

// withdrawAll deletes the requests that were made.
func (r *compactionRun) withdrawAll(all []compaction) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.cmd.Context()), 10*time.Second)
	defer cancel()
	errs := make([]error, len(all))
	parallel.Do(len(all), parallel.Requests, func(i int) {
		if all[i].err == nil {
			errs[i] = r.withdraw(ctx, all[i].Entity)
		}
	})
	for i, err := range errs {
		if err != nil {
			r.cmd.PrintErrf("The config %s of topic %s stays, and can be deleted: %v\n", compactionRequested, all[i].Name, err)
		}
	}
}

func (r *compactionRun) withdraw(ctx context.Context, topic config.Entity) error {
	ours := func(e kmsg.DescribeConfigsResponseResourceConfig) bool {
		return e.Name == compactionRequested && command.OrNull(e.Value) == strconv.FormatInt(r.requestedAt, 10)
	}
	if now, err := config.Entries(ctx, r.cluster, topic, false); err == nil && !slices.ContainsFunc(now, ours) {
		return nil // another command has asked since
	}
	return config.AlterConfigs(ctx, r.cluster, topic, nil, []string{compactionRequested}, false)
}

// refresh asks for the replicas of all topics. It keeps those of the brokers that answer.
func (r *compactionRun) refresh() {
	if len(r.partitions) > 0 {
		r.dirs, _ = moves.Logs(r.cmd.Context(), r.cluster.Client, r.partitions)
	}
}

func (r *compactionRun) replicasOf(topic string) []moves.Dir {
	dirs := slices.Clone(r.dirs)
	for i, d := range dirs {
		dirs[i].Replicas = slices.DeleteFunc(slices.Clone(d.Replicas), func(replica moves.Replica) bool { return replica.Topic != topic })
	}
	return dirs
}

// await waits until a topic is compacted, and prints the result.
func (r *compactionRun) await(c compaction) error {
	ctx, out, name := r.cmd.Context(), r.cmd.OutOrStdout(), c.Name
	bar := command.NewProgress(r.cmd.ErrOrStderr())
	defer bar.End()
	for silent := 0; ; r.refresh() {
		replicas := r.replicasOf(name)
		reported := len(moves.Largest(replicas))
		if silent++; reported == len(c.partitions) {
			silent = 0
		}
		if silent == 25 { // five seconds
			return fmt.Errorf("topic %s: the brokers report %d of its %d partitions; `millrace topic describe %s` shows which have no leader", name, reported, len(c.partitions), name)
		}
		done, failed, percent := compacted(replicas, r.requestedAt)
		if done == len(c.partitions) {
			bar.End()
			after := total(replicas)
			fmt.Fprintf(out, "Compacted topic %s: from %s to %s.\n", name, command.Size(c.before), command.Size(after.Size))
			if after.Uncompacted > 0 {
				fmt.Fprintf(out, "%s are not compacted: they are younger than min.compaction.lag.ms, lie behind an open transaction, or were written since.\n", command.Size(after.Uncompacted))
			}
			return nil
		}
		if len(failed) > 0 {
			return fmt.Errorf("topic %s: partitions %s cannot be compacted: %s", name, strings.Join(failed, ", "), whyUncompactable(replicas))
		}
		bar.Line(fmt.Sprintf("%s: %d of %d partitions are compacted%s", name, done, len(c.partitions), percent))
		if retry.Sleep(ctx, 200*time.Millisecond) != nil {
			return ctx.Err()
		}
	}
}

// whyUncompactable returns the likely cause of a failed compaction. The brokers report only that it has failed.
func whyUncompactable(dirs []moves.Dir) string {
	for _, d := range dirs {
		failed := slices.ContainsFunc(d.Replicas, func(r moves.Replica) bool { return r.Uncompactable })
		if failed && d.Total > 0 && d.Free >= 0 && health.FreeSpaceSeverity(d.Free, d.Total) == finding.Error {
			return fmt.Sprintf("the disk of %s on broker %d is full; free some space, and repeat the command", d.Path, d.Broker)
		}
	}
	return "the logs of their brokers say why, such as a lack of disk space, or log.cleaner.enable or log.cleaner.threads has turned it off"
}

// compacted counts the partitions all of whose replicas have satisfied a request, names those that cannot, and says how far the
// others are.
func compacted(dirs []moves.Dir, requestedAt int64) (done int, failed []string, percent string) {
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
			all = all && r.CompactedFor >= requestedAt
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
