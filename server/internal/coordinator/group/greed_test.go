package group

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// within fails a test whose work does not end in a time that is far more than it takes.
func within(t *testing.T, limit time.Duration, work func()) {
	t.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		work()
	}()
	select {
	case <-done:
	case <-time.After(limit):
		t.Fatalf("it is not done after %v", limit)
	}
}

// TestMembersOfManyProtocols: a client may name as many protocols as it likes. To hold a coordinator up takes more than two
// that do.
func TestMembersOfManyProtocols(t *testing.T) {
	testrun.NeedsWhole(t)
	testrun.Sequential(t)
	metadata := subscribe(nil, "t")
	request := func(who string, protocols int) *wire.JoinGroupRequest {
		r := &wire.JoinGroupRequest{GroupID: "g", SessionTimeoutMs: 10_000, RebalanceTimeoutMs: 60_000, ProtocolType: "consumer"}
		for i := range protocols {
			r.Protocols = append(r.Protocols, wire.JoinGroupRequestProtocols{Name: who + strconv.Itoa(i), Metadata: metadata})
		}
		r.Protocols = append(r.Protocols, wire.JoinGroupRequestProtocols{Name: "range", Metadata: metadata})
		return r
	}
	join := func(w *world, who string, protocols int) (said string) {
		w.c.JoinGroup(request(who, protocols), Caller{ClientID: who, Host: "/h", Version: 3}, func(r *wire.JoinGroupResponse, err error) {
			said = fmt.Sprint(kafka.CodeOf(err))
			if r != nil && r.ProtocolName != nil {
				said += " by " + *r.ProtocolName
			}
		})
		w.advance(time.Second)
		return said
	}
	t.Run("classic", func(t *testing.T) {
		w := newWorld(t, map[string]string{"group.initial.rebalance.delay.ms": "0", "group.min.session.timeout.ms": "1"})
		within(t, 30*time.Second, func() {
			if said := join(w, "a", 150_000); said != "NONE by a0" {
				t.Errorf("a: %s", said)
			}
			if said := join(w, "b", 150_000); said != "" { // it waits for a
				t.Errorf("b: %s", said)
			}
		})
	})
	t.Run("consumer", func(t *testing.T) {
		w := newWorld(t, map[string]string{})
		w.run("topic t")
		w.run("beat x g")
		within(t, 30*time.Second, func() {
			if said := join(w, "a", 30_000); said != "NONE by a0" {
				t.Errorf("a: %s", said)
			}
			if said := join(w, "b", 1_000_000); said != "UNKNOWN_SERVER_ERROR" { // it cannot be stored
				t.Errorf("b: %s", said)
			}
		})
	})
}

// TestTopologiesOfManySubtopologies: an application may have as many subtopologies, in any order, as can be stored.
func TestTopologiesOfManySubtopologies(t *testing.T) {
	w := newWorld(t, map[string]string{"group.streams.initial.rebalance.delay.ms": "0"})
	w.run("topic t partitions=1000")
	join := func(group string, subtopologies ...wire.StreamsGroupHeartbeatRequestSubtopologies) (said string) {
		r := wire.NewStreamsGroupHeartbeatRequest()
		r.GroupID, r.MemberID, r.RebalanceTimeoutMs, r.Topology = group, "m", 1000, &wire.StreamsGroupHeartbeatRequestTopology{Subtopologies: subtopologies}
		w.c.StreamsGroupHeartbeat(r, Caller{Version: 1}, func(_ *wire.StreamsGroupHeartbeatResponse, _ []wire.CreateTopicsRequestTopics, err error) {
			said = fmt.Sprint(kafka.CodeOf(err), " ", err)
		})
		return said
	}
	within(t, 30*time.Second, func() {
		var chain, wide []wire.StreamsGroupHeartbeatRequestSubtopologies
		for i := range 20_000 { // each reads what the next one writes
			chain = append(chain, wire.StreamsGroupHeartbeatRequestSubtopologies{
				SubtopologyID: strconv.Itoa(i), RepartitionSinkTopics: []string{strconv.Itoa(i)},
				RepartitionSourceTopics: []wire.StreamsGroupHeartbeatRequestRepartitionSourceTopics{{Name: strconv.Itoa(i + 1)}},
			})
			wide = append(wide, wire.StreamsGroupHeartbeatRequestSubtopologies{SubtopologyID: strconv.Itoa(i), SourceTopics: []string{"t"}})
		}
		chain = append(chain, wire.StreamsGroupHeartbeatRequestSubtopologies{SubtopologyID: "last", SourceTopics: []string{"t"}, RepartitionSinkTopics: []string{"20000"}})
		if said := join("chain", chain...); said != "STREAMS_INVALID_TOPOLOGY The topology has more than 262144 tasks." {
			t.Error(said)
		}
		if said := join("wide", wide...); said != "STREAMS_INVALID_TOPOLOGY The topology has more than 262144 tasks." {
			t.Error(said)
		}
		wide[0].SourceTopics = slices.Repeat([]string{strings.Repeat("x", 249)}, 5000)
		if said := join("long", wide[0]); !strings.HasPrefix(said, "STREAMS_INVALID_TOPOLOGY The topology has ") || !strings.HasSuffix(said, "and may have 1048576.") {
			t.Error(said)
		}
	})
}
