package profile

import (
	"bytes"
	"compress/gzip"
	"io"
	"runtime"
	"sync"
	"testing"
	"time"
)

// contend makes goroutines wait for a mutex, often enough that sampling cannot miss it.
func contend() {
	var mu sync.Mutex
	var all sync.WaitGroup
	for range 200 {
		all.Go(func() {
			mu.Lock()
			time.Sleep(100 * time.Microsecond)
			mu.Unlock()
		})
	}
	all.Wait()
}

// showsContention records a profile around a function, and reports whether the profile names contend.
func showsContention(t *testing.T, kind Kind, during func()) bool {
	t.Helper()
	finish, err := start(kind)
	if err != nil {
		t.Fatal(err)
	}
	during()
	data, err := finish()
	if err != nil {
		t.Fatal(err)
	}
	reader, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	plain, err := io.ReadAll(reader)
	if err != nil {
		t.Fatal(err)
	}
	return bytes.Contains(plain, []byte("profile.contend"))
}

func TestContentionIsSampledOnlyDuringARecording(t *testing.T) {
	for _, kind := range []Kind{Mutex, Block} {
		if !showsContention(t, kind, contend) {
			t.Errorf("%s: the profile lacks the contention during its recording", kind)
		}
		if showsContention(t, kind, func() {}) {
			t.Errorf("%s: the profile has the contention of an earlier recording", kind)
		}
		before, _ := readContention(string(kind))
		contend()
		after, _ := readContention(string(kind))
		if len(before) == 0 || total(after) != total(before) {
			t.Errorf("%s: %d waits at the end of a recording, and %d later", kind, total(before), total(after))
		}
	}
}

// total counts the waits of contend.
func total(totals map[string]contention) (count int64) {
	for stack, c := range totals {
		e := newEncoder(time.Time{}, 0)
		e.addSample(parseStack(stack), c.count, c.delay)
		if bytes.Contains(e.profile, []byte("profile.contend")) {
			count += c.count
		}
	}
	return count
}

func TestARecordingKeepsTheMutexSamplingOfAnEmbeddingProgram(t *testing.T) {
	defer runtime.SetMutexProfileFraction(runtime.SetMutexProfileFraction(7))
	if _, err := Take(t.Context(), Mutex, time.Millisecond); err != nil {
		t.Fatal(err)
	}
	if fraction := runtime.SetMutexProfileFraction(-1); fraction != 7 {
		t.Errorf("the fraction is %d after a recording, want 7", fraction)
	}
}
