package tier

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
)

// Topics that were deleted, and are unknown for an hour, lose their objects. One that is only unknown keeps them.
func TestSweep(t *testing.T) {
	store := NewMemory()
	tier := open(t, store)
	l := &local{}
	l.append(1, 3, 1000, nil)
	ids := []kafka.TopicID{{1}, {2}, {3}}
	for _, id := range ids {
		p := tier.Partition(orders, id, Era{})
		if err := p.Load(t.Context(), l.view()); err != nil {
			t.Fatal(err)
		}
		upload(t, p, l.segment(0, 3, 1))
	}
	for _, id := range []kafka.TopicID{ids[0], ids[1], {4}} { // a link has copied the first one again, and the last one has no objects
		must(t, tier.MarkDeleted(t.Context(), orders.Topic, id))
	}
	other := "kafka/another cluster/x-" + ids[1].String() + "/0/x"
	if err := store.Put(t.Context(), other, strings.NewReader(""), 0); err != nil {
		t.Fatal(err)
	}
	known := func(id kafka.TopicID) bool { return id == ids[0] }
	now := time.Now()
	for _, step := range []struct {
		after   time.Duration
		forget  bool
		deleted int
	}{{0, false, 0}, {59 * time.Minute, false, 0}, {60 * time.Minute, true, 0}, {119 * time.Minute, false, 0}, {121 * time.Minute, false, 1}, {300 * time.Minute, false, 0}} {
		if step.forget { // the controller was away
			tier.Forget()
		}
		if deleted, err := tier.Sweep(t.Context(), now.Add(step.after), known); deleted != step.deleted || err != nil {
			t.Errorf("after %v: %d topics were deleted, want %d; %v", step.after, deleted, step.deleted, err)
		}
	}
	for key := range store.objects {
		if key != other && strings.Contains(key, ids[1].String()) {
			t.Errorf("%s is left", key)
		}
	}
	if len(store.objects) != 8 {
		t.Errorf("%d objects are left, want 8", len(store.objects))
	}
}

func TestOnlyEarlierCopiesAreDeleted(t *testing.T) {
	store, l := NewMemory(), &local{}
	tier := open(t, store)
	l.append(1, 3, 1000, nil)
	ends := func() (all []int64) {
		for _, generation := range []int64{0, 9, 10, 11} {
			p := tier.Partition(orders, ordersID, Era{Generation: generation})
			if err := p.Load(t.Context(), l.view()); err != nil {
				t.Fatal(err)
			}
			all = append(all, p.End())
			upload(t, p, l.segment(0, 3, 1))
		}
		return all
	}
	if got := ends(); !slices.Equal(got, []int64{-1, -1, -1, -1}) {
		t.Errorf("new generations end at %v", got)
	}
	if err := tier.Partition(orders, ordersID, Era{Generation: 10}).DeleteEarlierEras(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := ends(); !slices.Equal(got, []int64{3, -1, 3, 3}) {
		t.Errorf("the generations end at %v", got)
	}
}

func TestASweepEndsWhenTheTopicIsCopiedAgain(t *testing.T) {
	store, l := NewMemory(), &local{}
	tier := open(t, store)
	l.append(1, 3, 1000, nil)
	p := tier.Partition(orders, ordersID, Era{Generation: 7})
	if err := p.Load(t.Context(), l.view()); err != nil {
		t.Fatal(err)
	}
	upload(t, p, l.segment(0, 3, 1))
	must(t, tier.MarkDeleted(t.Context(), orders.Topic, ordersID))
	asked := 0
	known := func(kafka.TopicID) bool { asked++; return asked > 3 } // once for each listing, and once before the deletion
	for _, after := range []time.Duration{0, 2 * time.Hour} {
		tier.Sweep(t.Context(), time.Now().Add(after), known)
	}
	if len(store.objects) != 3 {
		t.Errorf("%d objects are left, want 3", len(store.objects))
	}
}

// The row has at each offset the segment of the latest leader, as a look at every segment finds it.
func TestRowByOffset(t *testing.T) {
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 1))
		var segments []*segment
		for range 1 + random.IntN(8) {
			base := random.Int64N(30)
			segments = append(segments, &segment{base: base, end: base + 1 + random.Int64N(10), copied: int32(len(segments))})
		}
		random.Shuffle(len(segments), func(i, j int) { segments[i], segments[j] = segments[j], segments[i] })
		row := resolve(segments)
		for offset := range int64(45) {
			var want, got *segment
			for _, s := range segments {
				if s.base <= offset && offset < s.end && (want == nil || s.copied > want.copied) {
					want = s
				}
			}
			if i := find(row, offset); i < len(row) && row[i].from <= offset {
				got = row[i].segment
			}
			if got != want {
				t.Fatalf("seed %d: at %d %+v is read, want %+v", seed, offset, got, want)
			}
		}
	}
}
