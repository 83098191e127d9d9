package main

import (
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"syscall"
)

// SIGWINCH makes the process write its live heap, its allocations and its goroutines to $HOME/usage. Heap profiles only have samples.
func init() {
	requests := make(chan os.Signal, 1)
	signal.Notify(requests, syscall.SIGWINCH)
	go func() {
		for range requests {
			runtime.GC()
			runtime.GC() // the second collection empties the pools
			var memory runtime.MemStats
			runtime.ReadMemStats(&memory)
			line := fmt.Appendln(nil, memory.HeapAlloc, memory.TotalAlloc, runtime.NumGoroutine())
			must(0, os.WriteFile(os.ExpandEnv("$HOME/usage"), line, 0o600))
		}
	}()
}
