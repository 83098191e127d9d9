package quorum

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/kafka"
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
