package incremental

import (
	"errors"
	"math"
	"sync"
	"sync/atomic"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
)

// The records of a stream pass two phases. A lane decodes a chunk of them, evaluates the steps up to the first operators, and packs the
// resulting rows. The engine's goroutine then hands these rows to the operators, chunk by chunk in the order of the records.

// chunkRecords is the number of records that a lane takes at a time.
const chunkRecords = 128

// streamSource is a source that each lane reads for itself.
type streamSource struct {
	*plan.Source
	input  int
	row    Row
	next   *sink
	reader *query.StreamReader

	windowSlot int      // the time from which a record's window follows, or -1
	progress   progress // in the first lane
}

// stream returns the flow of a stream's records.
func (g *graph) stream(p *plan.Plan, s *plan.Source) flow {
	source := &streamSource{Source: s, input: g.input(s, Stream), row: make(Row, p.Width), next: new(sink), windowSlot: -1, progress: make(progress)}
	g.streams = append(g.streams, source)
	columns := make([]column, p.Width)
	for _, role := range s.Roles() {
		t := streamTime{source: source, slot: role.Slot}
		t.isTime = role.IsInstant || t.hasLateness()
		columns[role.Slot] = column{times: []streamTime{t}, isRecordKey: role.IsKey}
	}
	return flow{next: source.next, columns: columns, onlyInserts: true, isStream: true, isFromStream: true, isInLane: true}
}

// chunk is what a lane has made of some records.
type chunk struct {
	records []preparedRecord
	rows    []preparedRow
	packed  []byte
	times   []int64 // for each record, the event time in each source with a lateness, or never

	err       error // of the record after the last of records
	isBad     bool  // that record has caused err
	lostTypes bool  // see plan.LostTypes
	isReady   chan struct{}
}

type preparedRecord struct {
	rowsEnd  int
	windowMs int64 // see Options.Observe
}

type preparedRow struct{ inlet, from, to int }

// laneBuffer takes the rows that reach the operators of a lane.
type laneBuffer struct {
	*chunk
	recordStart int // in packed
	isFull      bool
}

// maxRecordBytes bounds the rows that one record gives.
const maxRecordBytes = 64 << 20

var errManyRows = errors.New("the rows that it gives take more than 64 MiB")

func (b *laneBuffer) add(inlet int, row Row) {
	from := len(b.packed)
	if b.isFull = from-b.recordStart > maxRecordBytes; !b.isFull {
		b.packed = plan.AppendValues(b.packed, row...)
		b.rows = append(b.rows, preparedRow{inlet, from, len(b.packed)})
	}
}

type lane struct {
	*query.Lane
	graph *graph
}

func newLane(l *query.Lane, g *graph) *lane {
	for _, s := range g.streams {
		s.reader = l.Stream(s.Source)
	}
	for _, c := range g.choices {
		if c.chosen != nil && c.isStored {
			for _, t := range c.chosen.times {
				t.source.windowSlot = t.slot
			}
		}
	}
	return &lane{l, g}
}

// prepare fills a chunk. It stops at a record that fails, and when the chunk is large.
func (l *lane) prepare(c *chunk, input int, records []scan.Record) {
	g := l.graph
	if cap(c.packed) > 16*maxIdleItems {
		c.packed, c.rows = nil, nil
	}
	c.records, c.rows, c.packed, c.times, c.err = c.records[:0], c.rows[:0], c.packed[:0], c.times[:0], nil
	g.lane.chunk = c
	for i := 0; i < len(records) && c.err == nil && len(c.packed) < maxRecordBytes; i++ {
		l.prepareRecord(c, input, &records[i])
		g.account.Reset()
	}
	c.lostTypes = g.streams[0].LostTypes().Seen
}

func (l *lane) prepareRecord(c *chunk, input int, r *scan.Record) {
	g, windowMs := l.graph, int64(never)
	g.lane.recordStart = len(c.packed)
	for _, s := range g.streams {
		if s.input != input {
			continue
		}
		has, err := s.reader.Read(r, s.row)
		if err != nil {
			_, c.isBad = errors.AsType[query.Unreadable](err)
			c.err = err
			return
		}
		us := int64(never)
		if s.Lateness != nil {
			us = s.eventTime(has)
			c.times = append(c.times, us)
		}
		if !has {
			continue
		}
		rows := len(c.rows)
		if err = (*s.next)(s.row, 1); err == nil && g.lane.isFull {
			err = errManyRows
		}
		if err != nil {
			c.err, c.isBad, g.lane.isFull = err, true, false
			return
		}
		if s.windowSlot >= 0 && len(c.rows) > rows {
			if us == never || s.windowSlot != s.Lateness.Slot {
				us, _ = plan.TimeIn(s.row[s.windowSlot])
			}
			windowMs = max(windowMs, us/1000)
		}
	}
	if windowMs == never {
		windowMs = r.Timestamp
	}
	c.records = append(c.records, preparedRecord{len(c.rows), windowMs})
}

