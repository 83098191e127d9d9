package compare

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

// written is a batch with one record, or a marker.
type written struct {
	key, value int64 // the value 0 is a tombstone
	role       verifyproto.Role
	marker     int64 // the offset of the marker of its transaction; 0 outside of one
}

func (w written) hash() uint64 { return uint64(w.key<<16|w.value) + 1 }

// history is the log of one replica.
type history struct {
	log           map[int64]written
	start, intact int64
	// marked says that a comparison has named it. At its next read, retention moves its start up to expiring.
	marked   bool
	expiring int64
	open     []verifyproto.Transaction
}

func (h *history) deleteTo(start int64) {
	h.start = max(h.start, start)
	maps.DeleteFunc(h.log, func(offset int64, _ written) bool { return offset < h.start })
}

// drawLog has two transactional producers beside a plain one. All their transactions end.
func drawLog(dice *rand.Rand) map[int64]written {
	log, open := map[int64]written{}, make([][]int64, 2)
	end := func(producer int) {
		marker, role := int64(len(log)), verifyproto.Role(dice.IntN(2))
		for _, offset := range open[producer] {
			log[offset] = written{log[offset].key, log[offset].value, role, marker}
		}
		log[marker], open[producer] = written{key: 99, value: int64(role), role: verifyproto.Marker}, nil
	}
	for range 5 + dice.IntN(60) {
		offset, producer := int64(len(log)), dice.IntN(5)
		if producer < len(open) && dice.IntN(3) == 0 {
			end(producer)
			continue
		}
		if producer < len(open) {
			open[producer] = append(open[producer], offset)
		}
		log[offset] = written{key: dice.Int64N(8), value: dice.Int64N(5)}
	}
	end(0)
	end(1)
	return log
}

// compact removes some of what a cleaner may remove below an offset, and some aborted records behind it.
func (h *history) compact(dice *rand.Rand, to int64) {
	purges, last := dice.IntN(2) == 0, map[int64]int64{}
	for offset := range to {
		if w, has := h.log[offset]; has && w.role == verifyproto.Served {
			last[w.key] = offset
		}
	}
	rewritten := to + dice.Int64N(5)
	maps.DeleteFunc(h.log, func(offset int64, w written) bool {
		served := w.role == verifyproto.Served && offset < to
		return w.role == verifyproto.Aborted && offset < rewritten || served && (offset < last[w.key] || purges && w.value == 0)
	})
	needed := map[int64]bool{}
	for _, w := range h.log {
		needed[w.marker] = true
	}
	maps.DeleteFunc(h.log, func(offset int64, w written) bool {
		return purges && w.role == verifyproto.Marker && offset < to && !needed[offset]
	})
	h.intact = max(h.intact, to)
}

// table returns the offset and the hash of each key's last value, from an offset on.
func (h *history) table(from int64) map[int64]verifyproto.Item {
	table := map[int64]verifyproto.Item{}
	for _, offset := range slices.Sorted(maps.Keys(h.log)) {
		switch w := h.log[offset]; {
		case offset < from || w.role != verifyproto.Served:
		case w.value == 0:
			delete(table, w.key)
		default:
			table[w.key] = verifyproto.Item{Position: w.key << 55, Offset: offset, Hash: w.hash()<<16 | uint64(offset)}
		}
	}
	return table
}

// histories is a Cluster of such logs.
type histories struct {
	*model
	replicas  []*history
	compacted bool
	maxPage   int
	// young says that no record has expired, and expendable that retention may have deleted some all the same.
	young, expendable bool
}

func (c *histories) Query(_ context.Context, node int32, request verifyproto.Request) (verifyproto.Response, error) {
	h := c.replicas[node]
	if request.Digest != nil {
		h.deleteTo(h.expiring)
	}
	if request.Mark != nil {
		h.marked = request.Mark.Differs != ""
	}
	state := verifyproto.State{Start: h.start, End: c.end, High: c.end, Intact: h.intact, Compacted: c.compacted, Expired: c.end}
	state.Marked, state.Scrubs, state.Due, state.Open = h.marked, true, true, h.open
	if c.young {
		state.Expired = 0
	}
	if c.expendable {
		state.Expendable = c.end
	}
	if request.Digest == nil {
		return verifyproto.Response{State: &state}, nil
	}
	within := request.Digest.Positions
	d := &verifyproto.Digest{After: state, Next: within.High}
	var items []verifyproto.Item
	for _, offset := range slices.Sorted(maps.Keys(h.log)) {
		w := h.log[offset]
		items = append(items, verifyproto.Item{Position: offset, Offset: offset, Hash: w.hash(), Aborted: w.role == verifyproto.Aborted})
		switch {
		case !within.Has(offset):
		case d.Records.Len() == c.maxPage:
			d.Next = min(d.Next, offset)
		default:
			d.Records = d.Records.Append(verifyproto.Record{Offset: offset, Hash: uint32(w.hash()), Role: w.role})
		}
	}
	if request.Digest.Kind == verifyproto.OfTable {
		items = slices.Collect(maps.Values(h.table(request.Digest.Offsets.Low)))
	}
	for _, item := range items {
		if !within.Has(item.Position) {
			continue
		}
		sum := item.Hash * uint64(2*item.Offset+1)
		if item.Aborted {
			sum = ^sum
		}
		d.Sums[(item.Position-within.Low)/within.Width()] += sum
		d.Count++
		d.Items = append(d.Items, item)
	}
	return verifyproto.Response{Digest: d}, nil
}

