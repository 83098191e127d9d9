package api

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// OffsetFetch, versions 0 to 10: the committed offsets of one group, or from version 8 on of several (KIP-709). From version 2 on, a null
// list of topics means all. Topics are identified by id from version 10 on.
//
// The error of a group is in the group's own entry from version 8 on, and at the top of the response before that. Versions 0 and 1 have no
// such field, so every partition gets the error.
//
// With require_stable (version 7) an offset that an open transaction may still replace is UNSTABLE_OFFSET_COMMIT (KIP-447).

func offsetFetch(c *call, request *wire.OffsetFetchRequest, respond func(wire.Message)) {
	response := wire.NewOffsetFetchResponse()
	if c.version() < 8 {
		one := wire.OffsetFetchRequestGroups{GroupID: request.GroupID, MemberEpoch: kafka.NoEpoch}
		if request.Topics != nil {
			one.Topics = []wire.OffsetFetchRequestGroupsTopics{}
		}
		for _, t := range request.Topics {
			one.Topics = append(one.Topics, wire.OffsetFetchRequestGroupsTopics{Name: t.Name, PartitionIndexes: t.PartitionIndexes})
		}
		c.fetchGroup(&one, request.RequireStable, func(g wire.OffsetFetchResponseGroups) {
			respond(c.singleGroup(response, &one, g))
		})
		return
	}
	var requested named[string]
	gather(request.Groups, func(g wire.OffsetFetchRequestGroups, respond func(wire.OffsetFetchResponseGroups)) {
		if err := requested.check(g.GroupID); err != nil {
			respond(wire.OffsetFetchResponseGroups{GroupID: g.GroupID, ErrorCode: kafka.CodeOf(err)})
			return
		}
		c.fetchGroup(&g, request.RequireStable, respond)
	}, func(groups []wire.OffsetFetchResponseGroups) {
		response.Groups = groups
		respond(response)
	})
}

// singleGroup is the response of the versions that know one group.
func (c *call) singleGroup(response *wire.OffsetFetchResponse, request *wire.OffsetFetchRequestGroups, g wire.OffsetFetchResponseGroups) wire.Message {
	response.ErrorCode = g.ErrorCode
	if g.ErrorCode != kafka.None && c.version() < 2 {
		for _, t := range request.Topics {
			g.Topics = append(g.Topics, refuseFetch(t, g.ErrorCode))
		}
	}
	for _, t := range g.Topics {
		one := wire.OffsetFetchResponseTopics{Name: t.Name}
		for _, p := range t.Partitions {
			one.Partitions = append(one.Partitions, wire.OffsetFetchResponseTopicsPartitions(p))
		}
		response.Topics = append(response.Topics, one)
	}
	return response
}

// fetchGroup fetches the offsets of one group in the topics that the caller may describe.
func (c *call) fetchGroup(request *wire.OffsetFetchRequestGroups, stable bool, done func(wire.OffsetFetchResponseGroups)) {
	if !c.allowed(OpDescribe, ResGroup, request.GroupID) {
		done(wire.OffsetFetchResponseGroups{GroupID: request.GroupID, ErrorCode: kafka.GroupAuthorizationFailed})
		return
	}
	if err := c.checkCoordinator(request.GroupID); err != nil {
		done(wire.OffsetFetchResponseGroups{GroupID: request.GroupID, ErrorCode: kafka.CodeOf(err)})
		return
	}
	good := *request
	var refused []wire.OffsetFetchResponseGroupsTopics
	if request.Topics != nil {
		good.Topics = []wire.OffsetFetchRequestGroupsTopics{}
		for _, t := range request.Topics {
			if c.version() >= 10 {
				known := c.image.TopicByID(t.TopicID)
				if known == nil {
					refused = append(refused, refuseFetch(t, kafka.UnknownTopicID))
					continue
				}
				t.Name = known.Name
			}
			if !c.allowed(OpDescribe, ResTopic, t.Name) {
				refused = append(refused, refuseFetch(t, kafka.TopicAuthorizationFailed))
				continue
			}
			good.Topics = append(good.Topics, t)
		}
		refused = append(refused, refuseRepeated(good.Topics)...)
	}
	c.t.o.Groups.OffsetFetch(&good, stable, func(response *wire.OffsetFetchResponseGroups, err error) {
		if err != nil {
			done(wire.OffsetFetchResponseGroups{GroupID: request.GroupID, ErrorCode: kafka.CodeOf(err)})
			return
		}
		if request.Topics == nil {
			response.Topics = c.visible(response.Topics)
		}
		response.Topics = append(response.Topics, refused...)
		done(*response)
	})
}

// manyOffsets is from how many partitions on it matters whether a request names the same again and again: what was committed
// with an offset may be a thousand times as long as the name of its partition.
const manyOffsets = 256

// refuseRepeated removes partitions that the request names too often, and returns their errors.
func refuseRepeated(topics []wire.OffsetFetchRequestGroupsTopics) (refused []wire.OffsetFetchResponseGroupsTopics) {
	n := 0
	for _, t := range topics {
		n += len(t.PartitionIndexes)
	}
	if n < manyOffsets {
		return nil
	}
	type partition struct {
		topic string
		index int32
	}
	var requested named[partition]
	for i := range topics {
		t := &topics[i]
		again := wire.OffsetFetchRequestGroupsTopics{TopicID: t.TopicID, Name: t.Name}
		t.PartitionIndexes = slices.DeleteFunc(t.PartitionIndexes, func(p int32) bool {
			err := requested.check(partition{t.Name, p})
			if err != nil {
				again.PartitionIndexes = append(again.PartitionIndexes, p)
			}
			return err != nil
		})
		if again.PartitionIndexes != nil {
			refused = append(refused, refuseFetch(again, kafka.InvalidRequest))
		}
	}
	return refused
}

// visible leaves out the topics that the caller may not know of and, where topics have ids, those that have none any more.
func (c *call) visible(topics []wire.OffsetFetchResponseGroupsTopics) []wire.OffsetFetchResponseGroupsTopics {
	kept := topics[:0]
	for _, t := range topics {
		if !c.allowed(OpDescribe, ResTopic, t.Name) {
			continue
		}
		if c.version() >= 10 {
			known := c.image.Topic(t.Name)
			if known == nil {
				continue
			}
			t.TopicID = known.ID
		}
		kept = append(kept, t)
	}
	return kept
}

func refuseFetch(t wire.OffsetFetchRequestGroupsTopics, code kafka.ErrorCode) wire.OffsetFetchResponseGroupsTopics {
	none := ""
	one := wire.OffsetFetchResponseGroupsTopics{TopicID: t.TopicID, Name: t.Name}
	for _, p := range t.PartitionIndexes {
		one.Partitions = append(one.Partitions, wire.OffsetFetchResponseGroupsTopicsPartitions{
			PartitionIndex: p, CommittedOffset: kafka.NoOffset, CommittedLeaderEpoch: kafka.NoEpoch, Metadata: &none, ErrorCode: code,
		})
	}
	return one
}
