package api

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// unheard is a cluster whose controller does not answer this broker.
type unheard struct{ nobody }

func (unheard) Current() bool { return false }

func (unheard) LongestTerm() time.Duration { return 0 }

// otherReplica is node 2. It names the leader of every partition, or does not answer while that is nil.
type otherReplica struct {
	leader atomic.Pointer[replica.LeaderHint]
}

func (o *otherReplica) Fetch(_ context.Context, _ int32, _, _ int, r *wire.FetchRequest) (*wire.FetchResponse, func(), error) {
	leader, response := o.leader.Load(), wire.NewFetchResponse()
	if leader == nil {
		return nil, nil, kafka.NetworkException
	}
	for _, t := range r.Topics {
		one := wire.NewFetchResponsePartitions()
		one.ErrorCode = kafka.NotLeaderOrFollower
		one.CurrentLeader.LeaderID, one.CurrentLeader.LeaderEpoch = leader.Leader, leader.Epoch
		response.Responses = append(response.Responses,
			wire.FetchResponseResponses{TopicID: t.TopicID, Partitions: []wire.FetchResponsePartitions{one}})
	}
	return response, func() {}, nil
}

// heldRequest is a request that a broker in doubt holds, with the code that it gets after the hold and from a broker that was
// replaced.
type heldRequest struct {
	version           int16
	request           wire.Message
	code              func(wire.Message) kafka.ErrorCode
	inDoubt, replaced kafka.ErrorCode
}

func codeOf[R wire.Message](f func(R) kafka.ErrorCode) func(wire.Message) kafka.ErrorCode {
	return func(m wire.Message) kafka.ErrorCode { return f(m.(R)) }
}

func heldRequests() []heldRequest {
	g := []string{"g"}
	const loading, moved, behind = kafka.CoordinatorLoadInProgress, kafka.NotCoordinator, kafka.NotLeaderOrFollower
	return []heldRequest{
		{7, &wire.ListOffsetsRequest{ReplicaID: -1, Topics: []wire.ListOffsetsRequestTopics{{Name: "t",
			Partitions: []wire.ListOffsetsRequestPartitions{{Timestamp: kafka.TimestampLatest}}}}},
			codeOf(func(r *wire.ListOffsetsResponse) kafka.ErrorCode { return r.Topics[0].Partitions[0].ErrorCode }),
			kafka.LeaderNotAvailable, behind},
		{4, &wire.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []wire.OffsetForLeaderEpochRequestTopics{{Topic: "t",
			Partitions: []wire.OffsetForLeaderEpochRequestPartitions{{}}}}},
			codeOf(func(r *wire.OffsetForLeaderEpochResponse) kafka.ErrorCode { return r.Topics[0].Partitions[0].ErrorCode }),
			behind, behind},
		{2, &wire.DeleteRecordsRequest{Topics: []wire.DeleteRecordsRequestTopics{{Name: "t",
			Partitions: []wire.DeleteRecordsRequestPartitions{{Offset: -1}}}}},
			codeOf(func(r *wire.DeleteRecordsResponse) kafka.ErrorCode { return r.Topics[0].Partitions[0].ErrorCode }),
			behind, behind},
		{7, &wire.OffsetFetchRequest{GroupID: "g"},
			codeOf(func(r *wire.OffsetFetchResponse) kafka.ErrorCode { return r.ErrorCode }), loading, moved},
		{9, &wire.OffsetFetchRequest{Groups: []wire.OffsetFetchRequestGroups{{GroupID: "g"}}},
			codeOf(func(r *wire.OffsetFetchResponse) kafka.ErrorCode { return r.Groups[0].ErrorCode }), loading, moved},
		{0, &wire.OffsetDeleteRequest{GroupID: "g"},
			codeOf(func(r *wire.OffsetDeleteResponse) kafka.ErrorCode { return r.ErrorCode }), loading, moved},
		{2, &wire.DeleteGroupsRequest{GroupsNames: g},
			codeOf(func(r *wire.DeleteGroupsResponse) kafka.ErrorCode { return r.Results[0].ErrorCode }), loading, moved},
		{5, &wire.DescribeGroupsRequest{Groups: g},
			codeOf(func(r *wire.DescribeGroupsResponse) kafka.ErrorCode { return r.Groups[0].ErrorCode }), loading, moved},
		{1, &wire.ConsumerGroupDescribeRequest{GroupIDs: g},
			codeOf(func(r *wire.ConsumerGroupDescribeResponse) kafka.ErrorCode { return r.Groups[0].ErrorCode }), loading, moved},
		{1, &wire.ShareGroupDescribeRequest{GroupIDs: g},
			codeOf(func(r *wire.ShareGroupDescribeResponse) kafka.ErrorCode { return r.Groups[0].ErrorCode }), loading, moved},
		{0, &wire.StreamsGroupDescribeRequest{GroupIDs: g},
			codeOf(func(r *wire.StreamsGroupDescribeResponse) kafka.ErrorCode { return r.Groups[0].ErrorCode }), loading, moved},
		{0, &wire.DescribeShareGroupOffsetsRequest{Groups: []wire.DescribeShareGroupOffsetsRequestGroups{{GroupID: "g"}}},
			codeOf(func(r *wire.DescribeShareGroupOffsetsResponse) kafka.ErrorCode { return r.Groups[0].ErrorCode }),
			loading, moved},
		{0, &wire.AlterShareGroupOffsetsRequest{GroupID: "g"},
			codeOf(func(r *wire.AlterShareGroupOffsetsResponse) kafka.ErrorCode { return r.ErrorCode }), loading, moved},
		{0, &wire.DeleteShareGroupOffsetsRequest{GroupID: "g"},
			codeOf(func(r *wire.DeleteShareGroupOffsetsResponse) kafka.ErrorCode { return r.ErrorCode }), loading, moved},
		{0, &wire.DescribeTransactionsRequest{TransactionalIDs: g},
			codeOf(func(r *wire.DescribeTransactionsResponse) kafka.ErrorCode { return r.TransactionStates[0].ErrorCode }),
			loading, moved},
	}
}

