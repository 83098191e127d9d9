package group

import (
	"context"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/client/groups"
	"github.com/millrace-io/millrace/kafka"
)

// timestampsTimeout bounds the wait for records: every partition has one, but its leader may be down.
const timestampsTimeout = 10 * time.Second

// timestampsAt is groups.TimestampsAt with a consumer of the command's properties.
func timestampsAt(cmd *cobra.Command, c *command.Connection, offsets map[kafka.TopicPartition]int64) (map[kafka.TopicPartition]groups.Stamp, error) {
	if len(offsets) == 0 {
		return nil, nil
	}
	cl, err := c.Open(cmd, func(p dial.Properties) ([]kgo.Opt, error) {
		options, err := p.Consumer()
		return append(options, groups.TimestampReader()...), err
	})
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(cmd.Context(), timestampsTimeout)
	defer cancel()
	return groups.TimestampsAt(ctx, cl.Client, offsets), cmd.Context().Err()
}
