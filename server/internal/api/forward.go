package api

import (
	"context"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// This file forwards the requests that the active controller decides. CreateTopics 0-7, DeleteTopics 0-6, CreatePartitions 0-3,
// AlterConfigs 0-2, IncrementalAlterConfigs 0-1, ElectLeaders 0-2, UpdateFeatures 0-2 and UnregisterBroker 0 come from clients, the others
// from brokers. If the controller cannot be reached, the handler responds itself, with the error in the field where the client expects it.
// The node that receives a client's request also authorizes it, and the controller trusts the brokers that forward requests.

// forward sends a request to the active controller and returns its response. refuse builds the response for an error.
func forward[P wire.Message](c *call, request P, refuse func(request P, code kafka.ErrorCode, message *string) wire.Message) wire.Message {
	if c.Abandoned() {
		return refuse(request, kafka.RequestTimedOut, kafka.MessageOf(errAbandoned))
	}
	ctx := c.Context // ends when the client closes its connection
	if ms := timeoutMs(request); ms > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(ms)*time.Millisecond)
		defer cancel()
	}
	version := max(c.version(), wire.APIKey(request.Info().Type).Baseline())
	caller := c.caller()
	caller.Late = new(bool)
	response, err := c.t.o.Forwarder.Forward(ctx, caller, request, version)
	switch { // see queued.go
	case !c.t.ofBroker:
	case kafka.CodeOf(err) == kafka.RequestTimedOut || *caller.Late && err != nil:
		c.DropQueued()
	case *caller.Late && createdByOthers(c.image, c.t.o.Image(), response):
		c.DropQueuedDeletions()
	}
	if err != nil {
		return refuse(request, kafka.CodeOf(err), kafka.MessageOf(err))
	}
	return response
}

// timeoutMs returns how long the client waits for the response to a request; 0 when the request does not say.
func timeoutMs(request wire.Message) int32 {
	switch r := request.(type) {
	case *wire.CreateTopicsRequest:
		return r.TimeoutMs
	case *wire.DeleteTopicsRequest:
		return r.TimeoutMs
	case *wire.CreatePartitionsRequest:
		return r.TimeoutMs
	case *wire.ElectLeadersRequest:
		return r.TimeoutMs
	case *wire.AlterPartitionReassignmentsRequest:
		return r.TimeoutMs
	case *wire.UpdateFeaturesRequest:
		return r.TimeoutMs
	}
	return 0
}

// forwardOnCluster is forward for a request that is allowed or denied as a whole.
func forwardOnCluster[P wire.Message](c *call, operation ACLOperation, request P, refuse func(request P, code kafka.ErrorCode, message *string) wire.Message) wire.Message {
	if !c.allowed(operation, ResCluster, clusterName) {
		return refuse(request, kafka.ClusterAuthorizationFailed, nil)
	}
	return forward(c, request, refuse)
}

// permitted divides the things that a request names into those that may go to the controller and those that the caller has no
// right to. A thing that is named more than once goes there in any case: the controller refuses it for that.
func permitted[T any, K comparable](c *call, things []T, key func(*T) K, may func(K) bool) (good, denied []T) {
	if c.t.o.Authorizer == nil {
		return things, nil
	}
	times := make(map[K]int, len(things))
	for i := range things {
		times[key(&things[i])]++
	}
	for i := range things {
		if k := key(&things[i]); times[k] > 1 || may(k) {
			good = append(good, things[i])
		} else {
			denied = append(denied, things[i])
		}
	}
	return good, denied
}

// tooLate reports whether a request leaves the controller no time. Kafka then answers REQUEST_TIMED_OUT for every name and
// does nothing. It refuses duplicates before it looks at the time, so a request that has every name more than once is not
// too late.
func tooLate[N comparable](timeoutMs int32, names []N) bool {
	if timeoutMs > 0 {
		return false
	}
	times := make(map[N]int, len(names))
	for _, name := range names {
		times[name]++
	}
	for _, n := range times {
		if n == 1 {
			return true
		}
	}
	return false
}

func refuseCreation(request *wire.CreateTopicsRequest, code kafka.ErrorCode, message *string) wire.Message {
	response := wire.NewCreateTopicsResponse()
	for _, t := range request.Topics {
		one := wire.NewCreateTopicsResponseTopics()
		one.Name, one.ErrorCode, one.ErrorMessage = t.Name, code, message
		one.Configs = []wire.CreateTopicsResponseConfigs{} // null would say that they may not be seen
		response.Topics = append(response.Topics, one)
	}
	return response
}

