package api

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/coordinator/memlog"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// atOnce is what a gate answers that has to answer at once: the coordinator, which there is none of, is not asked.
func atOnce[P wire.Message](t *testing.T, c *call, gate func(*call, P, func(wire.Message)), request P) wire.Message {
	t.Helper()
	var response wire.Message
	gate(c, request, func(m wire.Message) {
		if response != nil {
			t.Errorf("answered twice: %+v", m)
		}
		response = m
	})
	if response == nil {
		t.Fatal("no answer")
	}
	return response
}

// What a caller may not do with a group is refused at the gate, each API in its own place and words.
func TestGatesOfGroupsRefuse(t *testing.T) {
	g := newGate(t)
	g.apply(append(aTopic("t", 1, 1), aTopic("secret", 2, 1)...)...)
	g.apply(&wire.FeatureLevelRecord{Name: metadata.GroupVersionFeature, FeatureLevel: 1})
	g.o.Authorizer = acls{"mine": true, "": true, "t": true}
	const may, none, not = "mine", "", "theirs"
	deny, unnamed := kafka.GroupAuthorizationFailed, kafka.InvalidGroupID
	name, protocol := "range", "consumer"
	id := func(b byte) kafka.TopicID { return kafka.TopicID{6: 0x40, 15: b} }

	check := func(what string, got, want any) {
		t.Helper()
		if g, w := strings.TrimSpace(fmt.Sprint(got)), fmt.Sprint(want); g != w {
			t.Errorf("%s: %s, want %s", what, g, w)
		}
	}

	for group, want := range map[string]kafka.ErrorCode{not: deny, none: unnamed} {
		for _, version := range []int16{4, 7, 9} {
			join := wire.NewJoinGroupRequest()
			join.GroupID, join.MemberID = group, "m"
			joined := atOnce(t, g.call(version), joinGroup, join).(*wire.JoinGroupResponse)
			check(fmt.Sprintf("join %q, version %d", group, version), fmt.Sprint(joined.ErrorCode, " ", joined.MemberID, " ", joined.ProtocolName == nil), fmt.Sprint(want, " m ", version >= 7))
		}
		check("sync "+group, atOnce(t, g.call(5), syncGroup, &wire.SyncGroupRequest{GroupID: group}).(*wire.SyncGroupResponse).ErrorCode, want)
		check("heartbeat "+group, atOnce(t, g.call(4), heartbeat, &wire.HeartbeatRequest{GroupID: group}).(*wire.HeartbeatResponse).ErrorCode, want)
		for _, version := range []int16{2, 5} {
			left := atOnce(t, g.call(version), leaveGroup, &wire.LeaveGroupRequest{GroupID: group, MemberID: "m"}).(*wire.LeaveGroupResponse)
			check(fmt.Sprintf("leave %q, version %d", group, version), fmt.Sprint(left.ErrorCode, " ", len(left.Members)), fmt.Sprint(want, " 0"))
		}
		described := atOnce(t, g.call(1), consumerGroupDescribe, &wire.ConsumerGroupDescribeRequest{GroupIDs: []string{group}}).(*wire.ConsumerGroupDescribeResponse).Groups
		check("describe the consumer group "+group, fmt.Sprint(len(described), described[0].GroupID, described[0].ErrorCode), fmt.Sprint(1, group, want))
	}

	// From version 5 on the protocol is named (KIP-559).
	for _, request := range []*wire.SyncGroupRequest{{GroupID: may}, {GroupID: may, ProtocolName: &name}, {GroupID: may, ProtocolType: &protocol}} {
		check("sync without its protocol", atOnce(t, g.call(5), syncGroup, request).(*wire.SyncGroupResponse).ErrorCode, kafka.InconsistentGroupProtocol)
	}

	beat := func(group string, topics ...string) kafka.ErrorCode {
		request := wire.NewConsumerGroupHeartbeatRequest()
		request.GroupID, request.SubscribedTopicNames = group, topics
		return atOnce(t, g.call(1), consumerGroupHeartbeat, request).(*wire.ConsumerGroupHeartbeatResponse).ErrorCode
	}
	check("a heartbeat to a consumer group", beat(not), deny)
	check("a heartbeat that subscribes to what may not be seen", beat(may, "t", "secret"), kafka.TopicAuthorizationFailed)

	groups := atOnce(t, g.call(6), describeGroups, &wire.DescribeGroupsRequest{Groups: []string{not, "other"}}).(*wire.DescribeGroupsResponse).Groups
	check("describe", fmt.Sprint(len(groups), groups[0].GroupID, groups[0].ErrorCode, groups[1].GroupID, groups[1].ErrorCode), fmt.Sprint(2, not, deny, "other", deny))
	deleted := atOnce(t, g.call(2), deleteGroups, &wire.DeleteGroupsRequest{GroupsNames: []string{not, "other", not}}).(*wire.DeleteGroupsResponse).Results
	check("delete", fmt.Sprint(len(deleted), deleted[0].GroupID, deleted[0].ErrorCode, deleted[1].GroupID, deleted[1].ErrorCode), fmt.Sprint(2, not, deny, "other", deny))

	check("find "+not, coordinatorSaid(g, not), deny)

	shownCommit := func(m wire.Message) (s string) {
		for _, t := range m.(*wire.OffsetCommitResponse).Topics {
			for _, p := range t.Partitions {
				s += fmt.Sprintf("%s#%d-%d %s; ", t.Name, t.TopicID[15], p.PartitionIndex, p.ErrorCode)
			}
		}
		return strings.TrimSuffix(s, "; ")
	}
	commit := func(version int16, group string) string {
		partitions := func(all ...int32) (out []wire.OffsetCommitRequestPartitions) {
			for _, p := range all {
				out = append(out, wire.OffsetCommitRequestPartitions{PartitionIndex: p})
			}
			return out
		}
		request := wire.NewOffsetCommitRequest()
		request.GroupID = group
		if version >= 10 {
			request.Topics = []wire.OffsetCommitRequestTopics{{TopicID: id(9), Partitions: partitions(0)}, {TopicID: id(2), Partitions: partitions(0)}, {TopicID: id(1), Partitions: partitions(7, 8)}}
		} else {
			request.Topics = []wire.OffsetCommitRequestTopics{{Name: "none", Partitions: partitions(0)}, {Name: "secret", Partitions: partitions(0)}, {Name: "t", Partitions: partitions(7, 8)}}
		}
		return shownCommit(atOnce(t, g.call(version), offsetCommit, request))
	}
	check("commit to "+not, commit(9, not), "none#0-0 GROUP_AUTHORIZATION_FAILED; secret#0-0 GROUP_AUTHORIZATION_FAILED; t#0-7 GROUP_AUTHORIZATION_FAILED; t#0-8 GROUP_AUTHORIZATION_FAILED")
	check("commit what is not there or not seen", commit(9, may),
		"none#0-0 TOPIC_AUTHORIZATION_FAILED; secret#0-0 TOPIC_AUTHORIZATION_FAILED; t#1-7 UNKNOWN_TOPIC_OR_PARTITION; t#1-8 UNKNOWN_TOPIC_OR_PARTITION")
	check("commit by ids", commit(10, may),
		"#9-0 UNKNOWN_TOPIC_ID; secret#2-0 TOPIC_AUTHORIZATION_FAILED; t#1-7 UNKNOWN_TOPIC_OR_PARTITION; t#1-8 UNKNOWN_TOPIC_OR_PARTITION")

	fetched := func(version int16) string {
		request := wire.NewOffsetFetchRequest()
		request.GroupID, request.Topics = not, []wire.OffsetFetchRequestTopics{{Name: "t", PartitionIndexes: []int32{3}}}
		request.Groups = []wire.OffsetFetchRequestGroups{{GroupID: not}}
		r := atOnce(t, g.call(version), offsetFetch, request).(*wire.OffsetFetchResponse)
		s := r.ErrorCode.String()
		for _, topic := range r.Topics {
			for _, p := range topic.Partitions {
				s += fmt.Sprintf("; %s-%d at %d %s", topic.Name, p.PartitionIndex, p.CommittedOffset, p.ErrorCode)
			}
		}
		for _, one := range r.Groups {
			s += fmt.Sprintf("; %s %s", one.GroupID, one.ErrorCode)
		}
		return s
	}
	check("fetch offsets, version 1", fetched(1), "GROUP_AUTHORIZATION_FAILED; t-3 at -1 GROUP_AUTHORIZATION_FAILED")
	check("fetch offsets, version 7", fetched(7), "GROUP_AUTHORIZATION_FAILED")
	check("fetch offsets, version 8", fetched(8), "NONE; theirs GROUP_AUTHORIZATION_FAILED")

	forget := func(group string, topics ...wire.OffsetDeleteRequestTopics) string {
		r := atOnce(t, g.call(0), offsetDelete, &wire.OffsetDeleteRequest{GroupID: group, Topics: topics}).(*wire.OffsetDeleteResponse)
		return fmt.Sprint(r.ErrorCode, " ", len(r.Topics))
	}
	check("forget offsets of "+not, forget(not), "GROUP_AUTHORIZATION_FAILED 0")
	check("forget offsets of no group", forget(none, wire.OffsetDeleteRequestTopics{Name: "t"}), "INVALID_GROUP_ID 0")
}

