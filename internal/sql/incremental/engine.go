package incremental

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
)

// Options are the settings of an engine.
type Options struct {
	Output
	Stored bool      // steps return the changed entries of the state
	Now    time.Time // the value of now() until the first step

	// Reserve, unless nil, is told the bytes that the engine keeps, whenever they have changed by 64 KiB. Its error ends the engine.
	Reserve func(bytes int64) error
	// Observe, unless nil, is called for each record of a stream that is taken. The time, in milliseconds, is the one from which the
	// record's window follows, or else the record's timestamp.
	Observe func(input int, partition int32, offset, timeMs int64)
}

// Engine keeps the result of one statement. One goroutine uses it at a time.
//
// Only a *BadRecord and a *Blocked leave it usable. After any other error, every call returns that error.
type Engine struct {
	*graph
	options Options
	feed    *query.Feed
	lanes   []*lane // the first is that of the caller's goroutine

	frontier    digest // of the entry of operator 0
	tableBytes  int64  // the memory of the feed that is counted
	hasReturned bool   // the last step's changes and entries are still in their buffers
	values      Row    // reused
	chunks      []*chunk
}

// BadRecord is the error of a record that cannot be decoded, that fails an expression, or that is late.
type BadRecord struct {
	Topic     string
	Partition int32
	Offset    int64
	Late      bool  // its window has closed
	Err       error // may quote a value
}

func (b *BadRecord) Error() string {
	return fmt.Sprintf("offset %d of partition %d of %s: %v", b.Offset, b.Partition, b.Topic, b.Err)
}

func (b *BadRecord) Unwrap() error { return b.Err }

// Blocked is the error of a step whose result would be wrong or incomplete. Later records may correct that.
type Blocked struct {
	Cause  string     // may quote a value
	Record *BadRecord // whose row has failed, if that is known
}

func (b *Blocked) Error() string {
	if b.Record != nil {
		return b.Record.Error()
	}
	return b.Cause
}

// Step is what has changed since the last step that was not blocked. It is valid until the next call of the engine.
type Step struct {
	// Changes has the net changes of the result, the retractions first. It can be iterated several times.
	Changes iter.Seq[Change]
	Entries []Entry
	// Count and Checksum sum up all entries of the state.
	Count    int64
	Checksum uint64
}

// Change inserts or retracts one row of the result.
type Change struct {
	Row    Row // valid until the next change
	Weight int // 1 or -1

	// If the result only gains rows, these name the record that has caused the row.
	Input             int
	Partition         int32
	Offset, Timestamp int64
}

// New returns an engine without state. The statement must not be of the kind Rerun.
func New(feed *query.Feed, o Options) (*Engine, error) {
	e := &Engine{options: o, feed: feed}
	for i, l := range feed.Lanes {
		c := newCore(nil)
		if c.nowMs = o.Now.UnixMilli(); i == 0 {
			c.reserve, c.journal.isOn = o.Reserve, o.Stored
		}
		g, err := build(l.Plan, o.Output, c)
		if err != nil {
			return nil, err
		}
		e.lanes = append(e.lanes, newLane(l, g))
	}
	e.graph = e.lanes[0].graph
	switch {
	case e.class.Kind == Rerun, o.Stored && e.class.Kind != Stored:
		return nil, errors.New(e.class.Reason)
	case e.class.MustStore && !o.Stored:
		return nil, errors.New("a view with lateness or appended output must be stored")
	}
	for _, t := range e.tables {
		t.open(feed)
	}
	return e, e.ended()
}

// Class returns the class of the statement.
func (e *Engine) Class() Class { return e.class }

// Columns returns the names of the result's columns.
func (e *Engine) Columns() []string { return e.feed.Lanes[0].Plan.Columns }

// Memory returns about how many bytes the engine keeps.
func (e *Engine) Memory() int64 { return e.bytes }

// begin starts a call.
func (e *Engine) begin() error {
	if e.hasReturned {
		e.hasReturned = false
		e.output.reset()
		e.journal.entries, e.journal.bytes = emptied(e.journal.entries), nil
	}
	return e.ended()
}

// Push takes the next records of one of Class.Inputs. It returns how many it has taken. With a *BadRecord, that is the index of this
// record, which has left no trace; the caller may go on with the one after it.
func (e *Engine) Push(input int, records []scan.Record) (taken int, err error) {
	if err := e.begin(); err != nil {
		return 0, err
	}
	if e.class.Inputs[input].Role == Stream {
		taken, err = e.pushStream(input, records)
	} else {
		taken, err = e.pushTable(input, records)
	}
	e.at = position{}
	e.account.Reset()
	e.end(e.feed.Lanes[0].Err())
	if _, isBad := errors.AsType[*BadRecord](err); isBad && (e.ended() == nil || errors.Is(e.err, ErrRestart)) {
		return taken, err
	}
	e.end(err)
	return taken, e.ended()
}

func (e *Engine) badRecord(at position, err error) *BadRecord {
	return &BadRecord{Topic: e.class.Inputs[at.input].Topic, Partition: at.partition, Offset: at.offset, Late: err == errLate, Err: err}
}

func positionOf(input int, r *scan.Record) position {
	return position{true, input, r.Partition, r.Offset, r.Timestamp}
}

