// Package heap measures what a test keeps alive, so that a bound is checked against the real heap and not against its own counter.
package heap

import "runtime"

// Watch returns a function that reports by how many bytes the live heap has grown since. The test must not run in parallel with others.
func Watch() (grown func() int64) {
	before := live()
	return func() int64 { return live() - before }
}

func live() int64 {
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its items through one collection
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}
