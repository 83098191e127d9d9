package nodetest_test

import (
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

const largeSegments = 1 << 30

var (
	oneID          = kafka.UUID{15: 7}
	oneReplica     = []int32{1}
	eachPartition  = []int32{eachNumber}
	oneDirectory   = []kafka.UUID{oneID}
	everyTopicName = []string{"t", eachName}
)

// scattered gives each item a producer id of its own, in no order.
func scattered(i int64) int64 { return i * 7919 % 10_007 }

// loadRows are the structures that a start, a wake-up or a new leader loads.
var loadRows = []loadRow{
	inLog("producers", largeSegments, func(i int64, b *logBatches) { b.write(scattered(i), false) },
		"segment.SnapshotSuffix", "commitlog.spillFile"),
	inLog("open transactions", largeSegments, func(i int64, b *logBatches) { b.write(scattered(i), true) }),
	inLog("aborted transactions", largeSegments, func(i int64, b *logBatches) {
		b.write(i, true)
		b.abort(i / 2)
	}, "segment.TxnIndexSuffix"),
	inLog("leader epochs", largeSegments, func(i int64, b *logBatches) {
		b.epoch++
		b.write(-1, false)
	}, "commitlog.EpochFile"),
	inLog("segments", 100, func(i int64, b *logBatches) { b.write(-1, false) },
		"segment.LogSuffix", "segment.IndexSuffix", "segment.TimeIndexSuffix"),
	{"tiered segments", []string{"tier.logSuffix", "tier.indexSuffix"}, measureTieredSegments},

	inMetadata("topics",
		&wire.TopicRecord{Name: eachName, TopicID: eachID},
		&wire.PartitionRecord{TopicID: eachID, Replicas: oneReplica, Isr: oneReplica, Directories: oneDirectory},
		&wire.ConfigRecord{ResourceType: int8(kafka.ResourceTopic), ResourceName: eachName, Name: "retention.ms", Value: new("1")}),
	inMetadata("deleted topics", &wire.TopicRecord{Name: eachName, TopicID: eachID}, &wire.RemoveTopicRecord{TopicID: eachID}),
	// Images are immutable, so each batch that changes a topic copies the pointers to its partitions: 80 KB for 10,000.
	inMetadataBatches("partitions of a topic", 100,
		&wire.TopicRecord{Name: "t", TopicID: oneID},
		&wire.PartitionRecord{TopicID: oneID, PartitionID: eachNumber, Replicas: oneReplica, Isr: oneReplica, Directories: oneDirectory},
		&wire.PartitionChangeRecord{TopicID: oneID, PartitionID: eachNumber, Leader: 1}),
	inMetadata("ACLs",
		&wire.AccessControlEntryRecord{ID: eachID, ResourceType: 2, ResourceName: "t", PatternType: 3, Principal: "User:" + eachName},
		&wire.AccessControlEntryRecord{ID: kafka.UUID([]byte("a second id " + eachName)), ResourceName: eachName, PatternType: 4}),
	inMetadata("users",
		&wire.UserScramCredentialRecord{Name: eachName, Mechanism: 1},
		&wire.DelegationTokenRecord{TokenID: eachName},
		&wire.ClientQuotaRecord{Entity: []wire.ClientQuotaRecordEntity{{EntityType: "user", EntityName: new(eachName)}}, Key: "k"}),

	inCoordinator("groups", wire.GroupRecords,
		&wire.GroupMetadataKey{Group: eachName}, &wire.GroupMetadataValue{Members: []wire.GroupMetadataValueMembers{{MemberID: "m"}}},
		&wire.OffsetCommitKey{Group: eachName, Topic: "t"}, &wire.OffsetCommitValue{},
		&wire.ConsumerGroupMetadataKey{GroupID: "c" + eachName}, &wire.ConsumerGroupMetadataValue{},
		&wire.ShareGroupMetadataKey{GroupID: "s" + eachName}, &wire.ShareGroupMetadataValue{},
		&wire.ShareGroupStatePartitionMetadataKey{GroupID: "s" + eachName}, &wire.ShareGroupStatePartitionMetadataValue{},
		&wire.StreamsGroupMetadataKey{GroupID: "t" + eachName}, &wire.StreamsGroupMetadataValue{},
		&wire.StreamsGroupTopologyKey{GroupID: "t" + eachName}, &wire.StreamsGroupTopologyValue{}),
	inCoordinator("offsets of a group", wire.GroupRecords,
		&wire.OffsetCommitKey{Group: "g", Topic: eachName}, &wire.OffsetCommitValue{},
		&wire.OffsetCommitKey{Group: "g", Topic: "t", Partition: eachNumber}, &wire.OffsetCommitValue{},
		&wire.LegacyOffsetCommitKey{Group: "g", Topic: "old", Partition: eachNumber}, &wire.LegacyOffsetCommitValue{}),
	inCoordinator("members of a consumer group", wire.GroupRecords,
		&wire.ConsumerGroupMetadataKey{GroupID: "g"}, &wire.ConsumerGroupMetadataValue{Epoch: eachNumber},
		&wire.ConsumerGroupMemberMetadataKey{GroupID: "g", MemberID: eachName},
		&wire.ConsumerGroupMemberMetadataValue{InstanceID: new(eachName), SubscribedTopicNames: everyTopicName},
		&wire.ConsumerGroupRegularExpressionKey{GroupID: "g", RegularExpression: eachName},
		&wire.ConsumerGroupRegularExpressionValue{Topics: everyTopicName},
		&wire.ConsumerGroupTargetAssignmentMetadataKey{GroupID: "g"},
		&wire.ConsumerGroupTargetAssignmentMetadataValue{AssignmentEpoch: eachNumber},
		&wire.ConsumerGroupTargetAssignmentMemberKey{GroupID: "g", MemberID: eachName}, &wire.ConsumerGroupTargetAssignmentMemberValue{},
		&wire.ConsumerGroupCurrentMemberAssignmentKey{GroupID: "g", MemberID: eachName}, &wire.ConsumerGroupCurrentMemberAssignmentValue{
			AssignedPartitions: []wire.ConsumerGroupCurrentMemberAssignmentValueAssignedPartitions{
				{TopicID: oneID, Partitions: eachPartition},
			},
		}),
	inCoordinator("members of a share group", wire.GroupRecords,
		&wire.ShareGroupMetadataKey{GroupID: "g"}, &wire.ShareGroupMetadataValue{Epoch: eachNumber},
		&wire.ShareGroupMemberMetadataKey{GroupID: "g", MemberID: eachName},
		&wire.ShareGroupMemberMetadataValue{SubscribedTopicNames: everyTopicName},
		&wire.ShareGroupTargetAssignmentMetadataKey{GroupID: "g"},
		&wire.ShareGroupTargetAssignmentMetadataValue{AssignmentEpoch: eachNumber},
		&wire.ShareGroupTargetAssignmentMemberKey{GroupID: "g", MemberID: eachName}, &wire.ShareGroupTargetAssignmentMemberValue{},
		&wire.ShareGroupCurrentMemberAssignmentKey{GroupID: "g", MemberID: eachName}, &wire.ShareGroupCurrentMemberAssignmentValue{
			AssignedPartitions: []wire.ShareGroupCurrentMemberAssignmentValueAssignedPartitions{
				{TopicID: oneID, Partitions: eachPartition},
			},
		}),
	inCoordinator("members of a streams group", wire.GroupRecords,
		&wire.StreamsGroupMetadataKey{GroupID: "g"}, &wire.StreamsGroupMetadataValue{Epoch: eachNumber},
		&wire.StreamsGroupMemberMetadataKey{GroupID: "g", MemberID: eachName}, &wire.StreamsGroupMemberMetadataValue{ProcessID: eachName},
		&wire.StreamsGroupTargetAssignmentMetadataKey{GroupID: "g"},
		&wire.StreamsGroupTargetAssignmentMetadataValue{AssignmentEpoch: eachNumber},
		&wire.StreamsGroupTargetAssignmentMemberKey{GroupID: "g", MemberID: eachName}, &wire.StreamsGroupTargetAssignmentMemberValue{},
		&wire.StreamsGroupCurrentMemberAssignmentKey{GroupID: "g", MemberID: eachName}, &wire.StreamsGroupCurrentMemberAssignmentValue{
			ActiveTasks: []wire.StreamsGroupCurrentMemberAssignmentValueActiveTasks{{SubtopologyID: "0", Partitions: eachPartition}},
		}),
	inCoordinator("transactional ids", wire.TransactionRecords,
		&wire.TransactionLogKey{TransactionalID: eachName}, &wire.TransactionLogValue{ProducerID: eachNumber},
		&wire.TransactionLogKey{TransactionalID: eachName}, &wire.TransactionLogValue{
			ProducerID: eachNumber, TransactionStatus: 1, TransactionTimeoutMs: 60_000,
			TransactionPartitions: []wire.TransactionLogValueTransactionPartitions{{Topic: "t", PartitionIDs: eachPartition}},
		}),
	inCoordinator("states of share partitions", wire.ShareRecords,
		&wire.ShareSnapshotKey{GroupID: "g", TopicID: oneID, Partition: eachNumber}, &wire.ShareSnapshotValue{},
		&wire.ShareUpdateKey{GroupID: "g", TopicID: oneID, Partition: eachNumber}, &wire.ShareUpdateValue{
			StateBatches: []wire.ShareUpdateValueStateBatches{{LastOffset: 9, DeliveryState: 2}},
		}),
}

func exempt(why string, kinds []string) loadRow { return loadRow{name: why, reads: kinds} }

// loadsExempt says why something that is stored has no row. A file is named by its package and its constant.
var loadsExempt = []loadRow{
	exempt("a cluster has few nodes and features", kindsOf("metadata",
		&wire.RegisterBrokerRecord{}, &wire.BrokerRegistrationChangeRecord{}, &wire.FenceBrokerRecord{}, &wire.UnfenceBrokerRecord{},
		&wire.UnregisterBrokerRecord{}, &wire.RegisterControllerRecord{}, &wire.UnregisterControllerRecord{}, &wire.FeatureLevelRecord{})),
	exempt("it sets one value, or none", kindsOf("metadata", &wire.ProducerIdsRecord{}, &wire.ZkMigrationStateRecord{}, &wire.NoOpRecord{},
		&wire.BeginTransactionRecord{}, &wire.EndTransactionRecord{}, &wire.AbortTransactionRecord{})),
	exempt("it removes one entry of a tree that a row fills", kindsOf("metadata",
		&wire.RemoveAccessControlEntryRecord{}, &wire.RemoveUserScramCredentialRecord{}, &wire.RemoveDelegationTokenRecord{})),
	exempt("a change of min.insync.replicas writes one", kindsOf("metadata", &wire.ClearElrRecord{})),
	exempt("earlier releases of Kafka wrote it, and it is skipped", kindsOf("group", &wire.ConsumerGroupPartitionMetadataKey{})),

	exempt("the rows of the metadata load its records", strings.Fields("quorum.snapshotSuffix")),
	exempt("it has an entry for each log: the follower of growthRows loads it when it returns or recovers", strings.Fields(`
		logdir.durableFloorFile logdir.recoveryPointFile logdir.highWatermarkFile logdir.startOffsetFile
		logdir.startsFile logdir.compactedFile logdir.manifestFile`)),
	exempt("it has a line for each of some logs, and is read once into a map", strings.Fields("logdir.basisFile replica.strayListFile replica.differencesFile")),
	exempt("it has an entry for some segments of one log, and is read once into a map", strings.Fields("commitlog.TxnChecksumFile")),
	exempt("it has an entry for each segment of one log, and is searched by offset", strings.Fields("commitlog.SegmentRecordFile")),
	exempt("it has a few values", strings.Fields(`
		server.locationFile logdir.lastUsedTimestampFile scrub.positionFile commitlog.PartitionMetadataFile commitlog.CleanShutdownFile
		quorum.electorsFile quorum.joinedFile quorum.electionFile quorum.raftStateFile logdir.checksumSuffix`)),
	exempt("only its name is read, or a few bytes", strings.Fields(`
		commitlog.generationSuffix commitlog.gapsSuffix commitlog.unflushedSuffix
		tier.startSuffix tier.floorSuffix tier.droppedSuffix tier.branchSuffix tier.trimmedSuffix tier.copiesSuffix tier.periodsSuffix
		commitlog.DeleteDirSuffix commitlog.FutureDirSuffix commitlog.StrayDirSuffix
		logdir.lockFile logdir.reserveFile logdir.bufferReserveFile quorum.reserveFile replica.unregisteredFile replica.uncomparedFile`)),
	exempt("a start removes it, or completes the one step that it is of", strings.Fields(`
		commitlog.pendingFile commitlog.restartFile segment.DeletedSuffix segment.CleanedSuffix segment.SwapSuffix
		segment.temporarySuffix tier.tmpSuffix`)),
}
