package fetchsession

import (
	"runtime"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun/heap"
)

// A node allows one partition for 2 KiB of its memory budget, and expects it to take a fifth of that.
func TestEvictedSessionsLeaveTheHeap(t *testing.T) {
	const partitions, bytesEach = 10_000, 2048 / 5
	c, now, grown := New(1000, partitions), time.Now(), heap.Watch()
	for range 200 {
		now = now.Add(2 * sessionEvictable)
		if id, err := fetch(c, Request{}, 500, now); id == 0 || err != nil {
			t.Fatalf("no session: %v", err)
		}
	}
	if size := grown(); size > partitions*bytesEach {
		t.Errorf("sessions with %d partitions take %d bytes", partitions, size)
	}
	runtime.KeepAlive(c)
}
