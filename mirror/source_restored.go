package mirror

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/copyrules"
	"github.com/millrace-io/millrace/internal/linkproto"
	"github.com/millrace-io/millrace/kafka"
)

// A restored topic has a new id, like a recreated one, but its records keep their offsets. Read from its start, they would be in the
// target twice. The new id shows which topic was restored, and the leader epochs show where the restored records end, because a restore
// ends with a promotion. So a copier continues at that offset, or at its own position if that is lower.

// restoreCheckInterval is how often a copier checks whether a restore has finished.
const restoreCheckInterval = time.Second

// restoredStarts returns where the copier continues in the partitions of the suspects that were restored. It pauses the topics for which
// that is not known yet, and moves them from the suspects to k.restoring.
func (k *copier) restoredStarts(ctx context.Context, found kadm.TopicDetails) map[connect.TopicPartition]int64 {
	restored := kadm.TopicDetails{}
	for tp, p := range k.parts {
		now := found[tp.Topic]
		if k.suspects[tp.Topic] && now.Err == nil && isRestoreOf(idText(now.ID), p.id) {
			restored[tp.Topic] = now
		}
	}
	ends, unfinished := k.flow.source.restoredEnds(ctx, restored)
	for topic := range k.suspects {
		switch {
		case unfinished[topic]:
			if !k.restoring[topic] {
				k.t.Log.Warn("a topic is being restored from a backup in the source cluster; its mirroring is paused until the restore "+
					"has finished", "topic", topic)
				k.consumer.Client().PauseFetchTopics(topic)
			}
			k.restoring[topic] = true
			k.restoreCheckDue = time.Now().Add(restoreCheckInterval)
			delete(k.suspects, topic)
		case k.restoring[topic]:
			k.consumer.Client().ResumeFetchTopics(topic)
			delete(k.restoring, topic)
		}
	}
	if keyRestored.Get(k.flow.config) {
		return nil
	}
	starts := map[connect.TopicPartition]int64{}
	for tp, end := range ends {
		p := k.parts[tp]
		if p == nil || unfinished[tp.Topic] || !isRestoreOf(idText(found[tp.Topic].ID), p.id) {
			continue
		}
		next := max(p.next.Load(), 0)
		starts[tp] = min(next, end)
		k.logResumed(p, "a topic was restored", starts[tp], next)
	}
	return starts
}

// logResumed reports that a copier continues at an offset, after it had copied the records before next.
func (k *copier) logResumed(p *copied, cause string, offset, next int64) {
	k.t.Log.Warn(cause+" in the source cluster; mirroring resumes without copying the records that the target already has",
		"topic", p.at.Topic, "partition", p.at.Partition,
		"continuesAt", offset, "offsetsOnlyInTarget", next-offset)
	if next > offset {
		k.t.Log.Warn("the target keeps records that the source no longer has; if they are unwanted in a compacted topic, "+
			"write the keys that `millrace mirror verify` names again", "topic", p.at.Topic, "partition", p.at.Partition)
	}
}

// restoredEnds returns where the restored records of partitions end, and the topics for which that is not known yet. A partition that
// was added after the restore has no entry.
func (e *endpoint) restoredEnds(ctx context.Context, topics kadm.TopicDetails) (ends map[connect.TopicPartition]int64, unfinished map[string]bool) {
	if len(topics) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second) // each acknowledgement ends a connector's context
	defer cancel()
	ends, unfinished = map[connect.TopicPartition]int64{}, map[string]bool{}
	configs, _ := describeConfigs(ctx, e.client, topics.Names()) // first, so that the epochs are those after the promotion
	u, err := e.list(ctx)
	var request kadm.OffsetForLeaderEpochRequest
	for name, t := range topics {
		switch {
		case err != nil, u.topics[name].ID != t.ID, configs[name].restoring(), configs[name] == nil && !wasPromoted(u.topics[name]):
			unfinished[name] = true
		default:
			addPromotions(&request, u.topics[name])
		}
	}
	if len(request) == 0 {
		return ends, unfinished
	}
	answers, _ := e.admin.OffsetForLeaderEpoch(ctx, request) // a partition without an answer holds up only its topic
	for name, partitions := range request {
		for _, n := range slices.Sorted(maps.Keys(partitions)) {
			answer, answered := answers[name][n]
			if !answered || answer.Err != nil {
				unfinished[name] = true
			}
			ends[connect.TopicPartition{Topic: name, Partition: n}] = max(answer.EndOffset, 0)
		}
	}
	return ends, unfinished
}

// restoring reports whether a restore is writing a topic, or a promotion, such as the one that ends a restore, is under way.
func (c topicConfigs) restoring() bool {
	return strings.HasPrefix(c.text(kafka.TopicLink), copyrules.RestoreLinkPrefix) || c.text(kafka.TopicLinkOpening) != ""
}

// wasPromoted reports whether a topic was a link's copy, as each restored topic was.
func wasPromoted(t kadm.TopicDetail) bool {
	return t.Partitions[0].LeaderEpoch >= linkproto.PromotedEpoch
}

// addPromotions asks at which offsets the partitions of a topic were last promoted. A promotion raises the leader epoch into the next
// multiple of PromotedEpoch, so it is where the epochs below that multiple end.
func addPromotions(request *kadm.OffsetForLeaderEpochRequest, t kadm.TopicDetail) {
	for n, p := range t.Partitions {
		if p.LeaderEpoch >= linkproto.PromotedEpoch {
			request.Add(t.Topic, n, p.LeaderEpoch-p.LeaderEpoch%linkproto.PromotedEpoch-1)
		}
	}
}
