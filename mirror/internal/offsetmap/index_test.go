package offsetmap

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/mirror/internal/provenance"
)

// The index agrees with a list of all records, through gaps on both sides, records that are copied again, and a topic that is recreated.
func TestIndexAgainstAList(t *testing.T) {
	at := Key{TopicPartition: connect.TopicPartition{Topic: "t", Partition: 3}, Origin: "c/id"}
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		x := Index{}
		b := BlockBuilder{Key: at}
		write := func() {
			if len(b.Runs) > 0 {
				if err := x.Add(b.Record()); err != nil {
					t.Fatal(err)
				}
			}
		}
		downs := map[int64]int64{}  // of the last copies
		firsts := map[int64]int64{} // of the first
		up, down, greatest := int64(0), int64(0), int64(0)
		for i := 0; i < 2000 || up <= greatest; i++ {
			switch n := r.IntN(100); {
			case n < 10:
				down += r.Int64N(3)
			case n == 20 && i < 2000:
				up = max(0, up-r.Int64N(30)) // the positions of these were not stored
			case n == 21:
				write() // as time passes
			}
			if up%7 == 3 || up/100%3 == 1 && up%2 == 0 { // the source has no such record
				up++
			}
			if !b.Add(0, up, down) {
				write()
				b = BlockBuilder{Key: at}
				b.Add(0, up, down)
			}
			downs[up] = down
			if _, again := firsts[up]; !again {
				firsts[up] = down
			}
			greatest = max(greatest, up)
			up, down = up+1, down+1
		}
		write()
		for range 50 {
			// A reader of the source that has read all before an offset: the target's records from the answer on have all that it has not read.
			want := r.Int64N(up + 1)
			got, known := x.ResumeInTarget(at, want)
			for u, d := range downs {
				if known && u >= want && d < got {
					t.Fatalf("seed %d: after %d the target is read from %d, and record %d is at %d", seed, want, got, u, d)
				}
			}
			if d, is := downs[want]; is && (!known || got != d) {
				t.Fatalf("seed %d: record %d is at %d, not at %d", seed, want, d, got)
			}
			if u, is := x.SourceOffsetOf(at, got); is && u != want && downs[want] == got {
				t.Fatalf("seed %d: offset %d of the target is %d, not %d", seed, got, want, u)
			}
			if back, next, is := x.Source(at, got); is && next && back.Offset > want && downs[want] == got {
				t.Fatalf("seed %d: a reader of the target at %d goes on at %d and skips %d", seed, got, back.Offset, want)
			}
		}
		for range 10 { // a reader of the target that has read all before an offset
			read := r.Int64N(down + 1)
			back, known := x.ResumeInSource(at, read)
			for u, d := range firsts {
				if known && d >= read && u < back {
					t.Fatalf("seed %d: after %d in the target the source is read from %d, and record %d was not read", seed, read, back, u)
				}
			}
		}
		// The target's topic is recreated.
		b = BlockBuilder{Key: at}
		b.Add(0, up, 0)
		write()
		if got, known := x.ResumeInTarget(at, up); !known || got != 0 {
			t.Fatal(got, known)
		}
		if _, known := x.ResumeInTarget(at, 0); known {
			t.Error("offsets of a topic that is gone are known")
		}
	}
}

// The process ended before it had written where the records from 10 to 19 are.
func TestAGroupInAHoleOfTheIndexSkipsNothing(t *testing.T) {
	x := Index{}
	at := Key{TopicPartition: connect.TopicPartition{Topic: "t"}}
	for _, from := range []int64{0, 20} {
		b := BlockBuilder{Key: at}
		for up := from; up < from+10; up++ {
			b.Add(0, up, up+100)
		}
		if err := x.Add(b.Record()); err != nil {
			t.Fatal(err)
		}
	}
	for read, want := range map[int64]int64{100: 0, 109: 9, 110: 10, 115: 10, 120: 20, 125: 25, 130: 30} {
		if got, known := x.ResumeInSource(at, read); !known || got != want {
			t.Errorf("after %d: %d %v, want %d", read, got, known, want)
		}
	}
}

