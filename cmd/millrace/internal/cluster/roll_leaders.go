package cluster

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/kafka"
)

// returnLeaders gives a restarted broker the partitions whose preferred leader it is. The controller would do that only at its next
// check, up to five minutes later. It does nothing where auto.leader.rebalance.enable is false.
func (r *roller) returnLeaders(ctx context.Context, broker int32) error {
	ctx, cancel := context.WithTimeout(ctx, DescribeTimeout)
	defer cancel()
	const key = "auto.leader.rebalance.enable"
	entries, err := configs.Query{Kind: configs.Broker, Keys: []string{key}}.Of(ctx, r.Client, strconv.Itoa(int(broker)))
	if err != nil {
		return fmt.Errorf("reading %s: %w", key, err)
	}
	if value := entries.Value(key); value != nil && strings.EqualFold(*value, "false") {
		return nil
	}
	meta, err := allMetadata(ctx, r.Cluster)
	if err != nil {
		return err
	}
	var preferred []kafka.TopicPartition
	for _, t := range meta.Topics {
		for _, p := range t.Partitions {
			if len(p.Replicas) > 0 && p.Replicas[0] == broker && p.Leader != broker {
				preferred = append(preferred, kafka.TopicPartition{Topic: *t.Topic, Partition: p.Partition})
			}
		}
	}
	for some := range slices.Chunk(preferred, 1000) { // the controller limits the records of one request
		if err := moves.ElectPreferred(ctx, r.Client, some); err != nil {
			return err
		}
	}
	return nil
}
