package cluster

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestStatusDoesNotTakeADepartedBrokerForAController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		observer := func(id int32, replicas int) statusNode {
			return statusNode{ID: id, Roles: []string{"controller"}, State: "up", Copies: replicas}
		}
		s := &Status{Leader: 1, Nodes: []statusNode{
			{ID: 1, Roles: []string{"broker", "controller"}, State: "up", Voter: true}, observer(4, 0), observer(5, 0), observer(6, 2),
		}}
		began := time.Now()
		s.dropDeparted(t.Context(), func(context.Context) (QuorumState, error) {
			second := int64(time.Since(began) / time.Second)
			return QuorumState{LeaderID: 1, Observers: []kmsg.DescribeQuorumResponseTopicPartitionReplicaState{
				{ReplicaID: 4, LastFetchTimestamp: min(second, 1)}, // the leader answers its last fetch
				{ReplicaID: 5, LastFetchTimestamp: second},
				{ReplicaID: 6},
			}}, nil
		})
		got := ""
		for _, n := range s.Nodes {
			got += fmt.Sprintf("%d %v %s, ", n.ID, n.Roles, n.State)
		}
		if want := "1 [broker controller] up, 5 [controller] up, 6 [broker] down, "; got != want {
			t.Errorf("got %s\nwant %s", got, want)
		}
	})
}
