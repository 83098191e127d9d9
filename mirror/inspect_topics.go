package mirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// This file checks before a failover that the target has every topic and partition of the source. It also reports each topic that the flow
// leaves out, with the reason, and the topics that only one cluster has deleted. A finding is a note, a warning, or a blocker, which
// refuses the failover.

// partitions reports the topics and partitions that the target lacks, and the reason for each topic that the flow excludes.
func (c *comparison) partitions(ctx context.Context) error {
	target, err := c.target.list(ctx)
	if err != nil {
		return err
	}
	standby, err := c.standbyTopics(ctx, c.openSyncState(settingsSyncTopic, readOnly, keySyncsReplicas))
	if err != nil {
		return err
	}
	for _, t := range c.sourceMetadata.topics.Sorted() {
		remote, want := c.remote(t.Topic), amount.Of(int64(len(t.Partitions)), "partition")
		switch has := len(target.topics[remote].Partitions); {
		case has < len(t.Partitions) && standby[remote]:
			c.add(warning, "%s has %d of %s in %s; a standby adds none to the primary, because that moves keys", remote, has, want, c.Target)
		case has < len(t.Partitions):
			c.add(transientBlocker, "%s has %d of %s in %s", remote, has, want, c.Target)
		case has > len(t.Partitions) && c.provenance:
			c.add(note, "%s has %s in %s and %d in %s, so a failover moves keys", remote, want, c.Source, has, c.Target)
		}
	}
	if c.provenance {
		if err := c.deletions(ctx, target); err != nil {
			return err
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(c.sourceMetadata.excluded)) {
		level := note
		switch reason := c.sourceMetadata.excluded[topic]; {
		case reason == connectRunsTwice:
			level = warning
		case reason == c.deletedInTargetReason() || reason == restoreWouldDuplicate || c.sourceMetadata.diverged[topic]:
			if !c.partial {
				level = blocker
			}
		}
		c.add(level, "%s is not copied: %s", topic, c.sourceMetadata.excluded[topic])
	}
	if !c.meantForFailover() {
		return nil
	}
	for _, topic := range []string{settingsSyncTopic, groupsSyncTopic} {
		if err := c.mayWrite(ctx, topic, target.topics.Has(topic)); errors.Is(err, kerr.TopicAuthorizationFailed) {
			c.add(warning, "the mirror needs Create, Read and Write on %s in %s to tell an operator's changes from its own", topic, c.Target)
		}
	}
	return nil
}

// mayWrite returns an error unless the mirror may read and write an internal topic of the target, or create it if it does not exist.
func (c *comparison) mayWrite(ctx context.Context, topic string, exists bool) error {
	if exists {
		return errors.Join(access.OnTopic(ctx, c.target.client, topic, kmsg.ACLOperationRead),
			access.OnTopic(ctx, c.target.client, topic, kmsg.ACLOperationWrite))
	}
	if found, err := c.target.describe(ctx, []string{topic}); err != nil || isRefusal(found[topic].Err) {
		return cmp.Or(err, found[topic].Err)
	}
	dry, err := c.target.admin.ValidateCreateTopics(ctx, 1, 1, nil, topic)
	return cmp.Or(err, dry[topic].Err)
}

// deletions reports the topics that one region of a provenance flow has deleted or recreated, while the other still has the old records.
func (c *comparison) deletions(ctx context.Context, target *clusterMetadata) error {
	targetStates, err1 := c.target.states(ctx)
	sourceStates, err2 := c.sourceStates(ctx)
	for _, topic := range c.sourceMetadata.topics.Names() {
		from, to := c.sourceMetadata.originOf(topic), target.originOf(topic)
		const text = "%s was deleted and created again in %s, and %s still has its old records; delete it there too"
		if sourceStates.history(topic, from.TopicID).outdated[to] {
			c.add(staleRecordsSeverity(topic), text, topic, c.Source, c.Target)
		}
		if targetStates.history(topic, to.TopicID).outdated[from] {
			c.add(blocker, text+", or see %s", topic, c.Target, c.Source, keyRefillTopics.Info().Name)
		}
	}
	source, err3 := c.source.list(ctx)
	if err := errors.Join(err1, err2, err3); err != nil || c.partial {
		return err
	}
	for _, topic := range target.topics.Names() {
		if old := sourceStates[connect.TopicPartition{Topic: topic}]; old != nil && !source.topics.Has(topic) && c.Flow.selectsTopic(topic, false) {
			c.add(staleRecordsSeverity(topic), "%s was deleted in %s, and %s still has it", topic, c.Source, c.Target)
		}
	}
	return nil
}

// staleRecordsSeverity returns how much it matters that the target still has the records of a deleted topic. For an internal topic of a
// streams application it blocks a failover, because the application would restore the state from before its reset.
func staleRecordsSeverity(topic string) severity {
	if copyrules.RoleOf(topic).OfStreams() {
		return blocker
	}
	return note
}