// eventTime returns never for a record without one. That is only an error if an expression needs the time.
func (s *streamSource) eventTime(hasRow bool) int64 {
	if hasRow {
		if us, is := plan.TimeIn(s.row[s.Lateness.Slot]); is && us != math.MaxInt64 && us != -math.MaxInt64 {
			return us
		}
	}
	return never
}

func (e *Engine) pushStream(input int, records []scan.Record) (taken int, err error) {
	for taken < len(records) && err == nil {
		var n int
		if rest := records[taken:]; len(e.lanes) > 1 && len(rest) >= 2*chunkRecords {
			n, err = e.pushInParallel(input, rest[:min(len(rest), maxChunks*chunkRecords)])
		} else {
			c := e.chunk(0)
			e.lanes[0].prepare(c, input, rest[:min(len(rest), chunkRecords)])
			n, err = e.apply(c, input, rest)
		}
		taken += n
	}
	return taken, err
}

// maxChunks bounds the chunks that wait for the operators.
const maxChunks = 64

func (e *Engine) chunk(i int) *chunk {
	for len(e.chunks) <= i {
		e.chunks = append(e.chunks, &chunk{isReady: make(chan struct{}, 1)})
	}
	return e.chunks[i]
}

// pushInParallel may take only some of the records without an error.
func (e *Engine) pushInParallel(input int, records []scan.Record) (taken int, err error) {
	count := (len(records) + chunkRecords - 1) / chunkRecords
	e.chunk(count - 1)
	part := func(i int) []scan.Record { return records[i*chunkRecords : min(len(records), (i+1)*chunkRecords)] }
	var lanes sync.WaitGroup
	var claimed atomic.Int64
	// Each lane may be this far ahead, so that a bad record wastes little work, and large rows take little memory.
	permits := make(chan struct{}, 2*count)
	for range min(count, 4*len(e.lanes)) {
		permits <- struct{}{}
	}
	for _, l := range e.lanes[1:] {
		lanes.Go(func() {
			for range permits {
				i := int(claimed.Add(1)) - 1
				if i >= count {
					return
				}
				l.prepare(e.chunks[i], input, part(i))
				e.chunks[i].isReady <- struct{}{}
			}
		})
	}
	for i := 0; i < count && err == nil && taken == i*chunkRecords; i++ {
		<-e.chunks[i].isReady
		var n int
		n, err = e.apply(e.chunks[i], input, part(i))
		taken += n
		permits <- struct{}{}
	}
	claimed.Store(int64(count))
	close(permits)
	lanes.Wait()
	for _, c := range e.chunks[:count] {
		if len(c.isReady) > 0 {
			<-c.isReady
		}
	}
	return taken, err
}

// apply hands the rows of a chunk to the operators, and returns the number of records that it has taken.
func (e *Engine) apply(c *chunk, input int, records []scan.Record) (int, error) {
	if c.lostTypes {
		e.streams[0].LostTypes().Seen = true
	}
	times, from := c.times, 0
	for i, prepared := range c.records {
		r, rows := &records[i], c.rows[from:prepared.rowsEnd]
		e.at, from = positionOf(input, r), prepared.rowsEnd
		var err error
		if len(rows) > 1 || e.fansOut {
			err = e.atomically(func() error { return e.handOn(c, rows) })
		} else {
			err = e.handOn(c, rows)
		}
		if e.account.Reset(); err != nil {
			return i, e.badRecord(positionOf(input, r), err)
		} else if e.ended() != nil {
			return i, e.err
		}
		for _, s := range e.streams {
			if s.input == input && s.Lateness != nil {
				if times[0] != never {
					s.progress.of(r.Partition).add(times[0])
				}
				times = times[1:]
			}
		}
		if e.options.Observe != nil {
			e.options.Observe(input, r.Partition, r.Offset, prepared.windowMs)
		}
	}
	if taken := len(c.records); c.err != nil && c.isBad {
		return taken, e.badRecord(positionOf(input, &records[taken]), c.err)
	}
	return len(c.records), c.err
}

func (e *Engine) handOn(c *chunk, rows []preparedRow) error {
	for _, r := range rows {
		e.values = plan.UnpackAll(e.values[:0], c.packed[r.from:r.to])
		if err := e.inlets[r.inlet](e.values, 1); err != nil {
			return err
		}
	}
	return nil
}
