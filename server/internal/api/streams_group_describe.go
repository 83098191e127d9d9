package api

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// StreamsGroupDescribe, versions 0 to 1 (KIP-1071): streams groups with their topologies and members. A group that has a topic which the caller
// may not know of is not shown. Descriptions of topologies, for which Kafka has a plugin, are not stored.

// descriptionNotStored says that there is no description of a topology.
const descriptionNotStored int8 = 1

func streamsGroupDescribe(c *call, request *wire.StreamsGroupDescribeRequest, respond func(wire.Message)) {
	var requested named[string]
	enabled := c.t.streamsProtocol(c)
	gather(request.GroupIDs, func(id string, respond func(wire.StreamsGroupDescribeResponseGroups)) {
		err := requested.check(id)
		switch {
		case !enabled:
			respond(refusedStreamsDescription(id, kafka.UnsupportedVersion))
		case err != nil:
			respond(refusedStreamsDescription(id, err))
		default:
			c.describeStreamsGroup(id, request, respond)
		}
	}, func(groups []wire.StreamsGroupDescribeResponseGroups) {
		response := wire.NewStreamsGroupDescribeResponse()
		response.Groups = groups
		respond(response)
	})
}

func refusedStreamsDescription(id string, err error) wire.StreamsGroupDescribeResponseGroups {
	one := wire.NewStreamsGroupDescribeResponseGroups()
	one.GroupID, one.ErrorCode, one.ErrorMessage = id, kafka.CodeOf(err), kafka.MessageOf(err)
	return one
}

func (c *call) describeStreamsGroup(id string, request *wire.StreamsGroupDescribeRequest, done func(wire.StreamsGroupDescribeResponseGroups)) {
	refuse := func(err error) { done(refusedStreamsDescription(id, err)) }
	switch {
	case !c.allowed(OpDescribe, ResGroup, id):
		refuse(kafka.GroupAuthorizationFailed)
		return
	case id == "":
		refuse(kafka.InvalidGroupID)
		return
	}
	if err := c.checkCoordinator(id); err != nil {
		refuse(err)
		return
	}
	c.t.o.Groups.StreamsGroupDescribe(id, func(one wire.StreamsGroupDescribeResponseGroups, err error) {
		if err != nil {
			refuse(err)
			return
		}
		if one.Topology != nil {
			for _, s := range one.Topology.Subtopologies {
				topics := slices.Concat(s.SourceTopics, s.RepartitionSinkTopics)
				for _, t := range s.RepartitionSourceTopics {
					topics = append(topics, t.Name)
				}
				for _, t := range s.StateChangelogTopics {
					topics = append(topics, t.Name)
				}
				for _, name := range topics {
					if !c.allowed(OpDescribe, ResTopic, name) {
						refuse(kafka.TopicAuthorizationFailed.Errorf("The described group uses topics that the client is not authorized to describe."))
						return
					}
				}
			}
		}
		if request.IncludeTopologyDescription {
			one.TopologyDescriptionStatus = descriptionNotStored
		}
		one.AuthorizedOperations = c.authorizedOperations(request.IncludeAuthorizedOperations, ResGroup, id)
		done(one)
	})
}
