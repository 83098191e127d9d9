package tier

import (
	"bytes"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
)

// gated is a partition with one segment of ten chunks, in a store whose requests for bytes the test counts, fails and holds up.
type gated struct {
	log  *local
	tier *Tier
	p    *Partition
	gets atomic.Int64
	fail atomic.Pointer[error]
	slow time.Duration
}

func newGated(t *testing.T) *gated {
	g := &gated{log: &local{}}
	memory := NewMemory()
	g.tier = open(t, &Fail{memory, func(op, key string) error {
		if op != "get" || !strings.HasSuffix(key, logSuffix) {
			return nil
		}
		g.gets.Add(1)
		time.Sleep(g.slow)
		if err := g.fail.Load(); err != nil {
			return *err
		}
		return nil
	}})
	g.tier.chunkBytes = 1000
	g.tier.Limit(Limits{Fetches: 4})
	for range 10 {
		g.log.append(1, 1, 1000, make([]byte, 900))
	}
	g.p = load(t, g.tier, g.log)
	upload(t, g.p, g.log.segment(0, 10, 1))
	return g
}

func TestReadDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGated(t)
		defer g.tier.Close()
		g.slow = time.Second
		calls := 0
		for range 2 { // the index comes first, then the chunk
			if _, err := g.p.Read(0, 5000, true, func() { calls++ }); !errors.Is(err, ErrComing) {
				t.Fatalf("the first read: %v", err)
			}
			time.Sleep(time.Minute)
			synctest.Wait()
		}
		s, err := g.p.Read(0, 5000, true, nil)
		if err != nil || calls != 2 {
			t.Fatalf("after %d calls: %v", calls, err)
		}
		s.Range.Release()
		if _, err := g.p.Read(10, 5000, true, nil); err == nil || kafka.CodeOf(err) == kafka.OffsetOutOfRange { // a consumer would skip
			t.Errorf("a read behind the end: %v", err)
		}
	})
}

// A reader that goes on finds the next chunks here; one that jumps has fetched what it reads and little more.
func TestReadAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGated(t)
		defer g.tier.Close()
		waits := 0
		for offset := int64(0); offset < 10; {
			s, err := g.p.Read(offset, 1000, true, nil)
			synctest.Wait()
			if errors.Is(err, ErrComing) {
				waits++
				continue
			}
			if err != nil {
				t.Fatal(err)
			}
			s.Range.Release()
			offset = s.NextOffset
		}
		if waits > 2 || g.gets.Load() != 10 {
			t.Errorf("the reader waited %d times for %d requests", waits, g.gets.Load())
		}
		other := newGated(t)
		defer other.tier.Close()
		for _, offset := range []int64{8, 1, 5} {
			if _, _, err := read(other.p, offset, 100, true); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		if other.gets.Load() > 6 {
			t.Errorf("three reads here and there are %d requests", other.gets.Load())
		}
	})
}

// A store that fails is asked again after a while that grows, and readers get the error meanwhile.
func TestStoreFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGated(t)
		defer g.tier.Close()
		g.fail.Store(&errStore)
		begin := time.Now()
		for time.Since(begin) < time.Minute {
			if _, _, err := read(g.p, 0, 100, true); !errors.Is(err, errStore) {
				t.Fatalf("the store fails, and a reader gets %v", err)
			}
			time.Sleep(10 * time.Millisecond)
		}
		if n := g.gets.Load(); n < 8 || n > 20 {
			t.Errorf("%d requests in a minute", n)
		}
		g.fail.Store(nil)
		time.Sleep(longestPause)
		if _, _, err := read(g.p, 0, 100, true); err != nil {
			t.Errorf("the store works again: %v", err)
		}
	})
}

