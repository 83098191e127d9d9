package nodetest_test

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// growthRow is a step of TestRequestsGrowInProportion: a request, or an action that makes the nodes send requests to each other.
type growthRow struct {
	key wire.APIKey
	// text is the members of the request in JSON, or the name of the action. What stands between << and >> is repeated for each topic,
	// with its $name and $id. With $name elsewhere, the whole request is sent once for each name. $Field is a field of the latest
	// response that had it.
	text string
	// allows is the one error code that the response may have. Any other would mean that the work was not done.
	allows kafka.ErrorCode
	// requests is over how many requests the topics are divided.
	requests int
	action   func(*growthCluster)
}

func send(key wire.APIKey, text string) growthRow {
	return growthRow{key: key, text: text, requests: 1}
}

// halved is for a request that has a limit below 10,000 items.
func (r growthRow) halved() growthRow {
	r.requests = 2
	return r
}

func (r growthRow) allow(code kafka.ErrorCode) growthRow {
	r.allows = code
	return r
}

const (
	allNames       = `[<<"$name">>]`
	allNamed       = `[<<{"Name":"$name"}>>]`
	partitionsName = `"Topics":[<<{"Name":"$name","Partitions":[{}]}>>]`
	partitionsID   = `"Topics":[<<{"TopicID":"$id","Partitions":[{}]}>>]`
	indexesName    = `"Topics":[<<{"Name":"$name","PartitionIndexes":[0]}>>]`
	producer       = `"TransactionalID":"x","ProducerID":$ProducerID,"ProducerEpoch":$ProducerEpoch,`
	groupMember    = `"GroupID":"classic","MemberID":"$MemberID","GenerationID":$GenerationID,`
	shareMember    = `"GroupID":"share","MemberID":"AAAAAAAAAAAAAAAAAAAAAg",`
	growthProduce  = `"Acks":-1,"TimeoutMs":30000,"TopicData":[<<{"TopicID":"$id","PartitionData":[{"Records":"$batch"}]}>>]`
	growthConfigs  = `"Resources":[<<{"ResourceType":2,"ResourceName":"$name","Configs":[{"Name":"retention.ms","Value":"-1"}]}>>]`
	growthTxn      = `"Transactions":[{` + producer + `"Topics":[<<{"Name":"$name","Partitions":[0]}>>]}]`
)

