package profile

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

var gzipMagic = []byte{0x1f, 0x8b}

func TestKinds(t *testing.T) {
	for _, kind := range []Kind{CPU, Heap, Goroutines, Mutex, Block} {
		if data, err := Take(t.Context(), kind, time.Millisecond); err != nil || !bytes.HasPrefix(data, gzipMagic) {
			t.Errorf("%s: %.10q, %v", kind, data, err)
		}
	}
	stacks, err := Take(t.Context(), Stacks, 0)
	if text := string(stacks); err != nil || !strings.Contains(text, "profile.TestKinds") || strings.Contains(text, "TestKinds(0x") {
		t.Errorf("the stacks must name functions, and no arguments: %v\n%s", err, text)
	}
	for kind, duration := range map[Kind]time.Duration{"cmdline": time.Second, CPU: MaxDuration + 1, Mutex: 0} {
		if _, err := Take(t.Context(), kind, duration); !errors.Is(err, ErrInvalid) {
			t.Errorf("%s for %v: %v", kind, duration, err)
		}
	}
}

// waiting is a context that reports when its caller begins to wait.
type waiting struct {
	context.Context
	waits chan struct{}
}

func (w waiting) Done() <-chan struct{} {
	close(w.waits)
	return w.Context.Done()
}

func TestCallersShareARecordingOfTheSameDuration(t *testing.T) {
	r, _ := claim(CPU, time.Millisecond)
	if _, err := Take(t.Context(), CPU, time.Second); !errors.Is(err, ErrBusy) {
		t.Errorf("another duration: %v", err)
	}
	second, shared := waiting{t.Context(), make(chan struct{})}, make(chan []byte)
	go func() {
		data, _ := Take(second, CPU, time.Millisecond)
		shared <- data
	}()
	<-second.waits
	r.record(t.Context())
	if data := <-shared; len(data) == 0 || !bytes.Equal(data, r.data) {
		t.Errorf("the second caller got %d bytes, the first %d", len(data), len(r.data))
	}
}

func TestACallerThatLeavesFreesTheProfiler(t *testing.T) {
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Take(gone, CPU, MaxDuration); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	if _, err := Take(t.Context(), CPU, time.Millisecond); err != nil {
		t.Error(err)
	}
}
