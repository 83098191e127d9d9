package streams

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/streams/internal/state"
)

// withDelays processes the input while records between the tasks are delayed at random. Only those with the same topic and key keep
// their order. It returns the table in "out".
func withDelays(t *testing.T, define func(*Builder), cache int, dice *rand.Rand, input []message) map[string]string {
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	top, err := Build(define)
	check(err)
	var delayed []message
	table, tasks := map[string]string{}, make([]*Task, top.groups)
	emit := func(m message) {
		switch {
		case strings.HasSuffix(m.topic, "-topic"):
			delayed = append(delayed, m)
		case m.topic == "out" && m.value == nil:
			delete(table, string(m.key))
		case m.topic == "out":
			table[string(m.key)] = string(m.value)
		}
	}
	for group := range tasks {
		tasks[group], err = newTask(top, group, 0, state.NewMemory(), env{cache: cache, emit: emit})
		check(err)
	}
	for len(input)+len(delayed) > 0 {
		var m message
		if len(delayed) == 0 || len(input) > 0 && dice.IntN(3) == 0 {
			m, input = input[0], input[1:]
		} else {
			drawn := delayed[dice.IntN(len(delayed))]
			at := slices.IndexFunc(delayed, func(m message) bool { return m.topic == drawn.topic && slices.Equal(m.key, drawn.key) })
			m = delayed[at]
			delayed = slices.Delete(delayed, at, at+1)
		}
		for _, task := range tasks {
			check(task.step(m))
			if len(input) == 0 || dice.IntN(3) == 0 {
				check(task.flush())
			}
		}
	}
	return table
}

func TestForeignKeyJoinsConverge(t *testing.T) {
	foreign := func(_, value string) string { return value[:1] }
	for _, c := range []struct {
		left  bool
		cache int
	}{{false, 0}, {false, 1 << 20}, {true, 0}, {true, 1 << 20}} {
		define := func(b *Builder) {
			l, r := TableFrom[string, string](b, "l"), TableFrom[string, string](b, "r")
			joinForeign(l, r, foreign, c.left, func(l string, r Null[string]) string { return l + r.V }, nil).ToStream().To("out")
		}
		for seed := range uint64(1000) {
			dice, rows := rand.New(rand.NewPCG(seed, 0)), map[string]map[string]string{"l": {}, "r": {}}
			var input []message
			for range 20 {
				topic, key := []string{"l", "l", "r"}[dice.IntN(3)], fmt.Sprint(dice.IntN(2))
				m := message{topic: topic, key: []byte(key)}
				delete(rows[topic], key)
				if dice.IntN(3) > 0 {
					m.value = fmt.Append(nil, dice.IntN(2), dice.IntN(3))
					rows[topic][key] = string(m.value)
				}
				input = append(input, m)
			}
			want := map[string]string{}
			for key, l := range rows["l"] {
				if r, found := rows["r"][foreign(key, l)]; found || c.left {
					want[key] = l + r
				}
			}
			if got := withDelays(t, define, c.cache, dice, input); !maps.Equal(got, want) {
				t.Errorf("%+v, seed %d: the join has %v, want %v", c, seed, got, want)
				break
			}
		}
	}
}
