package health

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestStatusOfTheQuorum(t *testing.T) {
	type replicas = []kmsg.DescribeQuorumResponseTopicPartitionReplicaState
	now := time.Date(2020, 1, 2, 12, 5, 0, 0, time.Local).UnixMilli()
	heard := func(id int32, ago int64) replicas {
		return replicas{{ReplicaID: id, LogEndOffset: 9, LastFetchTimestamp: now - ago, LastCaughtUpTimestamp: now - ago}}
	}
	unheard := func(id int32) replicas {
		return replicas{{ReplicaID: id, LogEndOffset: -1, LastFetchTimestamp: -1, LastCaughtUpTimestamp: -1}}
	}
	alone := replicas{{ReplicaID: 1, LogEndOffset: 9, LastFetchTimestamp: now, LastCaughtUpTimestamp: now - 49_000}}
	for _, c := range []struct {
		name         string
		brokers      map[int32]string
		quorum       Quorum
		nodes, stale string
	}{
		{"after a scale-down", map[int32]string{1: Up, 2: Up},
			Quorum{LeaderID: 1, CurrentVoters: slices.Concat(heard(1, 0), heard(2, 100), heard(3, 60_000)), Observers: heard(4, 60_000)},
			"1 up -, 2 up -, 3 down 2020-01-02 12:04:00, ", ""},
		{"no majority", map[int32]string{1: Up, 2: Unreachable, 3: Fenced},
			Quorum{LeaderID: -1, CurrentVoters: slices.Concat(alone, unheard(2), unheard(3))},
			"1 up -, 2 unreachable -, 3 fenced -, ", "1 of 3 controllers answers: no majority since 2020-01-02 12:04:11"},
		{"separate controllers without a leader", map[int32]string{4: Up},
			Quorum{LeaderID: -1, CurrentVoters: slices.Concat(unheard(1), unheard(2), unheard(3))},
			"1 unknown -, 2 unknown -, 3 unknown -, 4 up -, ", "The metadata quorum has no leader"},
		{"a leader that has just died", map[int32]string{1: Up, 2: Unreachable, 3: Up},
			Quorum{LeaderID: 2, CurrentVoters: slices.Concat(heard(1, 0), unheard(2), unheard(3))},
			"1 up -, 2 unreachable -, 3 up -, ", "The leader of the metadata quorum does not answer"},
		{"brokers that only we cannot reach", map[int32]string{1: Up, 2: Unreachable, 3: Unreachable},
			Quorum{LeaderID: 2, CurrentVoters: slices.Concat(heard(1, 0), heard(2, 0), heard(3, 0))},
			"1 up -, 2 unreachable 2020-01-02 12:05:00, 3 unreachable 2020-01-02 12:05:00, ", ""},
	} {
		s, nodes, got := new(Status), nodeSet{}, ""
		for id, state := range c.brokers {
			nodes.get(id, state).Roles = []string{"broker"}
		}
		s.addQuorum(c.quorum, nodes)
		for _, id := range slices.Sorted(maps.Keys(nodes)) {
			got += fmt.Sprintf("%d %s %s, ", id, nodes[id].State, clock(nodes[id].LastHeard))
		}
		if s.AsOf != nil {
			s.Stale += " since " + clock(s.AsOf)
		}
		if got != c.nodes || s.Stale != c.stale {
			t.Errorf("%s: %s%q\nwant %s%q", c.name, got, s.Stale, c.nodes, c.stale)
		}
	}
}

func clock(at *time.Time) string {
	if at == nil {
		return "-"
	}
	return at.Format(time.DateTime)
}
