package topic

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/config"
	"github.com/millrace-io/millrace/cmd/millrace/internal/link"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/admin/usage"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

func describeCommand() *cobra.Command {
	var (
		c   command.Connection
		out command.OutputFlag
	)
	cmd := &cobra.Command{
		Use:               "describe TOPIC...",
		Short:             "Show the partitions of topics, their last use and the configs that were set",
		Example:           `  millrace topic describe orders`,
		Args:              command.Arguments(1, -1, "the name of a topic"),
		ValidArgsFunction: command.CompleteTopics(&c, -1),
	}
	c.Flags(cmd)
	out.Flag(cmd, "table")
	cmd.RunE = c.Run(func(cmd *cobra.Command, cl *command.Cluster, names []string) error {
		describe := func(name string) (*topicDescription, error) { return describeTopic(cmd.Context(), cl, name) }
		return command.DescribeEach(cmd, out, names, parallel.Requests, describe, (*topicDescription).print)
	})
	return cmd
}

// topicDescription is a line of `topic describe --output json`.
type topicDescription struct {
	Topic             string                 `json:"topic"`
	ID                string                 `json:"id"`
	ReplicationFactor int                    `json:"replicationFactor"`
	Configs           map[string]*string     `json:"configs"` // that were set for the topic
	Partitions        []partitionDescription `json:"partitions"`
	Copy              *link.CopyDescription  `json:"copy,omitempty"`
	Usage             *usage.Topic           `json:"usage"`
}

type partitionDescription struct {
	Partition   int32   `json:"partition"`
	Leader      *int32  `json:"leader"` // null if the partition has no leader
	Replicas    []int32 `json:"replicas"`
	ISR         []int32 `json:"isr"`
	StartOffset *int64  `json:"startOffset"` // null if the leader did not answer
	EndOffset   *int64  `json:"endOffset"`
	Size        *int64  `json:"size"`        // of the largest replica, in bytes
	Uncompacted *int64  `json:"uncompacted"` // bytes of it; null unless the topic is compacted, and the node reports it

	Tiered int64 `json:"tiered,omitempty"` // bytes in object storage
}

func describeTopic(ctx context.Context, c *command.Cluster, name string) (*topicDescription, error) {
	detail, err := c.Topic(ctx, name)
	if err != nil {
		return nil, err
	}
	d := &topicDescription{Topic: name, ID: kafka.UUID(detail.ID).String(), ReplicationFactor: detail.Partitions.NumReplicas(), Configs: map[string]*string{}}
	partitions, leaders := offsets.Partitions(name, detail.Partitions.Numbers()...), offsets.Leaders{Client: c.Client}
	starts, _ := leaders.List(ctx, partitions, kafka.TimestampEarliest) // a partition without a leader has no offsets
	ends, failed := leaders.List(ctx, partitions, kafka.TimestampLatest)
	for tp, err := range failed {
		if !kerr.IsRetriable(err) {
			return nil, &offsets.Error{TopicPartition: tp, Err: err}
		}
	}
	largest, _ := moves.Sizes(ctx, c.Client, partitions) // optional: it needs a separate permission
	for _, p := range detail.Partitions.Sorted() {
		tp := kafka.TopicPartition{Topic: name, Partition: p.Partition}
		line := partitionDescription{Partition: p.Partition, Replicas: p.Replicas, ISR: p.ISR, Tiered: largest[tp].Tiered}
		if r, known := largest[tp]; known {
			if line.Size = &r.Size; r.Uncompacted >= 0 {
				line.Uncompacted = &r.Uncompacted
			}
		}
		if p.Leader >= 0 {
			line.Leader = &p.Leader
		}
		line.StartOffset, line.EndOffset = starts.Of(tp), ends.Of(tp)
		d.Partitions = append(d.Partitions, line)
	}
	configs, err := config.Entries(ctx, c, config.Entity{Kind: kmsg.ConfigResourceTypeTopic, Name: name}, false)
	if err != nil {
		return nil, err
	}
	for _, e := range configs {
		if e.Source == kmsg.ConfigSourceDynamicTopicConfig {
			d.Configs[e.Name] = e.Value
		}
	}
	used, err := usage.Topics(ctx, c.Client, detail)
	if err != nil {
		return nil, err
	}
	d.Usage = used[name]
	if by := d.Configs[kafka.TopicLink]; by != nil {
		d.Copy = link.DescribeCopy(ctx, c, *by, name)
	}
	return d, nil
}

func (d *topicDescription) print(cmd *cobra.Command) {
	w := cmd.OutOrStdout()
	fmt.Fprintf(w, "%-11s %s\n%-11s %s\n%-11s %d\n%-11s %d\n", "Topic", d.Topic, "Id", d.ID, "Partitions", len(d.Partitions), "Replicas", d.ReplicationFactor)
	if d.Copy != nil {
		fmt.Fprintf(w, "%-11s %s\n", "Copy of", d.Copy)
	}
	for i, key := range command.SortedKeys(d.Configs) {
		head := ""
		if i == 0 {
			head = "Configs"
		}
		fmt.Fprintf(w, "%-11s %s=%s\n", head, key, command.OrNull(d.Configs[key]))
	}
	printUsage(w, d.Usage, time.Now())
	fmt.Fprintln(w)
	t := command.NewTable(">PARTITION", ">LEADER", "REPLICAS", "IN SYNC", ">START", ">END", ">SIZE", ">TIERED", ">UNCOMPACTED")
	for _, p := range d.Partitions {
		leader := "none"
		if p.Leader != nil {
			leader = strconv.Itoa(int(*p.Leader))
		}
		t.Add(p.Partition, leader, command.JoinIDs(p.Replicas), command.JoinIDs(p.ISR),
			command.OrDash(p.StartOffset), command.OrDash(p.EndOffset),
			command.SizeOrDash(p.Size), command.Size(p.Tiered), command.SizeOrDash(p.Uncompacted))
	}
	if !slices.ContainsFunc(d.Partitions, func(p partitionDescription) bool { return p.Uncompacted != nil }) {
		t.Drop("UNCOMPACTED")
	}
	if !slices.ContainsFunc(d.Partitions, func(p partitionDescription) bool { return p.Tiered > 0 }) {
		t.Drop("TIERED")
	}
	t.Print(w)
}
