package node

import (
	"context"
	"runtime"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestMemoryIsGivenBackAtRestOnly(t *testing.T) {
	before := memory{allocated: 100 << 20}
	for _, c := range []struct {
		name  string
		now   memory
		kept  int64
		wants bool
	}{
		{"at rest, with much to gain", memory{allocated: 100 << 20, spare: 50 << 20}, 0, true},
		{"at rest, with little to gain", memory{allocated: 100 << 20, spare: 1 << 20}, 0, false},
		{"at rest, with nothing but what the last collection left", memory{allocated: 100 << 20, spare: 50 << 20}, 49 << 20, false},
		{"at work", memory{allocated: 200 << 20, spare: 50 << 20}, 0, false},
	} {
		if got := c.now.worthGiving(before, c.kept); got != c.wants {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

func TestMemoryGoal(t *testing.T) {
	for _, c := range []struct {
		name               string
		budget, live, want int64 // MiB
	}{
		{"at rest", 128, 10, 240},
		{"with all that requests may take, and much garbage of theirs", 128, 128 + 64 + 20, 240},
		{"with a million partitions", 128, 1600, 192 + 2*(1600-192)},
	} {
		if got := memoryGoal(c.budget<<20, c.live<<20) >> 20; got != c.want {
			t.Errorf("%s: %d MiB, want %d", c.name, got, c.want)
		}
	}
}

// TestABurstIsGivenBack takes much memory, drops it, and waits until the machine has it.
func TestABurstIsGivenBack(t *testing.T) {
	idle := func() int64 {
		sample := []metrics.Sample{{Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/objects:bytes"}}
		metrics.Read(sample)
		return int64(sample[0].Value.Uint64() + sample[1].Value.Uint64())
	}
	burst := make([][]byte, 64)
	for i := range burst {
		burst[i] = make([]byte, 1<<20)
	}
	taken := idle()
	runtime.KeepAlive(burst)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		giveBackMemory(ctx, time.Millisecond, func(int64) {}, func() int64 { return 0 })
	}()
	defer func() {
		cancel()
		<-ended
	}()
	for deadline := time.Now().Add(30 * time.Second); idle() > taken-(32<<20); runtime.Gosched() {
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "of %d bytes %d are still held", taken, idle())
		}
	}
}
