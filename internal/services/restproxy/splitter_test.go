package restproxy

import (
	"io"
	"runtime"
	"strings"
	"testing"
)

func TestAStreamKeepsNoBufferOfALongRecord(t *testing.T) {
	const longest = 8 << 20
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	lengths, stream := []int{2, 600_000, 70_000, 70_000, 5, longest, 2, longest + 1}, ""
	for _, n := range lengths {
		stream += "[" + strings.Repeat(" ", n-2) + "]"
	}
	s, before := newSplitter(strings.NewReader(stream), longest), heap()
	for _, n := range lengths[:len(lengths)-1] {
		if text, err := s.next(); len(text) != n || err != nil {
			t.Fatalf("%d bytes, want %d: %v", len(text), n, err)
		}
	}
	if kept := heap() - before; kept > longest/2 {
		t.Errorf("the stream keeps %d bytes", kept)
	}
	if _, err := s.next(); err == nil || err == io.EOF {
		t.Errorf("a record that is too long: %v", err)
	}
}
