package api

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/coordinator/memlog"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
)

// denier allows only what it holds, as "Read Group g", and notes what it is asked for.
type denier struct {
	mu        sync.Mutex
	allow     []string
	requested []string
}

var (
	operationNames = map[ACLOperation]string{OpRead: "Read", OpWrite: "Write", OpCreate: "Create", OpDelete: "Delete", OpAlter: "Alter", OpDescribe: "Describe",
		OpClusterAction: "ClusterAction", OpDescribeConfigs: "DescribeConfigs", OpAlterConfigs: "AlterConfigs", OpIdempotentWrite: "IdempotentWrite"}
	resourceNames = map[ACLResource]string{ResTopic: "Topic", ResGroup: "Group", ResCluster: "Cluster", ResTxnID: "TransactionalId"}
)

func (d *denier) Allowed(_ controller.Caller, op ACLOperation, resource ACLResource, name string) bool {
	question := operationNames[op] + " " + resourceNames[resource]
	if resource != ResCluster || name != clusterName {
		question += " " + name
	}
	return d.ask(question)
}

func (d *denier) Shows(caller controller.Caller, op ACLOperation, resource ACLResource, name string) bool {
	return d.Allowed(caller, op, resource, name)
}

func (d *denier) AllowedAny(_ controller.Caller, op ACLOperation, resource ACLResource) bool {
	return d.ask(operationNames[op] + " any " + resourceNames[resource])
}

func (d *denier) Listed(controller.Caller, ACLResource) {}

func (d *denier) ask(question string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.Contains(d.requested, question) {
		d.requested = append(d.requested, question)
	}
	return slices.Contains(d.allow, question)
}

// expect begins anew with what is allowed from now on, a list with commas.
func (d *denier) expect(allow string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.allow, d.requested = strings.Split(allow, ", "), nil
}

func (d *denier) questions() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return strings.Join(d.requested, ", ")
}

// codes lists the errors of a response with their places, each once.
func codes(response wire.Message) string {
	var found []string
	var walk func(index string, v reflect.Value)
	walk = func(index string, v reflect.Value) {
		switch v.Kind() {
		case reflect.Pointer:
			if !v.IsNil() {
				walk(index, v.Elem())
			}
		case reflect.Slice:
			for i := range v.Len() {
				walk(index, v.Index(i))
			}
		case reflect.Struct:
			for i := range v.NumField() {
				walk(strings.TrimPrefix(index+"."+v.Type().Field(i).Name, "."), v.Field(i))
			}
		default:
			if code, ok := v.Interface().(kafka.ErrorCode); ok && code != kafka.None {
				if one := fmt.Sprint(index, " ", code); !slices.Contains(found, one) {
					found = append(found, one)
				}
			}
		}
	}
	walk("", reflect.ValueOf(response))
	return strings.Join(found, ", ")
}

// denial is a request of a caller that may do only what allow says, with what the gate asks its authorizer and the errors that it
// answers with.
type denial struct {
	on        string // "broker" or "controller" for a request that only one of them answers so
	version   int16
	request   wire.Message
	allow     string
	requested string
	errors    string
}

