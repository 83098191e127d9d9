package quorum

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestANodeWithoutALeaderSaysSinceWhen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		format(t, disk)
		n, _ := start(t, disk, nil)
		defer stop(t, n)
		time.Sleep(time.Minute)
		lost := time.Now().UnixMilli()
		if got := n.Describe().Voters[0].LastCaughtUpMs; got != lost {
			t.Errorf("a leader was caught up at %d, want now, %d", got, lost)
		}
		n.setLeader(Leadership{kafka.NoNode, 2})
		time.Sleep(time.Minute)
		if got := n.Describe().Voters[0].LastCaughtUpMs; got != lost {
			t.Errorf("without a leader the node was caught up at %d, want %d", got, lost)
		}
	})
}
