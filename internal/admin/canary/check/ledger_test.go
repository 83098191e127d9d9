package check

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const testWindow = 64

// fixture is a ledger of two logs, with a clock and the ends of a cluster's logs.
type fixture struct {
	*Ledger
	now   time.Time
	ends  [2]int64
	found map[Kind]int
}

func newFixture() *fixture {
	f := &fixture{now: time.Unix(1e9, 0), found: map[Kind]int{}}
	report := func(v Violation) { f.found[v.Kind]++ }
	f.Ledger = NewLedger(Config{Run: 7, Logs: []string{"t-0", "t-1"}, Window: testWindow, MaxAge: time.Hour, Report: report})
	return f
}

// store sends a record and appends it to its log, without an acknowledgement.
func (f *fixture) store(log int32, transaction *Transaction) (Key, Record) {
	key, admitted := f.Send(f.now, log, 21, transaction)
	if !admitted {
		panic("the window is full")
	}
	f.ends[log]++
	return key, Record{log, f.ends[log] - 1, key.Append(nil), key.AppendValue(nil)}
}

func (f *fixture) write(log int32, transaction *Transaction) Record {
	key, r := f.store(log, transaction)
	f.Acknowledge(f.now, key, r.Offset)
	return r
}

func (f *fixture) read(records ...Record) {
	for _, r := range records {
		f.Read(f.now, r)
		f.Sweep(f.now)
	}
}

func (f *fixture) reread(log int32, records ...Record) {
	f.Seal(f.now)
	reread := f.Reread(log)
	for _, r := range records {
		reread.Read(f.now, r)
	}
	reread.Finish(f.now)
}

func (f *fixture) wait(d time.Duration) (outstanding int) {
	f.now = f.now.Add(d)
	return f.Sweep(f.now)
}

// transact writes a transaction to both logs, reads the records of some of them, and then a later record of each.
func (f *fixture) transact(state State, visible ...int) {
	transaction := new(Transaction)
	records := []Record{f.write(0, transaction), f.write(1, transaction)}
	transaction.Enter(f.now, state)
	for _, log := range visible {
		f.read(records[log])
	}
	f.read(f.write(0, nil), f.write(1, nil))
}

func (r Record) at(offset int64) Record {
	r.Offset = offset
	return r
}

func TestEachAnomalyIsNamed(t *testing.T) {
	type found = map[Kind]int
	var f *fixture
	var a, b, c Record // acknowledged at the offsets 0 to 2 of log 0
	offsets := func(stored ...int64) {
		g := f.NewGroup()
		g.Acknowledge([]int64{1, 1})
		g.Fail([]int64{2, 2})
		g.Acknowledge([]int64{3, 3})
		g.Compare(f.now, stored)
	}
	type row struct {
		name string
		do   func()
		want found
	}
	first := []row{
		{"a gap", func() { f.read(a, c) }, found{Lost: 1}},
		{"a lost start", func() { f.read(c) }, found{Lost: 2}},
		{"a slow consumer", func() { f.read(a) }, nil},
		{"a swap", func() { f.read(a, c.at(1), b.at(2)) }, found{Reordered: 2}},
		{"another offset", func() { f.read(a, b, c.at(5)) }, found{Reordered: 1}},
		{"a short value", func() { f.read(Record{0, 0, a.Key, a.Value[:16]}) }, found{Corrupt: 1}},
		{"another record's value", func() { f.read(Record{0, 0, a.Key, b.Value}) }, found{Corrupt: 1}},
		{"another partition", func() { f.read(Record{1, 0, a.Key, a.Value}) }, found{Misplaced: 1}},
		{"another run", func() {
			key := Key{Run: 8, Size: 21}
			f.read(Record{0, 0, key.Append(nil), key.AppendValue(nil)})
		}, found{Misplaced: 1}},
	}
	afterReading := []row{
		{"a duplicate", func() { f.read(b.at(3)) }, found{Duplicated: 1}},
		{"a consumer's reset", func() { f.read(a, b, c) }, nil},
		{"a truncation", func() {
			f.ends[0] = 1
			f.read(f.write(0, nil))
		}, found{Lost: 2}},
		{"an equal second read", func() { f.reread(0, a, b, c) }, nil},
		{"a later loss, reported once", func() {
			f.reread(0, a, c)
			f.reread(0, a, c)
		}, found{Lost: 1}},
		{"a later swap", func() { f.reread(0, a, c.at(1), b.at(2)) }, found{Changed: 1}},
		{"retention during the second read", func() {
			f.Seal(f.now)
			f.Reread(0).Finish(f.now.Add(2 * time.Hour))
		}, nil},
		{"an open transaction is read", func() { f.transact(Open, 0) }, found{Uncommitted: 1}},
		{"an aborted one is read", func() { f.transact(Aborted, 0, 1) }, found{Uncommitted: 2}},
		{"a committed one is half read", func() { f.transact(Committed, 1) }, found{Lost: 1}},
		{"one in doubt is half read", func() { f.transact(CommitUnknown, 1) }, found{Partial: 1}},
		{"one in doubt is read", func() { f.transact(CommitUnknown, 0, 1) }, nil},
		{"one in doubt is not read", func() { f.transact(CommitUnknown) }, nil},
		{"a failed commit arrives late", func() { offsets(2, 3) }, nil},
		{"offsets go back or vanish", func() { offsets(1, NoOffset) }, found{GroupOffset: 2}},
	}
	covered := found{}
	for i, row := range slices.Concat(first, afterReading) {
		f = newFixture()
		a, b, c = f.write(0, nil), f.write(0, nil), f.write(0, nil)
		if i >= len(first) {
			f.read(a, b, c)
		}
		row.do()
		f.wait(reorderTimeout)
		if !maps.Equal(f.found, row.want) {
			t.Errorf("%s: found %v; want %v", row.name, f.found, row.want)
		}
		maps.Copy(covered, row.want)
	}
	if len(covered) != len(Kinds) {
		t.Errorf("the rows cover only %v of %v", covered, Kinds)
	}
}