// coordinatorSaid is what FindCoordinator says of a group.
func coordinatorSaid(g *gate, group string) kafka.ErrorCode {
	request := wire.NewFindCoordinatorRequest()
	request.CoordinatorKeys = []string{group}
	return findCoordinator(g.call(4), request).(*wire.FindCoordinatorResponse).Coordinators[0].ErrorCode
}

// TestCoordinatorsThatAreNotThere: clients show nothing but the message, and none leaves the user with an "unexpected error: ".
func TestCoordinatorsThatAreNotThere(t *testing.T) {
	g := newGate(t)
	for kind, want := range map[int8]string{3: "not a type of keys"} {
		request := wire.NewFindCoordinatorRequest()
		request.KeyType, request.Key, request.CoordinatorKeys = kind, "k", []string{"k"}
		one := findCoordinator(g.call(3), request).(*wire.FindCoordinatorResponse)
		many := findCoordinator(g.call(4), request).(*wire.FindCoordinatorResponse).Coordinators[0]
		for _, got := range []*string{one.ErrorMessage, many.ErrorMessage} {
			if got == nil || !strings.Contains(*got, want) {
				t.Errorf("keys of type %d: %q", kind, *got)
			}
		}
	}
}

// coordinate gives a gate a coordinator of groups, whose log is in memory, and a topic t.
func coordinate(t *testing.T, g *gate) {
	t.Helper()
	config, err := group.ParseConfig(func(string) string { return "" })
	if err != nil {
		t.Fatal(err)
	}
	g.o.Groups = group.New(group.Options{NodeID: 1, Config: config, Go: func(load func()) { load() }, Open: func(int32, int32) (coordinator.Log, error) { return &memlog.Log{Direct: true}, nil }, ShareState: shareStates{}})
	t.Cleanup(g.o.Groups.End)
	records := append(aTopic("t", 1, 1), aTopic(group.Topic, 2, 1)...)
	records = append(records, &wire.FeatureLevelRecord{Name: metadata.GroupVersionFeature, FeatureLevel: 1}, &wire.FeatureLevelRecord{Name: metadata.ShareVersionFeature, FeatureLevel: 2},
		&wire.FeatureLevelRecord{Name: metadata.StreamsVersionFeature, FeatureLevel: 1})
	if applied := g.apply(records...); g.o.Replicas != nil {
		g.o.Replicas.Apply(g.image, applied)
	}
	delta := metadata.NewDelta(metadata.Empty())
	for _, r := range records {
		if err := delta.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	g.o.Groups.Publish(delta.Apply(1, 1, 0), delta)
}

// shareStates are share coordinators without a state.
type shareStates struct{}

func (shareStates) Initialize(_ *wire.InitializeShareGroupStateRequest, done func(*wire.InitializeShareGroupStateResponse)) {
	done(wire.NewInitializeShareGroupStateResponse())
}
func (shareStates) Delete(_ *wire.DeleteShareGroupStateRequest, done func(*wire.DeleteShareGroupStateResponse)) {
	done(&wire.DeleteShareGroupStateResponse{})
}
func (shareStates) Summary(_ *wire.ReadShareGroupStateSummaryRequest, done func(*wire.ReadShareGroupStateSummaryResponse)) {
	done(&wire.ReadShareGroupStateSummaryResponse{})
}

// A consumer that asks for stable offsets waits for the end of a transaction that has committed some; then it gets what holds.
func TestOffsetsOfAnOpenTransactionAreUnstable(t *testing.T) {
	g := newGate(t)
	coordinate(t, g)
	commit := wire.NewOffsetCommitRequest()
	commit.GroupID, commit.Topics = "g", []wire.OffsetCommitRequestTopics{{Name: "t", Partitions: []wire.OffsetCommitRequestPartitions{{CommittedOffset: 5}}}}
	atOnce(t, g.call(9), offsetCommit, commit)
	fetch := func(stable bool) string {
		request := wire.NewOffsetFetchRequest()
		request.RequireStable, request.Groups = stable, []wire.OffsetFetchRequestGroups{{GroupID: "g", MemberEpoch: -1}}
		p := atOnce(t, g.call(9), offsetFetch, request).(*wire.OffsetFetchResponse).Groups[0].Topics[0].Partitions[0]
		return fmt.Sprint(p.ErrorCode, " ", p.CommittedOffset)
	}
	for i, end := range []struct {
		commit bool
		want   string
	}{{false, "NONE 5"}, {true, "NONE 9"}} {
		sent := wire.NewTxnOffsetCommitRequest()
		sent.GroupID, sent.ProducerID, sent.ProducerEpoch = "g", 7, int16(i)
		sent.Topics = []wire.TxnOffsetCommitRequestTopics{{Name: "t", Partitions: []wire.TxnOffsetCommitRequestPartitions{{CommittedOffset: 9}}}}
		if r := atOnce(t, g.call(3), txnOffsetCommit, sent).(*wire.TxnOffsetCommitResponse); r.Topics[0].Partitions[0].ErrorCode != kafka.None {
			t.Fatalf("%+v", r)
		}
		if got := fetch(true) + ", " + fetch(false); got != "UNSTABLE_OFFSET_COMMIT -1, NONE 5" {
			t.Errorf("while the transaction is open: %s", got)
		}
		marker := coordinator.Marker{Producer: coordinator.Producer{ID: 7, Epoch: int16(i)}, Commit: end.commit}
		g.o.Groups.WriteMarker(group.PartitionOf("g", 1), marker, 0, func(err error) {
			if err != nil {
				t.Fatal(err)
			}
		})
		if got := fetch(true); got != end.want {
			t.Errorf("committed: %v: %s, want %s", end.commit, got, end.want)
		}
	}
}

// What a few bytes ask for is told a few times: answers are bounded by what there is.
func TestGroupsThatAreNamedAgainAndAgain(t *testing.T) {
	g := newGate(t)
	coordinate(t, g)
	often := []string{"g", "g", "g", "h", "g", "g", "g"}
	told := func(codes ...kafka.ErrorCode) string { return fmt.Sprint(codes) }
	var got, want []kafka.ErrorCode

	for _, one := range atOnce(t, g.call(6), describeGroups, &wire.DescribeGroupsRequest{Groups: often}).(*wire.DescribeGroupsResponse).Groups {
		got = append(got, one.ErrorCode)
	}
	no, stop := kafka.GroupIDNotFound, kafka.InvalidRequest
	if want = []kafka.ErrorCode{no, no, no, no, no, stop, stop}; told(got...) != told(want...) {
		t.Errorf("describe: %v, want %v", got, want)
	}
	got = nil
	for _, one := range atOnce(t, g.call(1), consumerGroupDescribe, &wire.ConsumerGroupDescribeRequest{GroupIDs: often}).(*wire.ConsumerGroupDescribeResponse).Groups {
		got = append(got, one.ErrorCode)
	}
	if told(got...) != told(want...) {
		t.Errorf("describe consumer groups: %v, want %v", got, want)
	}

	fetch := wire.NewOffsetFetchRequest()
	for _, id := range often {
		fetch.Groups = append(fetch.Groups, wire.OffsetFetchRequestGroups{GroupID: id, MemberEpoch: -1})
	}
	got = nil
	for _, one := range atOnce(t, g.call(9), offsetFetch, fetch).(*wire.OffsetFetchResponse).Groups {
		got = append(got, one.ErrorCode)
	}
	if want = []kafka.ErrorCode{0, 0, 0, 0, 0, stop, stop}; told(got...) != told(want...) {
		t.Errorf("fetch offsets: %v, want %v", got, want)
	}

	fetch.Groups = []wire.OffsetFetchRequestGroups{{GroupID: "g", MemberEpoch: -1, Topics: []wire.OffsetFetchRequestGroupsTopics{{Name: "t", PartitionIndexes: make([]int32, manyOffsets)}}}}
	responses := map[kafka.ErrorCode]int{}
	for _, topic := range atOnce(t, g.call(9), offsetFetch, fetch).(*wire.OffsetFetchResponse).Groups[0].Topics {
		for _, p := range topic.Partitions {
			responses[p.ErrorCode]++
		}
	}
	if responses[kafka.None] != maxNamed || responses[stop] != manyOffsets-maxNamed {
		t.Errorf("one partition, %d times: %v", manyOffsets, responses)
	}
}

// refusal is a controller that creates nothing.
type refusal struct{ why string }

func (r *refusal) Forward(context.Context, controller.Caller, wire.Message, int16) (wire.Message, error) {
	return &wire.CreateTopicsResponse{Topics: []wire.CreateTopicsResponseTopics{{Name: group.Topic, ErrorCode: kafka.InvalidReplicationFactor, ErrorMessage: &r.why}}}, nil
}

// Clients ask for their coordinator ten times a second. Why there is none stands in the log all the same, and not that often.
func TestWhyThereIsNoCoordinatorIsLoggedOnce(t *testing.T) {
	g := newGate(t)
	controller := &refusal{why: "one broker for three replicas"}
	g.o.Forwarder, g.o.BrokerConfigs = controller, config.NewTable(group.BrokerKeys()...)
	c := g.call(4)
	ask := func() {
		c.coordinatorOf(keyGroup, "g")
		for c.t.groupCreation.underWay.Load() {
			runtime.Gosched()
		}
	}
	ask()
	ask()
	controller.why = "two brokers for three replicas"
	ask()
	if said := g.log.String(); strings.Count(said, "could not be created; is") != 2 {
		t.Errorf("three times, for two reasons:\n%s", said)
	}
	at := c.t.groupCreation.refused.at
	if c.t.groupCreation.refused.shouldLog(controller.why, at.Add(logRepeatInterval-1)) || !c.t.groupCreation.refused.shouldLog(controller.why, at.Add(logRepeatInterval)) {
		t.Error("it is told again after a minute")
	}
}
