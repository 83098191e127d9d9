package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
)

// The mirror stores its state in compacted internal topics. This file creates them with settings that keep them small. It also watches
// them, so that a flow restarts if one is deleted or truncated.

// promptCompaction has the configuration of the internal topics that the mirror rewrites all the time. It limits their uncompacted part,
// because each command reads them in full. With the brokers' defaults, compaction would begin after 1 GiB or seven days.
var promptCompaction = map[string]string{"segment.bytes": "16777216", "segment.ms": "3600000", "min.cleanable.dirty.ratio": "0.1"}

// createStateTopic creates a compacted topic for the mirror's state. Hosted clusters may refuse small segments, so it falls back to larger
// ones, and then to the defaults.
func createStateTopic(ctx context.Context, admin *kadm.Client, topic string, replicas int16) (made kadm.CreateTopicResponse, err error) {
	for _, wanted := range []map[string]string{promptCompaction, {"segment.bytes": "52428800"}, nil} {
		configs := map[string]*string{"cleanup.policy": new("compact")}
		for key, value := range wanted {
			configs[key] = &value
		}
		made, err = admin.CreateTopic(ctx, 1, replicas, configs, topic)
		if !errors.Is(err, kerr.PolicyViolation) && !errors.Is(err, kerr.InvalidConfig) {
			break
		}
	}
	return made, err
}

// ensureCompacted creates one of MirrorMaker's internal topics unless it exists.
func ensureCompacted(ctx context.Context, admin *kadm.Client, topic string, replicas *connect.Key[int16], c connect.Config) error {
	compact := "compact"
	_, err := admin.CreateTopic(ctx, 1, replicas.Get(c), map[string]*string{"cleanup.policy": &compact}, topic)
	return creationError(err, topic, replicas, c)
}

// creationError adds the setting for the replication factor to the error of a topic's creation. It returns nil if the topic already exists.
func creationError(err error, topic string, replicas *connect.Key[int16], c connect.Config) error {
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("creating the topic %s, with %s=%d: %w", topic, replicas.Info().Name, replicas.Get(c), err)
	}
	return nil
}

// watchInternalTopics returns a context that ends when one of the mirror's internal topics is deleted, recreated or truncated, so that the
// caller restarts and creates them again. It watches the topics in ids, and those in later, which need not exist yet. stop ends the watch.
func (c *clusterClients) watchInternalTopics(ctx context.Context, log *slog.Logger, ids live.IDs, later ...string) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		defer cancel()
		if err := ids.AwaitChange(ctx, c.client, later...); err != nil {
			// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
			log.Warn("an internal topic of the mirror was deleted or recreated; the flows that use the topic restart, and create it "+
				"if it is missing", "cluster", c.alias, "error", err)
		}
	})
	watching.Go(func() {
		defer cancel()
		if topic := c.awaitTruncation(ctx, slices.AppendSeq(slices.Clone(later), maps.Keys(ids))); topic != "" {
			// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
			log.Warn("an internal topic of the mirror was truncated, as after an unclean leader election; the flows that use the "+
				"topic restart from the state that remains in it",
				"cluster", c.alias, "topic", topic)
		}
	})
	return ctx, func() { cancel(); watching.Wait() }
}

// awaitTruncation returns a topic whose end offset has moved back, as when a cluster is restored from a disk snapshot. The positions in
// memory are then ahead of the copies. It returns "" when ctx ends.
func (c *clusterClients) awaitTruncation(ctx context.Context, topics []string) (truncated string) {
	highest := map[connect.TopicPartition]int64{}
	for truncated == "" && retry.Sleep(ctx, 2*time.Second) == nil {
		ends, _ := c.admin.ListEndOffsets(ctx, topics...) // the flows report what is wrong with the cluster
		ends.Each(func(end kadm.ListedOffset) {
			tp := connect.TopicPartition{Topic: end.Topic, Partition: end.Partition}
			if end.Err == nil && end.Offset >= 0 && end.Offset < highest[tp] {
				truncated = end.Topic
			}
			highest[tp] = max(highest[tp], end.Offset)
		})
	}
	return truncated
}

// record returns the record of the offset index that stores a gap. remote is the gap's topic in the target, and id is its topic id in the
// source. cluster is the source's cluster id in provenance mode, and "" in connector mode, where each flow has its own index.
func (g Gap) record(ctx context.Context, target *kadm.Client, indexTopic, remote, cluster, id string) (*kgo.Record, error) {
	ends, err := target.ListEndOffsets(ctx, remote)
	if err = cmp.Or(err, ends.Error()); err != nil {
		return nil, err
	}
	end, _ := ends.Lookup(remote, g.Partition)
	b := offsetmap.BlockBuilder{Key: offsetmap.GapKey(g.TopicPartition, cluster), Epoch: offsetmap.TopicIDHash(id),
		Runs: []offsetmap.Run{{SourceOffset: g.First, TargetOffset: end.Offset, Len: g.Last + 1 - g.First}}}
	key, value := b.Encode()
	return &kgo.Record{Topic: indexTopic, Key: key, Value: value}, nil
}