func TestIndexForgetsWhatRetentionHasDeleted(t *testing.T) {
	x := Index{}
	at := Key{TopicPartition: connect.TopicPartition{Topic: "t"}}
	for i := range int64(5) {
		b := BlockBuilder{Key: at}
		b.Add(0, 100*i, 100*i)
		x.Add(b.Record())
	}
	old := x.ExpiredKeys(func(Key) (int64, bool) { return 250, true })
	if len(old) != 2 {
		t.Fatal(len(old))
	}
	for _, key := range old {
		x.Add(TargetID{}.Record("", key, nil))
	}
	if got, _ := x.ResumeInTarget(at, 200); len(x[at]) != 3 || got != 200 {
		t.Error(len(x[at]), got)
	}
	if gone := x.ExpiredKeys(func(Key) (int64, bool) { return 0, false }); len(gone) != 3 {
		t.Error("a topic that is gone is remembered")
	}
}

// TestIndexWithoutEpochs: records of old formats have no leader epoch.
func TestIndexWithoutEpochs(t *testing.T) {
	x := Index{}
	b := BlockBuilder{Key: Key{TopicPartition: connect.TopicPartition{Topic: "t"}}}
	b.Add(-1, 5, 7)
	b.Add(-1, 9, 9)
	if err := x.Add(b.Record()); err != nil {
		t.Fatal(err)
	}
	for up, want := range map[int64]int64{5: 7, 9: 9} {
		if got, known := x.ResumeInTarget(b.Key, up); !known || got != want {
			t.Errorf("%d: %d %v, want %d", up, got, known, want)
		}
	}
}

// A group whose epoch is not known goes on at the first record that it has not read, though the records have no epochs either.
func TestGroupsGoOnAmongRecordsWithoutEpochs(t *testing.T) {
	at := Key{TopicPartition: connect.TopicPartition{Topic: "t"}, Origin: "A/id"}
	b := BlockBuilder{Key: at}
	for up := int64(10); up < 20; up++ {
		b.Add(-1, up, up+100)
	}
	x := Index{}
	if err := x.Add(b.Record()); err != nil {
		t.Fatal(err)
	}
	for read, want := range map[int64]int64{5: 110, 9: 110, 12: 113, 18: 119} {
		for _, epoch := range []int32{x.Epoch(at, read), 0} {
			if got, found := x.After(at, provenance.Position{Epoch: epoch, Offset: read}); !found || got != want {
				t.Errorf("after %d in epoch %d: %d %v, want %d", read, epoch, got, found, want)
			}
		}
	}
}

// One partition gets 400,000 blocks in a month with ten transactions a second. A scan for each would take minutes.
func TestTheCostOfABlockDoesNotGrowWithTheIndex(t *testing.T) {
	testrun.Sequential(t)
	const blocks = 400_000
	at, x, began := Key{Origin: "c/id"}, Index{}, testrun.CPU()
	for i := range int64(blocks) {
		b := BlockBuilder{at, int32(i / 10_000), []Run{{i, 2 * i, 1}}}
		x.Add(b.Record())
		down, _ := x.ResumeInTarget(at, i/2)
		if up, _ := x.SourceOffsetOf(at, down); up != i/2 || x.Before(at, down) != up {
			t.Fatalf("offset %d is at %d, which translates back to %d", i/2, down, up)
		}
	}
	for _, key := range x.ExpiredKeys(func(Key) (int64, bool) { return blocks, true }) {
		x.Add(TargetID{}.Record("", key, nil))
	}
	if cost := testrun.CPU() - began; x.Before(at, blocks) != blocks/2 || len(x[at]) != blocks/2+1 || cost > 20*time.Second {
		t.Errorf("%d blocks are left after %v of CPU", len(x[at]), cost)
	}
}

func FuzzIndex(f *testing.F) {
	b := BlockBuilder{Key: Key{TopicPartition: connect.TopicPartition{Topic: "t"}}}
	b.Add(1, 5, 7)
	b.Add(1, 9, 9)
	first, runs := b.Encode()
	f.Add(first, runs)
	f.Add(first, append(runs[:6:6], 3, 7, 1, 0, 0, 1)) // does not begin where the key says
	f.Fuzz(func(t *testing.T, key, value []byte) {
		at, up, err := DecodeKey(key)
		x := Index{}
		if x.Add(TargetID{}.Record("", key, value)) != nil {
			return
		}
		if err != nil || len(x[at]) > 0 && x[at][0].First.SourceOffset < up {
			t.Errorf("%v %d: %v", at, up, err)
		}
		for p, blocks := range x {
			for _, b := range blocks {
				if got, known := x.ResumeInTarget(p, b.First.SourceOffset); !known || got != b.First.TargetOffset {
					t.Errorf("%+v: %d %v", b, got, known)
				}
				x.Source(p, b.Last.TargetOffset)
			}
		}
	})
}
