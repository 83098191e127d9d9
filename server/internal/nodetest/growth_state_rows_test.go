package nodetest_test

import "github.com/millrace-io/millrace/internal/kafka/wire"

const (
	onBothBrokers = `"NumPartitions":-1,"ReplicationFactor":-1,"Assignments":[{"BrokerIDs":[1,2]}]`
	fetchOfOne    = `"Topics":[{"TopicID":"$One","Partitions":[{"CurrentLeaderEpoch":-1,"LastFetchedEpoch":-1,"PartitionMaxBytes":1}]}]`
	offsetOfOne   = `"Topics":[{"TopicID":"$One","Partitions":[{}]}]`
	allowOnTopic  = `"ResourceType":2,"ResourcePatternType":3,"Host":"*","Operation":2,"PermissionType":3,`
	byteRate      = `"Ops":[{"Key":"producer_byte_rate","Value":1e9}]`
	scramPassword = `"Mechanism":1,"Iterations":4096,"Salt":"AAAA","SaltedPassword":"AAAA"`
)

func writeTo(topicID string) growthRow {
	return send(wire.KeyProduce, `"Acks":-1,"TimeoutMs":30000,"TopicData":[{"TopicID":"`+topicID+`","PartitionData":[{"Records":"$batch"}]}]`)
}

func setConfig(topic, key, value string) growthRow {
	return send(wire.KeyIncrementalAlterConfigs,
		`"Resources":[{"ResourceType":2,"ResourceName":"`+topic+`","Configs":[{"Name":"`+key+`","Value":"`+value+`"}]}]`)
}

var (
	writeToOne   = writeTo("$One")
	allowOne     = send(wire.KeyCreateAcls, `"Creations":[{`+allowOnTopic+`"ResourceName":"one","Principal":"User:ANONYMOUS"}]`)
	deleteNewACL = send(wire.KeyDeleteAcls,
		`"Filters":[{"ResourceTypeFilter":2,"ResourceNameFilter":"new$Round","PatternTypeFilter":3,"Operation":1,"PermissionType":1}]`)
	// openSessions opens n sessions, because a request with $name is sent once for each name.
	openSessions = send(wire.KeyFetch, `"RackID":"$name","SessionEpoch":0,`+fetchOfOne)
)

// The reasons why a cell grows with the state.
const (
	listsSegments  = "the first use of a log lists its directory, and makes an object for each segment, without reading it"
	copiesSegments = "reads and scrubs keep the list of segments that they began with, so a change copies it, with a pointer for each segment"
	rebuildsMaps   = "each node builds new hash maps, which every request reads several times without a lock; " +
		"a lookup in a tree that is copied on write takes about twenty times as long"
)

