// Package profile takes Go's profiles of this process. A profile has the names of functions and counts; it has no contents of memory.
package profile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/pprof"
	"sync"
	"time"
)

// Kind is what a profile measures.
type Kind string

// The kinds. All but Stacks are in the format of `go tool pprof`.
const (
	CPU        Kind = "cpu"
	Heap       Kind = "heap"
	Goroutines Kind = "goroutines"
	// Stacks is Goroutines as text. It has no arguments of calls, which can be parts of records or keys.
	Stacks Kind = "stacks"
)

// LongestCPU is the longest time over which the CPU is profiled.
const LongestCPU = 2 * time.Minute

var (
	// ErrInvalid is the class of errors about the kind or the duration.
	ErrInvalid = errors.New("invalid profile")
	// ErrBusy says that the process, which has only one profiler of the CPU, uses it for another caller.
	ErrBusy = errors.New("another profile of the CPU is being taken; try again when it has ended")
)

// Take returns a profile. The duration counts only for the CPU. The caller must not change the result.
func Take(ctx context.Context, kind Kind, duration time.Duration) ([]byte, error) {
	switch kind {
	case CPU:
		return takeCPU(ctx, duration)
	case Heap:
		return snapshot("heap", 0)
	case Goroutines:
		return snapshot("goroutine", 0)
	case Stacks:
		return snapshot("goroutine", 1)
	}
	return nil, fmt.Errorf("%w: there is no kind %.40q", ErrInvalid, kind)
}

// snapshots lets one snapshot be taken at a time: each walks all stacks or the whole heap.
var snapshots sync.Mutex

func snapshot(name string, debug int) ([]byte, error) {
	snapshots.Lock()
	defer snapshots.Unlock()
	if name == "heap" {
		runtime.GC() // the profile is that of the last collection
	}
	var out bytes.Buffer
	err := pprof.Lookup(name).WriteTo(&out, debug)
	return out.Bytes(), err
}

// recording is a profile of the CPU that is being taken. data and err are set before done is closed.
type recording struct {
	duration time.Duration
	done     chan struct{}
	data     []byte
	err      error
}

var (
	recordingMu sync.Mutex
	current     *recording // nil while there is none
)

// takeCPU lets a caller share a recording of the same duration, because the nodes of `millrace up` are one process and are asked at once.
func takeCPU(ctx context.Context, duration time.Duration) ([]byte, error) {
	if duration <= 0 || duration > LongestCPU {
		return nil, fmt.Errorf("%w: the CPU is profiled for more than 0 and at most %.0f seconds", ErrInvalid, LongestCPU.Seconds())
	}
	r, own := claim(duration)
	if own {
		r.record(ctx)
		return r.data, r.err
	}
	if r.duration != duration {
		return nil, ErrBusy
	}
	select {
	case <-r.done:
		return r.data, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// claim returns the current recording, or a new one that the caller must record.
func claim(duration time.Duration) (r *recording, own bool) {
	recordingMu.Lock()
	defer recordingMu.Unlock()
	if current != nil {
		return current, false
	}
	current = &recording{duration: duration, done: make(chan struct{})}
	return current, true
}

func (r *recording) record(ctx context.Context) {
	defer func() {
		recordingMu.Lock()
		defer recordingMu.Unlock()
		current = nil
		close(r.done)
	}()
	var out bytes.Buffer
	if pprof.StartCPUProfile(&out) != nil { // the program that embeds this one is profiled
		r.err = ErrBusy
		return
	}
	over := time.NewTimer(r.duration)
	defer over.Stop()
	select {
	case <-over.C:
	case <-ctx.Done():
		r.err = fmt.Errorf("the caller that began the profile has left: %w", ctx.Err())
	}
	pprof.StopCPUProfile()
	if r.err == nil {
		r.data = out.Bytes()
	}
}
