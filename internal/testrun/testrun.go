// Package testrun is what tests and .ci/run agree on: the seed of a run, its size, and which failure may be repeated.
package testrun

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"
)

// Seed returns the seed of a random test and logs it. It is $SEED, or a fresh number if that is not set. .ci/run sets
// it once for the whole run, so a test that is repeated makes the same choices.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed := uint64(rand.Uint32())
	if text := os.Getenv("SEED"); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("SEED=%s is not a number", text)
		}
	}
	t.Logf("SEED=%d", seed)
	return seed
}

// Long reports whether tests run at their full size: $LONG is set, as by `.ci/run long`.
func Long() bool { return os.Getenv("LONG") != "" }

// marker is the text by which .ci/run recognizes a test that it may run once more.
const marker = "ran out of real time: "

// TimedOut ends a test whose wait has passed its limit. A paused or busy machine can cause that, so .ci/run repeats
// the test once. It does not if the test had failed before, or if its time is the fake one of testing/synctest.
//
// A wrong result, such as a lost or doubled record, is never reported through TimedOut.
func TimedOut(t testing.TB, format string, args ...any) {
	t.Helper()
	prefix := marker
	if t.Failed() || inBubble() {
		prefix = "timed out: "
	}
	t.Fatal(prefix + fmt.Sprintf(format, args...))
}

// inBubble reports whether the clock is that of testing/synctest, which starts in the year 2000.
func inBubble() bool { return time.Now().Year() < 2020 }

// Await polls until done returns true, and calls TimedOut after limit. what names the awaited state.
func Await(t testing.TB, limit time.Duration, what string, done func() bool) {
	t.Helper()
	deadline := time.Now().Add(limit)
	for pause := time.Millisecond; !done(); pause = min(2*pause, 50*time.Millisecond) {
		if time.Now().After(deadline) {
			TimedOut(t, "waited %v for: %s", limit, what)
		}
		time.Sleep(pause)
	}
}
