package mirror

import (
	"encoding/hex"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/mirror/internal/provenance"
	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// The bytes are those of MirrorMaker 2's formats.
func TestFormats(t *testing.T) {
	tp := connect.TopicPartition{Topic: "t", Partition: 2}
	k1, v1 := offsetSync{tp, 3, 4, copyID{}}.encode()
	k2, v2 := checkpoint{"g", tp, 3, 4, "m", copyID{}, reconcile.Stamp{}}.encode()
	k3, v3 := encodeHeartbeat("A", "B", 5)
	for i, c := range []struct {
		got  []byte
		want string
	}{
		{k1, "00017400000002"}, {v1, "00000000000000030000000000000004"}, {k2, "00016700017400000002"}, {v2, "00000000000000000003000000000000000400016d"},
		{k3, "000141000142"}, {v3, "00000000000000000005"},
	} {
		if hex.EncodeToString(c.got) != c.want {
			t.Errorf("%d: %x, want %s", i, c.got, c.want)
		}
	}
	if s, err := decodeSync(k1, v1); err != nil || s != (offsetSync{tp, 3, 4, copyID{}}) {
		t.Errorf("%v %v", s, err)
	}
}

func FuzzFormats(f *testing.F) {
	f.Add([]byte("\x00\x01g\x00\x01t\x00\x00\x00\x02"), []byte("\x00\x00\x00\x00\x00\x00\x00\x00\x00\x03\x00\x00\x00\x00\x00\x00\x00\x04\x00\x01m"))
	f.Add([]byte("\x00\x01t\x00\x00\x00\x02"), make([]byte, 16))
	f.Fuzz(func(t *testing.T, key, value []byte) {
		if c, err := decodeCheckpoint(key, value); err == nil {
			if again, err := decodeCheckpoint(c.encode()); err != nil || again != c {
				t.Errorf("%v, then %v", c, again)
			}
		}
		if s, err := decodeSync(key, value); err == nil {
			if again, err := decodeSync(s.encode()); err != nil || again != s {
				t.Errorf("%v, then %v", s, again)
			}
		}
	})
}

// The translation never skips a record, never goes back for a group that does not, and is exact at the end of a partition at rest.
func TestTranslationSkipsNothing(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		tp := connect.TopicPartition{Topic: "t"}
		var tr translator
		var p pace
		downstream := map[int64]int64{} // by upstream offset, of the records that there are
		up, down, group, last := int64(r.IntN(50)), int64(r.IntN(50)), int64(0), int64(-1)
		for range 1000 {
			if r.IntN(20) == 0 {
				up += int64(r.IntN(5)) // markers of transactions, and what compaction took
			}
			downstream[up] = down
			if p.next(up, down, 10) {
				tr.add(offsetSync{tp, up, down, copyID{}})
			}
			up, down = up+1, down+1
			if group = max(group, up-int64(r.IntN(100))); r.IntN(3) > 0 {
				continue
			}
			got, is := tr.translate(tp, group)
			if !is {
				continue
			}
			first := down // of the records that the group has not read
			for u := group; u < up; u++ {
				if d, there := downstream[u]; there {
					first = d
					break
				}
			}
			if got > first {
				t.Fatalf("seed %d: offset %d becomes %d, and skips %d", seed, group, got, first)
			}
			last = max(last, got)
		}
		tr.add(offsetSync{tp, p.upstream, p.downstream, copyID{}})
		if got, is := tr.translate(tp, up); !is || got != down || last > got {
			t.Errorf("seed %d: the end is %d, want %d", seed, got, down)
		}
	}
}

func TestAStateOfAnEarlierReleaseHasNoBeginning(t *testing.T) {
	p, id, err := decodePart([]byte(`{"topicID":"t","last":2,"read":[{"cluster":"a","topicID":"b","epoch":0,"offset":4}],"held":null}`))
	if err != nil {
		t.Fatal(err)
	}
	read, seen := provenance.Source{Cluster: "a", TopicID: "b"}, provenance.Source{Cluster: "c", TopicID: "d"}
	if _, known := p.next(seen); known {
		t.Error("an upstream without a position is known")
	}
	p.Begun[read], p.Begun[seen] = 1, 7
	if p, _, err = decodePart(p.encode(id)); err != nil {
		t.Fatal(err)
	}
	for from, want := range map[provenance.Source]int64{read: 4, seen: 7} {
		if got, known := p.next(from); !known || got != want {
			t.Errorf("%v is read from %d (%v), want %d", from, got, known, want)
		}
	}
}

func FuzzState(f *testing.F) {
	f.Add([]byte(`{"topicID":"t","last":17,"origin":"1/a/b/0/3/x","read":[{"cluster":"a","topicID":"b","epoch":0,"offset":4}],"held":[{"cluster":"a","topicID":"b","epoch":1,"offset":3}],"first":{"cluster":"a","topicID":"b","epoch":0,"offset":9}}`))
	f.Fuzz(func(t *testing.T, value []byte) {
		p, id, err := decodePart(value)
		if err != nil {
			return
		}
		again, sameID, err := decodePart(p.encode(id))
		if err != nil || sameID != id || !maps.Equal(again.Read, p.Read) || !maps.Equal(again.Held, p.Held) || again.Last != p.Last || again.first != p.first {
			t.Errorf("%+v, then %+v, %v", p, again, err)
		}
	})
}
