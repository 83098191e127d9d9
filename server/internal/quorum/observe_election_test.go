package quorum

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A controller that hangs costs a whole timeout each time it is asked.
func TestAnObserverAsksAnotherControllerAfterASilentOne(t *testing.T) {
	for _, silent := range []int32{1, 2, 3} {
		g := leaderFinder{contacts: func() []int32 { return []int32{1, 2, 3} }, leader: silent}
		g.failed(silent, errors.New("no answer"))
		if next, _ := g.target(); next == silent {
			t.Errorf("node %d is asked again", silent)
		}
	}
}

func TestAnObserverFollowsAnElectionClosely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		format(t, disk)
		var asked atomic.Int64
		electing := func(context.Context, int32, wire.Message) (wire.Message, error) {
			asked.Add(1)
			partition := wire.FetchResponsePartitions{ErrorCode: kafka.NotLeaderOrFollower}
			partition.CurrentLeader.LeaderID, partition.CurrentLeader.LeaderEpoch = kafka.NoNode, 7
			topic := wire.FetchResponseResponses{Partitions: []wire.FetchResponsePartitions{partition}}
			return &wire.FetchResponse{Responses: []wire.FetchResponseResponses{topic}}, nil
		}
		n, err := Open(Options{FS: disk, Dir: "/meta", NodeID: 9, Observer: true, StateMachine: &machine{}, Call: electing,
			Contacts: func() []int32 { return []int32{1, 2, 3} }})
		if err == nil {
			err = n.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		time.Sleep(2 * time.Second)
		if got, epoch := asked.Load(), n.NewestEpoch(); got < int64(2*time.Second/fetchBackoff) || epoch != 7 {
			t.Errorf("it has asked %d times in 2 s, and knows of epoch %d", got, epoch)
		}
		time.Sleep(time.Minute)
		if got := asked.Load(); got > 200 {
			t.Errorf("it has asked %d times in a minute without a quorum", got)
		}
	})
}
