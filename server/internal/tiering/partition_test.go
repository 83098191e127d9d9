package tiering

import (
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A crash can leave an empty log with too early an epoch. The later segments in object storage would then count as another branch.
func TestAnEmptyLogVouchesOnlyForItsLeadersEpoch(t *testing.T) {
	for epoch, want := range map[int32]string{1: "[]", 8: "[{8 9}]"} {
		log, err := commitlog.Create(commitlog.Options{
			Dir: "/t-0", Config: commitlog.DefaultConfig(), StartOffset: -1, Handles: segment.NewHandles(vfs.NewMem(), 8),
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := log.TruncateFullyAndStartAt(9); err != nil {
			t.Fatal(err)
		}
		if err := log.AssignEpoch(epoch, 9); err != nil {
			t.Fatal(err)
		}
		ours, err := (&Partition{log: log, epoch: 8}).local()
		if got := fmt.Sprint(ours.Epochs); got != want || err != nil {
			t.Errorf("a log with epoch %d has the epochs %s, %v; want %s", epoch, got, err, want)
		}
	}
}
