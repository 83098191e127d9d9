package quota

import (
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun/heap"
)

func TestIdleAccountsLeaveTheHeap(t *testing.T) {
	r, now, grown := New(), time.Now(), heap.Watch()
	r.Set([]Limit{{Who: Who{nil, is("")}, Kind: Produce, Value: 1000}})
	for i := range 100_000 {
		now = now.Add(100 * time.Millisecond)
		r.Spend(Produce, "", strconv.Itoa(i), 1, now)
	}
	if size := grown(); size > 1<<20 || len(r.accounts) == 0 {
		t.Errorf("%d accounts take %d bytes", len(r.accounts), size)
	}
	runtime.KeepAlive(r)
}
