package replica

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// On a slow machine Apply stops waiting for the job that creates a replica. That job queues another, which begins the leader epoch.
func TestRestWaitsForJobsThatJobsQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, vfs.NewMem(), nil).load()
		defer n.close()
		m := n.m
		var done atomic.Bool
		m.dirs[0].Queue(func() {
			time.Sleep(time.Second)
			m.dirs[0].Queue(func() {
				time.Sleep(time.Second)
				done.Store(true)
			})
		})
		if m.AwaitIdle(); !done.Load() {
			t.Error("a job still runs beside the simulator")
		}
	})
}
