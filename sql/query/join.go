package query

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/sql/plan"
)

// joiner keeps the rows of one input by their keys, and looks up the rows of the other.
type joiner struct {
	*Query
	ctx   context.Context
	held  int // the input that is kept
	slots []int
	next  func(Row) error

	all     []*kept
	byKey   map[string]*kept
	key     []byte
	values  Row  // of the key
	example Row  // the first key that was kept
	missed  Row  // the first key that was looked up in vain
	found   bool // a key was looked up with success
}

// smaller returns the index of the input that has fewer offsets to read.
func (q *Query) smaller() int {
	if q.inputs[0].size() < q.inputs[1].size() {
		return 0
	}
	return 1
}

func (q *Query) join(ctx context.Context, row Row, next func(Row) error) error {
	held := q.smaller()
	j := &joiner{Query: q, ctx: ctx, held: held, slots: q.inputs[held].Slots(), next: next, byKey: make(map[string]*kept),
		values: make(Row, len(q.plan.Join.Keys[0]))}
	// If a topic is read only in part, a row without a partner may have one. So the join stops there.
	if err := q.read(ctx, q.inputs[held], row, j.keep); err != nil || len(q.answer.Incomplete) > 0 {
		return err
	}
	if err := q.read(ctx, q.inputs[1-held], row, j.probe); err != nil || len(q.answer.Incomplete) > 0 {
		return err
	}
	if !j.found && j.missed != nil && j.example != nil {
		q.answer.Notes = append(q.answer.Notes, fmt.Sprintf(
			"The two sides of the join have no key in common. %s has %.60q, and %s has %.60q.",
			q.inputs[held].Topic, keyText(j.example), q.inputs[1-held].Topic, keyText(j.missed)))
	}
	if !q.plan.Join.Outer[held] {
		return nil
	}
	clear(row)
	for _, k := range j.all {
		if k.matched {
			continue
		}
		k.load(row, j.slots)
		q.at = place{q.inputs[held], k.partition, k.offset}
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
	for i, eval := range j.plan.Join.Keys[side] {
		if err = j.compute(eval, row, &j.values[i]); err != nil || j.values[i].Kind == plan.Null {
			return false, j.fail(err)
		}
		j.key = j.values[i].AppendJoinKey(j.key)
	}
	return true, nil
}

func (j *joiner) keep(row Row) error {
	has, err := j.keyOf(j.held, row)
	if err != nil || !has && !j.plan.Join.Outer[j.held] {
		return err
	}
	k := &kept{partition: j.at.partition, offset: j.at.offset}
	if err := cmp.Or(j.meter.Keep(keptSize+entrySize+plan.Allocated(len(j.key))), j.store(k, row, j.slots)); err != nil {
		return err
	}
	if j.all = append(j.all, k); has {
		k.next = j.byKey[string(j.key)]
		if j.byKey[string(j.key)] = k; j.example == nil {
			j.example = Clone(j.values)
		}
	}
	return nil
}

func (j *joiner) probe(row Row) error {
	has, err := j.keyOf(1-j.held, row)
	if err != nil {
		return err
	}
	var first *kept
	if has {
		if first = j.byKey[string(j.key)]; first == nil {
			if err := j.checkTypes(); err != nil {
				return err
			}
			if j.missed == nil {
				j.missed = Clone(j.values)
			}
		}
	}
	j.found = j.found || first != nil
	matched := false
	for k := first; k != nil; k = k.next {
		k.load(row, j.slots)
		holds, err := j.plan.Join.Condition.Holds(row)
		if err = j.fail(err); holds {
			k.matched, matched = true, true
			err = j.next(row)
		}
		if err := cmp.Or(err, j.tickInTime(j.ctx)); err != nil {
			return err
		}
	}
	if matched || !j.plan.Join.Outer[1-j.held] {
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
		if _, err := plan.Compare(j.values[i], example); err != nil {
			return j.fail(fmt.Errorf("the keys of the join: %w", err))
		}
	}
	return nil
}
