package streams

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/streams/internal/state"
)

// TestLatest compares the list with a slice from which the earlier change of a key is removed.
func TestLatest(t *testing.T) {
	var l latest[int]
	for seed := range uint64(200) {
		dice, twin, last := rand.New(rand.NewPCG(seed, 1)), []int{}, map[int]int{}
		for i := range dice.IntN(40) {
			key := dice.IntN(8)
			held, fresh := l.touch([]byte{byte(key)})
			before, known := last[key]
			if fresh == known || known && *held != before {
				t.Fatalf("seed %d: key %d, fresh %v, had %d, want %d", seed, key, fresh, *held, before)
			}
			twin = append(slices.DeleteFunc(twin, func(n int) bool { return known && n == before }), i)
			*held, last[key] = i, i
		}
		got := []int{}
		for n := range l.take() {
			got = append(got, *n)
		}
		if fmt.Sprint(got) != fmt.Sprint(twin) {
			t.Fatalf("seed %d: the order is %v, want %v", seed, got, twin)
		}
	}
}

// TestTally compares Count with an aggregation that adds 1, through flushes, commits and rollbacks. Suppress shows the old values in
// its changelog. The join reads the store, so that Count must not hold its writes back.
func TestTally(t *testing.T) {
	run := func(seed uint64, count func(Group[string, string, string]) Table[string, int64]) (written []string) {
		top, err := Build(func(b *Builder) {
			words := StreamFrom[string, string](b, "words")
			counts := count(words.GroupByKey())
			counts.ToStream().To("counts")
			counts.Suppress(0, Limit{}).ToStream().To("suppressed")
			if seed%2 == 1 {
				JoinTable(words, counts, func(_ string, n int64) int64 { return n }).To("joined")
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		e := env{cache: 1000, emit: func(m message) { written = append(written, fmt.Sprint(m)) }}
		dice, db := rand.New(rand.NewPCG(seed, 1)), state.NewMemory()
		task, err := newTask(top, 0, 0, db, e)
		for step := 0; step < 300 && err == nil; step++ {
			m := message{topic: "words", key: []byte("abcdefg")[:dice.IntN(8)], value: []byte{}, time: int64(step + dice.IntN(20))}
			m.headers = []Header{{Key: fmt.Sprint(step)}}
			switch what := dice.IntN(30); what {
			case 0:
				m.key = nil
			case 1:
				m.value = nil
			case 2, 3:
				err = errors.Join(task.flush(), db.Commit())
			case 4:
				if err = db.Rollback(); err == nil {
					task, err = newTask(top, 0, 0, db, e)
				}
			}
			if err = errors.Join(err, task.step(m)); task.cacheSize > e.cache {
				err = errors.Join(err, task.flush())
			}
			written = append(written, fmt.Sprint("size ", task.cacheSize, ", dropped ", task.dropped))
		}
		if err != nil {
			t.Fatal(err)
		}
		return written
	}
	for seed := range uint64(10) {
		got := run(seed, func(g Group[string, string, string]) Table[string, int64] { return g.Count() })
		want := run(seed, func(g Group[string, string, string]) Table[string, int64] {
			return Aggregate(g, func(_, _ string, n int64) int64 { return n + 1 })
		})
		for i := range max(len(got), len(want)) {
			if i >= min(len(got), len(want)) || got[i] != want[i] {
				t.Fatalf("seed %d: from line %d on Count gives\n%q\nwant\n%q", seed, i, got[i:], want[i:])
			}
		}
	}
}