func createTopics(c *call, request *wire.CreateTopicsRequest) wire.Message {
	var names []string
	for i, t := range request.Topics {
		request.Topics[i].Link = nil       // only the coordinator of a link may say this, and it does not come through a gate
		if t.Name != kafka.MetadataTopic { // which is refused before, too
			names = append(names, t.Name)
		}
	}
	if tooLate(request.TimeoutMs, names) {
		return refuseCreation(request, kafka.RequestTimedOut, nil)
	}
	c.t.awaitBrokers(c, request, c.t.voters())
	if c.t.o.Authorizer == nil {
		return forward(c, request, refuseCreation)
	}
	all := c.allowed(OpCreate, ResCluster, clusterName)
	good, denied := permitted(c, request.Topics, func(t *wire.CreateTopicsRequestTopics) string { return t.Name }, func(name string) bool {
		return all || name == kafka.MetadataTopic || c.allowed(OpCreate, ResTopic, name)
	})
	response := wire.NewCreateTopicsResponse()
	if len(good) > 0 || len(denied) == 0 {
		allowed := *request
		allowed.Topics = good
		response = forward(c, &allowed, refuseCreation).(*wire.CreateTopicsResponse)
	}
	for i := range response.Topics {
		if t := &response.Topics[i]; t.ErrorCode == kafka.None && !c.shows(OpDescribeConfigs, ResTopic, t.Name) { // it did not ask for them
			t.TopicConfigErrorCode = kafka.TopicAuthorizationFailed
			t.NumPartitions, t.ReplicationFactor, t.Configs = -1, -1, []wire.CreateTopicsResponseConfigs{}
		}
	}
	message := "Authorization failed."
	refused := refuseCreation(&wire.CreateTopicsRequest{Topics: denied}, kafka.TopicAuthorizationFailed, &message).(*wire.CreateTopicsResponse)
	response.Topics = append(response.Topics, refused.Topics...)
	return response
}

func refuseDeletion(request *wire.DeleteTopicsRequest, code kafka.ErrorCode, message *string) wire.Message {
	response := wire.NewDeleteTopicsResponse()
	for _, name := range request.TopicNames {
		response.Responses = append(response.Responses, wire.DeleteTopicsResponseResponses{Name: &name, ErrorCode: code, ErrorMessage: message})
	}
	for _, t := range request.Topics {
		response.Responses = append(response.Responses, wire.DeleteTopicsResponseResponses{Name: t.Name, TopicID: t.TopicID, ErrorCode: code, ErrorMessage: message})
	}
	return response
}

func deleteTopics(c *call, request *wire.DeleteTopicsRequest) wire.Message {
	names := slices.Clone(request.TopicNames)
	var ids []kafka.TopicID
	for _, t := range request.Topics {
		if t.Name != nil {
			names = append(names, *t.Name)
		} else {
			ids = append(ids, t.TopicID)
		}
	}
	// Where no topic is deleted, that is said before anything else.
	if c.t.flag("delete.topic.enable") && (tooLate(request.TimeoutMs, names) || tooLate(request.TimeoutMs, ids)) {
		return refuseDeletion(request, kafka.RequestTimedOut, nil)
	}
	if c.t.o.Authorizer == nil || c.allowed(OpDelete, ResCluster, clusterName) {
		return forward(c, request, refuseDeletion)
	}
	allowed := *request
	var denied []wire.DeleteTopicsResponseResponses
	var deniedNames []string
	allowed.TopicNames, deniedNames = permitted(c, request.TopicNames, func(name *string) string { return *name }, c.mayDelete)
	for _, name := range deniedNames {
		denied = append(denied, c.denyDeletion(&name, kafka.TopicID{}))
	}
	var deniedTopics []wire.DeleteTopicsRequestTopics
	// The controller refuses a topic that has an id and a name, also an empty one. Such a topic does not count as its id named once more.
	type deletion struct {
		wireTopic
		named bool
	}
	allowed.Topics, deniedTopics = permitted(c, request.Topics, func(t *wire.DeleteTopicsRequestTopics) deletion {
		if t.Name == nil {
			return deletion{wireTopic{id: t.TopicID}, false}
		}
		return deletion{wireTopic{name: *t.Name, id: t.TopicID}, true}
	}, func(t deletion) bool {
		if t.id.IsZero() {
			return t.name == "" || c.mayDelete(t.name)
		}
		known := c.image.TopicByID(t.id) // one that this node has not heard of cannot be authorized, and is not deleted
		return t.named || known != nil && c.mayDelete(known.Name)
	})
	for _, t := range deniedTopics {
		denied = append(denied, c.denyDeletion(t.Name, t.TopicID))
	}
	response := wire.NewDeleteTopicsResponse()
	if len(allowed.TopicNames)+len(allowed.Topics) > 0 || len(denied) == 0 {
		response = forward(c, &allowed, refuseDeletion).(*wire.DeleteTopicsResponse)
	}
	response.Responses = append(response.Responses, denied...)
	return response
}

