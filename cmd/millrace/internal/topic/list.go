package topic

import (
	"context"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/admin/usage"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
)

func listCommand() *cobra.Command {
	var (
		c        command.Connection
		out      command.OutputFlag
		internal bool
		lastUse  bool
	)
	cmd := &cobra.Command{
		Use:     "list [REGEXP]",
		Aliases: []string{"ls"},
		Short:   "List topics",
		Long:    "List prints the topics, without the brokers' internal ones.",
		Example: `  millrace topic list
  millrace topic list '^orders-'
  millrace topic list --last-use`,
		Args:              command.Arguments(0, 1, "at most one regular expression"),
		ValidArgsFunction: command.CompleteTopics(&c, 1),
	}
	c.Flags(cmd)
	out.Flag(cmd, "table")
	cmd.Flags().BoolVarP(&internal, "internal", "i", false, "also list the brokers' internal topics")
	cmd.Flags().BoolVar(&lastUse, "last-use", false, "show the last write, read and poll of each topic, and sort by the last write or read")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		matches, err := command.NameFilter(args)
		if err != nil {
			return err
		}
		cl, err := c.Open(cmd, nil)
		if err != nil {
			return err
		}
		defer cl.Close()
		all, err := cl.Admin.ListTopicsWithInternal(cmd.Context())
		if err != nil {
			return kafkaerr.Explain(err)
		}
		sizes, tiered := topicSizes(cmd.Context(), cl)
		copies, _ := links.Of(cmd.Context(), cl.Client, all.Names()) // optional: it needs a separate permission
		var topics []kadm.TopicDetail
		for _, d := range all.Sorted() {
			found, err := matches(d.Topic)
			if err != nil {
				return err
			}
			if !found || !internal && (d.IsInternal || kafka.IsInternalTopic(d.Topic)) {
				continue
			}
			topics = append(topics, d)
		}
		var used map[string]*usage.Topic
		if lastUse {
			if used, err = usage.Topics(cmd.Context(), cl.Client, topics...); err != nil {
				return err
			}
		}
		lines := make([]topicLine, len(topics))
		for i, d := range topics {
			lines[i] = topicLine{d.Topic, kafka.UUID(d.ID).String(), len(d.Partitions), d.Partitions.NumReplicas(), sizes[d.Topic], tiered[d.Topic],
				d.IsInternal, copies[d.Topic], used[d.Topic]}
		}
		none := "There are no topics yet; " + c.Suggest("topic", "create", "NAME") + " creates one."
		if len(args) > 0 {
			none = "No topic matches " + args[0] + "."
		}
		if lastUse {
			return printLastUse(cmd, out, lines, none)
		}
		return printTopics(cmd, out, lines, len(copies) > 0, none)
	}
	return cmd
}

func printTopics(cmd *cobra.Command, out command.OutputFlag, lines []topicLine, hasCopies bool, none string) error {
	list := out.Listing(cmd, "TOPIC", ">PARTITIONS", ">REPLICAS", ">SIZE", ">TIERED", "ID", "COPY OF")
	hasTiered := false
	for _, line := range lines {
		list.Add(line, line.Topic, line.Partitions, line.ReplicationFactor, command.SizeOrDash(line.Size), command.Size(line.Tiered),
			line.ID, line.Link)
		hasTiered = hasTiered || line.Tiered > 0
	}
	if !hasTiered {
		list.Drop("TIERED")
	}
	if !hasCopies {
		list.Drop("COPY OF")
	}
	if !list.Fits(cmd.OutOrStdout()) { // `topic describe` has the id
		list.Drop("ID")
	}
	return list.End(none)
}

// topicLine is a line of `topic list --output json`.
type topicLine struct {
	Topic             string `json:"topic"`
	ID                string `json:"id"`
	Partitions        int    `json:"partitions"`
	ReplicationFactor int    `json:"replicationFactor"`
	Size              *int64 `json:"size"`             // of the largest replica of each partition, in bytes; null if no broker reported it
	Tiered            int64  `json:"tiered,omitempty"` // bytes in object storage
	Internal          bool   `json:"internal"`
	Link              string `json:"link,omitempty"` // that copies the topic from another cluster

	Usage *usage.Topic `json:"usage,omitempty"` // with --last-use
}

// topicSizes returns the bytes of each topic, of the largest replica of each partition, as far as the brokers report them,
// and those in object storage.
func topicSizes(ctx context.Context, c *command.Cluster) (sizes map[string]*int64, tiered map[string]int64) {
	all, err := moves.Sizes(ctx, c.Client, nil)
	if err != nil {
		return nil, nil // optional: it needs a separate permission
	}
	sizes, tiered = make(map[string]*int64), make(map[string]int64)
	for tp, r := range all {
		if sizes[tp.Topic] == nil {
			sizes[tp.Topic] = new(int64)
		}
		*sizes[tp.Topic] += r.Size
		tiered[tp.Topic] += r.Tiered
	}
	return sizes, tiered
}