// growthRows run in this order, and later rows use what earlier ones have made.
var growthRows = []growthRow{
	send(wire.KeyCreateTopics, `"TimeoutMs":30000,"Topics":[<<{"Name":"$name","NumPartitions":1,"ReplicationFactor":1}>>]`).halved(),
	send(wire.KeyMetadata, `"Topics":`+allNamed),
	send(wire.KeyMetadata, `"Topics":null`),
	send(wire.KeyDescribeTopicPartitions, `"ResponsePartitionLimit":100000,"Topics":`+allNamed),
	send(wire.KeyProduce, growthProduce),
	send(wire.KeyFetch, `"SessionEpoch":0,"Topics":[<<{"TopicID":"$id","Partitions":[{"LastFetchedEpoch":-1,"PartitionMaxBytes":999}]}>>]`),
	send(wire.KeyFetch, `"SessionID":$SessionID,"SessionEpoch":1,"ForgottenTopicsData":[<<{"TopicID":"$id","Partitions":[0]}>>]`),
	send(wire.KeyListOffsets, `"ReplicaID":-1,`+partitionsName),
	send(wire.KeyOffsetForLeaderEpoch, `"Topics":[<<{"Topic":"$name","Partitions":[{}]}>>]`),
	send(wire.KeyDescribeProducers, indexesName),
	send(wire.KeyDescribeLogDirs, `"Topics":[<<{"Topic":"$name","Partitions":[0]}>>]`),
	send(wire.KeyDescribeCluster, `"EndpointType":1,"Clients":true,"Usage":{"TopicIDs":[<<"$id">>]}`),
	send(wire.KeyAlterReplicaLogDirs, `"Dirs":[{"Path":"/data","Topics":[<<{"Name":"$name","Partitions":[0]}>>]}]`),
	send(wire.KeyAlterConfigs, growthConfigs),
	send(wire.KeyIncrementalAlterConfigs, growthConfigs),
	send(wire.KeyDescribeConfigs, `"Resources":[<<{"ResourceType":2,"ResourceName":"$name","ConfigurationKeys":["retention.ms"]}>>]`),
	send(wire.KeyListConfigResources, `"ResourceTypes":[2]`),
	send(wire.KeyElectLeaders, `"TimeoutMs":30000,"TopicPartitions":[<<{"Topic":"$name","Partitions":[0]}>>]`).allow(kafka.ElectionNotNeeded),

	// One group with many topics, then many groups.
	send(wire.KeyOffsetCommit, `"GroupID":"g",`+partitionsID),
	send(wire.KeyOffsetFetch, `"Groups":[{"GroupID":"g","MemberEpoch":-1,"Topics":[<<{"TopicID":"$id","PartitionIndexes":[0]}>>]}]`),
	send(wire.KeyOffsetFetch, `"Groups":[{"GroupID":"g","MemberEpoch":-1}]`),
	send(wire.KeyOffsetDelete, `"GroupID":"g",`+partitionsName),
	send(wire.KeyOffsetCommit, `"GroupID":"$name","Topics":[{"TopicID":"$id","Partitions":[{}]}]`),
	send(wire.KeyFindCoordinator, `"CoordinatorKeys":`+allNames),
	send(wire.KeyOffsetFetch, `"Groups":[<<{"GroupID":"$name","MemberEpoch":-1}>>]`),
	send(wire.KeyListGroups, `"StatesFilter":["Empty",<<"$name">>]`),
	send(wire.KeyDescribeGroups, `"Groups":`+allNames),
	send(wire.KeyConsumerGroupDescribe, `"GroupIDs":`+allNames).allow(kafka.GroupIDNotFound),
	send(wire.KeyShareGroupDescribe, `"GroupIDs":`+allNames).allow(kafka.GroupIDNotFound),
	send(wire.KeyStreamsGroupDescribe, `"GroupIDs":`+allNames).allow(kafka.GroupIDNotFound),
	send(wire.KeyDeleteGroups, `"GroupsNames":`+allNames),

	send(wire.KeyJoinGroup, `"GroupID":"classic","GroupInstanceID":"i","SessionTimeoutMs":30000,"ProtocolType":"p","Protocols":`+allNamed),
	send(wire.KeySyncGroup, groupMember+`"ProtocolType":"p","ProtocolName":"$ProtocolName","Assignments":[<<{"MemberID":"$name"}>>]`),
	send(wire.KeyLeaveGroup, `"GroupID":"classic","Members":[<<{"MemberID":"$name"}>>]`).allow(kafka.UnknownMemberID),
	send(wire.KeyConsumerGroupHeartbeat,
		`"GroupID":"c","MemberID":"m","RebalanceTimeoutMs":30000,"TopicPartitions":[],"SubscribedTopicNames":`+allNames),
	send(wire.KeyConsumerGroupHeartbeat,
		`"GroupID":"c","MemberID":"m","MemberEpoch":$MemberEpoch,"TopicPartitions":[<<{"TopicID":"$id","Partitions":[0]}>>]`),
	send(wire.KeyConsumerGroupHeartbeat, `"GroupID":"c","MemberID":"n","RebalanceTimeoutMs":30000,"TopicPartitions":[],`+
		`"SubscribedTopicRegex":"t.*","ServerAssignor":"range"`),
	send(wire.KeyConsumerGroupDescribe, `"GroupIDs":["c"]`),
	send(wire.KeyStreamsGroupHeartbeat, `"GroupID":"streams","MemberID":"m","ProcessID":"p","RebalanceTimeoutMs":30000,`+
		`"ActiveTasks":[],"StandbyTasks":[],"WarmupTasks":[],`+
		`"Topology":{"Subtopologies":[<<{"SubtopologyID":"$name","SourceTopics":["$name"]}>>]}`),
	send(wire.KeyStreamsGroupDescribe, `"GroupIDs":["streams"]`),

	send(wire.KeyShareGroupHeartbeat, shareMember+`"SubscribedTopicNames":`+allNames),
	send(wire.KeyShareFetch, shareMember+`"MaxRecords":500,"BatchSize":500,`+partitionsID),
	send(wire.KeyShareAcknowledge, shareMember+`"ShareSessionEpoch":-1,`+partitionsID),
	send(wire.KeyShareGroupHeartbeat, shareMember+`"MemberEpoch":-1`),
	send(wire.KeyAlterShareGroupOffsets, `"GroupID":"share","Topics":[<<{"TopicName":"$name","Partitions":[{}]}>>]`),
	send(wire.KeyDescribeShareGroupOffsets, `"Groups":[{"GroupID":"share","Topics":[<<{"TopicName":"$name","Partitions":[0]}>>]}]`),
	send(wire.KeyDeleteShareGroupOffsets, `"GroupID":"share","Topics":[<<{"TopicName":"$name"}>>]`),
	send(wire.KeyInitializeShareGroupState, `"GroupID":"s",`+partitionsID),
	send(wire.KeyReadShareGroupState, `"GroupID":"s",`+partitionsID),
	send(wire.KeyWriteShareGroupState, `"GroupID":"s",`+partitionsID),
	send(wire.KeyReadShareGroupStateSummary, `"GroupID":"s",`+partitionsID),
	send(wire.KeyDeleteShareGroupState, `"GroupID":"s",`+partitionsID),

	// Many transactional ids, then one transaction with many topics.
	send(wire.KeyInitProducerId, `"TransactionalID":"$name","TransactionTimeoutMs":60000`),
	send(wire.KeyDescribeTransactions, `"TransactionalIDs":`+allNames),
	send(wire.KeyListTransactions, `"StateFilters":["Empty",<<"$name">>]`),
	send(wire.KeyInitProducerId, `"TransactionalID":"x","TransactionTimeoutMs":60000`),
	send(wire.KeyAddPartitionsToTxn, growthTxn),
	send(wire.KeyTxnOffsetCommit, producer+`"GroupID":"g",`+partitionsID),
	send(wire.KeyDescribeTransactions, `"TransactionalIDs":["x"]`),
	send(wire.KeyEndTxn, producer+`"Committed":true`),
	send(wire.KeyWriteTxnMarkers, `"Markers":[{"ProducerID":777777,"Topics":[<<{"Name":"$name","PartitionIndexes":[0]}>>]}]`),

	send(wire.KeyCreateAcls, `"Creations":[<<{"ResourceType":2,"ResourceName":"$name","ResourcePatternType":3,`+
		`"Principal":"User:$name","Host":"*","Operation":3,"PermissionType":3}>>]`),
	send(wire.KeyDescribeAcls, `"ResourceTypeFilter":1,"PatternTypeFilter":1,"Operation":1,"PermissionType":1`),
	send(wire.KeyDeleteAcls, `"Filters":[<<{"ResourceTypeFilter":2,"ResourceNameFilter":"$name","PatternTypeFilter":3,`+
		`"Operation":1,"PermissionType":1}>>]`),
	send(wire.KeyAlterClientQuotas,
		`"Entries":[<<{"Entity":[{"EntityType":"user","EntityName":"$name"}],"Ops":[{"Key":"producer_byte_rate","Value":1000}]}>>]`),
	send(wire.KeyDescribeClientQuotas, `"Components":[]`),
	send(wire.KeyAlterUserScramCredentials,
		`"Upsertions":[<<{"Name":"$name","Mechanism":1,"Iterations":4096,"Salt":"AAAA","SaltedPassword":"AAAA"}>>]`),
	send(wire.KeyDescribeUserScramCredentials, `"Users":`+allNamed),

	// A follower of every topic.
	{text: "a broker starts", action: func(c *growthCluster) { c.StartNode(2) }},
	send(wire.KeyAlterPartitionReassignments, `"TimeoutMs":30000,"Topics":[<<{"Name":"$name","Partitions":[{"Replicas":[1,2]}]}>>]`),
	send(wire.KeyListPartitionReassignments, `"TimeoutMs":30000,`+indexesName),
	{text: "the follower catches up", action: func(c *growthCluster) { c.awaitISR(2) }},
	send(wire.KeyProduce, growthProduce),
	{text: "the follower stops", action: func(c *growthCluster) { c.StopNode(2); c.awaitISR(1) }},
	{text: "the follower returns", action: func(c *growthCluster) { c.StartNode(2); c.awaitISR(2) }},
	send(wire.KeyProduce, growthProduce),
	{text: "the follower is killed", action: func(c *growthCluster) { c.KillNode(2); c.awaitISR(1) }},
	{text: "the follower recovers", action: func(c *growthCluster) { c.StartNode(2); c.awaitISR(2) }},
	{text: "the nodes are idle", action: func(*growthCluster) { time.Sleep(15 * time.Second) }},

	send(wire.KeyDeleteRecords, `"TimeoutMs":30000,"Topics":[<<{"Name":"$name","Partitions":[{"Offset":1}]}>>]`),
	send(wire.KeyCreatePartitions, `"TimeoutMs":30000,"ValidateOnly":true,"Topics":[<<{"Name":"$name","Count":2}>>]`),
	send(wire.KeyDeleteTopics, `"TimeoutMs":30000,"Topics":`+allNamed),
	send(wire.KeyCreateTopics, // such names are checked for collisions
		`"TimeoutMs":30000,"ValidateOnly":true,"Topics":[<<{"Name":"a.$name","NumPartitions":1,"ReplicationFactor":1}>>]`).halved(),
}

