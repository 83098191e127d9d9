package streamstest_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/streams"
	"github.com/millrace-io/millrace/streams/streamstest"
)

type maybe = streams.Null[string]

func show(v maybe) string {
	if v.Valid {
		return v.V
	}
	return "null"
}

func pair(l, r maybe) string         { return "[" + show(l) + ", " + show(r) + "]" }
func both(l, r string) string        { return pair(maybe{V: l, Valid: true}, maybe{V: r, Valid: true}) }
func first(l string, r maybe) string { return pair(maybe{V: l, Valid: true}, r) }

// play feeds a table of Kafka's documentation and compares each cell. Cells: time | left | right | results of the joins.
func play(t *testing.T, table string, joins ...func(*streams.Builder)) {
	for column, join := range joins {
		for _, restart := range []bool{false, true} {
			d := streamstest.New(t, join)
			l, r := streamstest.InputOf[string, string](d, "left"), streamstest.InputOf[string, string](d, "right")
			out := streamstest.OutputOf[string, string](d, "out")
			for row := range strings.Lines(strings.TrimSpace(table)) {
				cells := strings.Split(row, "|")
				for i := range cells {
					cells[i] = strings.TrimSpace(cells[i])
				}
				var at int64
				fmt.Sscan(cells[0], &at)
				for i, in := range []streamstest.Input[string, string]{l, r} {
					switch v := cells[1+i]; v {
					case "":
					case "null":
						in.Delete(at, "k")
					default:
						in.Put(at, "k", v)
					}
				}
				var got []string
				for _, r := range out.Records() {
					if r.Time > at || r.Key != "k" {
						t.Errorf("a result at %d, key %q, of a record at %d", r.Time, r.Key, at)
					}
					got = append(got, show(maybe{V: r.Value, Valid: !r.Null}))
				}
				if got, want := strings.Join(got, ", "), cells[3+column]; got != want {
					t.Errorf("join %d, restarts %v, time %d: got %s, want %s", column, restart, at, got, want)
				}
				if restart {
					d.Restart()
				}
			}
		}
	}
}

func sides(b *streams.Builder) (l, r streams.Stream[string, string]) {
	return streams.StreamFrom[string, string](b, "left"), streams.StreamFrom[string, string](b, "right")
}

func tables(b *streams.Builder) (l, r streams.Table[string, string]) {
	return streams.TableFrom[string, string](b, "left"), streams.TableFrom[string, string](b, "right")
}

func TestStreamStreamJoin(t *testing.T) {
	w := streams.Within(15 * time.Millisecond)
	play(t, `
		1  | null |      |  |  |
		2  |      | null |  |  |
		3  | A    |      |  |  |
		4  |      | a    | [A, a] | [A, a] | [A, a]
		5  | B    |      | [B, a] | [B, a] | [B, a]
		6  |      | b    | [A, b], [B, b] | [A, b], [B, b] | [A, b], [B, b]
		7  | null |      |  |  |
		8  |      | null |  |  |
		9  | C    |      | [C, a], [C, b] | [C, a], [C, b] | [C, a], [C, b]
		10 |      | c    | [A, c], [B, c], [C, c] | [A, c], [B, c], [C, c] | [A, c], [B, c], [C, c]
		11 |      | null |  |  |
		12 | null |      |  |  |
		13 |      | null |  |  |
		14 |      | d    | [A, d], [B, d], [C, d] | [A, d], [B, d], [C, d] | [A, d], [B, d], [C, d]
		15 | D    |      | [D, a], [D, b], [D, c], [D, d] | [D, a], [D, b], [D, c], [D, d] | [D, a], [D, b], [D, c], [D, d]
		40 | E    |      |  |  |
		60 | F    |      |  | [E, null] | [E, null]
		80 |      | f    |  | [F, null] | [F, null]
		100| G    |      |  |  | [null, f]`,
		func(b *streams.Builder) { l, r := sides(b); streams.Join(l, r, w, both).To("out") },
		func(b *streams.Builder) { l, r := sides(b); streams.LeftJoin(l, r, w, first).To("out") },
		func(b *streams.Builder) { l, r := sides(b); streams.OuterJoin(l, r, w, pair).To("out") })
}

