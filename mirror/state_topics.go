package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// promptCompaction bounds the uncompacted part of the topics that the mirror rewrites all the time, which each command reads in full.
// With the brokers' defaults, compaction would begin after 1 GiB or seven days.
var promptCompaction = map[string]string{"segment.bytes": "16777216", "segment.ms": "3600000", "min.cleanable.dirty.ratio": "0.1"}

// createStateTopic creates an index, a ledger or the topic of the states. Hosted clusters may allow only larger segments.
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

// tuneSeconds is how often tuneStateTopics runs.
const tuneSeconds = 24 * 3600

// tuneStateTopics gives promptCompaction to the topics that an earlier release has created. A value that a topic overrides stays.
func (s *session) tuneStateTopics(ctx context.Context) (err error) {
	topics := []string{s.indexTopic(), groupsLedger}
	if s.provenance {
		topics = append(topics, stateTopic)
	}
	described, unread := describeConfigs(ctx, s.target.client, topics)
	if !refusal(unread) {
		err = unread
	}
	for topic, configs := range described {
		var changes []reconcile.Difference
		for _, key := range slices.Sorted(maps.Keys(promptCompaction)) {
			if c, known := configs[key]; known && c.Source != kmsg.ConfigSourceDynamicTopicConfig {
				changes = append(changes, reconcile.Difference{Key: key, Source: reconcile.Value{Set: true, Text: promptCompaction[key]}})
			}
		}
		if len(changes) > 0 {
			err = errors.Join(err, s.alterConfigs(ctx, topic, changes))
		}
	}
	return err
}