// stateRows is the table of TestOnlyStartsGrowInProportion. The texts of its requests are those of growthRow.
var stateRows = []stateRow{
	{
		name:   "segments",
		usual:  300,
		fill:   []growthRow{setConfig("one", "segment.ms", "1"), do((*growthCluster).rollSegments)},
		resume: []growthRow{writeToOne},
		requests: []stateCell{
			cell("a write", writeToOne),
			cell("a read of the oldest segment", send(wire.KeyFetch, fetchOfOne)),
			cell("the first write after a start", writeToOne).after((*growthCluster).restartLeader).growsBecause(listsSegments),
		},
		changes: []stateCell{
			cell("a segment is rolled", writeToOne).after((*growthCluster).advanceBatch).growsBecause(copiesSegments),
			cell("a segment is deleted", send(wire.KeyDeleteRecords,
				`"TimeoutMs":30000,"Topics":[{"Name":"one","Partitions":[{"Offset":$Round}]}]`)).growsBecause(copiesSegments),
		},
	},
	{
		name:  "topics",
		usual: 100,
		fill: []growthRow{
			send(wire.KeyCreateTopics, `"TimeoutMs":30000,"Topics":[<<{"Name":"$name",`+onBothBrokers+`}>>]`),
			send(wire.KeyProduce, growthProduce),
			send(wire.KeyDeleteTopics, `"TimeoutMs":30000,"Topics":[{"Name":"one"}]`), // it has no follower
			do(func(c *growthCluster) { c.values["First"] = c.ids["t00000"].String() }),
		},
		resume: []growthRow{do(func(c *growthCluster) { c.awaitISR(2) })},
		requests: []stateCell{
			cell("a replicated write", writeTo("$First")),
			cell("the metadata of a topic", send(wire.KeyMetadata, `"Topics":[{"Name":"t00000"}]`)),
		},
		changes: []stateCell{
			cell("a topic is created", send(wire.KeyCreateTopics, `"TimeoutMs":30000,"Topics":[{"Name":"new.$Round",`+onBothBrokers+`}]`)),
			cell("a topic is configured", setConfig("t00000", "retention.ms", "${Round}000000")),
			cell("a topic is deleted", send(wire.KeyDeleteTopics, `"TimeoutMs":30000,"Topics":[{"Name":"new.$Round"}]`)),
		},
	},
	{
		name:  "ACLs",
		usual: 1_000,
		fill: []growthRow{
			send(wire.KeyCreateAcls, `"Creations":[<<{`+allowOnTopic+`"ResourceName":"$name","Principal":"User:$name"}>>]`),
			allowOne,
		},
		requests: []stateCell{
			cell("an authorized write", writeToOne),
			cell("an existing ACL is created again", allowOne),
			cell("an absent ACL is deleted", deleteNewACL),
		},
		changes: []stateCell{
			cell("an ACL is created", send(wire.KeyCreateAcls,
				`"Creations":[{`+allowOnTopic+`"ResourceName":"new$Round","Principal":"User:u"}]`)).growsBecause(rebuildsMaps),
			cell("an ACL is deleted", deleteNewACL).growsBecause(rebuildsMaps),
		},
	},
	{
		name:  "quotas",
		usual: 1_000,
		fill: []growthRow{
			send(wire.KeyAlterClientQuotas, `"Entries":[<<{"Entity":[{"EntityType":"user","EntityName":"$name"}],`+byteRate+`}>>]`),
			send(wire.KeyAlterClientQuotas, `"Entries":[{"Entity":[{"EntityType":"user"}],`+byteRate+`}]`),
		},
		requests: []stateCell{cell("a write under a quota", writeToOne)},
		changes: []stateCell{
			cell("a quota is set", send(wire.KeyAlterClientQuotas,
				`"Entries":[{"Entity":[{"EntityType":"user","EntityName":"new$Round"}],`+byteRate+`}]`)).growsBecause(rebuildsMaps),
		},
	},
	{
		name:  "users",
		usual: 1_000,
		fill: []growthRow{
			send(wire.KeyAlterUserScramCredentials, `"Upsertions":[<<{"Name":"$name",`+scramPassword+`}>>]`),
			do((*growthCluster).addLoginUser),
		},
		requests: []stateCell{
			cell("a SCRAM login", do((*growthCluster).logIn)),
			cell("a user is described", send(wire.KeyDescribeUserScramCredentials, `"Users":[{"Name":"t00000"}]`)),
		},
		changes: []stateCell{
			cell("a user is added", send(wire.KeyAlterUserScramCredentials, `"Upsertions":[{"Name":"new$Round",`+scramPassword+`}]`)),
		},
	},
	{
		name:   "groups",
		usual:  500,
		fill:   []growthRow{send(wire.KeyOffsetCommit, `"GroupID":"$name",`+offsetOfOne)},
		resume: []growthRow{send(wire.KeyOffsetFetch, `"Groups":[{"GroupID":"t00000","MemberEpoch":-1}]`)},
		requests: []stateCell{
			cell("an offset is fetched", send(wire.KeyOffsetFetch, `"Groups":[{"GroupID":"t00000","MemberEpoch":-1}]`)),
			cell("an offset is committed", send(wire.KeyOffsetCommit, `"GroupID":"t00000",`+offsetOfOne)),
		},
		changes: []stateCell{
			cell("a member joins a new group", send(wire.KeyConsumerGroupHeartbeat,
				`"GroupID":"new$Round","MemberID":"m","RebalanceTimeoutMs":30000,"TopicPartitions":[],"SubscribedTopicNames":["one"]`)),
			cell("a group is deleted", send(wire.KeyDeleteGroups, `"GroupsNames":["t0000$Round"]`)),
		},
	},
	{
		name:     "connections",
		usual:    200,
		fill:     []growthRow{do((*growthCluster).connectAll)},
		resume:   []growthRow{do((*growthCluster).connectAll)},
		requests: []stateCell{cell("a write", writeToOne)},
		changes: []stateCell{
			cell("a client connects and leaves", do(func(c *growthCluster) { c.connect("new" + c.values["Round"]).Close() })),
		},
	},
	{
		name:   "fetch sessions",
		usual:  100,
		fill:   []growthRow{openSessions},
		resume: []growthRow{openSessions},
		requests: []stateCell{
			cell("a fetch in a session", send(wire.KeyFetch, `"SessionID":$SessionID,"SessionEpoch":$Round`)),
			cell("a write to the partition of all sessions", writeToOne),
		},
		changes: []stateCell{
			cell("a session is opened and closed",
				send(wire.KeyFetch, `"SessionEpoch":0,`+fetchOfOne), send(wire.KeyFetch, `"SessionID":$SessionID,"SessionEpoch":-1`)),
		},
	},
}