// denials holds, for each API that a node serves, every check that Apache Kafka makes of it. Apache Kafka's manual names further ones that
// its brokers have given up: Produce needs IdempotentWrite no more (KIP-679).
func denials() []denial {
	topic, id, group := "t", "id", "g"
	const all = -1 // the newest version
	batch := noProducer
	transactional := record.NewBuilderOptions()
	transactional.ProducerID, transactional.ProducerEpoch, transactional.BaseSequence, transactional.Transactional = 7, 0, 0, true
	produce := func(id *string, o record.BuilderOptions) wire.Message {
		return &wire.ProduceRequest{TransactionalID: id, Acks: -1, TimeoutMs: 1000, TopicData: []wire.ProduceRequestTopicData{{Name: topic, PartitionData: []wire.ProduceRequestPartitionData{{Records: aBatch(o, nil)}}}}}
	}
	fetch := func(replica int32) wire.Message {
		r := wire.NewFetchRequest()
		r.ReplicaID, r.MaxBytes, r.SessionEpoch = replica, 1000, -1
		r.Topics = []wire.FetchRequestTopics{{Topic: topic, Partitions: []wire.FetchRequestPartitions{{PartitionMaxBytes: 1000}}}}
		return r
	}
	metadataOf := func(name string) wire.Message {
		r := wire.NewMetadataRequest()
		r.Topics, r.AllowAutoTopicCreation, r.IncludeTopicAuthorizedOperations = []wire.MetadataRequestTopics{{Name: &name}}, true, false
		return r
	}
	joining := wire.NewJoinGroupRequest()
	joining.GroupID, joining.ProtocolType = group, "consumer"
	beating := wire.NewConsumerGroupHeartbeatRequest()
	beating.GroupID, beating.SubscribedTopicNames = group, []string{topic}
	sharing := wire.NewShareGroupHeartbeatRequest()
	sharing.GroupID, sharing.SubscribedTopicNames = group, []string{topic}
	shareOffsets := &wire.DescribeShareGroupOffsetsRequest{Groups: []wire.DescribeShareGroupOffsetsRequestGroups{{GroupID: group, Topics: []wire.DescribeShareGroupOffsetsRequestTopics{{TopicName: topic, Partitions: []int32{0}}}}}}
	altering := &wire.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []wire.AlterShareGroupOffsetsRequestTopics{{TopicName: topic, Partitions: []wire.AlterShareGroupOffsetsRequestPartitions{{}}}}}
	forgetting := &wire.DeleteShareGroupOffsetsRequest{GroupID: "shared", Topics: []wire.DeleteShareGroupOffsetsRequestTopics{{TopicName: topic}}}
	committing := wire.NewOffsetCommitRequest()
	committing.GroupID, committing.Topics = group, []wire.OffsetCommitRequestTopics{{Name: topic, Partitions: []wire.OffsetCommitRequestPartitions{{CommittedOffset: 5}}}}
	committingTxn := wire.NewTxnOffsetCommitRequest()
	committingTxn.TransactionalID, committingTxn.GroupID, committingTxn.Topics = id, group, []wire.TxnOffsetCommitRequestTopics{{Name: topic, Partitions: []wire.TxnOffsetCommitRequestPartitions{{CommittedOffset: 5}}}}
	offsets := &wire.OffsetFetchRequest{Groups: []wire.OffsetFetchRequestGroups{{GroupID: group, Topics: []wire.OffsetFetchRequestGroupsTopics{{Name: topic, PartitionIndexes: []int32{0}}}}}}
	producerID, transaction := wire.NewInitProducerIdRequest(), wire.NewInitProducerIdRequest()
	transaction.TransactionalID = &id
	cluster := wire.NewDescribeClusterRequest()
	cluster.IncludeClusterAuthorizedOperations = true
	configs := func() (described []wire.DescribeConfigsRequestResources, altered []wire.AlterConfigsRequestResources, incrementally []wire.IncrementalAlterConfigsRequestResources) {
		for _, of := range []struct {
			kind kafka.ResourceType
			name string
		}{{kafka.ResourceTopic, topic}, {kafka.ResourceGroup, group}, {kafka.ResourceBroker, "1"}, {kafka.ResourceBrokerLogger, "1"}, {kafka.ResourceClientMetrics, "m"}} {
			described = append(described, wire.DescribeConfigsRequestResources{ResourceType: int8(of.kind), ResourceName: of.name})
			altered = append(altered, wire.AlterConfigsRequestResources{ResourceType: int8(of.kind), ResourceName: of.name})
			incrementally = append(incrementally, wire.IncrementalAlterConfigsRequestResources{ResourceType: int8(of.kind), ResourceName: of.name})
		}
		return
	}
	described, altered, incrementally := configs()
	filter, creation := wire.NewDeleteAclsRequestFilters(), wire.NewCreateAclsRequestCreations()
	filter.ResourceTypeFilter, filter.Operation, filter.PermissionType = 2, 3, 3
	creation.ResourceType, creation.Operation, creation.PermissionType = 2, 3, 3
	addition := &wire.AddPartitionsToTxnRequest{V3AndBelowTransactionalID: id, V3AndBelowTopics: []wire.AddPartitionsToTxnRequestV3AndBelowTopics{{Name: topic, Partitions: []int32{0}}}}
	member, acknowledge := "m", wire.NewShareAcknowledgeRequest()
	acknowledge.GroupID, acknowledge.MemberID, acknowledge.ShareSessionEpoch = &group, &member, 1
	acknowledge.Topics = []wire.ShareAcknowledgeRequestTopics{{TopicID: kafka.TopicID{6: 0x40, 15: 1}, Partitions: make([]wire.ShareAcknowledgeRequestPartitions, 1)}}
	const noCluster, noTopic, noGroup, noTxn = " CLUSTER_AUTHORIZATION_FAILED", " TOPIC_AUTHORIZATION_FAILED", " GROUP_AUTHORIZATION_FAILED", " TRANSACTIONAL_ID_AUTHORIZATION_FAILED"

	return []denial{
		// Data.
		{"", 12, produce(nil, batch), "", "Write Topic t", "Responses.PartitionResponses.ErrorCode" + noTopic},
		{"", 12, produce(&id, transactional), "Write Topic t", "Write Topic t, Write TransactionalId id", "Responses.PartitionResponses.ErrorCode" + noTxn},
		{"broker", 12, fetch(-1), "", "Read Topic t", "Responses.Partitions.ErrorCode" + noTopic},
		{"", all, shareRequest(0, "0"), "", "Read Group g", "ErrorCode" + noGroup},
		{"", all, shareRequest(0, "0"), "Read Group g", "Read Group g, Read Topic t", "Responses.Partitions.ErrorCode" + noTopic},
		{"", all, acknowledge, "", "Read Group g", "ErrorCode" + noGroup},
		{"", all, acknowledge, "Read Group g", "Read Group g, Read Topic t", "Responses.Partitions.ErrorCode" + noTopic},
		{"broker", 12, fetch(2), "Read Topic t", "ClusterAction Cluster", "Responses.Partitions.ErrorCode" + noTopic},
		{"", all, &wire.ListOffsetsRequest{ReplicaID: -1, Topics: []wire.ListOffsetsRequestTopics{{Name: topic, Partitions: []wire.ListOffsetsRequestPartitions{{Timestamp: -1}}}}}, "", "Describe Topic t", "Topics.Partitions.ErrorCode" + noTopic},
		{"", all, &wire.OffsetForLeaderEpochRequest{Topics: []wire.OffsetForLeaderEpochRequestTopics{{Topic: topic, Partitions: []wire.OffsetForLeaderEpochRequestPartitions{{}}}}}, "", "ClusterAction Cluster, Describe Topic t", "Topics.Partitions.ErrorCode" + noTopic},
		{"", all, &wire.DeleteRecordsRequest{TimeoutMs: 1000, Topics: []wire.DeleteRecordsRequestTopics{{Name: topic, Partitions: []wire.DeleteRecordsRequestPartitions{{}}}}}, "", "Delete Topic t", "Topics.Partitions.ErrorCode" + noTopic},

		// What there is.
		{"", 0, &wire.ApiVersionsRequest{}, "", "", ""},
		{"", all, metadataOf(topic), "", "Describe Topic t", "Topics.ErrorCode" + noTopic},
		{"", all, &wire.MetadataRequest{Topics: []wire.MetadataRequestTopics{{TopicID: kafka.TopicID{6: 0x40, 15: 1}}}}, "", "Describe Topic t", "Topics.ErrorCode" + noTopic},
		{"", all, metadataOf("new"), "Describe Topic new", "Describe Topic new, Create Cluster, Create Topic new", "Topics.ErrorCode" + noTopic},
		{"", all, &wire.DescribeTopicPartitionsRequest{Topics: []wire.DescribeTopicPartitionsRequestTopics{{Name: topic}}, ResponsePartitionLimit: 10}, "", "Describe Topic t", "Topics.ErrorCode" + noTopic},
		{"", all, &wire.DescribeProducersRequest{Topics: []wire.DescribeProducersRequestTopics{{Name: topic, PartitionIndexes: []int32{0}}}}, "", "Read Topic t", "Topics.Partitions.ErrorCode" + noTopic},
		{"", all, &wire.AlterReplicaLogDirsRequest{Dirs: []wire.AlterReplicaLogDirsRequestDirs{{Path: "d", Topics: []wire.AlterReplicaLogDirsRequestTopics{{Name: topic, Partitions: []int32{0}}}}}}, "", "Alter Cluster",
			"Results.Partitions.ErrorCode" + noCluster},
		{"", all, wire.NewDescribeLogDirsRequest(), "", "Describe Cluster", "ErrorCode" + noCluster},
		{"", all, wire.NewListConfigResourcesRequest(), "", "DescribeConfigs Cluster", "ErrorCode" + noCluster},
		{"", all, wire.NewDescribeClientQuotasRequest(), "", "DescribeConfigs Cluster", "ErrorCode" + noCluster},
		{"", all, wire.NewDescribeUserScramCredentialsRequest(), "", "Describe Cluster", "ErrorCode" + noCluster},
		{"", all, wire.NewListPartitionReassignmentsRequest(), "", "Describe Cluster", "ErrorCode" + noCluster},
		{"", all, wire.NewDescribeQuorumRequest(), "", "Describe Cluster", "ErrorCode" + noCluster},
		{"broker", all, cluster, "", "Describe Cluster", ""},
		{"controller", all, cluster, "", "Alter Cluster", "ErrorCode" + noCluster},
		{"", all, &wire.DescribeConfigsRequest{Resources: described}, "", "DescribeConfigs Topic t, DescribeConfigs Group g, DescribeConfigs Cluster",
			"Results.ErrorCode" + noTopic + ", Results.ErrorCode" + noGroup + ", Results.ErrorCode" + noCluster},

		// Groups.
		{"", all, &wire.FindCoordinatorRequest{KeyType: keyGroup, CoordinatorKeys: []string{group}}, "", "Describe Group g", "Coordinators.ErrorCode" + noGroup},
		{"", all, &wire.FindCoordinatorRequest{KeyType: keyTransaction, CoordinatorKeys: []string{id}}, "", "Describe TransactionalId id", "Coordinators.ErrorCode" + noTxn},
		{"", all, joining, "", "Read Group g", "ErrorCode" + noGroup},
		{"", all, &wire.SyncGroupRequest{GroupID: group}, "", "Read Group g", "ErrorCode" + noGroup},
		{"", all, &wire.HeartbeatRequest{GroupID: group}, "", "Read Group g", "ErrorCode" + noGroup},
		{"", all, &wire.LeaveGroupRequest{GroupID: group}, "", "Read Group g", "ErrorCode" + noGroup},
		{"", all, beating, "", "Read Group g", "ErrorCode" + noGroup},
		{"", all, beating, "Read Group g", "Read Group g, Describe Topic t", "ErrorCode" + noTopic},
		{"", all, &wire.DescribeGroupsRequest{Groups: []string{group}}, "", "Describe Group g", "Groups.ErrorCode" + noGroup},
		{"", all, &wire.ConsumerGroupDescribeRequest{GroupIDs: []string{group}}, "", "Describe Group g", "Groups.ErrorCode" + noGroup},
		{"", all, sharing, "", "Read Group g", "ErrorCode" + noGroup},
		{"", all, sharing, "Read Group g", "Read Group g, Describe Topic t", "ErrorCode" + noTopic},
		{"", all, &wire.ShareGroupDescribeRequest{GroupIDs: []string{group}}, "", "Describe Group g", "Groups.ErrorCode" + noGroup},
		{"", all, joiningStreams(group, topic, "c"), "", "Read Group g", "ErrorCode" + noGroup},
		{"", all, joiningStreams(group, topic, "c"), "Read Group g", "Read Group g, Describe Topic c", "ErrorCode" + noTopic},
		{"", all, &wire.StreamsGroupDescribeRequest{GroupIDs: []string{group}}, "", "Describe Group g", "Groups.ErrorCode" + noGroup},
		{"", all, &wire.StreamsGroupTopologyDescriptionUpdateRequest{GroupID: group}, "", "Read Group g", "ErrorCode" + noGroup},
		{"", all, shareOffsets, "", "Describe Group g", "Groups.ErrorCode" + noGroup},
		{"", all, shareOffsets, "Describe Group g", "Describe Group g, Describe Topic t", "Groups.Topics.Partitions.ErrorCode" + noTopic},
		{"", all, altering, "", "Read Group g", "ErrorCode" + noGroup},
		{"", all, altering, "Read Group g", "Read Group g, Read Topic t", "Responses.Partitions.ErrorCode" + noTopic},
		{"", all, forgetting, "", "Delete Group shared", "ErrorCode" + noGroup},
		{"", all, forgetting, "Delete Group shared", "Delete Group shared, Read Topic t", "Responses.ErrorCode" + noTopic},
		{"", all, &wire.ListGroupsRequest{}, "", "Describe Cluster, Describe Group shared, Describe Group there", ""},
		{"", all, &wire.DeleteGroupsRequest{GroupsNames: []string{group}}, "", "Delete Group g", "Results.ErrorCode" + noGroup},
		{"", 9, committing, "", "Read Group g", "Topics.Partitions.ErrorCode" + noGroup},
		{"", 9, committing, "Read Group g", "Read Group g, Read Topic t", "Topics.Partitions.ErrorCode" + noTopic},
		{"", 9, offsets, "", "Describe Group g", "Groups.ErrorCode" + noGroup},
		{"", 9, offsets, "Describe Group g", "Describe Group g, Describe Topic t", "Groups.Topics.Partitions.ErrorCode" + noTopic},
		{"", all, &wire.OffsetDeleteRequest{GroupID: group}, "", "Delete Group g", "ErrorCode" + noGroup},
		{"", all, &wire.OffsetDeleteRequest{GroupID: "there", Topics: []wire.OffsetDeleteRequestTopics{{Name: topic, Partitions: []wire.OffsetDeleteRequestPartitions{{}}}}}, "Delete Group there", "Delete Group there, Read Topic t", "Topics.Partitions.ErrorCode" + noTopic},

		// Transactions.
		{"", all, producerID, "", "IdempotentWrite Cluster, Write any Topic", "ErrorCode" + noCluster},
		{"", all, transaction, "", "Write TransactionalId id", "ErrorCode" + noTxn},
		{"", 3, addition, "", "Write TransactionalId id", "ResultsByTopicV3AndBelow.ResultsByPartition.PartitionErrorCode" + noTxn},
		{"", 3, addition, "Write TransactionalId id", "Write TransactionalId id, Write Topic t", "ResultsByTopicV3AndBelow.ResultsByPartition.PartitionErrorCode" + noTopic},
		{"", all, &wire.AddPartitionsToTxnRequest{}, "", "ClusterAction Cluster", "ErrorCode" + noCluster},
		{"", all, &wire.AddOffsetsToTxnRequest{TransactionalID: id, GroupID: group}, "", "Write TransactionalId id", "ErrorCode" + noTxn},
		{"", all, &wire.AddOffsetsToTxnRequest{TransactionalID: id, GroupID: group}, "Write TransactionalId id", "Write TransactionalId id, Read Group g", "ErrorCode" + noGroup},
		{"", all, &wire.EndTxnRequest{TransactionalID: id}, "", "Write TransactionalId id", "ErrorCode" + noTxn},
		{"", 5, committingTxn, "", "Write TransactionalId id", "Topics.Partitions.ErrorCode" + noTxn},
		{"", 5, committingTxn, "Write TransactionalId id", "Write TransactionalId id, Read Group g", "Topics.Partitions.ErrorCode" + noGroup},
		{"", 5, committingTxn, "Write TransactionalId id, Read Group g", "Write TransactionalId id, Read Group g, Read Topic t", "Topics.Partitions.ErrorCode" + noTopic},
		{"", all, &wire.WriteTxnMarkersRequest{Markers: []wire.WriteTxnMarkersRequestMarkers{{ProducerID: 7, Topics: []wire.WriteTxnMarkersRequestTopics{{Name: topic, PartitionIndexes: []int32{0}}}}}}, "",
			"Alter Cluster, ClusterAction Cluster", "Markers.Topics.Partitions.ErrorCode" + noCluster},
		{"", all, &wire.DescribeTransactionsRequest{TransactionalIDs: []string{id}}, "", "Describe TransactionalId id", "TransactionStates.ErrorCode" + noTxn},
		{"", all, wire.NewListTransactionsRequest(), "", "Describe TransactionalId there", ""},

		// Changes, which the controller decides.
		{"", all, &wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopics{{Name: "new"}}, TimeoutMs: 1000}, "", "Create Cluster, Create Topic new", "Topics.ErrorCode" + noTopic},
		{"", all, &wire.DeleteTopicsRequest{Topics: []wire.DeleteTopicsRequestTopics{{Name: &topic}}, TimeoutMs: 1000}, "", "Delete Cluster, Delete Topic t", "Responses.ErrorCode" + noTopic},
		{"", 5, &wire.DeleteTopicsRequest{TopicNames: []string{topic}, TimeoutMs: 1000}, "", "Delete Cluster, Delete Topic t", "Responses.ErrorCode" + noTopic},
		{"", all, &wire.DeleteTopicsRequest{Topics: []wire.DeleteTopicsRequestTopics{{TopicID: kafka.TopicID{6: 0x40, 15: 1}}}, TimeoutMs: 1000}, "", "Delete Cluster, Delete Topic t, Describe Topic t", "Responses.ErrorCode" + noTopic},
		{"", all, &wire.CreatePartitionsRequest{Topics: []wire.CreatePartitionsRequestTopics{{Name: topic, Count: 9}}, TimeoutMs: 1000}, "", "Alter Topic t", "Results.ErrorCode" + noTopic},
		{"", all, &wire.AlterConfigsRequest{Resources: altered}, "", "AlterConfigs Topic t, AlterConfigs Group g, AlterConfigs Cluster",
			"Responses.ErrorCode" + noTopic + ", Responses.ErrorCode" + noGroup + ", Responses.ErrorCode" + noCluster},
		{"", all, &wire.IncrementalAlterConfigsRequest{Resources: incrementally}, "", "AlterConfigs Topic t, AlterConfigs Group g, AlterConfigs Cluster",
			"Responses.ErrorCode" + noTopic + ", Responses.ErrorCode" + noGroup + ", Responses.ErrorCode" + noCluster},
		{"", all, &wire.ElectLeadersRequest{TimeoutMs: 1000}, "", "Alter Cluster", "ErrorCode" + noCluster},
		{"", all, &wire.AlterPartitionReassignmentsRequest{TimeoutMs: 1000}, "", "Alter Cluster", "ErrorCode" + noCluster},
		{"", all, &wire.UpdateFeaturesRequest{TimeoutMs: 1000}, "", "Alter Cluster", "ErrorCode" + noCluster},
		{"", all, &wire.UnregisterBrokerRequest{BrokerID: 7}, "", "Alter Cluster", "ErrorCode" + noCluster},
		{"", all, wire.NewAddRaftVoterRequest(), "", "Alter Cluster", "ErrorCode" + noCluster},
		{"", all, wire.NewRemoveRaftVoterRequest(), "", "Alter Cluster", "ErrorCode" + noCluster},
		{"", all, &wire.AlterClientQuotasRequest{Entries: []wire.AlterClientQuotasRequestEntries{{}}}, "", "AlterConfigs Cluster", "Entries.ErrorCode" + noCluster},
		{"", all, &wire.AlterUserScramCredentialsRequest{Deletions: []wire.AlterUserScramCredentialsRequestDeletions{{Name: "u", Mechanism: 1}}}, "", "Alter Cluster", "Results.ErrorCode" + noCluster},
		{"", all, &wire.DescribeAclsRequest{ResourceTypeFilter: 1, PatternTypeFilter: 1, Operation: 1, PermissionType: 1}, "", "Describe Cluster", "ErrorCode" + noCluster},
		{"", all, &wire.CreateAclsRequest{Creations: []wire.CreateAclsRequestCreations{creation}}, "", "Alter Cluster", "Results.ErrorCode" + noCluster},
		{"", all, &wire.DeleteAclsRequest{Filters: []wire.DeleteAclsRequestFilters{filter}}, "", "Alter Cluster", "FilterResults.ErrorCode" + noCluster},

		// Nodes among themselves.
		{"", all, wire.NewBrokerRegistrationRequest(), "", "ClusterAction Cluster", "ErrorCode" + noCluster},
		{"", all, wire.NewBrokerHeartbeatRequest(), "", "ClusterAction Cluster", "ErrorCode" + noCluster},
		{"", all, wire.NewAllocateProducerIdsRequest(), "", "ClusterAction Cluster", "ErrorCode" + noCluster},
		{"", all, wire.NewAlterPartitionRequest(), "", "ClusterAction Cluster", "ErrorCode" + noCluster},
		{"", all, wire.NewAssignReplicasToDirsRequest(), "", "ClusterAction Cluster", "ErrorCode" + noCluster},
		{"", all, wire.NewEnvelopeRequest(), "", "ClusterAction Cluster", "ErrorCode" + noCluster},
		{"controller", all, wire.NewFetchRequest(), "", "ClusterAction Cluster", "ErrorCode" + noCluster},
		{"", all, wire.NewUpdateRaftVoterRequest(), "", "ClusterAction Cluster", "ErrorCode" + noCluster},
		{"", all, wire.NewFetchSnapshotRequest(), "", "ClusterAction Cluster", "ErrorCode" + noCluster},
		{"", all, wire.NewQuorumFramesRequest(), "", "ClusterAction Cluster", "ErrorCode" + noCluster},
		{"", all, wire.NewFoundQuorumRequest(), "", "ClusterAction Cluster", "ErrorCode" + noCluster},

		// The state of share groups.
		{"", all, &wire.FindCoordinatorRequest{KeyType: keyShare, CoordinatorKeys: []string{"g:AAAAAAAAQACAAAAAAAAAAQ:0"}}, "", "ClusterAction Cluster", "Coordinators.ErrorCode" + noCluster},
		{"", all, &wire.InitializeShareGroupStateRequest{GroupID: group, Topics: []wire.InitializeShareGroupStateRequestTopics{{Partitions: []wire.InitializeShareGroupStateRequestPartitions{{}}}}}, "", "ClusterAction Cluster", "Results.Partitions.ErrorCode" + noCluster},
		{"", all, &wire.ReadShareGroupStateRequest{GroupID: group, Topics: []wire.ReadShareGroupStateRequestTopics{{Partitions: []wire.ReadShareGroupStateRequestPartitions{{}}}}}, "", "ClusterAction Cluster", "Results.Partitions.ErrorCode" + noCluster},
		{"", all, &wire.WriteShareGroupStateRequest{GroupID: group, Topics: []wire.WriteShareGroupStateRequestTopics{{Partitions: []wire.WriteShareGroupStateRequestPartitions{{}}}}}, "", "ClusterAction Cluster", "Results.Partitions.ErrorCode" + noCluster},
		{"", all, &wire.DeleteShareGroupStateRequest{GroupID: group, Topics: []wire.DeleteShareGroupStateRequestTopics{{Partitions: []wire.DeleteShareGroupStateRequestPartitions{{}}}}}, "", "ClusterAction Cluster", "Results.Partitions.ErrorCode" + noCluster},
		{"", all, &wire.ReadShareGroupStateSummaryRequest{GroupID: group, Topics: []wire.ReadShareGroupStateSummaryRequestTopics{{Partitions: []wire.ReadShareGroupStateSummaryRequestPartitions{{}}}}}, "", "ClusterAction Cluster", "Results.Partitions.ErrorCode" + noCluster},

		// These come before anything can be authorized, or are refused for all on a listener without authentication.
		{"", all, &wire.SaslHandshakeRequest{}, "", "", "ErrorCode ILLEGAL_SASL_STATE"},
		{"", all, &wire.SaslAuthenticateRequest{}, "", "", "ErrorCode ILLEGAL_SASL_STATE"},
		{"", all, wire.NewCreateDelegationTokenRequest(), "", "", "ErrorCode DELEGATION_TOKEN_REQUEST_NOT_ALLOWED"},
		{"", all, wire.NewRenewDelegationTokenRequest(), "", "", "ErrorCode DELEGATION_TOKEN_REQUEST_NOT_ALLOWED"},
		{"", all, wire.NewExpireDelegationTokenRequest(), "", "", "ErrorCode DELEGATION_TOKEN_REQUEST_NOT_ALLOWED"},
		{"", all, wire.NewDescribeDelegationTokenRequest(), "", "", "ErrorCode DELEGATION_TOKEN_REQUEST_NOT_ALLOWED"},

		// These come last, since the first makes a group.
		{"", all, joiningStreams("app", topic, "c"), "Read Group app, Describe Topic c, Describe Topic t", "Read Group app, Describe Topic c, Describe Topic t, Create Cluster, Create Topic c", ""},
		{"", all, &wire.StreamsGroupDescribeRequest{GroupIDs: []string{"app"}}, "Describe Group app", "Describe Group app, Describe Topic t", "Groups.ErrorCode" + noTopic},
	}
}