func (c *call) mayDelete(topic string) bool { return c.allowed(OpDelete, ResTopic, topic) }

// denyDeletion answers for a topic that the caller may not delete. Only a caller that may describe the topic learns whether it
// exists, and its name if it gave the id.
func (c *call) denyDeletion(name *string, id kafka.TopicID) wire.DeleteTopicsResponseResponses {
	one := wire.DeleteTopicsResponseResponses{Name: name, TopicID: id, ErrorCode: kafka.TopicAuthorizationFailed}
	if name != nil {
		if c.image.Topic(*name) == nil && c.allowed(OpDescribe, ResTopic, *name) {
			one.ErrorCode = kafka.UnknownTopicOrPartition
		}
		return one
	}
	switch known := c.image.TopicByID(id); {
	case known == nil:
		one.ErrorCode = kafka.UnknownTopicID
	case c.allowed(OpDescribe, ResTopic, known.Name):
		one.Name = &known.Name
	}
	return one
}

func refuseGrowth(request *wire.CreatePartitionsRequest, code kafka.ErrorCode, message *string) wire.Message {
	response := wire.NewCreatePartitionsResponse()
	for _, t := range request.Topics {
		response.Results = append(response.Results, wire.CreatePartitionsResponseResults{Name: t.Name, ErrorCode: code, ErrorMessage: message})
	}
	return response
}

func createPartitions(c *call, request *wire.CreatePartitionsRequest) wire.Message {
	var names []string
	for _, t := range request.Topics {
		names = append(names, t.Name)
	}
	if tooLate(request.TimeoutMs, names) {
		return refuseGrowth(request, kafka.RequestTimedOut, nil)
	}
	good, denied := permitted(c, request.Topics, func(t *wire.CreatePartitionsRequestTopics) string { return t.Name }, func(name string) bool {
		return c.allowed(OpAlter, ResTopic, name)
	})
	if len(denied) == 0 {
		return forward(c, request, refuseGrowth)
	}
	response := refuseGrowth(&wire.CreatePartitionsRequest{Topics: denied}, kafka.TopicAuthorizationFailed, nil).(*wire.CreatePartitionsResponse)
	if len(good) > 0 {
		allowed := *request
		allowed.Topics = good
		response.Results = append(response.Results, forward(c, &allowed, refuseGrowth).(*wire.CreatePartitionsResponse).Results...)
	}
	return response
}

func refuseConfigs(request *wire.AlterConfigsRequest, code kafka.ErrorCode, message *string) wire.Message {
	response := wire.NewAlterConfigsResponse()
	for _, r := range request.Resources {
		response.Responses = append(response.Responses, wire.AlterConfigsResponseResponses{ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: code, ErrorMessage: message})
	}
	return response
}

func carryConfigs(c *call, request *wire.AlterConfigsRequest) wire.Message {
	good, denied := permitted(c, request.Resources, func(r *wire.AlterConfigsRequestResources) metadata.ConfigResource {
		return metadata.ConfigResource{Type: kafka.ResourceType(r.ResourceType), Name: r.ResourceName}
	}, c.mayAlterConfigs)
	if len(denied) == 0 {
		return forward(c, request, refuseConfigs)
	}
	response := wire.NewAlterConfigsResponse()
	for _, r := range denied {
		response.Responses = append(response.Responses, wire.AlterConfigsResponseResponses{ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: configsDenied(kafka.ResourceType(r.ResourceType))})
	}
	if len(good) > 0 {
		allowed := *request
		allowed.Resources = good
		response.Responses = append(response.Responses, forward(c, &allowed, refuseConfigs).(*wire.AlterConfigsResponse).Responses...)
	}
	return response
}

func refuseIncrementalConfigs(request *wire.IncrementalAlterConfigsRequest, code kafka.ErrorCode, message *string) wire.Message {
	response := wire.NewIncrementalAlterConfigsResponse()
	for _, r := range request.Resources {
		response.Responses = append(response.Responses, wire.IncrementalAlterConfigsResponseResponses{ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: code, ErrorMessage: message})
	}
	return response
}

