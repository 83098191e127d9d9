package api

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
)

// joiningStreams is the first heartbeat of a member whose application reads a topic and keeps a changelog.
func joiningStreams(id, reads, keeps string) *wire.StreamsGroupHeartbeatRequest {
	r := wire.NewStreamsGroupHeartbeatRequest()
	r.GroupID, r.MemberID, r.ProcessID, r.RebalanceTimeoutMs = id, "m", new("p"), 1000
	r.Topology = &wire.StreamsGroupHeartbeatRequestTopology{Subtopologies: []wire.StreamsGroupHeartbeatRequestSubtopologies{{
		SubtopologyID: "0", SourceTopics: []string{reads},
		StateChangelogTopics: []wire.StreamsGroupHeartbeatRequestStateChangelogTopics{{Name: keeps, ReplicationFactor: 1, TopicConfigs: []wire.StreamsGroupHeartbeatRequestStateChangelogTopicsTopicConfigs{{Key: "cleanup.policy", Value: "compact"}}}},
	}}}
	return r
}

// The controller creates the internal topics of an application in the name of the member. While it refuses that, the member is told why, and
// the controller is not asked with each heartbeat.
func TestInternalTopicsAreCreatedInTheNameOfTheMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(t)
		coordinate(t, g)
		g.o.BrokerConfigs = config.NewTable(append(BrokerKeys(), group.BrokerKeys()...)...)
		forwarder := &carrier{}
		g.o.Forwarder = forwarder
		table := New(g.o)
		beat := func() string {
			t.Helper()
			r := atOnce(t, g.callOn(table, 1), streamsGroupHeartbeat, joiningStreams("g", "t", "c")).(*wire.StreamsGroupHeartbeatResponse)
			synctest.Wait()
			for _, s := range r.Status {
				if s.StatusCode == missingInternalTopics {
					return s.StatusDetail
				}
			}
			t.Fatalf("%+v", r)
			return ""
		}

		refused, why := wire.NewCreateTopicsResponse(), "too many"
		refused.Topics = []wire.CreateTopicsResponseTopics{{Name: "c", ErrorCode: kafka.PolicyViolation, ErrorMessage: &why}}
		forwarder.says(refused, nil)
		if got, want := beat(), "Internal topics are missing: c"; got != want {
			t.Errorf("%q, want %q", got, want)
		}
		created, ok := forwarder.request.(*wire.CreateTopicsRequest)
		if !ok || len(created.Topics) != 1 || created.Topics[0].Name != "c" || created.Topics[0].NumPartitions != 1 || *created.Topics[0].Configs[0].Value != "compact" {
			t.Errorf("the controller was asked %+v", forwarder.request)
		}
		if forwarder.caller != g.callOn(table, 1).caller() {
			t.Errorf("in the name of %+v", forwarder.caller)
		}

		forwarder.says(refused, nil)
		if got, want := beat(), "Internal topics are missing: c; Creation failed: c (too many)."; got != want {
			t.Errorf("%q, want %q", got, want)
		}
		if forwarder.requested() {
			t.Error("the controller was asked again at once")
		}
		time.Sleep(11 * time.Second) // two heartbeat intervals
		beat()
		if !forwarder.requested() {
			t.Error("the controller was not asked again")
		}
	})
}

func TestTopologiesThatNobodyMayHave(t *testing.T) {
	g := newGate(t)
	coordinate(t, g)
	g.o.BrokerConfigs = config.NewTable(append(BrokerKeys(), group.BrokerKeys()...)...)
	for topic, want := range map[string]string{"__consumer_offsets": "Use of Kafka internal topics __consumer_offsets in a Kafka Streams topology is prohibited.", "a/b": "Topic names a/b are not valid topic names."} {
		r := atOnce(t, g.callOn(New(g.o), 1), streamsGroupHeartbeat, joiningStreams("g", topic, "c")).(*wire.StreamsGroupHeartbeatResponse)
		if r.ErrorCode != kafka.StreamsInvalidTopology || r.ErrorMessage == nil || *r.ErrorMessage != want || r.Status == nil {
			t.Errorf("%s: %s %+v", topic, r.ErrorCode, r.ErrorMessage)
		}
	}
}

func TestRefusalsAreForgotten(t *testing.T) {
	var r creationRefusals
	now := time.Now()
	for i := range refusalLimit + 1 {
		r.put(strings.Repeat("x", i), "why", now.Add(time.Hour))
	}
	if len(r.topics) != refusalLimit {
		t.Errorf("%d refusals are remembered, want %d", len(r.topics), refusalLimit)
	}
	if _, refused := r.get("x", now.Add(2*time.Hour)); refused {
		t.Error("a refusal holds without end")
	}
	if why, refused := r.get("xx", now); !refused || why != "why" {
		t.Errorf("a refusal was lost: %q %v", why, refused)
	}
}

// A member that may not create the internal topics of its application is told which.
func TestInternalTopicsNeedARight(t *testing.T) {
	g := newGate(t)
	coordinate(t, g)
	g.o.BrokerConfigs = config.NewTable(append(BrokerKeys(), group.BrokerKeys()...)...)
	authorizer, forwarder := &denier{}, &carrier{}
	g.o.Authorizer, g.o.Forwarder = authorizer, forwarder
	authorizer.expect("Read Group g, Describe Topic t, Describe Topic c")
	r := atOnce(t, g.callOn(New(g.o), 1), streamsGroupHeartbeat, joiningStreams("g", "t", "c")).(*wire.StreamsGroupHeartbeatResponse)
	if last := r.Status[len(r.Status)-1]; last.StatusCode != missingInternalTopics || last.StatusDetail != "Internal topics are missing: c; Unauthorized to CREATE on topics c." {
		t.Errorf("%+v", last)
	}
	if forwarder.requested() {
		t.Error("the controller was asked")
	}
}