// transact gives a gate a coordinator of transactions, whose log is in memory, and a producer with a transactional id.
func transact(t *testing.T, g *gate, id string) {
	t.Helper()
	config, err := txn.ParseConfig(func(string) string { return "" })
	if err != nil {
		t.Fatal(err)
	}
	g.o.Txns = txn.New(txn.Options{NodeID: 1, Config: config, Go: func(load func()) { load() }, Open: func(int32, int32) (coordinator.Log, error) { return &memlog.Log{Direct: true}, nil },
		ProducerID: func(context.Context) (int64, error) { return 7, nil }})
	t.Cleanup(g.o.Txns.End)
	delta := g.apply(aTopic(txn.Topic, 3, 1)...)
	g.o.Txns.Publish(g.image, delta)
	request := wire.NewInitProducerIdRequest()
	request.TransactionalID, request.TransactionTimeoutMs = &id, 60_000
	if got := codes(initProducerID(g.call(5), request)); got != "" {
		t.Fatal(got)
	}
}

// Every API asks what its caller may do, says so in its own place, and does nothing for a caller that may not.
func TestEveryAPIAsksWhatItsCallerMayDo(t *testing.T) {
	g := newGate(t)
	g.replicas()
	coordinate(t, g)
	transact(t, g, "there")
	enableShares(t, g)
	commit := wire.NewOffsetCommitRequest()
	commit.GroupID, commit.Topics = "there", []wire.OffsetCommitRequestTopics{{Name: "t", Partitions: []wire.OffsetCommitRequestPartitions{{CommittedOffset: 5}}}}
	if got := codes(atOnce(t, g.call(9), offsetCommit, commit)); got != "" {
		t.Fatal(got)
	}
	begin := &wire.AlterShareGroupOffsetsRequest{GroupID: "shared", Topics: []wire.AlterShareGroupOffsetsRequestTopics{{TopicName: "t", Partitions: []wire.AlterShareGroupOffsetsRequestPartitions{{}}}}}
	if got := codes(atOnce(t, g.call(0), alterShareGroupOffsets, begin)); got != "" {
		t.Fatal(got)
	}
	g.o.BrokerConfigs = config.NewTable(append(BrokerKeys(), group.BrokerKeys()...)...)
	authorizer, forwarder := &denier{}, &carrier{}
	g.o.Authorizer, g.o.Forwarder = authorizer, forwarder

	for name, table := range map[string]*Table{"broker": New(g.o), "controller": NewController(g.o)} {
		ask := g.serve(table)
		served := make(map[wire.APIKey]bool)
		for key, h := range table.handlers {
			if h != nil {
				served[wire.APIKey(key)] = true
			}
		}
		served[wire.KeyQuorumFrames], served[wire.KeyFoundQuorum] = name == "controller", name == "controller"
		tried := make(map[wire.APIKey]bool)
		for _, d := range denials() {
			info := d.request.Info()
			key := wire.APIKey(info.Type)
			if !served[key] || d.on != "" && d.on != name {
				continue
			}
			tried[key] = true
			version := d.version
			if version < 0 {
				version = info.MaxVersion
			}
			if key == wire.KeyDescribeCluster && name == "controller" {
				d.request.(*wire.DescribeClusterRequest).EndpointType = endpointsOfControllers
			}
			what := fmt.Sprintf("%s of a %s, version %d, allowed %q", key, name, version, d.allow)
			forwarder.says(nil, kafka.NotController)
			authorizer.expect(d.allow)
			response := wire.NewResponse(key)
			if err := ask(d.request, response, version); err != nil {
				t.Fatalf("%s: %v", what, err)
			}
			if got := authorizer.questions(); got != d.requested {
				t.Errorf("%s: asked for %q, want %q", what, got, d.requested)
			}
			if got := codes(response); got != d.errors {
				t.Errorf("%s: errors %q, want %q", what, got, d.errors)
			}
			if forwarder.requested() {
				t.Errorf("%s: went to the controller", what)
			}
			if groups, ok := response.(*wire.ListGroupsResponse); ok && len(groups.Groups) > 0 {
				t.Errorf("%s: shows %+v", what, groups.Groups)
			}
			if transactions, ok := response.(*wire.ListTransactionsResponse); ok && len(transactions.TransactionStates) > 0 {
				t.Errorf("%s: shows %+v", what, transactions.TransactionStates)
			}
		}
		for _, key := range slices.Sorted(maps.Keys(served)) {
			if served[key] && !tried[key] {
				t.Errorf("%s of a %s is missing in denials: what does its caller need to be allowed?", key, name)
			}
		}
	}
}

