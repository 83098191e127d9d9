// Package testrun is what tests and .ci/run agree on: the seed of a run, its size, its ports, what a test needs, and which failure
// may be repeated.
package testrun

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Seed returns the seed of a random test and logs it. It is $SEED, or 1 if that is not set. .ci/run sets
// it once for each job, so a test that is repeated makes the same choices.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed := uint64(1)
	if text := os.Getenv("SEED"); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("SEED=%s is not a number", text)
		}
	}
	t.Logf("SEED=%d", seed)
	return seed
}

// Long reports whether tests run at their full size: $LONG is set, as by jobs of the qualification.
func Long() bool { return os.Getenv("LONG") != "" }

// Sequential marks a costly test whose work is done by one goroutine at a time. The race detector has nothing to find
// there and makes it ten times slower, so only a long run has it with the detector.
func Sequential(t testing.TB) {
	t.Helper()
	Needs(t, "a run without -race", !Race || Long())
}

// TimedOut ends a test whose wait has passed its limit. A paused or busy machine can cause that, so the gate repeats
// the test once. A wrong result, such as a lost or doubled record, is never reported through TimedOut.
//
// The test fails, unless .ci/run has set $TIMED_OUT for a first run. Then it is noted in that file and skipped, so go
// test still fails for everything else that goes wrong in it, before or afterwards. The file has an entry for each:
//
//	DIRECTORY <tab> TOP-LEVEL TEST
//	<tab> the lines of the message
func TimedOut(t testing.TB, format string, args ...any) {
	t.Helper()
	message := t.Name() + " timed out: " + fmt.Sprintf(format, args...)
	file := os.Getenv("TIMED_OUT")
	if file == "" || inBubble() {
		t.Fatal(message)
	}
	top, _, _ := strings.Cut(t.Name(), "/")
	if err := note(file, top+"\n\t"+strings.ReplaceAll(message, "\n", "\n\t")); err != nil {
		t.Fatalf("%s\n%v", message, err)
	}
	t.Skip(message)
}

// packageDir is where go test starts the tests. Some of them change the directory later.
var packageDir, _ = os.Getwd()

// note appends the directory of the package, a tab and the entry to a file.
func note(file, entry string) error {
	dir, err := filepath.EvalSymlinks(packageDir)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "%s\t%s\n", dir, entry)
	return errors.Join(err, f.Close())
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
