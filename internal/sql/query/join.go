package query

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"strings"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// joiner is a hash join. It keeps the rows of one side in memory by their keys, and looks up the rows of the other side.
type joiner struct {
	*Query
	*plan.Join
	ctx   context.Context
	held  int // the side that is kept
	slots []int
	next  func(Row) error

	dropsRepeats bool // a row is not kept if it equals the last one with its key

	kept    heldRows
	seed    maphash.Seed
	packed  []byte // reused
	visited int    // rows that were compared
	key     []byte
	values  Row  // of the key
	example Row  // the first key that was kept
	missed  Row  // the first key that was looked up without a match
	found   bool // a key was looked up with success
}

func (q *Query) newJoiner(ctx context.Context, join *plan.Join, held int, slots []int) *joiner {
	return &joiner{Query: q, Join: join, ctx: ctx, held: held, slots: slots, kept: heldRows{last: make(map[uint64]rowAddress)},
		seed: maphash.MakeSeed(), values: make(Row, len(join.Keys[0]))}
}

// sidesOf returns the two sides of the last join of some inputs, and the index of the side that has fewer rows.
func sidesOf(inputs []*input) (sides [2][]*input, smaller int) {
	last := len(inputs) - 1
	sides = [2][]*input{inputs[:last], inputs[last:]}
	if size(sides[0]) < size(sides[1]) {
		return sides, 0
	}
	return sides, 1
}

// nameOf names a side of a join.
func nameOf(side []*input) string {
	names := make([]string, len(side))
	for i, in := range side {
		names[i] = in.Topic
	}
	return strings.Join(names, " with ")
}

// readAll hands out the joined rows of the first inputs of the query, or the rows of any single input.
func (q *Query) readAll(ctx context.Context, inputs []*input, row Row, next func(Row) error) error {
	if len(inputs) == 1 {
		return q.read(ctx, inputs[0], row, next)
	}
	if inputs[len(inputs)-1].Versioned {
		return q.joinAsOf(ctx, inputs, row, next)
	}
	sides, held := sidesOf(inputs)
	var slots []int
	for _, in := range sides[held] {
		slots = append(slots, in.Slots()...)
	}
	j := q.newJoiner(ctx, q.plan.Joins()[len(inputs)-2], held, slots)
	j.next = next
	defer func() { q.release(j.kept.bytes) }()
	// If a topic is read only in part, a row without a partner may have one. So the join stops there.
	if err := q.readAll(ctx, sides[held], row, j.keep); err != nil || len(q.result.Incomplete) > 0 {
		return err
	}
	if err := q.readAll(ctx, sides[1-held], row, j.probe); err != nil || len(q.result.Incomplete) > 0 {
		return err
	}
	if !j.found && j.missed != nil && j.example != nil {
		q.result.Notes = append(q.result.Notes, fmt.Sprintf(
			"The two sides of the join have no key in common. %s has %.60q, and %s has %.60q.",
			nameOf(sides[held]), keyText(j.example), nameOf(sides[1-held]), keyText(j.missed)))
	}
	if !j.Outer[held] {
		return nil
	}
	clear(row)
	for k := range j.kept.all() {
		if *k.matched != 0 {
			continue
		}
		plan.Unpack(k.values, row, j.slots)
		q.at = recordPosition{}
		if len(sides[held]) == 1 {
			q.at = recordPosition{sides[held][0], k.partition, k.offset}
		}
		if err := cmp.Or(next(row), j.tickInTime(j.ctx)); err != nil {
			return err
		}
	}
	return nil
}

func keyText(key Row) string { return strings.Trim(fmt.Sprint(key), "[]") }

// keyOf computes the key of a row, and reports whether it has one: null equals nothing.
func (j *joiner) keyOf(side int, row Row) (has bool, err error) {
	j.key = j.key[:0]
	for i, eval := range j.Keys[side] {
		if err = j.compute(eval, row, &j.values[i]); err != nil || j.values[i].Kind == plan.Null {
			return false, j.fail(err)
		}
		j.key = j.values[i].AppendJoinKey(j.key)
	}
	return true, nil
}

func (j *joiner) keep(row Row) error {
	has, err := j.keyOf(j.held, row)
	if err != nil || !has && !j.Outer[j.held] {
		return err
	}
	hash := maphash.Bytes(j.seed, j.key)
	j.packed = plan.AppendPacked(j.packed[:0], row, j.slots)
	if j.dropsRepeats {
		if last := j.kept.last[hash]; last != 0 && bytes.Equal(j.kept.at(last).values, j.packed) {
			return nil
		}
	}
	if has && j.example == nil {
		j.example = Clone(j.values)
	}
	return j.kept.add(j.Query, hash, has, j.packed)
}

func (j *joiner) probe(row Row) error {
	has, err := j.keyOf(1-j.held, row)
	if err != nil {
		return err
	}
	var first rowAddress
	if has {
		if first = j.kept.last[maphash.Bytes(j.seed, j.key)]; first == 0 {
			if err := j.checkTypes(); err != nil {
				return err
			}
			if j.missed == nil {
				j.missed = Clone(j.values)
			}
		}
	}
	j.found = j.found || first != 0
	matched := false
	for at := first; at != 0; {
		k := j.kept.at(at)
		at = k.previous
		j.visited++
		plan.Unpack(k.values, row, j.slots)
		holds, err := j.Condition.Holds(row)
		if err = j.fail(err); holds {
			*k.matched, matched = 1, true
			err = j.next(row)
		}
		if err := cmp.Or(err, j.tickInTime(j.ctx)); err != nil {
			return err
		}
	}
	if matched || !j.Outer[1-j.held] {
		return nil
	}
	for _, slot := range j.slots {
		row[slot] = plan.Value{}
	}
	return j.next(row)
}

// checkTypes fails if a key without a partner cannot have one because of its type.
func (j *joiner) checkTypes() error {
	for i, example := range j.example {
		if err := j.CheckKey(i, j.values[i], example); err != nil {
			return j.fail(fmt.Errorf("the keys of the join: %w", err))
		}
	}
	return nil
}