// A new join first looks for unmatched records when the oldest one's window closes. An earlier look would put off the next one.
func TestTheFirstUnmatchedRecordComesOnTime(t *testing.T) {
	play(t, `
		5  | A | |
		9  | B | |
		11 | C | |
		16 | D | | [A, null]`,
		func(b *streams.Builder) {
			l, r := sides(b)
			streams.LeftJoin(l, r, streams.Within(10*time.Millisecond), first).To("out")
		})
}

// Records that are late by at most the grace period give the results of an ordered input: each pair once, and each unmatched record once.
func TestLateRecordsOfJoins(t *testing.T) {
	type event struct {
		at         int64
		key, value string
	}
	for seed := range uint64(60) {
		dice := rand.New(rand.NewPCG(seed, 0))
		before, after, grace, outer := 1+dice.Int64N(10), 1+dice.Int64N(10), dice.Int64N(60), seed%2 == 0
		w := streams.Within(0).Before(time.Duration(before) * time.Millisecond).After(time.Duration(after) * time.Millisecond).Grace(time.Duration(grace) * time.Millisecond)
		d := streamstest.New(t, func(b *streams.Builder) {
			if l, r := sides(b); outer {
				streams.OuterJoin(l, r, w, pair).To("out")
			} else {
				streams.LeftJoin(l, r, w, first).To("out")
			}
		})
		inputs := [2]streamstest.Input[string, string]{streamstest.InputOf[string, string](d, "left"), streamstest.InputOf[string, string](d, "right")}
		var events [2][]event
		for n, now := 0, int64(100); n < 100; n, now = n+1, now+dice.Int64N(5) {
			side, e := dice.IntN(2), event{now - dice.Int64N(2)*dice.Int64N(grace+1), fmt.Sprint(dice.IntN(4)), fmt.Sprint(n)}
			events[side] = append(events[side], e)
			inputs[side].Put(e.at, e.key, e.value)
			if dice.IntN(30) == 0 {
				d.Restart()
			}
		}
		inputs[0].Put(10_000, "end", "end") // closes all windows

		var got, want []string
		matched := map[string]bool{}
		for _, l := range events[0] {
			for _, r := range events[1] {
				if l.key == r.key && r.at >= l.at-before && r.at <= l.at+after {
					want, matched[l.value], matched[r.value] = append(want, both(l.value, r.value)), true, true
				}
			}
			if !matched[l.value] {
				want = append(want, both(l.value, "null"))
			}
		}
		for _, r := range events[1] {
			if outer && !matched[r.value] {
				want = append(want, both("null", r.value))
			}
		}
		for _, r := range streamstest.OutputOf[string, string](d, "out").Records() {
			got = append(got, r.Value)
		}
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			t.Fatalf("seed %d, window -%d +%d, grace %d:\n%v, want\n%v", seed, before, after, grace, got, want)
		}
	}
}

func TestTableTableJoin(t *testing.T) {
	play(t, `
		1  | null |      |  |  |
		2  |      | null |  |  |
		3  | A    |      |  | [A, null] | [A, null]
		4  |      | a    | [A, a] | [A, a] | [A, a]
		5  | B    |      | [B, a] | [B, a] | [B, a]
		6  |      | b    | [B, b] | [B, b] | [B, b]
		7  | null |      | null | null | [null, b]
		8  |      | null |  |  | null
		9  | C    |      |  | [C, null] | [C, null]
		10 |      | c    | [C, c] | [C, c] | [C, c]
		11 |      | null | null | [C, null] | [C, null]
		12 | null |      |  | null | null
		13 |      | null |  |  |
		14 |      | d    |  |  | [null, d]
		15 | D    |      | [D, d] | [D, d] | [D, d]`,
		func(b *streams.Builder) { l, r := tables(b); streams.JoinTables(l, r, both).ToStream().To("out") },
		func(b *streams.Builder) { l, r := tables(b); streams.LeftJoinTables(l, r, first).ToStream().To("out") },
		func(b *streams.Builder) { l, r := tables(b); streams.OuterJoinTables(l, r, pair).ToStream().To("out") })
}

