package logdir

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestALateDrainStaysWithinTheLimitsOfTheProcess counts the fsyncs that run at once, each of which needs a thread and a descriptor.
func TestALateDrainStaysWithinTheLimitsOfTheProcess(t *testing.T) {
	const logs, fsync = lateDrainStep, time.Millisecond
	for name, c := range map[string]struct{ dirs, openFiles, atOnce int }{
		"one directory":       {1, 1024, 128},
		"four directories":    {4, 1024, 32},
		"many directories":    {20, 1024, 8},
		"few descriptors":     {1, 32, 16},
		"hardly a descriptor": {1, 4, 8},
	} {
		synctest.Test(t, func(t *testing.T) {
			fail := vfs.NewFail(vfs.NewMem())
			var nodes []*node
			var set Set
			for i := range c.dirs {
				n := unloadedNode(t, fail, func(o *Options) {
					o.Path = fmt.Sprint("d", i+1)
					o.Handles = segment.NewHandles(fail, c.openFiles)
				})
				check(t, "create the directory", fail.MkdirAll(n.d.Path, 0o755), nil)
				nodes = append(nodes, n)
				set = append(set, n.d)
			}
			check(t, "load", set.Load(context.Background(), nil), nil)
			for _, n := range nodes {
				defer n.close()
			}
			n := nodes[0]
			n.host("t", idT, logs)
			n.appendAll(logs, "new files")
			n.appendAll(logs, "journaled")
			var mu sync.Mutex
			var running, peak int
			count := func(n int) {
				mu.Lock()
				defer mu.Unlock()
				running += n
				peak = max(peak, running)
			}
			fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: "*.log", Hook: func(vfs.Op, string) {
				count(1)
				time.Sleep(fsync)
				count(-1)
			}})
			j := &n.d.journal
			h := &j.halves[j.current]
			j.currentHalfBytes.Store(journalHalfBytes)
			check(t, "drain", n.d.syncJournaled(h.logs, j.pacer(h)), nil)
			check(t, "concurrent fsyncs with "+name, peak, c.atOnce)
		})
	}
}
