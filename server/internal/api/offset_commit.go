package api

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// OffsetCommit, versions 0 to 10: commit the offsets of a group. Topics are identified by id from version 10 on. Partitions that do not
// exist are refused here, and the coordinator handles everything else. That includes version 0, whose offsets Kafka stored in ZooKeeper.
// The commit time of version 1 is ignored, so a client's clock cannot expire an offset early.

func offsetCommit(c *call, request *wire.OffsetCommitRequest, respond func(wire.Message)) {
	if request.Link != "" {
		commitOfLink(c, request, respond)
		return
	}
	builder := newCommitResponseBuilder()
	if !c.allowed(OpRead, ResGroup, request.GroupID) {
		builder.refuse(request.Topics, kafka.GroupAuthorizationFailed)
		respond(builder.message())
		return
	}
	good := request.Topics[:0]
	for _, t := range request.Topics {
		var known *metadata.Topic
		if c.version() >= 10 {
			if known = c.image.TopicByID(t.TopicID); known == nil {
				builder.refuse([]wire.OffsetCommitRequestTopics{t}, kafka.UnknownTopicID)
				continue
			}
			t.Name = known.Name
		}
		if !c.allowed(OpRead, ResTopic, t.Name) {
			builder.refuse([]wire.OffsetCommitRequestTopics{t}, kafka.TopicAuthorizationFailed)
			continue
		}
		if known == nil {
			known = c.image.Topic(t.Name)
		}
		if known != nil {
			t.TopicID = known.ID
		}
		unknown := func(p wire.OffsetCommitRequestPartitions) bool { return known.Partition(p.PartitionIndex) == nil }
		if len(t.Partitions) > 0 && !slices.ContainsFunc(t.Partitions, unknown) {
			good = append(good, t)
			continue
		}
		there, missing := t, t
		there.Partitions, missing.Partitions = nil, nil
		for _, p := range t.Partitions {
			if unknown(p) {
				missing.Partitions = append(missing.Partitions, p)
			} else {
				there.Partitions = append(there.Partitions, p)
			}
		}
		if len(missing.Partitions) > 0 || len(t.Partitions) == 0 {
			builder.refuse([]wire.OffsetCommitRequestTopics{missing}, kafka.UnknownTopicOrPartition)
		}
		if len(there.Partitions) > 0 {
			good = append(good, there)
		}
	}
	if request.Topics = good; len(good) == 0 {
		respond(builder.message())
		return
	}
	c.t.o.Groups.OffsetCommit(request, c.version(), func(committed *wire.OffsetCommitResponse, err error) {
		if err != nil {
			builder.refuse(good, kafka.CodeOf(err))
		} else {
			for _, t := range committed.Topics {
				builder.add(t)
			}
		}
		respond(builder.message())
	})
}

// commitOfLink takes offsets from the broker that coordinates a link.
func commitOfLink(c *call, request *wire.OffsetCommitRequest, respond func(wire.Message)) {
	refuse := func(code kafka.ErrorCode) {
		builder := newCommitResponseBuilder()
		builder.refuse(request.Topics, code)
		respond(builder.message())
	}
	if !c.allowed(OpClusterAction, ResCluster, clusterName) {
		refuse(kafka.ClusterAuthorizationFailed)
		return
	}
	c.t.o.Groups.LinkCommit(request, func(response *wire.OffsetCommitResponse, err error) {
		if err != nil {
			refuse(kafka.CodeOf(err))
		} else {
			respond(response)
		}
	})
}

// commitResponseBuilder is the response to an OffsetCommit while it is made: each topic, by its name and id, with all its partitions.
type commitResponseBuilder struct {
	merged[commitTopic, wire.OffsetCommitResponseTopics]
	response wire.OffsetCommitResponse
}

type commitTopic struct {
	id   kafka.TopicID
	name string
}

func newCommitResponseBuilder() *commitResponseBuilder {
	a := &commitResponseBuilder{response: *wire.NewOffsetCommitResponse()}
	a.key = func(t *wire.OffsetCommitResponseTopics) commitTopic { return commitTopic{t.TopicID, t.Name} }
	return a
}

// add puts what became of a topic behind what is known of it already.
func (a *commitResponseBuilder) add(t wire.OffsetCommitResponseTopics) {
	to := a.of(commitTopic{t.TopicID, t.Name}, wire.OffsetCommitResponseTopics{TopicID: t.TopicID, Name: t.Name})
	if to.Partitions == nil {
		to.Partitions = t.Partitions
		return
	}
	to.Partitions = append(to.Partitions, t.Partitions...)
}

// refuse adds an error for every partition of topics.
func (a *commitResponseBuilder) refuse(topics []wire.OffsetCommitRequestTopics, code kafka.ErrorCode) {
	for _, t := range topics {
		one := wire.OffsetCommitResponseTopics{TopicID: t.TopicID, Name: t.Name}
		for _, p := range t.Partitions {
			one.Partitions = append(one.Partitions, wire.OffsetCommitResponsePartitions{PartitionIndex: p.PartitionIndex, ErrorCode: code})
		}
		a.add(one)
	}
}

func (a *commitResponseBuilder) message() wire.Message {
	a.response.Topics = a.list
	return &a.response
}