// Step ends a step at a time. The tables must have been pushed up to their end once. partitions has all partitions of the streams with a
// lateness. With a *Blocked, the changes and the entries are kept for a later step.
func (e *Engine) Step(now time.Time, partitions []Partition) (*Step, error) {
	if err := e.begin(); err != nil {
		return nil, err
	}
	e.nowMs = max(e.nowMs, now.UnixMilli())
	problems, err := e.feed.Settle()
	e.end(err)
	e.countTables()
	e.at = position{}
	for _, o := range e.operators {
		o.flush()
	}
	e.end(e.feed.Lanes[0].Err())
	if err := cmp.Or(e.ended(), e.blocked(problems)); err != nil {
		return nil, err
	}
	e.advanceWatermark(partitions)
	for _, o := range e.operators {
		o.closeWindows()
	}
	if e.journal.isOn {
		for _, o := range e.stored {
			o.save()
		}
		e.saveFrontier()
	}
	e.hasReturned = true
	return &Step{e.output.changes, e.journal.entries, e.journal.total.count, e.journal.total.checksum}, e.ended()
}

// blocked returns why the result must not be written, or nil.
func (e *Engine) blocked(problems []string) error {
	if len(problems) > 0 {
		return &Blocked{Cause: "the answer is incomplete. " + strings.Join(problems, " ")}
	}
	switch text, f := e.failures.first(); {
	case f.rows < 0: // the records have shown since that an expression is ambiguous
		e.end(fmt.Errorf("%w, because the retraction of a row has failed: %s", ErrRestart, text))
		return e.err
	case f.at.isKnown:
		return &Blocked{text, e.badRecord(f.at, errors.New(text))}
	case f.rows > 0:
		return &Blocked{Cause: text}
	}
	for _, o := range e.operators {
		if c, is := o.(checker); is {
			if err := c.check(); err != nil {
				return &Blocked{Cause: err.Error()}
			}
		}
	}
	return nil
}

// Load takes an entry of the stored state, before any record is pushed. The entries may come in any order, but each key only once. The
// next step then inserts the rows of the open windows, unless the result only gains rows.
func (e *Engine) Load(entry Entry) error {
	if err := e.begin(); err != nil {
		return err
	}
	d, err := decode(entry)
	sum := digestOf(entry.Key, entry.Value)
	switch {
	case err != nil:
	case !e.journal.isOn, d.operator > uint64(len(e.stored)):
		err = errDamaged
	case d.operator == 0:
		err = e.loadFrontier(d.values, sum)
	default:
		err = e.stored[d.operator-1].load(d.owner, d.part, d.values, sum)
	}
	e.journal.total.add(sum)
	e.account.Reset()
	e.end(err)
	return e.ended()
}

// Digest returns the number and the checksum of the entries that were loaded or saved, and not deleted.
func (e *Engine) Digest() (count int64, checksum uint64) {
	return e.journal.total.count, e.journal.total.checksum
}

// Forget removes the stored groups, partitions, sessions and remembered rows whose key has one of some values, and returns their number.
// The next step retracts their rows.
func (e *Engine) Forget(values []string) (removed int) {
	if e.begin() != nil {
		return 0
	}
	for _, o := range e.stored {
		removed += o.forget(plan.KeyMatcher(values))
	}
	return removed
}

func timeOf(us int64) time.Time {
	if us == never {
		return time.Time{}
	}
	return time.UnixMicro(us).UTC()
}

// Watermark returns the time before which no more records are expected, or zero.
func (e *Engine) Watermark() time.Time { return timeOf(e.watermark) }

// HasClosed reports whether the state lacks a window that has closed or is frozen.
func (e *Engine) HasClosed() bool { return e.hasClosed }

// ClosedBefore returns the time before which the windows in the column Class.Window are closed, or zero. The engine has forgotten their rows.
func (e *Engine) ClosedBefore() time.Time {
	if e.class.Window < 0 || !e.hasClosed {
		return time.Time{}
	}
	return timeOf(e.output.columns[e.class.Window].window.root().before)
}

// Progress returns the event time that a partition of a stream with a lateness has reached, or zero.
func (e *Engine) Progress(input int, partition int32) time.Time {
	for _, s := range e.streams {
		if p := s.progress[partition]; s.input == input && p != nil {
			return timeOf(p.median())
		}
	}
	return time.Time{}
}

// Freeze closes the windows that a record before a time could belong to. The engine must have no state yet.
func (e *Engine) Freeze(since time.Time) error {
	for _, c := range e.choices {
		if c.chosen == nil && c.isStored && c.hasRows || c.isSessions {
			return errors.New("the view's rows do not belong to windows of time, such as those of date_bin or date_trunc, " +
				"so none can be kept while the others are computed again")
		}
	}
	for _, c := range e.choices {
		if c.chosen == nil || !c.isStored {
			continue
		}
		if !c.chosen.freeze(since.UnixMicro()) {
			return fmt.Errorf("the window of %s cannot be computed", since.Format(time.RFC3339))
		}
		e.hasClosed = true
	}
	return nil
}

// Replay decides what happens to the rows of closed windows. While it is on they are left out, and else their records are late.
func (e *Engine) Replay(on bool) { e.isReplaying = on }
