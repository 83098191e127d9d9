package incremental

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// join is an inner or a left join. It keeps the rows of both sides by their keys, and emits the pairs of a row at once.
type join struct {
	*core
	*plan.Join
	sides   [2]joinSide
	next    *sink
	window  *windowChoice
	equal   [][2]int // the slots that the window's choice refers to
	buckets map[string]*bucket

	pair        Row    // reused
	key, packed []byte // reused
}

type joinSide struct {
	slots []int
	// isAppended is set if the side only inserts. Its rows need not be found again, and begin with the position of their record.
	isAppended bool
	keyValues  Row         // reused
	kinds      [][]keyKind // by key
}

// keyKind counts the rows whose key has one kind. The keys of the two sides must be comparable, or no row could find its partners.
type keyKind struct {
	example plan.Value
	rows    int
}

// bucket has the rows with one key.
type bucket struct {
	window int64
	rows   [2][]joinedRow
	index  *[2]map[string]int // by packed row, for a side that is not appended and has many
}

type joinedRow struct {
	packed  string
	count   int32
	matches int32 // of a row of the first side: the rows of the second with which the condition holds
}

const (
	bucketSize    = 64
	joinedRowSize = 32
	// maxScanned is the number of rows up to which a bucket is searched without an index.
	maxScanned = 16
)

// join returns the flow of the join at an index of the plan.
func (g *graph) join(p *plan.Plan, index int, inputs [2]flow, slots [2][]int) flow {
	j := &join{core: g.core, Join: p.Joins()[index], equal: p.Lineage.Equal[index], buckets: make(map[string]*bucket), pair: make(Row, p.Width)}
	columns := withoutTimes(inputs[0].columns)
	for _, slot := range slots[1] {
		if c := inputs[1].columns[slot]; !j.Outer[0] {
			columns[slot] = column{window: c.window, isRecordKey: c.isRecordKey}
		}
	}
	key, name := make([]column, len(j.equal)), "a join"
	for i, pair := range j.equal {
		key[i] = inputs[0].columns[pair[0]].or(inputs[1].columns[pair[1]])
	}
	both := flow{windows: slices.Concat(inputs[0].windows, inputs[1].windows), isStream: inputs[0].isStream || inputs[1].isStream,
		isFromStream: inputs[0].isFromStream && inputs[1].isFromStream}
	if !both.isFromStream {
		name = "a plain join with a table, whose changes revise all rows,"
		if j.Outer[0] && inputs[1].isFromStream {
			g.notSharded("each shard would repeat the rows of a table that a left join does not match")
		}
	}
	var windows []*window
	j.window, windows = g.keyed(j, both, keying{name: name, columns: key, grows: "the rows of both sides of a join"})
	joined := changesOf(both, columns, windows)
	joined.isFromStream = inputs[0].isFromStream || inputs[1].isFromStream
	joined.onlyInserts = inputs[0].onlyInserts && inputs[1].onlyInserts && !j.Outer[0]
	j.next = joined.next
	for side, f := range inputs {
		keys := len(j.Keys[side])
		j.sides[side] = joinSide{slots: slots[side], isAppended: f.onlyInserts, keyValues: make(Row, keys), kinds: make([][]keyKind, keys)}
		g.into(f, func(row Row, weight int) error { return j.take(side, row, weight) })
	}
	return joined
}

// keyOf computes the key of a row, and reports whether it has one: null equals nothing.
func (j *join) keyOf(side int, row Row) (has bool, err error) {
	values := j.sides[side].keyValues
	j.key = j.key[:0]
	for i, eval := range j.Keys[side] {
		if values[i], err = eval(row); err != nil || values[i].Kind == plan.Null {
			return false, err
		}
		j.key = values[i].AppendJoinKey(j.key)
	}
	return true, nil
}

func (j *join) take(side int, row Row, weight int) error {
	has, err := j.keyOf(side, row)
	if err != nil || j.isTrial {
		return err
	}
	own := &j.sides[side]
	for _, slot := range own.slots {
		j.pair[slot] = row[slot]
	}
	if !has {
		if side == 0 && j.Outer[0] {
			j.emitUnmatched(weight)
		}
		return nil
	}
	own.countKinds(weight)
	b := j.buckets[string(j.key)]
	if b == nil {
		b = j.addBucket(side, row)
	}
	matches := j.meet(side, b, weight)
	if side == 0 && j.Outer[0] && matches == 0 {
		j.emitUnmatched(weight)
	}
	j.keepRow(side, b, row, weight, matches)
	if len(b.rows[0])+len(b.rows[1]) == 0 {
		j.removeBucket(string(j.key))
	}
	return nil
}

// meet emits the pairs of the row in j.pair with the rows of the other side, and returns their number.
func (j *join) meet(side int, b *bucket, weight int) (matches int32) {
	other, cause := 1-side, j.at
	for i := range b.rows[other] {
		partner := &b.rows[other][i]
		if at := j.unpack(other, partner); !j.sides[side].isAppended && at.isKnown {
			j.at = at // a record of a stream can be skipped
		}
		holds, err := j.Condition.Holds(j.pair)
		if err != nil {
			j.failures.add(err.Error(), weight*int(partner.count), j.at)
		}
		if !holds {
			j.account.Reset()
			continue
		}
		matches += partner.count
		j.emit(*j.next, j.pair, weight*int(partner.count))
		if side == 1 && j.Outer[0] {
			j.countMatch(partner, weight)
		}
	}
	j.at = cause
	return matches
}