const streamTable = `
		1  | null |      |  |
		2  |      | null |  |
		3  | A    |      |  | [A, null]
		4  |      | a    |  |
		5  | B    |      | [B, a] | [B, a]
		6  |      | b    |  |
		7  | null |      |  |
		8  |      | null |  |
		9  | C    |      |  | [C, null]
		10 |      | c    |  |
		11 |      | null |  |
		12 | null |      |  |
		13 |      | null |  |
		14 |      | d    |  |
		15 | D    |      | [D, d] | [D, d]`

func TestStreamTableJoin(t *testing.T) {
	inputs := func(b *streams.Builder) (streams.Stream[string, string], streams.Table[string, string]) {
		return streams.StreamFrom[string, string](b, "left"), streams.TableFrom[string, string](b, "right")
	}
	play(t, streamTable,
		func(b *streams.Builder) { l, r := inputs(b); streams.JoinTable(l, r, both).To("out") },
		func(b *streams.Builder) { l, r := inputs(b); streams.LeftJoinTable(l, r, first).To("out") })
}

func TestStreamGlobalJoin(t *testing.T) {
	inputs := func(b *streams.Builder) (streams.Stream[string, string], streams.GlobalTable[string, string]) {
		return streams.StreamFrom[string, string](b, "left"), streams.GlobalTableFrom[string, string](b, "right")
	}
	key := func(k, _ string) string { return k }
	play(t, streamTable,
		func(b *streams.Builder) { l, r := inputs(b); streams.JoinGlobal(l, r, key, both).To("out") },
		func(b *streams.Builder) { l, r := inputs(b); streams.LeftJoinGlobal(l, r, key, first).To("out") })
}

// TestForeignJoin compares, after each change, the joined table with the join of both tables as they are.
func TestForeignJoin(t *testing.T) {
	foreign := func(_, v string) string { return v[:1] }
	for name, join := range map[string]func(*streams.Builder){
		"inner": func(b *streams.Builder) {
			l, r := tables(b)
			streams.JoinForeign(l, r, foreign, both).ToStream().To("out")
		},
		"left": func(b *streams.Builder) {
			l, r := tables(b)
			streams.LeftJoinForeign(l, r, foreign, first).ToStream().To("out")
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := streamstest.New(t, join)
			l, r := streamstest.InputOf[string, string](d, "left"), streamstest.InputOf[string, string](d, "right")
			out := streamstest.OutputOf[string, string](d, "out")
			lefts, rights, table := map[string]string{}, map[string]string{}, map[string]string{}
			seed := uint32(1)
			next := func(n uint32) uint32 { seed = seed*1664525 + 1013904223; return seed >> 8 % 31 % n }
			for at := int64(1); at < 2000; at++ {
				key, other := string(rune('0'+next(6))), string(rune('x'+next(3)))
				switch next(5) {
				case 0:
					delete(lefts, key)
					l.Delete(at, key)
				case 1:
					delete(rights, other)
					r.Delete(at, other)
				case 2:
					rights[other] = fmt.Sprint(at)
					r.Put(at, other, rights[other])
				default:
					lefts[key] = other + fmt.Sprint(at)
					l.Put(at, key, lefts[key])
				}
				for _, o := range out.Records() {
					if table[o.Key] = o.Value; o.Null {
						delete(table, o.Key)
					}
				}
				want := map[string]string{}
				for k, v := range lefts {
					if o, ok := rights[v[:1]]; ok || name == "left" {
						want[k] = pair(maybe{V: v, Valid: true}, maybe{V: o, Valid: ok})
					}
				}
				if fmt.Sprint(table) != fmt.Sprint(want) {
					t.Fatalf("at %d: the joined table is\n%v\nwant\n%v", at, table, want)
				}
				if at%100 == 0 {
					d.Restart()
				}
			}
		})
	}
}
