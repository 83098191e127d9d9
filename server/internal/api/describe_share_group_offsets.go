package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// DescribeShareGroupOffsets, versions 0 to 1 (KIP-932): the start offsets of share groups. Version 1 adds their lag (KIP-1226).

// lagSince is the first version with the lag.
const lagSince = 1

func describeShareGroupOffsets(c *call, request *wire.DescribeShareGroupOffsetsRequest, respond func(wire.Message)) {
	var requested named[string]
	own := c.ownClient()
	gather(request.Groups, func(group wire.DescribeShareGroupOffsetsRequestGroups, respond func(wire.DescribeShareGroupOffsetsResponseGroups)) {
		refuse := func(err error) {
			respond(wire.DescribeShareGroupOffsetsResponseGroups{GroupID: group.GroupID, ErrorCode: kafka.CodeOf(err), ErrorMessage: kafka.MessageOf(err)})
		}
		err := requested.check(group.GroupID)
		switch {
		case !c.t.shareProtocol(c):
			refuse(kafka.UnsupportedVersion)
		case err != nil:
			refuse(err)
		case !c.allowed(OpDescribe, ResGroup, group.GroupID):
			refuse(kafka.GroupAuthorizationFailed)
		default:
			c.describeShareOffsets(group, func(one wire.DescribeShareGroupOffsetsResponseGroups, err error) {
				if err != nil {
					refuse(err)
					return
				}
				if !own {
					clearWaiting(one.Topics)
				}
				respond(one)
			})
		}
	}, func(groups []wire.DescribeShareGroupOffsetsResponseGroups) {
		response := wire.NewDescribeShareGroupOffsetsResponse()
		response.Groups = groups
		respond(response)
	})
}

// clearWaiting removes the private tag of each partition.
func clearWaiting(topics []wire.DescribeShareGroupOffsetsResponseTopics) {
	for _, t := range topics {
		for i := range t.Partitions {
			t.Partitions[i].Waiting = 0
		}
	}
}

// describeShareOffsets answers for one group. Topics that the caller may not describe are refused if it names them, and left out otherwise.
func (c *call) describeShareOffsets(group wire.DescribeShareGroupOffsetsRequestGroups, done func(wire.DescribeShareGroupOffsetsResponseGroups, error)) {
	if err := c.checkCoordinator(group.GroupID); err != nil {
		done(wire.DescribeShareGroupOffsetsResponseGroups{}, err)
		return
	}
	var refused []wire.DescribeShareGroupOffsetsResponseTopics
	if group.Topics != nil {
		allowed := []wire.DescribeShareGroupOffsetsRequestTopics{}
		for _, t := range group.Topics {
			if c.allowed(OpDescribe, ResTopic, t.TopicName) {
				allowed = append(allowed, t)
				continue
			}
			topic := wire.DescribeShareGroupOffsetsResponseTopics{TopicName: t.TopicName}
			for _, p := range t.Partitions {
				one := wire.NewDescribeShareGroupOffsetsResponsePartitions()
				one.PartitionIndex, one.StartOffset, one.ErrorCode = p, kafka.NoOffset, kafka.TopicAuthorizationFailed
				topic.Partitions = append(topic.Partitions, one)
			}
			refused = append(refused, topic)
		}
		group.Topics = allowed
	}
	c.t.o.Groups.DescribeShareGroupOffsets(&group, c.version() >= lagSince, func(one wire.DescribeShareGroupOffsetsResponseGroups, err error) {
		if group.Topics == nil {
			var shown []wire.DescribeShareGroupOffsetsResponseTopics
			for _, t := range one.Topics {
				if c.shows(OpDescribe, ResTopic, t.TopicName) {
					shown = append(shown, t)
				}
			}
			one.Topics = shown
		}
		one.Topics = append(one.Topics, refused...)
		done(one, err)
	})
}
