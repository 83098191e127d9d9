package incremental

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/system/work"
)

// core is what the operators of an engine share.
type core struct {
	memory
	journal  journal
	failures failures
	account  *work.Account // of the present row

	at        position // of the record that has caused the present row; zero in a flush
	nowMs     int64    // never falls
	watermark int64    // in microseconds, or never
	hasClosed bool     // state was freed, or is frozen

	// isTrial is set while operators must only report whether they would take a row of a stream.
	isTrial     bool
	isAtomic    bool // a trial has shown that all rows of the present record will be taken
	fansOut     bool // one row that reaches an operator can become several
	isReplaying bool // see Engine.Replay

	// err ends the engine, because its state is no longer that of its input.
	err error
}

// position names a record.
type position struct {
	isKnown           bool
	input             int
	partition         int32
	offset, timestamp int64
}

// never is before all times.
const never = math.MinInt64

// ErrRestart says that an engine cannot go on, but that a new one can.
var ErrRestart = query.ErrReread

var errLate = errors.New("its window has closed")

func newCore(reserve func(int64) error) *core {
	c := &core{memory: memory{reserve: reserve}, watermark: never}
	c.failures.memory = &c.memory
	return c
}

// ended returns the error that has ended the engine, or nil.
func (c *core) ended() error {
	if c.err == nil {
		c.err = c.refusal
	}
	return c.err
}

func (c *core) end(err error) { c.err = cmp.Or(c.err, err) }

// emit hands on a row that no record can be refused for, and counts its failure.
func (c *core) emit(next sink, row Row, weight int) {
	if c.ended() != nil {
		return
	}
	if err := next(row, weight); err != nil {
		c.failures.add(err.Error(), weight, c.at)
	}
	c.account.Reset()
}

// atomically hands on several rows of one record. If one of them fails, none has changed anything.
func (c *core) atomically(handOn func() error) error {
	if c.isTrial || c.isAtomic {
		return handOn()
	}
	c.isTrial = true
	err := handOn()
	if c.isTrial = false; err != nil {
		return err
	}
	c.isAtomic = true
	err = handOn()
	if c.isAtomic = false; err != nil { // only values of different types in one record pass the trial
		c.end(fmt.Errorf("%w, because only some rows of a record were taken", ErrRestart))
	}
	return err
}

// late returns the error of a row whose window has closed.
func (c *core) late() error {
	if c.isReplaying {
		return nil
	}
	return errLate
}

// failures counts the rows that have failed, by the text of their error.
type failures struct {
	*memory
	byText map[string]failure
}

type failure struct {
	rows int
	at   position // of the first
}

func (f *failures) add(text string, weight int, at position) {
	if f.byText == nil {
		f.byText = make(map[string]failure)
	}
	one, known := f.byText[text]
	if !known {
		one.at = at
		f.keep(2*entrySize + len(text))
	}
	if one.rows += weight; one.rows == 0 {
		delete(f.byText, text)
		f.keep(-2*entrySize - len(text))
	} else {
		f.byText[text] = one
	}
}

// first returns the failure with the least text, or "".
func (f *failures) first() (string, failure) {
	if len(f.byText) == 0 {
		return "", failure{}
	}
	text := slices.Min(slices.Collect(maps.Keys(f.byText)))
	return text, f.byText[text]
}

// shown is the row that an operator has emitted for a key: "" for none, or a mark and then the packed row or the text of its failure.
type shown string

const (
	shownRow     = 'r'
	shownFailure = 'f'
)

// presenter replaces the rows that an operator has emitted.
type presenter struct {
	*core
	next   *sink
	packed []byte // reused
	old    Row    // reused
}

// show emits a row, or counts the error with which it could not be computed, and retracts what was shown before. A nil row is none.
func (p *presenter) show(s *shown, row Row, err error) {
	switch p.packed = p.packed[:0]; {
	case err != nil:
		p.packed = append(append(p.packed, shownFailure), err.Error()...)
	case row != nil:
		p.packed = plan.AppendValues(append(p.packed, shownRow), row...)
	}
	before := *s
	if string(before) == string(p.packed) {
		p.account.Reset()
		return
	}
	*s = shown(p.packed)
	p.keep(plan.Allocated(len(*s)) - plan.Allocated(len(before)))
	p.account.Reset()
	p.emitShown(*s, 1)
	p.emitShown(before, -1)
}

func (p *presenter) emitShown(s shown, weight int) {
	switch {
	case s == "":
	case s[0] == shownFailure:
		p.failures.add(string(s[1:]), weight, position{})
	default:
		p.old = plan.UnpackString(p.old[:0], string(s[1:]))
		p.emit(*p.next, p.old, weight)
	}
}
