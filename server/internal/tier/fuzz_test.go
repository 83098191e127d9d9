package tier

import (
	"bytes"
	"reflect"
	"strings"
	"testing"
)

// A name that is read is written in the same way, so that no two names stand for one object.
func FuzzNames(f *testing.F) {
	f.Add("00000000000000004711.00000000000000009000.7.6.1700000000000.log")
	f.Add("00000000000000004711.00000000000000009000.7.-1.1700000000000.index")
	f.Add("00000000000000005000.start")
	f.Add("00000000000000005000.7.floor")
	f.Add(".period/2.copy/1700000000000/00000000000000005000.dropped")
	f.Add("orders-AQIDAAAAAAAAAAAAAAAAAA")
	f.Fuzz(func(t *testing.T, name string) {
		s, suffix, ok := parseKey("d/", name)
		switch {
		case !ok:
		case suffix != logSuffix && suffix != indexSuffix:
			if (&Partition{dir: "d/"}).keyOf(mark{suffix: suffix, offset: s.base, writer: s.copied}) != "d/"+name {
				t.Errorf("%q is read as a mark at %d", name, s.base)
			}
		case s.key(suffix) != "d/"+name:
			t.Errorf("%q is read as %q", name, s.key(suffix))
		}
		if e, ok := parseEra(name); ok && (e.Period < 0 || e.Generation < 0 || !strings.HasPrefix(name, e.dir())) {
			t.Errorf("%q is read as the era %+v", name, e)
		}
		if id, ok := parseTopicDir(name); ok && name[len(name)-22:] != id.String() {
			t.Errorf("%q is read as the topic %v", name, id)
		}
	})
}

// An index that is read is one that could have been written.
func FuzzIndex(f *testing.F) {
	x := &index{base: 5, end: 100, size: 3000, chunks: []chunkEntry{{5, 0, 77}, {50, 1000, -1}}, epochs: []Epoch{{0, 0}, {3, 60}}, aborted: []AbortedTxn{{1, 7, 9}}}
	f.Add(x.append(nil))
	f.Add((&index{end: 1}).append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		x, err := parseIndex(b)
		if err != nil {
			return
		}
		if !bytes.Equal(x.append(nil), b) {
			t.Errorf("%+v is written in another way", x)
		}
		for i := range x.chunks {
			if x.stop(i) <= x.chunks[i].position {
				t.Errorf("chunk %d of %+v is empty", i, x)
			}
		}
	})
}

func TestIndexRoundTrip(t *testing.T) {
	x := &index{base: 5, end: 100, size: 3000, chunks: []chunkEntry{{5, 0, 77}, {50, 1000, -1}}, epochs: []Epoch{{0, 0}, {3, 60}}, aborted: []AbortedTxn{{1, 7, 9}}}
	b := x.append(nil)
	if got, err := parseIndex(b); err != nil || !reflect.DeepEqual(got, x) {
		t.Errorf("%+v, %v", got, err)
	}
	for i := range b {
		b[i] ^= 1
		if _, err := parseIndex(b); err == nil {
			t.Errorf("a bit of byte %d was changed, and the index is taken", i)
		}
		b[i] ^= 1
	}
}

// What the store gives for a chunk is whole batches with right CRCs up to where it is damaged.
func FuzzChunk(f *testing.F) {
	l := &local{}
	for i := range 5 {
		l.append(1, 1+i, 1000, []byte("value"))
	}
	whole := l.bytes(0, l.end())
	f.Add(whole, int64(len(whole)))
	f.Add(whole[:len(whole)-3], int64(len(whole)))
	f.Fuzz(func(t *testing.T, b []byte, size int64) {
		c := parseChunk(b, size, 0, l.end())
		if c.damage == nil && int64(len(c.bytes)) < size {
			t.Errorf("%d of %d bytes are taken for all", len(c.bytes), size)
		}
		at, next := 0, int64(0)
		for _, bound := range c.bounds {
			if bound.at <= at || bound.next <= next {
				t.Fatalf("the bounds %v do not ascend", c.bounds)
			}
			at, next = bound.at, bound.next
		}
		if at != len(c.bytes) {
			t.Errorf("%d bytes with the last bound at %d", len(c.bytes), at)
		}
		c.search(0, l.end(), 1000)
	})
}
