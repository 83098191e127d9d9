package quorum

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Requests with ever new node ids take bounded memory, and do not displace an observer that keeps fetching.
func TestUnknownNodeIDsTakeBoundedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		format(t, disk)
		n, _ := start(t, disk, nil)
		defer stop(t, n)
		fetch := func(node int32) {
			if _, err := n.Fetch(context.Background(), Fetch{Node: node, LastEpoch: -1}); err != nil {
				t.Fatal(err)
			}
		}
		const steady = 2
		for id := range int32(maxObservers + 50) {
			if id%1000 == 0 {
				time.Sleep(time.Millisecond)
				fetch(steady)
			}
			fetch(100 + id)
			n.Receive(Sender{Node: 100 + id, Directory: kafka.DirectoryID{1}}, nil)
		}
		if got := n.Describe().Observers; len(got) != maxObservers || got[0].ID != steady {
			t.Errorf("%d observers, the first is node %d", len(got), got[0].ID)
		}
		if len(n.directories) != 0 {
			t.Errorf("the directories of %d nodes without a vote are kept", len(n.directories))
		}
	})
}

func TestALeaderWithoutAMajorityMakesObserversAskTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		voters := []Voter{{ID: 1, DirectoryID: kafka.DirectoryID{1}}, {ID: 2, DirectoryID: kafka.DirectoryID{2}}}
		var nodes [3]atomic.Pointer[Node]
		var cut atomic.Bool
		for _, v := range voters {
			disk := vfs.NewMem()
			if err := Format(disk, "/meta", nil, voters); err != nil {
				t.Fatal(err)
			}
			n, _ := start(t, disk, func(o *Options) {
				o.NodeID, o.DirectoryID, o.Config.Timeouts.Fetch = v.ID, v.DirectoryID, 10*time.Second
				o.Send = func(from Sender, to int32, messages []Message) {
					if other := nodes[to].Load(); other != nil && !cut.Load() {
						go other.Receive(from, messages)
					}
				}
			})
			defer stop(t, n)
			nodes[v.ID].Store(n)
		}
		time.Sleep(time.Minute)
		leader, epoch := nodes[1].Load().Leader()
		if leader == kafka.NoNode {
			t.Fatal("nobody leads")
		}
		n := nodes[leader].Load()
		for _, want := range []kafka.ErrorCode{kafka.None, kafka.RequestTimedOut, kafka.None} {
			cut.Store(want != kafka.None)
			_, err := n.Fetch(t.Context(), Fetch{Node: 9, Offset: n.highWatermark.Load(), LastEpoch: epoch, Wait: time.Second})
			if kafka.CodeOf(err) != want {
				t.Errorf("cut off: %v; got %v, want %v", cut.Load(), err, want)
			}
		}
	})
}