// growthExempt says why a request with a list has no row.
var growthExempt = map[wire.APIKey]string{
	wire.KeyAlterPartition:          "the leader sends it in the rows of the follower",
	wire.KeyAssignReplicasToDirs:    "brokers send it for new replicas, as in the row of CreateTopics",
	wire.KeyReportLoad:              "brokers send it while they are idle",
	wire.KeyEnvelope:                "it carries the forwarded rows",
	wire.KeyTicket:                  "it precedes the forwarded rows",
	wire.KeyQuorumFrames:            "a few Raft messages",
	wire.KeyFoundQuorum:             "the controllers",
	wire.KeyVote:                    "the metadata partition",
	wire.KeyBeginQuorumEpoch:        "the metadata partition",
	wire.KeyEndQuorumEpoch:          "the metadata partition",
	wire.KeyDescribeQuorum:          "the metadata partition",
	wire.KeyFetchSnapshot:           "the metadata partition",
	wire.KeyAddRaftVoter:            "the listeners of a node",
	wire.KeyUpdateRaftVoter:         "the listeners of a node",
	wire.KeyControllerRegistration:  "the listeners and features of a node",
	wire.KeyBrokerRegistration:      "the listeners, features and directories of a node",
	wire.KeyBrokerHeartbeat:         "the directories of a node",
	wire.KeyUpdateFeatures:          "the features",
	wire.KeyCreateDelegationToken:   "the renewers of a token",
	wire.KeyDescribeDelegationToken: "the owners of tokens",
}
