package track

import (
	"math/rand/v2"
	"testing"
)

// twin is the same with a set.
type twin struct {
	open map[int64]bool
	last int64
}

func (w *twin) next(first int64) int64 {
	low, found := w.last+1, false
	for o := range w.open {
		if !found || o < low {
			low, found = o, true
		}
	}
	if !found && w.last < 0 {
		return first
	}
	return low
}

func TestWindowAgreesWithASet(t *testing.T) {
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 1))
		var w Window
		s := twin{open: map[int64]bool{}, last: -1}
		var added []int64
		offset := random.Int64N(100)
		first := offset
		for range 500 {
			switch n := random.IntN(10); {
			case n < 5:
				w.Add(offset)
				s.open[offset], s.last = true, offset
				added = append(added, offset)
				offset += 1 + random.Int64N(3)*random.Int64N(2)
			case len(added) > 0 && n < 9:
				o := added[random.IntN(len(added))]
				if random.IntN(2) == 0 { // mostly the oldest, so that the window moves
					o, _ = w.Next()
					for i := range added {
						if added[i] >= o {
							o = added[i]
							break
						}
					}
				}
				w.Done(o)
				delete(s.open, o)
			case len(added) > 0 && random.IntN(20) == 0:
				o := added[random.IntN(len(added))]
				w.DoneThrough(o)
				for _, a := range added {
					if a <= o {
						delete(s.open, a)
					}
				}
			}
			got, ok := w.Next()
			if !ok {
				continue
			}
			// Next lies after the last record that is done: a gap before an open record may be left out.
			want := s.next(first)
			if got > want || len(s.open) == 0 && got != want && len(added) > 0 && w.Open() != 0 {
				t.Fatalf("seed %d: next is %d, the first open record %d", seed, got, want)
			}
			for _, a := range added {
				if a >= got && a < want {
					t.Fatalf("seed %d: record %d is done, and next is still %d", seed, a, got)
				}
			}
			if len(added) > 0 {
				if o := added[random.IntN(len(added))]; w.IsDone(o) == s.open[o] {
					t.Fatalf("seed %d: IsDone(%d) is %v", seed, o, w.IsDone(o))
				}
			}
		}
	}
}

func TestPositions(t *testing.T) {
	var p Positions[string]
	a, b, c, d := p.Add("a", true), p.Add("", false), p.Add("c", true), p.Add("", false)
	if p.Done(c) != 0 || p.Done(b) != 0 {
		t.Error("freed while the first record is open")
	}
	if at, moved := p.Take(); moved {
		t.Errorf("passed %q", at)
	}
	if p.Done(a) != 3 || p.Open() != 1 {
		t.Error("three records are not freed")
	}
	if at, moved := p.Take(); at != "c" || !moved {
		t.Errorf("passed %q, %v", at, moved)
	}
	p.Done(d)
	if at, moved := p.Take(); at != "c" || moved {
		t.Errorf("a record without a position moved it to %q", at)
	}
}
