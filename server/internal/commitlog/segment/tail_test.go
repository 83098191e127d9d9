package segment

import (
	"bytes"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func mustView(t testing.TB, h *Handle) View {
	t.Helper()
	v, err := h.View()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(v.Release)
	return v
}

// TestAViewEqualsASliceOfBytes: one view stays open through appends, writes and truncations. It neither stops the holding nor keeps memory.
func TestAViewEqualsASliceOfBytes(t *testing.T) {
	for seed := range uint64(20) {
		dice := rand.New(rand.NewPCG(seed, 0))
		limit := int64(2+dice.IntN(60)) * pageBytes
		x := newHolding(t, limit)
		v, fromTail := mustView(t, x.h), 0
		x.append(1)
		for step := range 300 {
			switch dice.IntN(20) {
			case 0, 1:
				x.sweep()
			case 2:
				f, err := x.h.Acquire()
				x.want("acquire", err, nil)
				x.all = x.all[:len(x.all)-dice.IntN(min(len(x.all), 9000))]
				x.want("truncate", f.Truncate(int64(len(x.all))), nil)
				x.h.Release()
			default:
				x.append([]int{1, pageBytes, 1 + dice.IntN(500), 1 + dice.IntN(maxBufferedAppendBytes+2000)}[dice.IntN(4)])
			}
			at, written := int64(max(0, len(x.all)+100-dice.IntN(40_000))), x.written()
			got := make([]byte, 1+dice.IntN(30_000))
			want := make([]byte, len(got))
			n, err := v.ReadAt(got, at)
			wantN, wantErr := bytes.NewReader(x.all).ReadAt(want, at)
			if err != wantErr || !bytes.Equal(got[:n], want[:wantN]) || x.written() != written {
				t.Fatalf("seed %d, step %d: read %d bytes at %d (%v), want %d (%v)", seed, step, n, at, err, wantN, wantErr)
			}
			if at+int64(n) > written {
				fromTail++
			}
			if held := x.hs.BufferedBytes(); held > limit || held != x.budget.InUse() || held < int64(len(x.all))-written {
				t.Fatalf("seed %d, step %d: %d bytes held, %d paid for, limit %d", seed, step, held, x.budget.InUse(), limit)
			}
		}
		x.want("many reads met the tail", fromTail > 20, true)
		x.append(1)
		x.want("remove", x.h.Remove(), nil)
		got, err := io.ReadAll(io.NewSectionReader(v, 0, int64(len(x.all))))
		x.want("a removed file is whole for its view", err == nil && bytes.Equal(got, x.all), true)
		x.want("memory", x.budget.InUse(), int64(0))
	}
}

// TestViewsBesideAWriter: pages are freed and used again while readers copy the newest bytes.
func TestViewsBesideAWriter(t *testing.T) {
	x := newHolding(t, 3*pageBytes)
	const size = 1000
	all := make([]byte, 3000*size)
	rand.NewChaCha8([32]byte{}).Read(all)
	var end atomic.Int64
	var readers sync.WaitGroup
	defer readers.Wait()
	appended := make(chan struct{}, 8)
	defer close(appended)
	for range 3 {
		v := mustView(t, x.h)
		readers.Go(func() {
			for range appended {
				to := end.Load()
				from := max(0, to-9*size)
				got := make([]byte, to-from)
				if _, err := v.ReadAt(got, from); err != nil || !bytes.Equal(got, all[from:to]) {
					t.Errorf("wrong bytes before %d: %v", to, err)
				}
			}
		})
	}
	for at := int64(0); at < int64(len(all)); at += size {
		if held, err := x.h.BufferAppend(all[at:at+size], at); !held {
			t.Fatal("not held: ", err)
		}
		end.Store(at + size)
		appended <- struct{}{}
	}
}

func TestTheDescriptorOfAViewHasItsBytes(t *testing.T) {
	hs := NewHandles(vfs.OS, 4)
	hs.EnableAppendBuffering(AppendBufferConfig{Budget: budget.New(1 << 20), Limit: 1 << 20})
	h := hs.NewHandle(filepath.Join(t.TempDir(), "log"))
	defer h.Close()
	if err := os.WriteFile(h.Path(), []byte("file"), 0o644); err != nil {
		t.Fatal(err)
	}
	v := mustView(t, h)
	h.BufferAppend([]byte("tail"), 4)
	for i, want := range []string{"file", "filetail"} {
		_, ok := v.Fd(int64(4 + i))
		if got, _ := os.ReadFile(h.Path()); !ok || string(got) != want {
			t.Errorf("for %d bytes the file has %q (%v), want %q", 4+i, got, ok, want)
		}
	}
}

func TestWhenASweepWritesATail(t *testing.T) {
	for name, c := range map[string]struct {
		before func(x *holding) // each sweep
		sweeps int
	}{
		"a quiet directory": {func(*holding) {}, quietSweeps},
		"a busy directory":  {func(x *holding) { x.append(1) }, oldSweeps},
		"short memory":      {func(x *holding) { x.budget.Charge(x.budget.Limit() / 2) }, 1},
		"a lower limit":     {func(x *holding) { x.hs.SetAppendBufferLimit(0) }, 1},
	} {
		x := newHolding(t, 1<<20)
		x.append(1)
		sweeps := 0
		for ; x.written() == 0 && sweeps < 100; sweeps++ {
			c.before(x)
			x.sweep()
		}
		x.want(name, sweeps, c.sweeps)
	}
}