// A correct cluster fails writes and commits with either effect, and the consumer is ahead of the producer's responses or behind them.
func TestRandomCorrectHistoriesPassInBoundedMemory(t *testing.T) {
	random := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	f := newFixture()
	var visible [2][]Record
	var unread []Record
	for round := range 5000 {
		var transaction *Transaction
		if random.IntN(2) == 0 {
			transaction = new(Transaction)
		}
		state := []State{Committed, Committed, CommitUnknown, Aborted}[random.IntN(4)]
		effective := state == Committed || state == CommitUnknown && random.IntN(2) == 0
		var responses []func()
		for range 1 + random.IntN(3) {
			key, r := f.store(random.Int32N(2), transaction)
			if effective {
				visible[r.Log], unread = append(visible[r.Log], r), append(unread, r)
			}
			if transaction == nil && state != Committed {
				responses = append(responses, func() { f.Fail(key) })
			} else {
				responses = append(responses, func() { f.Acknowledge(f.now, key, r.Offset) })
			}
		}
		if transaction != nil {
			transaction.Enter(f.now, Committing)
			responses = append(responses, func() { transaction.Enter(f.now, state) })
		}
		if round%5 == 0 || random.IntN(2) == 0 {
			f.read(unread...)
			unread = nil
		}
		for _, respond := range responses {
			respond()
		}
		f.wait(6 * time.Second)
		if round%100 == 0 {
			f.reread(0, visible[0]...)
			f.reread(1, visible[1]...)
		}
	}
	f.read(append(unread, f.write(0, nil), f.write(1, nil))...)
	c, want := f.Counts, int64(len(visible[0])+len(visible[1])+2)
	if len(f.found) > 0 || c.Verified != want || c.Sent != c.Verified+c.Aborted+c.Failed || c.Reread < want {
		t.Errorf("found %v and counted %+v; want %d verified", f.found, c, want)
	}
	if s := f.logs[0]; len(s.blocks) > 7 || cap(s.window) > 2*testWindow {
		t.Errorf("a log has %d blocks, and space for %d entries", len(s.blocks), cap(s.window))
	}
}

func TestAStalledConsumerStopsWritesUntilItsRecordsExpire(t *testing.T) {
	f := newFixture()
	start := f.now
	for range testWindow {
		f.write(0, nil)
	}
	f.wait(time.Minute)
	if _, admitted := f.Send(f.now, 0, 8, nil); admitted {
		t.Error("a full window admits a record")
	}
	if producer, consumer := f.Waiting(0); !producer.IsZero() || !consumer.Equal(start) {
		t.Errorf("the producer waits since %v, and the consumer since %v", producer, consumer)
	}
	if f.wait(time.Hour) != 0 || f.Counts.Unchecked != testWindow || len(f.found) > 0 {
		t.Errorf("found %v and counted %+v", f.found, f.Counts)
	}
}

func TestFailedWritesDoNotFillTheWindow(t *testing.T) {
	f := newFixture()
	for range 3 * testWindow {
		key, _ := f.store(0, nil)
		f.Fail(key)
		f.wait(time.Second)
	}
	f.read(f.write(0, nil))
	if f.Counts.Verified != 1 || f.Counts.Failed != 3*testWindow {
		t.Errorf("counted %+v", f.Counts)
	}
}

func TestEveryFlippedBitIsFound(t *testing.T) {
	f := newFixture()
	r := f.write(0, nil)
	for _, field := range [][]byte{r.Key, r.Value} {
		for bit := range 8 * len(field) {
			field[bit/8] ^= 1 << (bit % 8)
			f.read(r)
			field[bit/8] ^= 1 << (bit % 8)
		}
	}
	if want := 8 * (len(r.Key) + len(r.Value)); f.found[Corrupt] != want {
		t.Errorf("found %v; want %d corrupt", f.found, want)
	}
}

func TestNoAllocationPerRecord(t *testing.T) {
	testrun.Needs(t, "a run without -race", !testrun.Race)
	f := newFixture()
	var r Record
	allocations := testing.AllocsPerRun(100, func() {
		key, _ := f.Send(f.now, 0, 1000, nil)
		r = Record{0, key.Sequence, key.Append(r.Key[:0]), key.AppendValue(r.Value[:0])}
		f.Acknowledge(f.now, key, r.Offset)
		f.read(r)
	})
	if allocations > 0 || f.Counts.Verified < 100 {
		t.Errorf("%v allocations for each of %d records", allocations, f.Counts.Verified)
	}
}

func FuzzRead(f *testing.F) {
	written := newFixture().write(0, nil)
	f.Add(written.Key, written.Value)
	f.Fuzz(func(t *testing.T, key, value []byte) {
		if parsed, ok := ParseKey(key); ok && !bytes.Equal(parsed.Append(nil), key) {
			t.Errorf("%x is parsed as %+v", key, parsed)
		}
		f := newFixture()
		f.write(0, nil)
		f.read(Record{0, 0, key, value})
		if same := bytes.Equal(key, written.Key) && bytes.Equal(value, written.Value); same != (len(f.found) == 0) {
			t.Errorf("found %v", f.found)
		}
	})
}
