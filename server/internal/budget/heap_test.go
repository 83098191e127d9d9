package budget

import (
	"runtime"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun/heap"
)

func TestIdleBuffersAreBoundedOnTheHeap(t *testing.T) {
	const limit, slack = 32 << 20, 512 << 10
	b, grown := New(limit), heap.Watch()
	for size := 1000; size < limit/2; size += size / 8 {
		buf, err := b.Get(t.Context(), size)
		if err != nil {
			t.Fatal(err)
		}
		buf.Release()
	}
	if size := grown(); size > limit/maxIdleShare+slack {
		t.Errorf("the idle buffers take %d bytes", size)
	}
	b.Rest()
	b.Rest()
	if size := grown(); size > slack {
		t.Errorf("a budget at rest keeps %d bytes", size)
	}
	runtime.KeepAlive(b)
}
