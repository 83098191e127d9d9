package api

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// StreamsGroupHeartbeat, versions 0 to 1 (KIP-1071): a member of a Kafka Streams application joins, stays and leaves by it. The broker creates
// the internal topics that the application lacks, in the name of the member.

func streamsGroupHeartbeat(c *call, request *wire.StreamsGroupHeartbeatRequest, respond func(wire.Message)) {
	refuse := func(err error) {
		response := wire.NewStreamsGroupHeartbeatResponse()
		response.ErrorCode, response.ErrorMessage, response.Status = kafka.CodeOf(err), kafka.MessageOf(err), []wire.StreamsGroupHeartbeatResponseStatus{}
		respond(response)
	}
	if !c.t.streamsProtocol(c) {
		refuse(kafka.UnsupportedVersion)
		return
	}
	if !c.allowed(OpRead, ResGroup, request.GroupID) {
		refuse(kafka.GroupAuthorizationFailed)
		return
	}
	if request.Topology != nil {
		if err := c.checkTopology(request.Topology); err != nil {
			refuse(err)
			return
		}
	}
	c.t.o.Groups.StreamsGroupHeartbeat(request, c.groupCaller(), func(response *wire.StreamsGroupHeartbeatResponse, missing []wire.CreateTopicsRequestTopics, err error) {
		if err != nil {
			refuse(err)
			return
		}
		if len(missing) > 0 {
			c.createStreamsTopics(request.GroupID, missing, response)
		}
		respond(response)
	})
}

// streamsProtocol reports whether there may be streams groups: the brokers' setting and the level of the feature streams.version say so.
func (t *Table) streamsProtocol(c *call) bool {
	return c.image.Feature(metadata.StreamsVersionFeature) >= 1 &&
		slices.Contains(config.ParseList(t.setting("group.coordinator.rebalance.protocols")), "streams")
}

// checkTopology returns an error if a topology has a topic that an application must not use, or that the caller may not describe.
func (c *call) checkTopology(t *wire.StreamsGroupHeartbeatRequestTopology) error {
	var topics, internal, illegal []string
	for _, s := range t.Subtopologies {
		topics = append(append(topics, s.SourceTopics...), s.RepartitionSinkTopics...)
		for _, t := range s.RepartitionSourceTopics {
			topics = append(topics, t.Name)
		}
		for _, t := range s.StateChangelogTopics {
			topics = append(topics, t.Name)
		}
	}
	slices.Sort(topics)
	topics = slices.Compact(topics)
	for _, name := range topics {
		if kafka.IsInternalTopic(name) {
			internal = append(internal, name)
		}
		if kafka.CheckTopicName(name) != nil {
			illegal = append(illegal, name)
		}
	}
	switch {
	case internal != nil:
		return kafka.StreamsInvalidTopology.Errorf("Use of Kafka internal topics %s in a Kafka Streams topology is prohibited.", strings.Join(internal, ","))
	case illegal != nil:
		return kafka.StreamsInvalidTopology.Errorf("Topic names %s are not valid topic names.", strings.Join(illegal, ","))
	}
	for _, name := range topics {
		if !c.allowed(OpDescribe, ResTopic, name) {
			return kafka.TopicAuthorizationFailed
		}
	}
	return nil
}

// missingInternalTopics is the status of a heartbeat that says so.
const missingInternalTopics int8 = 3

// createStreamsTopics has the controller create the internal topics of an application, if the caller may create them. The response says why
// topics could not be created: the caller may not, or the controller has refused them before.
func (c *call) createStreamsTopics(group string, topics []wire.CreateTopicsRequestTopics, response *wire.StreamsGroupHeartbeatResponse) {
	add := func(detail string) {
		for i, s := range response.Status {
			if s.StatusCode == missingInternalTopics {
				response.Status[i].StatusDetail += "; " + detail
			}
		}
	}
	if !c.allowed(OpCreate, ResCluster, clusterName) {
		var denied []string
		for _, t := range topics {
			if !c.allowed(OpCreate, ResTopic, t.Name) {
				denied = append(denied, t.Name)
			}
		}
		if denied != nil {
			add("Unauthorized to CREATE on topics " + strings.Join(denied, ", ") + ".")
			return
		}
	}
	refusals := &c.t.streamsRefusals
	now := time.Now()
	var names []string
	var failed []string
	for _, t := range topics {
		if why, refused := refusals.get(t.Name, now); refused {
			failed = append(failed, t.Name+" ("+why+")")
		} else {
			names = append(names, t.Name)
		}
	}
	if failed != nil {
		add("Creation failed: " + someOf(failed) + ".")
	}
	mine, _ := c.t.creating.begin(names)
	if len(mine) == 0 {
		return
	}
	request := slices.DeleteFunc(slices.Clone(topics), func(t wire.CreateTopicsRequestTopics) bool { return !slices.Contains(mine, t.Name) })
	until := 2 * c.t.o.Groups.StreamsHeartbeatInterval(group)
	c.requestTopicCreation(request, func(topic, why string) { refusals.put(topic, why, time.Now().Add(until)) })
}

// someOf names the first three of a list, and says how many more there are.
func someOf(list []string) string {
	const limit = 3
	if len(list) <= limit {
		return strings.Join(list, ", ")
	}
	return strings.Join(list[:limit], ", ") + " and " + strconv.Itoa(len(list)-limit) + " more"
}
