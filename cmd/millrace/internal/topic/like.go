package topic

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

// copyShape fills what a new topic leaves open with the partition count, the replication factor and the own configs of another topic.
func copyShape(ctx context.Context, cl *command.Cluster, from string, shape *topicShape, settings map[string]string) error {
	detail, err := cl.Topic(ctx, from)
	if err != nil {
		return err
	}
	entries, err := configs.Query{Kind: configs.Topic}.Of(ctx, cl.Client, from)
	if err != nil {
		return fmt.Errorf("the configs of topic %s: %w", from, err)
	}
	for _, e := range entries {
		_, given := settings[e.Name]
		if !given && e.Source == kmsg.ConfigSourceDynamicTopicConfig && e.Value != nil && copyrules.Portable(e.Name) {
			settings[e.Name] = *e.Value
		}
	}
	if shape.assignment != "" {
		return nil
	}
	if shape.partitions < 0 {
		shape.partitions = int32(len(detail.Partitions))
	}
	if shape.replicas < 0 {
		shape.replicas = int16(detail.Partitions.NumReplicas())
		for _, p := range detail.Partitions { // a partition has more replicas while it is reassigned
			shape.replicas = min(shape.replicas, int16(len(p.Replicas)))
		}
	}
	return nil
}
