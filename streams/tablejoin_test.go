package streams

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/streams/internal/state"
)

func groupOf(b *Builder, topic string) Group[string, string, string] {
	return StreamFrom[string, string](b, topic).GroupByKey()
}

func perSecond(b *Builder, topic string) Table[Windowed[string], int64] {
	return Window(groupOf(b, topic), Tumbling(time.Second)).Count()
}

func plus(l, r int64) int64 { return l + r }

func total[K any](t Table[K, int64]) {
	all := GroupTable(t, func(_ K, n int64) (string, int64) { return "all", n })
	all.Reduce(plus, func(sum, n int64) int64 { return sum - n }).ToStream().To("out")
}

// inOneCommit processes the input without a flush in between, as on a backlog. It returns the last value of each key in "out", and
// the number of late records.
func inOneCommit(t *testing.T, define func(*Builder), cache int, input []message) (last map[string]string, late int64) {
	top, err := Build(define)
	if err != nil {
		t.Fatal(err)
	}
	var written []message
	tasks := make([]*Task, top.groups)
	for group := range tasks {
		tasks[group], err = newTask(top, group, 0, state.NewMemory(), env{cache: cache, emit: func(m message) { written = append(written, m) }})
		if err != nil {
			t.Fatal(err)
		}
	}
	for last = map[string]string{}; len(input) > 0; input, written = written, nil {
		for _, task := range tasks {
			for _, m := range input {
				err = errors.Join(err, task.step(m))
			}
			err = errors.Join(err, task.flush())
		}
		for _, m := range written {
			if m.topic == "out" {
				last[string(m.key)] = string(m.value)
			}
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, task := range tasks {
		late += task.dropped[tooLate].count
	}
	maps.DeleteFunc(last, func(_, value string) bool { return value == "" })
	return last, late
}

func TestACacheKeepsTheFinalResults(t *testing.T) {
	counts := func(b *Builder) Table[string, int64] {
		return JoinTables(groupOf(b, "0").Count(), groupOf(b, "1").Count(), plus)
	}
	sessions := func(b *Builder) Table[Windowed[string], int64] {
		return CountSessions(Session(groupOf(b, "0"), Inactivity(time.Second)))
	}
	dice := rand.New(rand.NewPCG(1, 1))
	var input []message
	for n := range int64(600) {
		input = append(input, message{topic: fmt.Sprint(dice.IntN(2)), key: fmt.Append(nil, dice.IntN(4)), value: fmt.Append(nil, n), time: 10_000 + 100*n})
	}
	for name, define := range map[string]func(*Builder){
		"joined counts":          func(b *Builder) { counts(b).ToStream().To("out") },
		"total of joined counts": func(b *Builder) { total(counts(b)) },
		"total of joined tables": func(b *Builder) {
			total(JoinTables(TableFrom[string, string](b, "0"), TableFrom[string, string](b, "1"), func(_, _ string) int64 { return 1 }))
		},
		"total of a foreign-key join": func(b *Builder) {
			total(JoinForeign(groupOf(b, "0").Count(), groupOf(b, "1").Count(), func(_ string, n int64) string { return fmt.Sprint(n % 4) }, plus))
		},
		"total of windows":  func(b *Builder) { total(perSecond(b, "0")) },
		"total of sessions": func(b *Builder) { total(sessions(b)) },
		"closed windows":    func(b *Builder) { total(UntilClosed(perSecond(b, "0"))) },
		"closed sessions":   func(b *Builder) { total(UntilClosed(sessions(b))) },
		"closed hopping windows": func(b *Builder) {
			total(UntilClosed(Window(groupOf(b, "0"), Hopping(3*time.Second, time.Second)).Count()))
		},
		"joined windows": func(b *Builder) { JoinTables(perSecond(b, "0"), perSecond(b, "1"), plus).ToStream().To("out") },
		"joined closed windows": func(b *Builder) {
			JoinTables(UntilClosed(perSecond(b, "0")), UntilClosed(perSecond(b, "1")), plus).ToStream().To("out")
		},
		"windows over closed windows": func(b *Builder) {
			both := UntilClosed(perSecond(b, "0")).ToStream().Merge(UntilClosed(perSecond(b, "1")).ToStream())
			byKey := GroupBy(both, func(w Windowed[string], _ int64) string { return w.Key })
			Window(byKey, Tumbling(10*time.Second).Grace(5*time.Second)).Reduce(plus).ToStream().To("out")
		},
		"lookups of closed windows": func(b *Builder) {
			byWindow := UntilClosed(perSecond(b, "0")).ToStream()
			JoinTable(byWindow, perSecond(b, "1"), plus).To("out")
		},
	} {
		want, _ := inOneCommit(t, define, 0, input)
		if got, late := inOneCommit(t, define, 1<<20, input); len(want) == 0 || late > 0 || !maps.Equal(got, want) {
			t.Errorf("%s: %d late, %d of %d keys, and the total %x instead of %x", name, late, len(got), len(want), got["all"], want["all"])
		}
	}
}

func TestJoinOfClosedWindowsWithAQuietSide(t *testing.T) {
	for _, c := range []struct{ pause, results, late int64 }{{1000, 1, 0}, {9000, 1, 0}, {20_000, 0, 1}} {
		var input []message
		for _, at := range []int64{0, c.pause} {
			k := []byte("k")
			input = append(input, message{topic: "0", key: k, value: k, time: at}, message{topic: "1", key: k, value: k, time: at})
		}
		got, late := inOneCommit(t, func(b *Builder) {
			JoinTables(UntilClosed(perSecond(b, "0")), UntilClosed(perSecond(b, "1")), plus).ToStream().To("out")
		}, 0, input)
		if int64(len(got)) != c.results || late != c.late {
			t.Errorf("%+v: %d results and %d late", c, len(got), late)
		}
	}
}

func TestGroupingASelfJoin(t *testing.T) {
	k := []byte("k")
	got, _ := inOneCommit(t, func(b *Builder) {
		counts := groupOf(b, "0").Count()
		total(JoinTables(counts, counts, plus).ToStream().ToTable())
	}, 0, []message{{topic: "0", key: k, value: k}})
	if !strings.HasSuffix(got["all"], "\x02") {
		t.Errorf("the total of the copy is %x, want 2", got["all"])
	}
	_, err := Build(func(b *Builder) {
		counts := groupOf(b, "0").Count()
		total(JoinTables(counts, counts, plus).Filter(func(string, int64) bool { return true }))
	})
	if !strings.Contains(fmt.Sprint(err), "ToStream().ToTable()") {
		t.Errorf("Build returned %v", err)
	}
}

func TestUnorderedLoopsAreFound(t *testing.T) {
	first := func(l, _ string) string { return l }
	for name, c := range map[string]struct {
		join func(s Stream[string, string], rows Table[string, string])
		want bool
	}{
		"one lookup": {func(s Stream[string, string], rows Table[string, string]) { JoinTable(s.Repartition(), rows, first) }, false},
		"two lookups": {func(s Stream[string, string], rows Table[string, string]) {
			JoinTable(JoinTable(s, rows, first).Repartition(), rows, first)
		}, true},
		"wide self join": {func(s Stream[string, string], _ Table[string, string]) {
			Join(s.Repartition(), s, Within(time.Minute), first)
		}, false},
		"narrow self join": {func(s Stream[string, string], _ Table[string, string]) {
			Join(s.Repartition(), s, Within(time.Millisecond), first)
		}, true},
	} {
		top, err := Build(func(b *Builder) { c.join(StreamFrom[string, string](b, "in"), TableFrom[string, string](b, "rows")) })
		if err != nil {
			t.Fatal(err)
		}
		if got := top.unorderedStores(top.orderedSources()[0]); len(got) > 0 != c.want {
			t.Errorf("%s: the unordered stores are %q", name, got)
		}
	}
}
