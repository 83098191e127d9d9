package mirror

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
	"github.com/millrace-io/millrace/mirror/internal/provenance"
)

// This file takes a snapshot of a cluster's topics, and lists the start and end offsets of their partitions. A flow then removes the topics
// that it must not copy from the snapshot, and records the reason for each.

// clusterMetadata is a snapshot of a cluster's topics, with the clients of that cluster.
type clusterMetadata struct {
	*clusterClients
	clusterID    string // the cluster id
	topics       kadm.TopicDetails
	excluded     map[string]string // the reason for each topic that the flow's patterns select, but that is not in topics
	stateTopicID string            // the topic id of stateTopic, where provenance mode stores its progress; "" if that topic is missing

	// These are set only in a failback, which copies records back to the cluster that a cluster link had been replicating.
	failbackStarts map[connect.TopicPartition]offsetmap.FailbackStart // where copying will begin, for partitions that are not started yet
	diverged       map[string]bool                                    // the topics that are excluded because the two logs have diverged
}

// originOf identifies a topic by cluster id and topic id, as provenance headers do.
func (m *clusterMetadata) originOf(topic string) provenance.Source {
	return provenance.Source{Cluster: m.clusterID, TopicID: m.topics[topic].ID.String()}
}

// list returns a cluster's id and all its topics, except Kafka's internal ones.
func (c *clusterClients) list(ctx context.Context) (*clusterMetadata, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	found, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c.client) // bypasses the cache, since the caller may just have created topics
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.alias, err)
	}
	metadata := &clusterMetadata{clusterClients: c, topics: kadm.TopicDetails{}, excluded: map[string]string{}}
	if found.ClusterID != nil {
		metadata.clusterID = *found.ClusterID
	}
	for _, t := range found.Topics {
		if t.Topic == nil || t.ErrorCode != 0 || t.IsInternal {
			continue
		}
		detail := kadm.TopicDetail{Topic: *t.Topic, ID: t.TopicID, Partitions: kadm.PartitionDetails{}}
		for _, p := range t.Partitions {
			detail.Partitions[p.Partition] = kadm.PartitionDetail{Topic: detail.Topic, Partition: p.Partition,
				Leader: p.Leader, LeaderEpoch: p.LeaderEpoch}
		}
		metadata.topics[detail.Topic] = detail
	}
	metadata.stateTopicID = offsetmap.IDText(metadata.topics[stateTopic].ID)
	return metadata, nil
}

// exclude removes a topic from the snapshot and records the reason. It does nothing if reason is "".
func (m *clusterMetadata) exclude(topic, reason string) {
	if reason != "" {
		m.excluded[topic] = reason
		delete(m.topics, topic)
	}
}

// listBounds returns the log start offsets and last stable offsets of the topics' partitions. A partition without a response is an error
// here, because kadm lists it at offset -1, which would be mistaken for an offset to resume at.
func listBounds(ctx context.Context, admin *kadm.Client, topics ...string) (starts, ends kadm.ListedOffsets, err error) {
	if len(topics) == 0 { // kadm would list all topics
		return nil, nil, nil
	}
	var err1, err2 error
	concurrently(
		func() { starts, err1 = admin.ListStartOffsets(ctx, topics...) },
		func() { ends, err2 = admin.ListCommittedOffsets(ctx, topics...) },
	)
	return starts, ends, errors.Join(err1, err2, starts.Error(), ends.Error())
}

// wasLinkReplica reports whether a topic was once the replica of a cluster link, which shows in its leader epoch. A restore from a backup
// writes through a link, so this is true of every restored topic.
func wasLinkReplica(t kadm.TopicDetail) bool {
	return t.Partitions[0].LeaderEpoch >= linkproto.PromotedEpoch
}

// addPromotions adds a topic's partitions to an OffsetForLeaderEpoch request that finds where they were last promoted. A promotion raises
// the leader epoch to the next multiple of PromotedEpoch, so the promotion is at the end offset of the epoch before that multiple.
func addPromotions(request *kadm.OffsetForLeaderEpochRequest, t kadm.TopicDetail) {
	for n, p := range t.Partitions {
		if p.LeaderEpoch >= linkproto.PromotedEpoch {
			request.Add(t.Topic, n, p.LeaderEpoch-p.LeaderEpoch%linkproto.PromotedEpoch-1)
		}
	}
}
