package assign

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
)

// randomShare makes a share group: members, and the partitions that can be assigned.
func randomShare(r *rand.Rand, alike bool) (members []Member, assignable Partitions) {
	set := Set{}
	var topics []kafka.TopicID
	for i := range 1 + r.IntN(4) {
		id := kafka.TopicID{15: byte(i + 1)}
		topics = append(topics, id)
		for p := range r.IntN(9) {
			if r.IntN(8) > 0 { // some are not initialized yet
				set.Add(id, int32(p))
			}
		}
	}
	for i := range 1 + r.IntN(12) {
		m := Member{ID: fmt.Sprintf("m%02d", i)}
		for _, t := range topics {
			if alike || r.IntN(3) > 0 {
				m.Topics = append(m.Topics, t)
			}
		}
		target := Set{}
		for range r.IntN(10) { // several members may have a partition, and it may not exist any more
			target.Add(kafka.TopicID{15: byte(1 + r.IntN(5))}, int32(r.IntN(10)))
		}
		m.Target = target.Partitions()
		members = append(members, m)
	}
	return members, set.Partitions()
}

// checkEven reports an error unless every partition has the same number of readers, as few as give each reader a partition, and
// every reader the same number of partitions, give or take one.
func checkEven(got map[string]Partitions, readers []Member, partitions Partitions) error {
	if len(readers) == 0 || partitions.Len() == 0 {
		return nil
	}
	want := (len(readers) + partitions.Len() - 1) / partitions.Len()
	least, greatest := partitions.Len(), 0
	for _, m := range readers {
		n := got[m.ID].Intersect(partitions).Len()
		least, greatest = min(least, n), max(greatest, n)
	}
	if greatest-least > 1 || least == 0 {
		return fmt.Errorf("readers have from %d to %d of %d partitions", least, greatest, partitions.Len())
	}
	for _, t := range partitions {
		for _, p := range t.Partitions {
			n := 0
			for _, m := range readers {
				if got[m.ID].Has(t.Topic, p) {
					n++
				}
			}
			if n != want {
				return fmt.Errorf("%s:%d has %d readers, not %d", t.Topic, p, n, want)
			}
		}
	}
	return nil
}

func TestSimpleIsEven(t *testing.T) {
	for seed := range uint64(4000) {
		alike := seed%2 == 0
		members, assignable := randomShare(rand.New(rand.NewPCG(seed, 7)), alike)
		got := Simple(members, assignable)
		if len(got) != len(members) {
			t.Fatalf("seed %d: %d of %d members have an assignment", seed, len(got), len(members))
		}
		for _, m := range members {
			for _, tp := range got[m.ID] {
				if !m.reads(tp.Topic) {
					t.Fatalf("seed %d: %s has %s, which it does not read", seed, m.ID, tp.Topic)
				}
			}
			if left := got[m.ID].Minus(assignable); left.Len() > 0 {
				t.Fatalf("seed %d: %s has %s, which cannot be assigned", seed, m.ID, left)
			}
		}
		parts := []Partitions{slices.DeleteFunc(slices.Clone(assignable), func(t TopicPartitions) bool { return !members[0].reads(t.Topic) })}
		if slices.ContainsFunc(members, func(m Member) bool { return !slices.Equal(m.Topics, members[0].Topics) }) {
			parts = nil
			for i := range assignable {
				parts = append(parts, assignable[i:i+1])
			}
		}
		for _, part := range parts {
			readers := slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return len(part) == 0 || !m.reads(part[0].Topic) })
			if err := checkEven(got, readers, part); err != nil {
				t.Fatalf("seed %d: %v\n%v\n%v", seed, err, members, got)
			}
		}
		again := slices.Clone(members)
		for i := range again {
			again[i].Target = got[again[i].ID]
		}
		if next := Simple(again, assignable); !reflect.DeepEqual(next, got) {
			t.Fatalf("seed %d: nothing has changed but the assignment:\n%v\n%v", seed, got, next)
		}
	}
}

// A new member takes as few partitions from the others as possible.
func TestSimpleKeepsWhatItCan(t *testing.T) {
	topic := kafka.TopicID{15: 1}
	partitions := Partitions{{topic, []int32{0, 1, 2, 3, 4, 5}}}
	a, b := Member{ID: "a", Topics: []kafka.TopicID{topic}}, Member{ID: "b", Topics: []kafka.TopicID{topic}}
	a.Target = Simple([]Member{a}, partitions)["a"]
	if !a.Target.Equal(partitions) {
		t.Fatalf("the only member has %v", a.Target)
	}
	two := Simple([]Member{a, b}, partitions)
	a.Target, b.Target = two["a"], two["b"]
	if a.Target.Len() != 3 || b.Target.Len() != 3 || a.Target.Intersect(b.Target).Len() > 0 {
		t.Fatalf("two members have %v and %v", a.Target, b.Target)
	}
	three := Simple([]Member{a, b, {ID: "c", Topics: a.Topics}}, partitions)
	if kept := three["a"].Intersect(a.Target).Len() + three["b"].Intersect(b.Target).Len(); kept != 4 || three["c"].Len() != 2 {
		t.Fatalf("of two members with 3 partitions each, %d stay; the third gets %v", kept, three["c"])
	}
}