// drawHistories gives each replica the same log, and then its own compactions and its own start.
func drawHistories(dice *rand.Rand) (c *histories, log map[int64]written) {
	log = drawLog(dice)
	c = &histories{model: newModel(dice, 2+dice.IntN(3), 0), compacted: dice.IntN(4) > 0, maxPage: 1 + dice.IntN(20)}
	c.end = int64(len(log))
	everCompacted, start := c.compacted || dice.IntN(2) == 0, int64(0)
	for range c.logs {
		h := &history{log: maps.Clone(log), start: start}
		for passes := dice.IntN(3); everCompacted && passes > 0; passes-- {
			h.compact(dice, 1+dice.Int64N(c.end))
		}
		if dice.IntN(4) == 0 {
			h.start += dice.Int64N(c.end / 3)
		}
		h.deleteTo(h.start)
		c.replicas = append(c.replicas, h)
		start = c.replicas[0].start
	}
	return c, log
}

// plant changes one offset of a replica: it loses the record, gets another one, or takes it for aborted or not.
func plant(dice *rand.Rand, h *history, offset int64, original written) {
	switch dice.IntN(3) {
	case 0:
		delete(h.log, offset)
		return
	case 1:
		original.value += 100
	default:
		if original.role != verifyproto.Marker {
			original.role = verifyproto.Aborted - original.role
		}
	}
	h.log[offset] = original
}

// brokenRule is the invariant as the package's comment has it. It returns the first of its rules 1, 3 and 2 that is broken, or 0.
func (c *histories) brokenRule() (rule int) {
	var from, intact int64
	for _, h := range c.replicas {
		from, intact = max(from, h.start), max(intact, h.intact)
	}
	for _, a := range c.replicas {
		for _, b := range c.replicas {
			for offset, own := range a.log {
				theirs, has := b.log[offset]
				if offset >= c.replicas[0].start && has && theirs != own {
					return 1
				}
				if offset >= max(from, intact) && !has && own.role == verifyproto.Served && rule == 0 {
					rule = 2
				}
			}
			if !maps.Equal(a.table(from), b.table(from)) {
				rule = 3
			}
		}
	}
	return rule
}

func TestEqualMeansCompared(t *testing.T) {
	rules, gaps := map[int]int{}, 0
	for seed := range uint64(2000) {
		dice := rand.New(rand.NewPCG(seed, 3))
		c, log := drawHistories(dice)
		compare := func() *verifyproto.Result {
			result, err := Partition(t.Context(), c, verifyproto.CompareRequest{})
			if err != nil {
				t.Fatal(err)
			}
			return result
		}
		healthy := compare()
		if healthy.Outcome != verifyproto.Equal {
			t.Fatalf("seed %d: a false alarm: %+v", seed, healthy)
		}
		odd := dice.IntN(len(c.replicas))
		offset := c.replicas[odd].start + dice.Int64N(healthy.To-c.replicas[odd].start)
		plant(dice, c.replicas[odd], offset, log[offset])
		if follower := c.replicas[1+dice.IntN(len(c.replicas)-1)]; dice.IntN(4) == 0 {
			follower.expiring = dice.Int64N(c.end)
		}
		result := compare()
		rule := c.brokenRule()
		rules[rule]++
		named := slices.ContainsFunc(result.Differences, func(d verifyproto.Difference) bool { return d.Node == int32(odd) })
		switch {
		case rule == 0: // compaction could have done it, or no other replica has that offset
		case rule == 2 && c.compacted && result.Outcome == verifyproto.Incomplete:
			gaps++
		case !named:
			t.Errorf("seed %d: node %d breaks rule %d at offset %d, and the result is %+v", seed, odd, rule, offset, result)
		}
		if slices.ContainsFunc(result.Differences, func(d verifyproto.Difference) bool { return d.Node != int32(odd) && !d.Tie }) {
			t.Errorf("seed %d: only node %d is odd, and the result is %+v", seed, odd, result)
		}
	}
	if min(rules[0], rules[1], rules[2], rules[3], gaps) < 30 {
		t.Errorf("the seeds are one-sided: they break the rules %v times, with %d gaps that are left out", rules, gaps)
	}
}

// A marked replica keeps its mark while it has a record that another one contradicts, whatever else the comparison finds.
func TestAMarkGoesOnlyWithItsDifference(t *testing.T) {
	for seed := range uint64(500) {
		dice := rand.New(rand.NewPCG(seed, 4))
		c, log := drawHistories(dice)
		odd := c.replicas[dice.IntN(len(c.replicas))]
		offset := odd.start + dice.Int64N(c.end-odd.start)
		odd.log[offset], odd.marked = written{key: 77, value: 1}, true
		second := c.replicas[dice.IntN(len(c.replicas))]
		if at := second.start + dice.Int64N(c.end-second.start); second != odd {
			plant(dice, second, at, log[at])
		}
		result, err := Partition(t.Context(), c, verifyproto.CompareRequest{Background: dice.IntN(2) == 0})
		contradicts := func(h *history) bool {
			_, has := h.log[offset]
			return has && h != odd
		}
		if err != nil || !odd.marked && slices.ContainsFunc(c.replicas, contradicts) {
			t.Errorf("seed %d: the mark for offset %d is gone after %+v, %v", seed, offset, result, err)
		}
	}
}
