//go:build unix

package node

import (
	"context"
	"math"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/system/cgroup"
)

// minBudget is the least that memory.budget.bytes may be.
const minBudget = 16 << 20

// BudgetOf returns the budget for requests and responses of a process that may take this many bytes.
func BudgetOf(process int64) int64 { return min(process, max(process/2, minBudget)) }

// forRequests returns the memory that requests and responses may use: the budget, plus half of it for those that are not garbage-collected yet.
func forRequests(budget int64) int64 { return min(budget, 1<<61) / 2 * 3 }

// LimitMemory tells the garbage collector what the process should stay within while it starts. The caller lifts the limit when its
// nodes have stopped: nothing raises it after that, and a process that outgrows it does little but collect garbage.
func LimitMemory(budget int64) (lift func()) {
	cgroup.SetHeapGoal(forRequests(budget) + 128<<20)
	return func() { cgroup.SetHeapGoal(math.MaxInt64) }
}

// keepMemory sets the garbage collector's limit while the node serves.
func keepMemory(budget, live int64) {
	outsideHeap := reserved.Load()
	cgroup.SetHeapGoal(memoryGoal(budget, live-outsideHeap) + outsideHeap)
}

// reserved is the total of ReserveMemory. It is global to the process, like the garbage collector's limit.
var reserved atomic.Int64

// ReserveMemory raises the limit for buffers that no budget of a node counts, until release is called.
func ReserveMemory(bytes int64) (release func()) {
	reserved.Add(bytes)
	return func() { reserved.Add(-bytes) }
}

// minHeadroom is the minimum memory that a node gets in addition to that for requests and responses. Two thousand active clients use half of it.
const minHeadroom = 48 << 20

// memoryGoal returns the memory limit for a serving node whose live heap has the given size. A node with a large live heap, such as one with
// very many partitions, gets twice the part that exceeds forRequests as headroom. Otherwise it would do nothing but collect garbage.
func memoryGoal(budget, live int64) int64 {
	requests := forRequests(budget)
	return requests + max(minHeadroom, 2*(live-requests))
}

// startingPercent is how much the heap may grow between two collections while a node starts. Nearly all that it allocates at startup stays live,
// so a collection would free little.
const startingPercent = 400

// WhileStarting collects garbage rarely while a node starts.
func WhileStarting(start func() error) error {
	usual := debug.SetGCPercent(startingPercent)
	defer debug.SetGCPercent(usual)
	if usual < 0 || usual > startingPercent { // set from outside (GOGC)
		debug.SetGCPercent(usual)
	}
	return start()
}

// memory is a snapshot of the heap.
type memory struct {
	allocated int64 // ever
	spare     int64 // what a collection would give back to the machine
	live      int64 // what the last collection found in use
	scannable int64 // the part of it that has pointers
}

const (
	// memoryCheckInterval is how often the heap is looked at.
	memoryCheckInterval = 5 * time.Second
	// memoryQuiet is the most that a node at rest allocates between two checks.
	memoryQuiet = 2 << 20
	// memorySpare is how much there must be to be gained.
	memorySpare = 4 << 20
)

func readMemory() memory {
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/total:bytes"}}
	metrics.Read(samples)
	of := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	garbage := max(0, of(2)-of(3))
	return memory{allocated: of(0), spare: of(1) + garbage, live: of(3), scannable: of(4)}
}

// worthGiving reports whether so little happened since an earlier check, and so much is to be gained, that a collection is
// worth its time. kept is what the last one left over.
func (m memory) worthGiving(before memory, kept int64) bool {
	return m.allocated-before.allocated <= memoryQuiet && m.spare-kept >= memorySpare
}

// TendMemory steers the garbage collector of a process whose nodes serve, until stop is called. budget is that of all nodes,
// and rest is their Server.Rest.
func TendMemory(budget int64, rest func() int64) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var tending sync.WaitGroup
	tending.Go(func() {
		defer collectRarely()()
		giveBackMemory(ctx, memoryCheckInterval, func(live int64) { keepMemory(budget, live) }, rest)
	})
	return func() {
		cancel()
		tending.Wait()
	}
}

// giveBackMemory limits the memory of the process, and returns to the machine what an idle node does not need. The Go runtime alone would
// keep twice of what is in use. It calls limit with the bytes in use, and rest to free the buffers that the node keeps for its next requests;
// rest returns how many bytes the node still keeps.
func giveBackMemory(ctx context.Context, interval time.Duration, limit func(live int64), rest func() int64) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	last, kept := readMemory(), int64(0)
	for {
		limit(last.live)
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		now := readMemory()
		now.spare += rest()
		if now.worthGiving(last, kept) {
			debug.FreeOSMemory()
			now = readMemory()
			kept = now.spare
		}
		last = now
	}
}