// notHeld says why a broker in doubt answers the other requests at once. Those that controllers answer too are about metadata.
var notHeld = map[string]string{
	"package replica holds it": "Fetch ShareFetch",
	"its answer waits for a write, which a replaced leader cannot commit": `Produce InitProducerId AddPartitionsToTxn
		AddOffsetsToTxn EndTxn WriteTxnMarkers OffsetCommit TxnOffsetCommit ShareAcknowledge InitializeShareGroupState
		WriteShareGroupState DeleteShareGroupState ReadShareGroupState`,
	"a stale answer makes a member join again, which writes": `JoinGroup SyncGroup Heartbeat LeaveGroup ConsumerGroupHeartbeat
		ShareGroupHeartbeat StreamsGroupHeartbeat StreamsGroupTopologyDescriptionUpdate`,
	"it reports what this broker has": "ListGroups ListTransactions DescribeProducers DescribeLogDirs AlterReplicaLogDirs",
	"it only serves a display of lag": "ReadShareGroupStateSummary",
	"it is about metadata":            "Metadata FindCoordinator DescribeTopicPartitions DescribeClientQuotas ListConfigResources",
}

func TestEveryRequestIsHeldOrNeedNotBe(t *testing.T) {
	var listed []string
	for _, x := range heldRequests() {
		listed = append(listed, wire.APIKey(x.request.Info().Type).String())
	}
	for _, names := range notHeld {
		listed = append(listed, strings.Fields(names)...)
	}
	shared := sharedHandlers()
	for key := range brokerHandlers() {
		if shared[key] == nil && !slices.Contains(listed, key.String()) {
			t.Errorf("what does a leader in doubt answer to %s? Add it to heldRequests or to notHeld", key)
		}
	}
}

// There are no coordinators here: a request that reached one would end in a panic.
func TestAnUnconfirmedLeaderHoldsRequestsAndReportsNoState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, other := newGate(t), new(otherReplica)
		g.cluster, g.peers = unheard{}, other
		g.o.Static["group.coordinator.rebalance.protocols"] = "classic,consumer,share,streams"
		var records []wire.Message
		for _, feature := range []string{metadata.GroupVersionFeature, "share.version", "streams.version"} {
			records = append(records, &wire.FeatureLevelRecord{Name: feature, FeatureLevel: 1})
		}
		for i, topic := range []string{"t", group.Topic, txn.Topic} {
			id, partition := kafka.TopicID{6: 0x40, 15: byte(i + 1)}, wire.NewPartitionRecord()
			partition.TopicID, partition.PartitionID, partition.Leader = id, 0, 1
			partition.Replicas, partition.Isr = []int32{1, 2}, []int32{1, 2}
			partition.LeaderEpoch, partition.PartitionEpoch = 0, 0
			partition.Directories = []kafka.DirectoryID{kafka.UnassignedDirectory, kafka.UnassignedDirectory}
			records = append(records, &wire.TopicRecord{Name: topic, TopicID: id}, partition)
		}
		g.replicas(records...)
		ask := g.serve(New(g.o))
		synctest.Wait()
		want := func(x heldRequest, code kafka.ErrorCode, within time.Duration) {
			t.Helper()
			begun, response := time.Now(), wire.NewResponse(wire.APIKey(x.request.Info().Type))
			if err := ask(x.request, response, x.version); err != nil {
				t.Fatalf("%s: %v\n%s", x.request.Info().Name, err, &g.log)
			}
			got, took := x.code(response), time.Since(begun)
			if got != code || took > within || took < within-100*time.Millisecond {
				t.Errorf("%s %d: %s after %v, want %s after %v", x.request.Info().Name, x.version, got, took, code, within)
			}
		}
		for _, x := range heldRequests() {
			want(x, x.inDoubt, replica.ConfirmationTimeout)
		}
		other.leader.Store(&replica.LeaderHint{Leader: 2, Epoch: 1})
		for _, x := range heldRequests() {
			want(x, x.replaced, 100*time.Millisecond)
		}
		other.leader.Store(&replica.LeaderHint{Leader: 1, Epoch: 0})
		for _, x := range heldRequests()[:3] { // those that need no coordinator
			want(x, kafka.None, 100*time.Millisecond)
		}
	})
}
