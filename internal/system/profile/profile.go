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
	// Mutex shows how long goroutines waited for mutexes, at the stacks that held them.
	Mutex Kind = "mutex"
	// Block shows where goroutines waited for mutexes and channels. It counts the waits that begin and end during the recording.
	Block Kind = "block"
	// Stacks is Goroutines as text. It has no arguments of calls, which can be parts of records or keys.
	Stacks Kind = "stacks"
)

// Timed reports whether a profile of this kind is recorded for a duration. The others are snapshots.
func (k Kind) Timed() bool { return k == CPU || k == Mutex || k == Block }

// MaxDuration is the maximum duration of a recording.
const MaxDuration = 2 * time.Minute

var (
	// ErrInvalid is the class of errors about the kind or the duration.
	ErrInvalid = errors.New("invalid profile")
	// ErrBusy says that the process, which has only one profiler of each kind, uses it for another caller.
	ErrBusy = errors.New("another profile of this kind is being taken; try again when it has ended")
)

// Take returns a profile. The duration counts only for a Timed kind. The caller must not change the result.
func Take(ctx context.Context, kind Kind, duration time.Duration) ([]byte, error) {
	switch kind {
	case CPU, Mutex, Block:
		return takeTimed(ctx, kind, duration)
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

// recording is a Timed profile that is being taken. data and err are set before done is closed.
type recording struct {
	kind     Kind
	duration time.Duration
	done     chan struct{}
	data     []byte
	err      error
}

var (
	recordingMu sync.Mutex
	current     = map[Kind]*recording{}
)

// takeTimed lets a caller share a recording of the same duration, because the nodes of `millrace up` are one process and are asked at once.
func takeTimed(ctx context.Context, kind Kind, duration time.Duration) ([]byte, error) {
	if duration <= 0 || duration > MaxDuration {
		return nil, fmt.Errorf("%w: a profile is recorded for more than 0 and at most %.0f seconds", ErrInvalid, MaxDuration.Seconds())
	}
	r, own := claim(kind, duration)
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
func claim(kind Kind, duration time.Duration) (r *recording, own bool) {
	recordingMu.Lock()
	defer recordingMu.Unlock()
	if r := current[kind]; r != nil {
		return r, false
	}
	r = &recording{kind: kind, duration: duration, done: make(chan struct{})}
	current[kind] = r
	return r, true
}

func (r *recording) record(ctx context.Context) {
	defer func() {
		recordingMu.Lock()
		defer recordingMu.Unlock()
		delete(current, r.kind)
		close(r.done)
	}()
	finish, err := start(r.kind)
	if err != nil {
		r.err = err
		return
	}
	over := time.NewTimer(r.duration)
	defer over.Stop()
	select {
	case <-over.C:
		r.data, r.err = finish()
	case <-ctx.Done():
		finish()
		r.err = fmt.Errorf("the caller that began the profile has left: %w", ctx.Err())
	}
}

// start starts the profiler of a Timed kind. finish stops it and returns the profile.
func start(kind Kind) (finish func() ([]byte, error), err error) {
	switch kind {
	case Mutex:
		return startContention("mutex", sampleMutexes)
	case Block:
		return startContention("block", sampleBlocking)
	}
	var out bytes.Buffer
	if pprof.StartCPUProfile(&out) != nil { // the program that embeds this one is profiled
		return nil, ErrBusy
	}
	return func() ([]byte, error) {
		pprof.StopCPUProfile()
		return out.Bytes(), nil
	}, nil
}
