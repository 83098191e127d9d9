package iceberg

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/connect"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/transport"
	sink "github.com/millrace-io/millrace/internal/connectors/iceberg"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// status is what iceberg status prints.
type status struct {
	Connector string   `json:"connector"`
	State     string   `json:"state"`
	Tables    []string `json:"tables"`
	// Behind counts the offsets that the tables lack, and Oldest is the timestamp of the oldest such record.
	Behind   *int64     `json:"behind"`
	Oldest   *time.Time `json:"oldest"`
	Progress []string   `json:"progress"`
	Findings []string   `json:"findings"`
}

// timestampsTimeout bounds the search for the oldest record.
const timestampsTimeout = 10 * time.Second

func statusCommand() *cobra.Command {
	var to command.Connection
	var worker connect.Setup
	var out command.OutputFlag
	cmd := &cobra.Command{
		Use: "status NAME", Short: "Show how far a table is behind its topic",
		Long: `Status shows how many offsets the table lacks, and the age of the oldest such record. A table is normally behind by up to one
interval of commits. NAME is a connector, or a topic whose connector has the default name.`,
		Example: "  millrace iceberg status orders",
		Args:    command.Arguments(1, 1, "the name of a topic or of a connector"),
		ValidArgsFunction: command.CompleteFrom(1, func(cmd *cobra.Command) []string {
			names, _ := worker.NamesOf(cmd, isSink)
			return names
		}),
		RunE: func(cmd *cobra.Command, args []string) error {
			props, err := find(cmd, worker, args[0])
			if err != nil {
				return err
			}
			r, err := worker.Report(cmd, props["name"])
			if err != nil {
				return err
			} else if r == nil {
				return fmt.Errorf("the connector %s runs on a worker of Apache Kafka; `millrace connect status` shows it", props["name"])
			}
			s := status{Connector: props["name"], State: cmp.Or(r.State, "starting"), Tables: command.List(config.ParseList(props[sink.Tables.Info().Name])),
				Progress: command.List(slices.Compact(r.Progress)), Findings: command.List(r.Findings)} // each task names the tables
			if err := s.measure(cmd, &to, props); err != nil { // the worker's response is what explains an outage
				command.Unchecked(cmd, "the offsets of the topics: "+strings.Join(strings.Fields(err.Error()), " "))
			}
			return out.Print(cmd, s, s.text(time.Now()))
		},
	}
	to.Flags(cmd)
	worker.Flags(cmd)
	out.Flag(cmd, "text")
	return cmd
}

func isSink(props map[string]string) bool {
	return strings.HasSuffix(strings.TrimSuffix(props["connector.class"], "Connector"), "IcebergSink")
}

// find returns the settings of the sink with a name, or for a topic.
func find(cmd *cobra.Command, worker connect.Setup, name string) (map[string]string, error) {
	for _, name := range []string{name, connectorOf(name)} {
		if props, err := worker.Stored(cmd, name); err != nil || isSink(props) {
			return props, err
		}
	}
	return nil, fmt.Errorf("there is no Iceberg sink %s or %s; `millrace connect list` shows the connectors", name, connectorOf(name))
}

// measure goes by the sink's consumer group, which follows the tables' offsets after each commit.
func (s *status) measure(cmd *cobra.Command, to *command.Connection, props map[string]string) error {
	cl, err := to.Open(cmd, nil)
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, group := cmd.Context(), &groups.Group{Name: cmp.Or(props["consumer.override.group.id"], "connect-"+s.Connector), Type: groups.Classic}
	if err := cl.FetchOffsets(ctx, group); err != nil {
		return err
	}
	topics := config.ParseList(props["topics"])
	if len(topics) == 0 { // topics.regex
		groups.Describe(ctx, cl.Client, group)
		topics = group.Reads()
	}
	var partitions []kafka.TopicPartition
	for _, name := range topics {
		topic, err := cl.Topic(ctx, name)
		if err != nil {
			return err
		}
		partitions = append(partitions, offsets.Partitions(name, topic.Partitions.Numbers()...)...)
	}
	spans, err := cl.Leaders(false).Spans(ctx, partitions)
	if err != nil {
		return err
	}
	from := map[kafka.TopicPartition]int64{}
	for tp, span := range spans {
		if at := group.Offsets[tp].At; at != nil && *at <= span.End {
			span.Start = max(span.Start, *at)
		}
		if span.Start < span.End {
			from[tp] = span.Start
		}
	}
	stamps, err := timestampsAt(ctx, cl, from)
	s.Behind = new(int64)
	for tp, offset := range from {
		stamp := stamps[tp]
		if stamp.None { // only the markers of transactions follow
			continue
		}
		if *s.Behind += spans[tp].End - offset; !stamp.IsZero() && (s.Oldest == nil || stamp.Before(*s.Oldest)) {
			s.Oldest = &stamp.Time
		}
	}
	return err
}

func timestampsAt(ctx context.Context, cl *command.Cluster, from map[kafka.TopicPartition]int64) (map[kafka.TopicPartition]groups.Stamp, error) {
	if len(from) == 0 {
		return nil, nil
	}
	consumer, err := transport.NewClient(slices.Concat(cl.Client.Opts(), groups.TimestampReader())...)
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(ctx, timestampsTimeout)
	defer cancel()
	return groups.TimestampsAt(ctx, consumer, from), nil
}

func (s status) text(now time.Time) string {
	lines := []string{"Connector  " + s.Connector, "State      " + s.State}
	if s.Behind != nil {
		behind := "Behind     " + amount.Of(*s.Behind, "offset")
		if s.Oldest != nil {
			behind += "; the oldest record is from " + command.Ago(*s.Oldest, now)
		}
		lines = append(lines, behind)
	}
	return strings.Join(slices.Concat(lines, s.Progress, s.Findings), "\n") + "\n"
}
