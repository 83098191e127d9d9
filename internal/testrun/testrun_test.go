package testrun

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// recorder is a test that keeps its fatal message.
type recorder struct {
	testing.TB
	failed  bool
	message string
}

func (r *recorder) Failed() bool { return r.failed }

func (r *recorder) Fatal(args ...any) {
	r.message = fmt.Sprint(args...)
	runtime.Goexit()
}

// messageOfTimeout returns the message of a wait that never ends.
func messageOfTimeout(t *testing.T, failedBefore bool) string {
	r := &recorder{TB: t, failed: failedBefore}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		Await(r, time.Millisecond, "a leader", func() bool { return false })
	}()
	<-ended
	if !strings.Contains(r.message, "a leader") {
		t.Errorf("the message %q does not name the awaited state", r.message)
	}
	return r.message
}

func TestOnlyAFirstFailureInRealTimeMayBeRepeated(t *testing.T) {
	if !strings.HasPrefix(messageOfTimeout(t, false), marker) {
		t.Error("a time-out is not marked")
	}
	if strings.Contains(messageOfTimeout(t, true), marker) {
		t.Error("a time-out after another failure is marked")
	}
	synctest.Test(t, func(t *testing.T) {
		if strings.Contains(messageOfTimeout(t, false), marker) {
			t.Error("a time-out of the fake clock is marked")
		}
	})
}

func TestSeedComesFromTheEnvironment(t *testing.T) {
	t.Setenv("SEED", "42")
	if seed := Seed(t); seed != 42 {
		t.Errorf("the seed is %d, want 42", seed)
	}
}
