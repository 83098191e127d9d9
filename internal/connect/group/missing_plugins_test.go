package group

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// leadCarelessly makes a group whose only member writes its assignment as Kafka's workers and earlier releases do.
func leadCarelessly(t *testing.T, client *kgo.Client, group string) (a assignment) {
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = group, "connect", 60000, 1000
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: sessioned, Metadata: metadata{}.encode(2, "")}}
	testrun.Await(t, time.Minute, "the leader", func() bool {
		joined, err := join.RequestWith(t.Context(), client)
		if err != nil {
			return false
		}
		join.MemberID, a = joined.MemberID, assignment{leader: joined.MemberID, leaderURL: "http://leader/"}
		sync := kmsg.NewPtrSyncGroupRequest()
		sync.Group, sync.MemberID, sync.Generation = group, a.leader, joined.Generation
		sync.ProtocolType, sync.Protocol = joined.ProtocolType, joined.Protocol
		sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: a.leader, MemberAssignment: a.encode(2)}}
		synced, err := sync.RequestWith(t.Context(), client)
		return err == nil && joined.ErrorCode == 0 && synced.ErrorCode == 0
	})
	return a
}

// CheckRollingUpgrade needs a cluster, which only the outside tests of this package may start.
func CheckRollingUpgrade(t *testing.T, client *kgo.Client) {
	given := leadCarelessly(t, client, "g")
	for _, c := range []struct{ setting, millrace, joins bool }{{true, true, true}, {true, false, false}, {false, true, false}} {
		m := &Member{ctx: t.Context(), Config: Config{Client: client, Group: "g", Post: func(herder.Event) {},
			Lacks: func() []MissingPlugin {
				return []MissingPlugin{{Elsewhere: Runs, Setting: true}, {Elsewhere: Runs, Setting: c.setting}}
			},
			Millrace: func(_ context.Context, url string) bool { return c.millrace && url == given.leaderURL },
		}}
		if open, settled, err := m.open(); open != c.joins || !settled || err != nil {
			t.Errorf("%+v: open %v, settled %v, %v", c, open, settled, err)
		}
		m.Millrace = func(context.Context, string) bool { return false } // a leader that is busy stays what it was
		if yields := m.yield(&membership{given: given}); yields == c.joins {
			t.Errorf("%+v: it yields: %v", c, yields)
		}
	}
}