// Of a request that is allowed in part, the controller gets this part, and what is named twice, which it refuses; the answer
// has all.
func TestPartOfARequestIsAllowed(t *testing.T) {
	g := newGate(t)
	g.apply(append(aTopic("mine", 1, 1), aTopic("theirs", 2, 1)...)...)
	authorizer, forwarder := &denier{}, &carrier{}
	g.o.Authorizer, g.o.Forwarder = authorizer, forwarder
	mine, theirs, twice, unheard := "mine", "theirs", "twice", kafka.TopicID{15: 9}
	names := []string{mine, theirs, twice, twice}
	create, grow := &wire.CreateTopicsRequest{TimeoutMs: 1000}, &wire.CreatePartitionsRequest{TimeoutMs: 1000}
	remove := &wire.DeleteTopicsRequest{TimeoutMs: 1000, Topics: []wire.DeleteTopicsRequestTopics{{TopicID: g.image.Topic(theirs).ID}, {TopicID: unheard}}}
	alter, incrementally := &wire.AlterConfigsRequest{}, &wire.IncrementalAlterConfigsRequest{}
	for _, name := range names {
		create.Topics = append(create.Topics, wire.CreateTopicsRequestTopics{Name: name})
		grow.Topics = append(grow.Topics, wire.CreatePartitionsRequestTopics{Name: name})
		remove.Topics = append(remove.Topics, wire.DeleteTopicsRequestTopics{Name: &name})
		alter.Resources = append(alter.Resources, wire.AlterConfigsRequestResources{ResourceType: 2, ResourceName: name})
		incrementally.Resources = append(incrementally.Resources, wire.IncrementalAlterConfigsRequestResources{ResourceType: 2, ResourceName: name})
	}
	shownName := func(name *string) string {
		if name == nil {
			return "?"
		}
		return *name
	}
	for _, test := range []struct {
		request  wire.Message
		response wire.Message // the controller's
		allow    string
		carried  string // what it gets
		want     string
	}{
		{create, &wire.CreateTopicsResponse{Topics: []wire.CreateTopicsResponseTopics{{Name: mine, NumPartitions: 3}}}, "Create Topic mine", "mine twice twice", "mine NONE -1 TOPIC_AUTHORIZATION_FAILED, theirs TOPIC_AUTHORIZATION_FAILED -1 NONE"},
		{create, &wire.CreateTopicsResponse{Topics: []wire.CreateTopicsResponseTopics{{Name: mine, NumPartitions: 3}}}, "Create Cluster, DescribeConfigs Topic mine", "mine theirs twice twice", "mine NONE 3 NONE"},
		{grow, &wire.CreatePartitionsResponse{Results: []wire.CreatePartitionsResponseResults{{Name: mine}}}, "Alter Topic mine", "mine twice twice", "theirs TOPIC_AUTHORIZATION_FAILED, mine NONE"},
		{remove, &wire.DeleteTopicsResponse{Responses: []wire.DeleteTopicsResponseResponses{{Name: &mine}}}, "Delete Topic mine", "mine twice twice",
			"mine NONE, ? TOPIC_AUTHORIZATION_FAILED, ? UNKNOWN_TOPIC_ID, theirs TOPIC_AUTHORIZATION_FAILED"},
		{remove, &wire.DeleteTopicsResponse{}, "Delete Topic mine, Describe Topic theirs", "mine twice twice", "theirs TOPIC_AUTHORIZATION_FAILED, ? UNKNOWN_TOPIC_ID, theirs TOPIC_AUTHORIZATION_FAILED"},
		{alter, &wire.AlterConfigsResponse{Responses: []wire.AlterConfigsResponseResponses{{ResourceName: mine}}}, "AlterConfigs Topic mine", "mine twice twice", "theirs TOPIC_AUTHORIZATION_FAILED, mine NONE"},
		{incrementally, &wire.IncrementalAlterConfigsResponse{Responses: []wire.IncrementalAlterConfigsResponseResponses{{ResourceName: mine}}}, "AlterConfigs Topic mine", "mine twice twice", "theirs TOPIC_AUTHORIZATION_FAILED, mine NONE"},
	} {
		forwarder.says(test.response, nil)
		authorizer.expect(test.allow)
		c := g.call(test.request.Info().MaxVersion)
		var carried, responded []string
		switch r := test.request.(type) {
		case *wire.CreateTopicsRequest:
			for _, one := range createTopics(c, r).(*wire.CreateTopicsResponse).Topics {
				responded = append(responded, fmt.Sprint(one.Name, " ", one.ErrorCode, " ", one.NumPartitions, " ", one.TopicConfigErrorCode))
			}
			for _, one := range forwarder.request.(*wire.CreateTopicsRequest).Topics {
				carried = append(carried, one.Name)
			}
		case *wire.CreatePartitionsRequest:
			for _, one := range createPartitions(c, r).(*wire.CreatePartitionsResponse).Results {
				responded = append(responded, fmt.Sprint(one.Name, " ", one.ErrorCode))
			}
			for _, one := range forwarder.request.(*wire.CreatePartitionsRequest).Topics {
				carried = append(carried, one.Name)
			}
		case *wire.DeleteTopicsRequest:
			for _, one := range deleteTopics(c, r).(*wire.DeleteTopicsResponse).Responses {
				responded = append(responded, fmt.Sprint(shownName(one.Name), " ", one.ErrorCode))
			}
			for _, one := range forwarder.request.(*wire.DeleteTopicsRequest).Topics {
				carried = append(carried, shownName(one.Name))
			}
		case *wire.AlterConfigsRequest:
			for _, one := range alterConfigs(c, r).(*wire.AlterConfigsResponse).Responses {
				responded = append(responded, fmt.Sprint(one.ResourceName, " ", one.ErrorCode))
			}
			for _, one := range forwarder.request.(*wire.AlterConfigsRequest).Resources {
				carried = append(carried, one.ResourceName)
			}
		case *wire.IncrementalAlterConfigsRequest:
			for _, one := range incrementalAlterConfigs(c, r).(*wire.IncrementalAlterConfigsResponse).Responses {
				responded = append(responded, fmt.Sprint(one.ResourceName, " ", one.ErrorCode))
			}
			for _, one := range forwarder.request.(*wire.IncrementalAlterConfigsRequest).Resources {
				carried = append(carried, one.ResourceName)
			}
		}
		if got := strings.Join(carried, " "); got != test.carried {
			t.Errorf("%s, allowed %q: the controller gets %q, want %q", test.request.Info().Name, test.allow, got, test.carried)
		}
		if got := strings.Join(responded, ", "); got != test.want {
			t.Errorf("%s, allowed %q: %q, want %q", test.request.Info().Name, test.allow, got, test.want)
		}
	}
}

// The controller deletes a topic that is named once by its id, and refuses it where an empty name stands beside the id. Both in one
// request are not the same topic twice, so the first needs the right to delete it.
func TestAnEmptyNameGivesNoRightToDelete(t *testing.T) {
	g := newGate(t)
	g.apply(aTopic("theirs", 1, 1)...)
	authorizer, forwarder := &denier{}, &carrier{}
	g.o.Authorizer, g.o.Forwarder = authorizer, forwarder
	id, none := g.image.Topic("theirs").ID, ""
	forwarder.says(&wire.DeleteTopicsResponse{}, nil)
	response := deleteTopics(g.call(6), &wire.DeleteTopicsRequest{TimeoutMs: 1000, Topics: []wire.DeleteTopicsRequestTopics{{TopicID: id}, {TopicID: id, Name: &none}}})
	if got := codes(response); got != "Responses.ErrorCode TOPIC_AUTHORIZATION_FAILED" {
		t.Errorf("errors %q", got)
	}
	for _, one := range forwarder.request.(*wire.DeleteTopicsRequest).Topics {
		if one.Name == nil {
			t.Errorf("the controller is asked to delete the topic %s", one.TopicID)
		}
	}
}
