package query

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// asOfJoiner pairs each row with the versions of a table that were valid at its time.
type asOfJoiner struct {
	*joiner
	table *input
	start *historyStart
	// runs has, by the key of the join, a run for each timeline that has had this key.
	runs  map[string][]run
	bytes int

	early       tally // the rows from before the history
	oldestAsked int64 // the earliest time of the other rows, in milliseconds
}

// run is those versions of a timeline that pass the filter and have one key of the join, as their indexes in ascending order.
type run struct {
	*timeline
	indexes []int32
}

// joinAsOf hands out the joined rows of some inputs, of which the last is the table of an as-of join.
func (q *Query) joinAsOf(ctx context.Context, inputs []*input, row Row, next func(Row) error) error {
	last := len(inputs) - 1
	table := inputs[last]
	all, err := q.readVersions(ctx, table, row)
	j := &asOfJoiner{joiner: q.newJoiner(ctx, q.plan.Joins()[last-1], 1, table.Slots()), table: table, start: &all.start, runs: make(map[string][]run)}
	j.next, j.oldestAsked = next, math.MaxInt64
	defer func() { q.release(all.bytes + j.bytes) }()
	if err != nil {
		return err
	}
	for _, t := range all.all {
		for i := range t.versions {
			if err := cmp.Or(j.index(t, i, row), q.tick(ctx)); err != nil {
				return err
			}
		}
	}
	err = q.readAll(ctx, inputs[:last], row, j.probe)
	if j.early.count > 0 {
		table.lost = append(table.lost, j.start.problem(table, j.early.count, j.early.at))
	}
	table.lost = append(table.lost, all.lackingSince(table, j.oldestAsked).problems(table)...)
	return err
}

// index makes a version known by its key. The versions of one timeline come one after the other.
func (j *asOfJoiner) index(t *timeline, i int, row Row) error {
	v := &t.versions[i]
	if v.values == nil || t.validUntil(i) <= v.timestamp {
		return nil
	}
	plan.Unpack(v.values, row, j.slots)
	j.at = recordPosition{j.table, v.partition, v.offset}
	if holds, err := j.table.Filter.Holds(row); !holds {
		return j.fail(err)
	}
	if has, err := j.keyOf(1, row); !has {
		return err
	}
	if j.example == nil {
		j.example = Clone(j.values)
	}
	runs, size := j.runs[string(j.key)], 8
	if len(runs) == 0 || runs[len(runs)-1].timeline != t {
		runs, size = append(runs, run{timeline: t}), size+entrySize+listSize+plan.Allocated(len(j.key))
		j.runs[string(j.key)] = runs
	}
	current := &runs[len(runs)-1]
	current.indexes = append(current.indexes, int32(i))
	return j.keepIn(&j.bytes, size)
}

// validAt returns the version that was valid at a time in microseconds, nil for none.
func (r run) validAt(us int64) *version {
	after, _ := slices.BinarySearchFunc(r.indexes, us, func(i int32, us int64) int {
		if r.versions[i].timestamp > us/1000 {
			return 1
		}
		return -1
	})
	if after == 0 || r.validUntil(int(r.indexes[after-1])) <= us/1000 {
		return nil
	}
	return &r.versions[r.indexes[after-1]]
}

// candidates returns the time of a row and the runs with its key. It reports false for a row from before the history.
func (j *asOfJoiner) candidates(row Row) (us int64, _ []run, known bool, _ error) {
	at, err := j.AsOf(row)
	if err != nil || at.Kind == plan.Null {
		return 0, nil, true, j.fail(err)
	}
	if j.start.records > 0 && at.Micros()/1000 < j.start.begins {
		return 0, nil, false, nil
	}
	j.oldestAsked = min(j.oldestAsked, at.Micros()/1000)
	if has, err := j.keyOf(0, row); !has {
		return 0, nil, true, err
	}
	runs := j.runs[string(j.key)]
	if runs == nil {
		err = j.checkTypes()
	}
	return at.Micros(), runs, true, err
}

func (j *asOfJoiner) probe(row Row) error {
	us, runs, known, err := j.candidates(row)
	if err != nil {
		return err
	}
	if !known {
		j.early.add(j.at, nil)
		return nil
	}
	matched := false
	for _, r := range runs {
		if v := r.validAt(us); v != nil {
			holds, err := j.pair(row, v)
			if matched = matched || holds; err != nil {
				return err
			}
		}
		if err := j.tickInTime(j.ctx); err != nil {
			return err
		}
	}
	if matched || !j.Outer[0] {
		return nil
	}
	for _, slot := range j.slots {
		row[slot] = plan.Value{}
	}
	return j.next(row)
}

// pair hands out a row with a version, and reports whether the condition of the join holds of them.
func (j *asOfJoiner) pair(row Row, v *version) (bool, error) {
	plan.Unpack(v.values, row, j.slots)
	if holds, err := j.Condition.Holds(row); !holds {
		return false, j.fail(err)
	}
	return true, j.next(row)
}
