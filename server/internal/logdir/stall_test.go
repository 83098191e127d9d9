package logdir

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestWriteStalls: a write to a log that hangs is told of as a sync that hangs is, once, also when both do; the other logs go on,
// and however busy one is, it does not count as hanging.
func TestWriteStalls(t *testing.T) {
	for _, name := range []string{"a write", "a write and a sync", "a write and then a sync"} {
		also, later := name != "a write", name == "a write and then a sync"
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fail := vfs.NewFail(vfs.NewMem())
				n := newNode(t, fail, func(o *Options) { o.Budget = nil }) // each append writes
				defer n.close()
				n.host("t", idT, 2)
				busy := func(seconds int) {
					for range 10 * seconds {
						time.Sleep(100 * time.Millisecond)
						if !also {
							check(t, "the other log", n.append("t", 1, "x"), nil)
						}
					}
					synctest.Wait()
				}
				fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: "d1/t-1/*.log", Hook: delay(3 * time.Second)})
				for range 3 {
					check(t, "a log that is always written to", n.append("t", 1, "x"), nil)
				}
				fail.Clear()
				check(t, "stalled while nothing hangs", n.stalls.Load(), 0)
				check(t, "append", n.append("t", 0, "x"), nil)
				fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: "d1/t-0/*.log", Hook: delay(14 * time.Second)})
				done := make(chan error)
				go func() { done <- n.append("t", 0, "y") }()
				hang := func() {
					fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: appendedFiles, Hook: delay(18 * time.Second), Times: 1})
					n.appendAsync("t", 1, "z")
				}
				if also && !later {
					hang()
				}
				busy(4)
				check(t, "stalled before the limit", n.stalls.Load(), 0)
				busy(2)
				check(t, "stalled a second after the limit", n.stalls.Load(), 1)
				busy(2)
				if later {
					hang()
				}
				check(t, "stalled", fmt.Sprint(n.stalls.Load(), n.resumes.Load()), "1 0")
				busy(5)
				check(t, "stalled still", fmt.Sprint(n.stalls.Load(), n.resumes.Load()), "1 0")
				busy(4)
				want := "1 1"
				if also {
					want = "1 0" // the sync hangs
				}
				check(t, "the write has returned", fmt.Sprint(n.stalls.Load(), n.resumes.Load()), want)
				check(t, "answer", <-done, nil)
				if busy(3); later {
					busy(8)
				}
				check(t, "all is well", fmt.Sprint(n.stalls.Load(), n.resumes.Load()), "1 1")
				fail.Clear()
				time.Sleep(10 * time.Second)
				synctest.Wait()
				check(t, "a look at rest", n.d.stall.writes.state.Load(), writesIdle)
			})
		})
	}
}

// An append announces its write before it begins it, and a check can run in between.
func TestAWriteThatBeginsJustAfterACheckIsWatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, func(o *Options) { o.Budget = nil }) // each append writes
		defer n.close()
		n.host("t", idT, 1)
		check(t, "append", n.append("t", 0, "x"), nil)
		l := n.log(0)
		check(t, "before the write", l.BeforeWrite(true), nil)
		time.Sleep(n.d.config.SyncStallTimeout / writeChecks)
		synctest.Wait()

		fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: "d1/t-0/*.log", Hook: delay(10 * time.Second)})
		_, err := l.log.Append(keyedBatch(nil, "y"), commitlog.AppendOptions{LeaderEpoch: n.topics["t"][0].epoch, ProduceVersion: 12}, time.Now())
		check(t, "the write", err, nil)
		check(t, "stalls", n.stalls.Load(), 1)
	})
}
