package mirror

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
)

// This file keeps a source task from copying records twice after a source topic was restored from a backup. A restored topic has a new id,
// like a recreated one, but its records keep their offsets. The new id shows which topic was restored, and a new leader epoch begins where
// the restored records end. The task continues at that offset, or at its own position if that is lower.
//
// If the restore has undone copied records of a compacted topic, the target has values that the source lacks. Copying the topic again would
// overwrite what may be their only copies, and continuing would mix both states for good. So that topic is paused until an operator
// decides.

// restoreCheckInterval is how often a source task checks whether a restore has finished.
const restoreCheckInterval = time.Second

// pauseReason is why a source task does not read a restored topic. Its text is logged.
type pauseReason string

const (
	restoreUnfinished pauseReason = "a topic is being restored from a backup in the source cluster; its mirroring is paused until the " +
		"restore has finished"
	valuesUndone pauseReason = "a restore in the source cluster has undone records of a compacted topic; its mirroring is paused, " +
		"because " + undoneRemedy
)

const undoneRemedy = "the copy keeps their values. To keep them, fail over to the target. To overwrite them, restart the mirror once " +
	"with copy.restored.records.enabled=true, and then delete the keys that `millrace mirror verify` names"

// restoredStarts returns the offset at which the task continues in each partition of a restored topic. It checks the topics in
// t.maybeRecreated, and moves those in which it cannot continue yet to t.paused.
func (t *sourceTask) restoredStarts(ctx context.Context, found kadm.TopicDetails) map[connect.TopicPartition]int64 {
	restored, before := kadm.TopicDetails{}, map[connect.TopicPartition]positionBeforeRestore{}
	for tp, partition := range t.partitions {
		now := found[tp.Topic]
		if t.maybeRecreated[tp.Topic] && now.Err == nil && isRestoreOf(offsetmap.IDText(now.ID), partition.sourceTopicID) {
			restored[tp.Topic] = now
			before[tp] = positionBeforeRestore{partition.sourceTopicID, max(partition.next.Load(), 0)}
		}
	}
	r := t.flow.source.restores(ctx, restored)
	pauses := map[string]pauseReason{}
	for tp := range t.flow.undonePartitions(ctx, r, before) {
		pauses[tp.Topic] = valuesUndone
	}
	for topic := range r.unfinished {
		pauses[topic] = restoreUnfinished
	}
	t.pauseRestored(pauses)
	if keyCopyRestored.Get(t.flow.config) {
		return nil
	}
	starts := map[connect.TopicPartition]int64{}
	for tp, was := range before {
		if end, known := r.ends[tp]; known && pauses[tp.Topic] == "" {
			starts[tp] = min(was.next, end)
			t.logResumed(t.partitions[tp], "a topic was restored", starts[tp], was.next)
		}
	}
	return starts
}

// pauseRestored pauses the topics in maybeRecreated that have an entry in reasons, and resumes the others.
func (t *sourceTask) pauseRestored(reasons map[string]pauseReason) {
	for topic := range t.maybeRecreated {
		switch reason := reasons[topic]; {
		case reason != "":
			if t.paused[topic] != reason {
				// Verdict: stops: The copy is withheld or paused, and the status says so.
				t.taskContext.Log.Warn(string(reason), "topic", topic)
				t.consumer.Client().PauseFetchTopics(topic)
			}
			t.paused[topic] = reason
			delete(t.maybeRecreated, topic)
		case t.paused[topic] != "":
			t.consumer.Client().ResumeFetchTopics(topic)
			delete(t.paused, topic)
		}
	}
	if len(reasons) == 0 {
		return
	}
	interval := pollInterval // an operator may take long, and the other topics wait during each check
	if slices.Contains(slices.Collect(maps.Values(t.paused)), restoreUnfinished) {
		interval = restoreCheckInterval
	}
	t.restoreCheckDue = time.Now().Add(interval)
}

// undonePartitions returns the partitions of compacted topics in which a restore has undone records that were already copied. Each has the
// source offset after the last such record.
func (s *session) undonePartitions(ctx context.Context, r restores,
	positions map[connect.TopicPartition]positionBeforeRestore) map[connect.TopicPartition]int64 {
	if len(r.compacted) == 0 || keyCopyRestored.Get(s.config) {
		return nil
	}
	// The worker cancels the context of Poll whenever the target acknowledges records, which must not end this request.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	index, _ := s.readIndex(ctx) // the index may be ahead of the positions; without it they decide alone
	undone := map[connect.TopicPartition]int64{}
	for tp, was := range positions {
		if copied, of := index.CopiedEnd(tp); of == offsetmap.TopicIDHash(was.id) {
			was.next = max(was.next, copied)
		}
		if end, known := r.ends[tp]; known && was.next > end && r.compacted[tp.Topic] && !s.policy.isHeartbeats(tp.Topic) {
			undone[tp] = was.next
		}
	}
	return undone
}

// logResumed logs that the task continues a partition at offset, although it had already copied the records before next.
func (t *sourceTask) logResumed(partition *sourcePartition, cause string, offset, next int64) {
	// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
	t.taskContext.Log.Warn(cause+" in the source cluster; mirroring resumes without copying the records that the target already has",
		"topic", partition.at.Topic, "partition", partition.at.Partition,
		"continuesAt", offset, "offsetsOnlyInTarget", next-offset)
	if next > offset {
		// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
		t.taskContext.Log.Warn("the target keeps records that the source no longer has; if they are unwanted in a compacted topic, "+
			"write the keys that `millrace mirror verify` names again", "topic", partition.at.Topic, "partition", partition.at.Partition)
	}
}

// restores describes topics that are restored from backups. Each topic is either in unfinished, or has its partitions in ends.
type restores struct {
	unfinished map[string]bool                  // includes the topics for which the source has not responded
	ends       map[connect.TopicPartition]int64 // where the restored records end; a partition that was added later has no entry
	compacted  map[string]bool
}

// restores checks whether the restores of the topics have finished, and finds where their restored records end.
func (c *clusterClients) restores(ctx context.Context, topics kadm.TopicDetails) (r restores) {
	if len(topics) == 0 {
		return r
	}
	// The worker cancels the context of Poll whenever the target acknowledges records, which must not end these requests.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	r = restores{unfinished: map[string]bool{}, ends: map[connect.TopicPartition]int64{}, compacted: map[string]bool{}}
	configs, undescribed := describeConfigs(ctx, c.client, topics.Names()) // first, so that a finished restore shows its leader epoch below
	metadata, err := c.list(ctx)
	var request kadm.OffsetForLeaderEpochRequest
	for name, t := range topics {
		switch {
		case err != nil, metadata.topics[name].ID != t.ID, configs[name].restoring():
			r.unfinished[name] = true
		case configs[name] == nil && !(isRefusal(undescribed) && wasLinkReplica(metadata.topics[name])):
			r.unfinished[name] = true
		default:
			addPromotions(&request, metadata.topics[name])
		}
	}
	if len(request) == 0 {
		return r
	}
	epochEnds, _ := c.admin.OffsetForLeaderEpoch(ctx, request) // a partition without a response delays only its topic
	for name, partitions := range request {
		for n := range partitions {
			if answer, answered := epochEnds[name][n]; !answered || answer.Err != nil {
				r.unfinished[name] = true
			}
		}
		if r.unfinished[name] {
			continue
		}
		for n := range partitions {
			r.ends[connect.TopicPartition{Topic: name, Partition: n}] = max(epochEnds[name][n].EndOffset, 0)
		}
		if configs[name].compacted() {
			r.compacted[name] = true
		}
	}
	return r
}
