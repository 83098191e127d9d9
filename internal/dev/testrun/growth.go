package testrun

import (
	"math"
	"runtime"
	"testing"
	"time"
)

// Allocated returns how many bytes the process allocates while f runs.
func Allocated(f func()) int64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int64(after.TotalAlloc - before.TotalAlloc)
}

// Linear fails the test if work of ten times the size n allocates far more than ten times as much. prepare makes the work for a size.
// With LONG=1 the sizes are ten times larger, and CPU time counts too. No other test of the process may run meanwhile.
func Linear(t testing.TB, name string, n int, prepare func(n int) (work func())) {
	t.Helper()
	const limit = 40 // slices and maps grow in steps; a square would be 100
	if Long() {
		n *= 10
	}
	cost := func(work func()) (bytes int64, took time.Duration) {
		began := CPU()
		return Allocated(work), CPU() - began
	}
	bytes, took := cost(prepare(n))
	minBytes, minTook := int64(math.MaxInt64), time.Duration(math.MaxInt64)
	for range 3 { // a garbage collection can empty the pools of buffers
		moreBytes, moreTook := cost(prepare(10 * n))
		minBytes, minTook = min(minBytes, moreBytes), min(minTook, moreTook)
		if minBytes <= limit*bytes+256<<10 && (!Long() || minTook <= limit*took+20*time.Millisecond) {
			return
		}
	}
	t.Errorf("%s: ten times the input takes %d bytes after %d, and %v of CPU after %v", name, minBytes, bytes, minTook, took)
}