// countMatch is for a row of the first side that is in j.pair with its partner.
func (j *join) countMatch(r *joinedRow, weight int) {
	before := r.matches
	switch r.matches += int32(weight); {
	case before == 0:
		j.emitUnmatched(-int(r.count))
	case r.matches == 0:
		j.emitUnmatched(int(r.count))
	}
}

// emitUnmatched emits the row of the first side that is in j.pair, with nulls for the second.
func (j *join) emitUnmatched(weight int) {
	const usualColumns = 8
	saved := make(Row, 0, usualColumns)
	for _, slot := range j.sides[1].slots {
		saved, j.pair[slot] = append(saved, j.pair[slot]), plan.Value{}
	}
	j.emit(*j.next, j.pair, weight)
	for i, slot := range j.sides[1].slots {
		j.pair[slot] = saved[i]
	}
}

// unpack puts a kept row into j.pair, and returns the position of its record if it has one.
func (j *join) unpack(side int, r *joinedRow) (at position) {
	packed := plan.BytesOf(r.packed)
	if j.sides[side].isAppended {
		var numbers [3]int64
		for i := range numbers {
			n, size := binary.Varint(packed)
			numbers[i], packed = n, packed[size:]
		}
		at = position{isKnown: numbers[0] >= 0, input: int(numbers[0]), partition: int32(numbers[1]), offset: numbers[2]}
	}
	plan.Unpack(packed, j.pair, j.sides[side].slots)
	return at
}

func (j *join) keepRow(side int, b *bucket, row Row, weight int, matches int32) {
	own, at := &j.sides[side], -1
	j.packed = j.packed[:0]
	if own.isAppended {
		input := int64(j.at.input)
		if !j.at.isKnown {
			input = -1
		}
		j.packed = binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(j.packed, input), int64(j.at.partition)), j.at.offset)
	}
	if j.packed = plan.AppendPacked(j.packed, row, own.slots); !own.isAppended {
		at = b.find(side, j.packed)
	}
	size := own.rowSize(len(j.packed))
	if at < 0 {
		at = b.add(side, joinedRow{packed: string(j.packed), matches: matches}, !own.isAppended)
		j.keep(size)
	}
	count := int(b.rows[side][at].count) + weight
	if b.rows[side][at].count = int32(count); count == 0 {
		b.remove(side, at)
		j.keep(-size)
	} else if count > math.MaxInt32/2 {
		j.end(fmt.Errorf("a join has more than %d equal rows", math.MaxInt32/2))
	}
}

func (s *joinSide) rowSize(packed int) int {
	if s.isAppended {
		return joinedRowSize + plan.Allocated(packed)
	}
	return joinedRowSize + plan.Allocated(packed) + entrySize/2 // only the rows of large buckets are in an index
}

func (b *bucket) find(side int, packed []byte) int {
	if b.index == nil || b.index[side] == nil {
		return slices.IndexFunc(b.rows[side], func(r joinedRow) bool { return r.packed == string(packed) })
	}
	if at, has := b.index[side][string(packed)]; has {
		return at
	}
	return -1
}

func (b *bucket) add(side int, r joinedRow, isSearched bool) (at int) {
	at, b.rows[side] = len(b.rows[side]), append(b.rows[side], r)
	switch {
	case b.index != nil && b.index[side] != nil:
		b.index[side][r.packed] = at
	case isSearched && at == maxScanned:
		if b.index == nil {
			b.index = new([2]map[string]int)
		}
		b.index[side] = make(map[string]int)
		for i, r := range b.rows[side] {
			b.index[side][r.packed] = i
		}
	}
	return at
}

func (b *bucket) remove(side, at int) {
	rows := b.rows[side]
	last := len(rows) - 1
	if b.index != nil && b.index[side] != nil {
		b.index[side][rows[last].packed] = at
		delete(b.index[side], rows[at].packed)
	}
	rows[at], rows[last] = rows[last], joinedRow{}
	b.rows[side] = rows[:last]
}

func (j *join) addBucket(side int, row Row) *bucket {
	b, key := &bucket{window: math.MaxInt64}, string(j.key)
	if j.window.closes() {
		b.window, _ = plan.TimeIn(row[j.equal[j.window.index][side]])
	}
	j.buckets[key] = b
	j.keep(entrySize + bucketSize + plan.Allocated(len(key)) + j.window.watch(b.window, key))
	return b
}

func (j *join) removeBucket(key string) {
	b := j.buckets[key]
	delete(j.buckets, key)
	size := entrySize + bucketSize + plan.Allocated(len(key))
	for side, rows := range b.rows {
		for _, r := range rows {
			size += j.sides[side].rowSize(len(r.packed))
		}
	}
	j.keep(j.window.unwatch(b.window, key) - size)
}

func (s *joinSide) countKinds(weight int) {
	for i := range s.keyValues {
		v := &s.keyValues[i]
		at := slices.IndexFunc(s.kinds[i], func(k keyKind) bool { return k.example.Kind == v.Kind })
		if at < 0 {
			at, s.kinds[i] = len(s.kinds[i]), append(s.kinds[i], keyKind{example: v.Clone()})
		}
		if s.kinds[i][at].rows += weight; s.kinds[i][at].rows == 0 {
			s.kinds[i] = slices.Delete(s.kinds[i], at, at+1)
		}
	}
}

func (j *join) check() error {
	for i, kinds := range j.sides[0].kinds {
		for _, first := range kinds {
			for _, second := range j.sides[1].kinds[i] {
				if err := j.CheckKey(i, first.example, second.example); err != nil {
					return fmt.Errorf("the keys of the join: %w", err)
				}
			}
		}
	}
	return nil
}

func (j *join) flush() {}

func (j *join) closeWindows() {
	for _, e := range j.window.closed() {
		j.removeBucket(e.key)
	}
}
