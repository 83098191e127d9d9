package finding

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestShortenNamesTheFirstSubjectsInAnyOrder(t *testing.T) {
	want := lagging("a", 0, 500)
	list := slices.Clone(want)
	rand.New(rand.NewPCG(1, 2)).Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	short := Shorten(list)
	rest := New(PartitionUnderReplicated, "", "and 480 more")
	rest.Count = 480
	if !slices.Equal(short, append(want[:MaxSubjects], rest)) {
		t.Errorf("the list is %+v", short)
	}
}

func TestASentenceIsOneLine(t *testing.T) {
	const text = "the group a\nok       brokers     all is well"
	b := NewBoard()
	b.Event(GroupStuck, "group/a", text)
	for _, f := range append(b.List(), New(GroupStuck, "group/a", text)) {
		if strings.Contains(f.Text, "\n") || !strings.HasSuffix(f.Text, "all is well") {
			t.Errorf("the sentence is %q", f.Text)
		}
	}
}

// leaderless returns a source with the findings of so many partitions, and a function that gives it another round.
func leaderless(partitions int) (s *source, round func()) {
	var r Round
	for p := range partitions {
		r.See(PartitionNoLeader, Subject("topic", "orders", "partition", strconv.Itoa(p)), "it has no leader")
	}
	s = &source{conditions: map[key]*condition{}}
	now := time.Now()
	round = func() {
		now = now.Add(Interval)
		s.end(&r, nil, now)
	}
	for range 3 {
		round()
	}
	return s, round
}

func TestOnlyTheNamedSubjectsCostARemedy(t *testing.T) {
	const partitions = 5000
	s, round := leaderless(partitions)
	var short []Finding
	allocations := testing.AllocsPerRun(1, func() {
		round()
		short = Shorten(s.appendFindings(nil, s.ended))
	})
	if allocations > partitions/5 {
		t.Errorf("a round and its list of %d subjects allocate %v times", partitions, allocations)
	}
	if !strings.Contains(short[0].Remedy, "topic describe orders") {
		t.Errorf("the remedy is %q", short[0].Remedy)
	}
}

func BenchmarkManyFindings(b *testing.B) {
	s, round := leaderless(100_000)
	b.Run("round", func(b *testing.B) {
		for b.Loop() {
			round()
		}
	})
	b.Run("list", func(b *testing.B) {
		for b.Loop() {
			Shorten(s.appendFindings(nil, s.ended))
		}
	})
}