func carryIncrementalConfigs(c *call, request *wire.IncrementalAlterConfigsRequest) wire.Message {
	good, denied := permitted(c, request.Resources, func(r *wire.IncrementalAlterConfigsRequestResources) metadata.ConfigResource {
		return metadata.ConfigResource{Type: kafka.ResourceType(r.ResourceType), Name: r.ResourceName}
	}, c.mayAlterConfigs)
	if len(denied) == 0 {
		return forward(c, request, refuseIncrementalConfigs)
	}
	response := wire.NewIncrementalAlterConfigsResponse()
	for _, r := range denied {
		response.Responses = append(response.Responses, wire.IncrementalAlterConfigsResponseResponses{ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: configsDenied(kafka.ResourceType(r.ResourceType))})
	}
	if len(good) > 0 {
		allowed := *request
		allowed.Resources = good
		response.Responses = append(response.Responses, forward(c, &allowed, refuseIncrementalConfigs).(*wire.IncrementalAlterConfigsResponse).Responses...)
	}
	return response
}

func (c *call) mayAlterConfigs(of metadata.ConfigResource) bool {
	return c.allowedConfigs(OpAlterConfigs, of.Type, of.Name)
}

func electLeaders(c *call, request *wire.ElectLeadersRequest) wire.Message {
	refuse := func(request *wire.ElectLeadersRequest, code kafka.ErrorCode, message *string) wire.Message {
		response := wire.NewElectLeadersResponse()
		response.ErrorCode = code
		for _, t := range request.TopicPartitions { // version 0 has no other field for the error
			one := wire.ElectLeadersResponseReplicaElectionResults{Topic: t.Topic}
			for _, p := range t.Partitions {
				one.PartitionResult = append(one.PartitionResult, wire.ElectLeadersResponsePartitionResult{PartitionID: p, ErrorCode: code, ErrorMessage: message})
			}
			response.ReplicaElectionResults = append(response.ReplicaElectionResults, one)
		}
		return response
	}
	if request.TimeoutMs <= 0 && c.allowed(OpAlter, ResCluster, clusterName) {
		return refuse(request, kafka.RequestTimedOut, nil)
	}
	return forwardOnCluster(c, OpAlter, request, refuse)
}

func updateFeatures(c *call, request *wire.UpdateFeaturesRequest) wire.Message {
	return forwardOnCluster(c, OpAlter, request, func(request *wire.UpdateFeaturesRequest, code kafka.ErrorCode, message *string) wire.Message {
		response := wire.NewUpdateFeaturesResponse()
		response.ErrorCode, response.ErrorMessage = code, message
		return response
	})
}

func unregisterBroker(c *call, request *wire.UnregisterBrokerRequest) wire.Message {
	return forwardOnCluster(c, OpAlter, request, func(request *wire.UnregisterBrokerRequest, code kafka.ErrorCode, message *string) wire.Message {
		response := wire.NewUnregisterBrokerResponse()
		response.ErrorCode, response.ErrorMessage = code, message
		return response
	})
}

func brokerRegistration(c *call, request *wire.BrokerRegistrationRequest) wire.Message {
	return forwardOnCluster(c, OpClusterAction, request, func(request *wire.BrokerRegistrationRequest, code kafka.ErrorCode, message *string) wire.Message {
		response := wire.NewBrokerRegistrationResponse()
		response.ErrorCode = code
		return response
	})
}

func brokerHeartbeat(c *call, request *wire.BrokerHeartbeatRequest) wire.Message {
	return forwardOnCluster(c, OpClusterAction, request, func(request *wire.BrokerHeartbeatRequest, code kafka.ErrorCode, message *string) wire.Message {
		response := wire.NewBrokerHeartbeatResponse()
		response.ErrorCode = code
		return response
	})
}

func allocateProducerIDs(c *call, request *wire.AllocateProducerIdsRequest) wire.Message {
	return forwardOnCluster(c, OpClusterAction, request, func(request *wire.AllocateProducerIdsRequest, code kafka.ErrorCode, message *string) wire.Message {
		response := wire.NewAllocateProducerIdsResponse()
		response.ErrorCode = code
		return response
	})
}

func alterPartition(c *call, request *wire.AlterPartitionRequest) wire.Message {
	return forwardOnCluster(c, OpClusterAction, request, func(request *wire.AlterPartitionRequest, code kafka.ErrorCode, message *string) wire.Message {
		response := wire.NewAlterPartitionResponse()
		response.ErrorCode = code
		return response
	})
}

func assignReplicasToDirs(c *call, request *wire.AssignReplicasToDirsRequest) wire.Message {
	return forwardOnCluster(c, OpClusterAction, request, func(request *wire.AssignReplicasToDirsRequest, code kafka.ErrorCode, message *string) wire.Message {
		response := wire.NewAssignReplicasToDirsResponse()
		response.ErrorCode = code
		return response
	})
}