// Of a damaged object readers get what lies before the damage, and then CORRUPT_MESSAGE.
func TestDamagedObject(t *testing.T) {
	l := &local{}
	for range 10 {
		l.append(1, 1, 1000, make([]byte, 100))
	}
	store := NewMemory()
	p := load(t, open(t, store), l)
	upload(t, p, l.segment(0, 10, 1))
	for key, o := range store.objects {
		if strings.HasSuffix(key, logSuffix) {
			o.body[len(l.bytes(0, 6))+100] ^= 1
		}
	}
	got, s, err := read(p, 0, 1<<20, true)
	if err != nil || !bytes.Equal(got, l.bytes(0, 6)) || s.NextOffset != 6 {
		t.Errorf("before the damage: %d bytes up to %d, %v", len(got), s.NextOffset, err)
	}
	if got, _, err := read(p, 6, 1<<20, true); !errors.Is(err, ErrDamaged) || kafka.CodeOf(err) != kafka.CorruptMessage || len(got) > 0 {
		t.Errorf("at the damage: %d bytes, %v", len(got), err)
	}
	// An index that is damaged is copied again where the log is still here.
	for key, o := range store.objects {
		if strings.HasSuffix(key, indexSuffix) {
			o.body[50] ^= 1
		}
	}
	if p = load(t, open(t, store), l); p.End() != -1 {
		t.Errorf("a segment with a damaged index counts: the store ends at %d", p.End())
	}
	upload(t, p, l.segment(0, 10, 2))
	if got := readAll(t, p, 0, 1<<20); !bytes.Equal(got, l.bytes(0, 10)) {
		t.Error("what was copied again is not read")
	}
}

// The cache keeps to its limit while readers hold what they read, and those that find no room wait.
func TestCacheIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGated(t)
		defer g.tier.Close()
		g.tier.chunks.limit = 5000
		var held []Slice
		for offset := int64(0); ; offset++ {
			s, err := g.p.Read(offset, 1000, true, nil)
			if errors.Is(err, ErrComing) {
				synctest.Wait()
				if s, err = g.p.Read(offset, 1000, true, nil); errors.Is(err, ErrComing) {
					synctest.Wait()
					s, err = g.p.Read(offset, 1000, true, nil)
				}
			}
			if errors.Is(err, ErrComing) {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
			held = append(held, s)
			if len(held) > 5 {
				t.Fatal("more is held than the cache may have")
			}
		}
		if used := g.tier.chunks.stats().Cached; used > 5000 || len(held) != 3 {
			t.Errorf("%d slices are held, and the cache has %d bytes", len(held), used)
		}
		woken := make(chan struct{})
		if _, err := g.p.Read(9, 1000, true, func() { close(woken) }); !errors.Is(err, ErrComing) {
			t.Fatal(err)
		}
		for _, s := range held {
			s.Range.Release()
		}
		<-woken // or the bubble would say that all sleep
		// A batch that is larger than the whole cache is read alone.
		synctest.Wait() // other fetches may still read the limit
		g.tier.chunks.limit = 500
		if b, _, err := read(g.p, 4, 10, true); err != nil || !bytes.Equal(b, g.log.bytes(4, 5)) {
			t.Errorf("a batch that is larger than the cache: %d bytes, %v", len(b), err)
		}
	})
}

func TestCloseWakesReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGated(t)
		if _, _, err := read(g.p, 0, 100, true); err != nil {
			t.Fatal(err)
		}
		g.tier.Limit(Limits{FetchRate: 1, Fetches: 1})
		woken := make(chan struct{}, 2)
		for _, offset := range []int64{5, 9} { // one is under way, one waits for its turn
			if _, err := g.p.Read(offset, 100, true, func() { woken <- struct{}{} }); !errors.Is(err, ErrComing) {
				t.Fatal(err)
			}
		}
		g.tier.Close()
		<-woken
		<-woken
		if _, err := g.p.Read(9, 100, true, nil); err == nil || errors.Is(err, ErrComing) {
			t.Errorf("a read after the end: %v", err)
		}
	})
}

func TestRates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGated(t)
		defer g.tier.Close()
		size := float64(len(g.log.bytes(0, 10)))
		g.tier.Limit(Limits{CopyRate: 100, FetchRate: 50, Fetches: 4})
		begin := time.Now()
		for range 3 {
			upload(t, g.p, g.log.segment(0, 10, 1))
		}
		if took := time.Since(begin).Seconds(); took < 2*size/100 || took > 3.5*size/100 {
			t.Errorf("three times %v bytes at 100 a second took %v seconds", size, took)
		}
		begin = time.Now()
		readAll(t, g.p, 0, 1<<20)
		if took := time.Since(begin).Seconds(); took < 0.8*size/50 || took > 1.3*size/50 {
			t.Errorf("%v bytes at 50 a second took %v seconds", size, took)
		}
	})
}
