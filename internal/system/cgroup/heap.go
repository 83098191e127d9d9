package cgroup

import (
	"context"
	"io/fs"
	"math"
	"os"
	"runtime/debug"
	"sync"
	"time"
)

// limitInterval is how often the limit of the container is read again. A pod can be resized while it runs.
const limitInterval = 5 * time.Second

// heap has the two bounds of the garbage collector's memory limit, of which the lower applies. Like that limit, it belongs to the process.
var heap = struct {
	sync.Mutex
	container, goal int64
}{container: math.MaxInt64, goal: math.MaxInt64}

// LimitHeap makes the garbage collector keep this process within the memory limit of its container, until stop is called. Otherwise the
// heap grows to twice what is in use, whatever the limit. It changes the whole process, so only a main function calls it.
func LimitHeap(root fs.FS) (stop func()) {
	follow := func() {
		limit := GroupMemoryLimit(root, "self")
		if limit != math.MaxInt64 {
			limit = limit / 5 * 4 // the rest is for the program's code, the buffers of sockets, and the collector's delay
		}
		setBound(&heap.container, limit)
	}
	follow()
	ctx, cancel := context.WithCancel(context.Background())
	var following sync.WaitGroup
	following.Go(func() {
		tick := time.NewTicker(limitInterval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				follow()
			case <-ctx.Done():
				return
			}
		}
	})
	return func() {
		cancel()
		following.Wait()
		setBound(&heap.container, math.MaxInt64)
	}
}

// SetHeapGoal makes the garbage collector keep this process within this many bytes, or within the limit of LimitHeap if that is lower.
// math.MaxInt64 removes the goal.
func SetHeapGoal(bytes int64) { setBound(&heap.goal, bytes) }

// setBound changes one of the bounds in heap, and applies the lower one, unless the user has set GOMEMLIMIT.
func setBound(bound *int64, bytes int64) {
	heap.Lock()
	defer heap.Unlock()
	*bound = bytes
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(min(heap.container, heap.goal))
	}
}
