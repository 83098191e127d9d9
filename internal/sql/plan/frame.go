package plan

import (
	"cmp"
	"errors"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// frame says which rows of its partition an aggregate or first_value sees from a row.
type frame struct {
	unit       syntax.FrameUnit
	start, end frameBound
}

type frameBound struct {
	kind   syntax.BoundKind
	offset Value // of rows: an Int; of a range: a number or an interval
}

func (s scope) frame(call *syntax.Expr) frame {
	w := call.Over
	bound := func(b syntax.Bound) frameBound {
		if b.Offset == nil {
			return frameBound{kind: b.Kind}
		}
		if w.Unit == syntax.Range && len(w.OrderBy) != 1 {
			s.fail(b.Offset, "a range with an offset needs exactly one key in order by")
		}
		n := s.strict(b.Offset, []node{s.compile(b.Offset)}, func(v []Value) (Value, error) { return asOffset(w.Unit, v[0]) })
		if n.constant.Kind == Null {
			s.fail(b.Offset, "a frame needs a constant here")
		}
		return frameBound{b.Kind, n.constant}
	}
	return frame{w.Unit, bound(w.Start), bound(w.End)}
}

func asOffset(unit syntax.FrameUnit, v Value) (offset Value, err error) {
	if unit == syntax.Rows {
		offset, err = asInt(v)
	} else if offset, err = asInterval(v); err != nil {
		offset, err = asNumber(v)
	}
	if offset.Kind == Interval && offset.length() < 0 || offset.Kind.Numeric() && offset.float() < 0 {
		return Value{}, errors.New("the offset of a frame is negative")
	}
	return offset, err
}

// moveFrame finds the frame of the present row. It is empty if its end is not behind its start.
func (c *cursor) moveFrame() error {
	from, errFrom := c.edge(c.frame.start, c.framed.from, 0)
	to, errTo := c.edge(c.frame.end, c.framed.to, 1)
	c.framed = extent{from, to}
	return cmp.Or(errFrom, errTo)
}

// edge returns the index of the first row at a frame bound or, if past is 1, of the first row after it. The search starts at index.
func (c *cursor) edge(b frameBound, index, past int) (int, error) {
	switch size := len(c.rows); {
	case b.kind == syntax.UnboundedPreceding:
		return 0, nil
	case b.kind == syntax.UnboundedFollowing:
		return size, nil
	case c.frame.unit == syntax.Rows:
		distance := int(min(b.offset.n, int64(size)))
		if b.kind == syntax.Preceding {
			distance = -distance
		}
		return max(0, min(c.at+distance+past, size)), nil
	case b.kind == syntax.CurrentRow:
		return [...]int{c.peers.from, c.peers.to}[past], nil
	}
	key, op := c.sorter.Order[1], byte('+')
	if (b.kind == syntax.Preceding) != key.Descending {
		op = '-'
	}
	limit := c.rows[c.at][key.Output]
	if limit.Kind != Null { // the frame of a null is the other nulls
		var err error
		if limit, err = arithmetic(op, limit, b.offset); err != nil {
			return 0, err
		}
	}
	for ; index < len(c.rows); index++ {
		if order, err := key.directed(&c.rows[index][key.Output], &limit); err != nil || order >= past {
			return index, err
		}
	}
	return index, nil
}

// slide has an aggregate of a frame that moves, in two parts:
//
//	rows      … from … middle … end
//	front        └───────┘           for each row, the state of that row and all others before middle
//	back                 └───────┘   one state
//
// A new row goes to back. When from passes middle, all rows of the frame go to front. So each row is added twice at most, however long
// the frame is. The states of aggregates with a list cannot be merged; those have no front, and begin again.
type slide struct {
	front       []State // the last is that of the row before middle
	back        State
	middle, end int
	bytes       int // that the states keep

	result Value
	of     extent // the frame of result; empty if there is none
}

// aggregated returns the aggregate of the present frame.
func (c *cursor) aggregated() (Value, error) {
	a, s, f := c.aggregate, &c.slide, c.framed
	switch {
	case f.from >= f.to:
		return a.Result(new(State))
	case f == s.of:
		return s.result, nil
	case f.from > s.middle:
		if err := c.restart(); err != nil {
			return Value{}, err
		}
	}
	for ; s.end < f.to; s.end++ {
		if err := c.add(&s.back, s.end); err != nil {
			return Value{}, err
		}
	}
	state, err := s.back, error(nil)
	if f.from < s.middle {
		state, err = a.Merge(s.front[len(s.front)-(s.middle-f.from)], state)
	}
	const listSteps = 64 // for each value that collect looks at
	if err != nil || state.list != nil && !c.sorter.Account.Step(listSteps*len(*state.list)) {
		return Value{}, cmp.Or(err, c.sorter.Account.Err())
	}
	s.of = f
	s.result, err = a.Result(&state)
	return s.result, err
}

// restart drops the rows before the frame.
func (c *cursor) restart() error {
	c.forget()
	s, f := &c.slide, c.framed
	if c.aggregate.collect != nil {
		s.middle, s.end = f.from, f.from
		return nil
	}
	if err := c.keepState((f.to - f.from) * StateSize); err != nil {
		return err
	}
	s.front, s.middle, s.end = make([]State, f.to-f.from), f.to, f.to
	var state State
	for at := f.to - 1; at >= f.from; at-- {
		if err := cmp.Or(c.add(&state, at), c.keepState(state.value.Size())); err != nil {
			return err
		}
		s.front[at-f.from] = state
	}
	return nil
}

// add gives the row at an index to a state.
func (c *cursor) add(state *State, at int) error {
	if err := c.Tick(); err != nil {
		return err
	}
	if holds, err := c.aggregate.Filter.Holds(c.rows[at]); !holds {
		return err
	}
	v, err := c.aggregate.Argument(c.rows[at])
	if err != nil || !c.aggregate.Counts(v) {
		return err
	}
	grown, err := c.aggregate.Add(state, v)
	if err != nil {
		return err
	}
	return c.keepState(grown)
}

func (c *cursor) keepState(bytes int) error {
	err := c.Keep(bytes)
	if err == nil {
		c.slide.bytes += bytes
	}
	return err
}

// forget drops the states, and gives their memory back.
func (c *cursor) forget() {
	_ = c.Keep(-c.slide.bytes) // giving back cannot fail
	c.slide = slide{}
}
