package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

const (
	// chunkBytes ends a chunk of large rows early.
	chunkBytes = 8 << 20
	// chunkPause is the time between two tries of a chunk that has to wait.
	chunkPause = 100 * time.Millisecond
)

// executeSignal carries out a signal, and reports whether it could.
func (s *session) executeSignal(sig capture.Signal) bool {
	if err := s.checkInformed(sig); err != nil {
		return s.ReportSignal(sig, err)
	}
	return s.ReportSignal(sig, s.at.executeSignal(sig, s.listing))
}

// executeSignals carries out the signals that the stream has read.
func (f *walReader) executeSignals() error {
	for _, sig := range f.stream.signals {
		if err := f.refreshNow(); err != nil {
			return err
		}
		if f.executeSignal(sig) {
			f.closeWindow() // the first job may be another now
		}
	}
	f.stream.signals = nil
	return nil
}

func (f *walReader) refreshNow() error {
	tables, err := f.list(f.format.frame)
	if err != nil {
		return err
	}
	return f.adopt(tables)
}

// adopt calls session.adopt, and updates the stream for the new listing. A job that has no rows yet also serves a table that joins again,
// so its window must open again.
func (f *walReader) adopt(tables listing) error {
	before := f.format.hiddenInPartitions
	joined, err := f.session.adopt(tables, false)
	for oid, t := range f.stream.tables {
		if t == nil || err != nil {
			continue
		}
		t.hidden = t.hidden && f.byOID[oid] == nil // the listing has classified it
		if !maps.EqualFunc(before[oid], f.format.hiddenInPartitions[oid], slices.Equal) {
			err = t.build()
		}
	}
	table := f.stream.window.table
	rejoined := slices.ContainsFunc(joined, func(t *listedTable) bool { return t.oid == table || slices.Contains(t.ancestors, table) })
	if rejoined || f.byOID[table] == nil {
		f.closeWindow()
	}
	return err
}

// dropChunk gives up the chunk that is being read or waits.
func (f *walReader) dropChunk() {
	f.reading.Take().memory.Release()
	f.stream.window.drop()
}

func (f *walReader) closeWindow() {
	f.dropChunk()
	f.stream.window = window{}
}

func (f *walReader) copying() bool { return len(f.at.Incremental) > 0 && !f.at.Paused }

func (f *walReader) wantsChunk() bool {
	return f.copying() && f.stream.window.chunk == nil && !f.reading.Busy() && !time.Now().Before(f.nextChunk)
}

func (f *walReader) chunkDue() bool {
	c := f.stream.window.chunk
	return c != nil && !f.stream.inside && f.at.commit >= c.mark
}

// copyChunk takes the next step of the incremental snapshot, if the log is between two transactions.
func (f *walReader) copyChunk() error {
	if f.chunkDue() {
		if err := f.writeChunk(); err != nil {
			return err
		}
	}
	if !f.copying() {
		f.closeWindow()
		f.reader.close()
	} else if f.wantsChunk() && !f.at.partial() {
		f.orderChunk()
	}
	return nil
}

func (f *walReader) writeChunk() error {
	c, j := f.stream.window.chunk, &f.at.Incremental[0]
	from := sourceInfo{time: time.Now(), commit: f.at.LastCommit}
	if j.AtStart() && !j.Narrowed() {
		if f.at.HasDivergence(j.Table, capture.ReplacedTable) && f.format.frame.EmptiesReplaced() {
			return f.truncateReplaced(c.table, from)
		}
		if f.at.BeginEpoch(j) {
			f.stream.window.drop()
			return nil
		}
		f.at.CopyBegun(j.Table, c.table.nameHash())
		f.Lineage.Release(c.table.String())
	}
	if c.memory.Bytes() > 0 { // a batch with a reservation is handed over at once, so the walReader has none
		f.Memory, c.memory = c.memory, nil
	}
	first := len(f.records)
	for _, row := range c.rows {
		if row == nil {
			continue
		}
		if err := f.read(c.table, row, "incremental", from); err != nil {
			return err
		}
	}
	if j.Automatic {
		envelope.MarkResent(f.records[first:])
	}
	if !j.Narrowed() {
		envelope.MarkSnapshot(f.records[first:], c.table.String(), j.AtStart(), c.final)
	}
	j.After, j.Rows, f.stream.window.chunk = c.last, j.Rows+int64(len(c.rows)), nil
	if c.final {
		f.Host.Event("an incremental snapshot is complete", "table", c.table.String(), "rows", j.Rows)
		if !j.Narrowed() {
			f.at.CopyEnded(*j)
		}
		defer f.Host.RequestCommit()
		f.at.Incremental = f.at.Incremental[1:]
		f.closeWindow()
	}
	return f.sendBatch()
}

// chunkRead is the request and the result of reading one chunk. The walReader fills the first part, and the background work the rest.
type chunkRead struct {
	job    job // the background work makes it begin again if its key no longer fits
	from   *listedTable
	pace   capture.ChunkSizer
	sent   []transactionID // see window
	memory *connect.Reservation
	// waitsFor are the transactions that were writing to the table when its copy began, and are still open. The stream may not have
	// their changes, if the table was not published yet, or may have written them before the window opened.
	waitsFor []string
	surveyed bool // waitsFor has been read

	definition definition
	chunk      *chunk // nil: it has to wait, or the table has no order
	unordered  bool
	err        error
}

func (f *walReader) orderChunk() {
	w, j := &f.stream.window, f.at.Incremental[0]
	if w.table != j.Table {
		*w = window{table: j.Table, pace: capture.NewChunkSizer(capture.ChunkRows.Get(f.c))}
	}
	w.reading = true
	e := chunkRead{job: j, from: f.byOID[j.Table], pace: w.pace, sent: slices.Clone(w.sent), memory: f.Host.NewReservation(),
		waitsFor: w.waitsFor, surveyed: w.surveyed}
	f.reading.Start(f.ctx, f.Task, "reading a chunk", func(ctx context.Context) chunkRead {
		ctx, cancel := context.WithTimeout(ctx, 2*e.pace.Timeout+2*quietLimit)
		defer cancel()
		e.err = e.run(ctx, &f.reader, f.readerFormat)
		return e
	}, f.wake)
}

func (e *chunkRead) run(ctx context.Context, reader *auxConn, f *format) error {
	k, err := reader.open(ctx)
	if err != nil {
		return err
	}
	if !e.surveyed || len(e.waitsFor) > 0 {
		open, err := k.writers(e.job.Table, e.waitsFor)
		if err != nil {
			return err
		}
		e.waitsFor, e.surveyed = open, true
	}
	if len(e.waitsFor) > 0 {
		return nil
	}
	limits := fmt.Sprintf("SET LOCAL statement_timeout = %d; SET LOCAL lock_timeout = %d",
		e.pace.Timeout.Milliseconds(), shortLockTimeout(k.c).Milliseconds())
	v, mark, err := k.beginReading("", "flush", limits)
	if err == nil && v.seesAll(e.sent) {
		err = e.read(k, f, &chunk{view: v, mark: mark, byKey: map[string]int{}})
	}
	_, lost := k.db.Exec(ctx, "ROLLBACK")
	return cmp.Or(err, lost)
}

func (e *chunkRead) read(k *catalog, f *format, c *chunk) (err error) {
	if e.definition, err = k.lock(e.from); err != nil {
		return err
	}
	if e.definition.hasRenamedColumn(e.from.outline) {
		return errStale
	}
	if c.table, err = f.table(e.definition); err != nil {
		return err
	}
	t, began := c.table, time.Now()
	e.job.Resume(t.order, len(t.key))
	if e.job.Automatic && e.job.AtStart() {
		if err := e.checkSize(k, t); err != nil {
			return err
		}
	}
	if t.key == nil {
		e.unordered = true
		return nil
	}
	keys := keyRange{after: e.job.After}
	if e.pace.Keys > 0 {
		if keys.upTo, err = k.nthKey(t, e.from, keys, e.pace.Keys); err != nil {
			return err
		}
	}
	reserve := func(bytes int) error { return e.memory.Reserve(k.ctx, bytes) }
	defer k.admitRows(t, reserve, func() error { return nil })()
	rows := k.rows(fmt.Sprintf("%s LIMIT %d", selectRows(t, e.from, keys, e.job.Filter), e.pace.Rows), keys.parameters())
	heavy := false
	for size := 0; !heavy && rows.NextRow(); {
		var row keptRow
		row.set(rows.Values())
		c.add(row.cells)
		size += len(row.text)
		heavy = size >= chunkBytes || e.memory.Bytes() > 0 // a second large row might not fit in addition to the first
	}
	k.admitRows(nil, nil, func() error { return nil }) // the rest is read again
	if _, err := rows.Close(); err != nil {
		return err
	}
	if e.from.partitioned {
		if err := k.checkPartitions(e.from); err != nil {
			return err
		}
	}
	if !heavy && len(c.rows) < e.pace.Rows {
		c.last, c.final = keys.upTo, keys.upTo == nil
	} else if !e.job.Narrowed() { // an empty last chunk would have no record for the header that ends a snapshot
		next, err := k.nthKey(t, e.from, keyRange{after: c.last}, 1)
		if err != nil {
			return err
		}
		c.final = next == nil
	}
	e.pace.Completed(time.Since(began), len(c.rows), heavy)
	e.chunk = c
	return nil
}

// checkSize counts the rows up to the limit of an automatic snapshot. A restored table has no estimate yet.
func (e *chunkRead) checkSize(k *catalog, t *table) error {
	if t.key == nil {
		return capture.ErrNotAutomatic
	}
	beyond, err := k.nthKey(t, e.from, keyRange{}, capture.MigrationRows.Get(k.c)+1)
	if beyond != nil || sqlState(err) == canceled {
		return capture.ErrNotAutomatic
	}
	return err
}

// takeChunk takes the result of the background read. A table that cannot be read does not stop the log.
func (f *walReader) takeChunk(e chunkRead) error {
	w, j := &f.stream.window, &f.at.Incremental[0]
	w.waitsFor, w.surveyed = e.waitsFor, e.surveyed
	f.nextChunk, f.snapshotFinding = time.Now().Add(chunkPause), ""
	if e.err == nil && e.chunk != nil {
		return f.holdChunk(e)
	}
	e.memory.Release()
	w.drop()
	switch state := sqlState(e.err); {
	case errors.Is(e.err, errStale):
		return f.refreshNow()
	case errors.Is(e.err, capture.ErrNotAutomatic):
		// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
		f.Warn("a table needs a snapshot, but no automatic one is taken, so its topic keeps the rows that it has",
			"table", e.from.String(), "reason", e.err)
		f.at.Incremental = f.at.Incremental[1:]
		f.closeWindow()
		return f.sendBatch()
	case e.err == nil && e.unordered:
		f.Host.Event("a table has no key that orders its rows, so the log waits while it is copied", "table", e.from.String())
		f.at.Snapshot, f.at.Incremental = capture.Enqueue(f.at.Snapshot, e.job), f.at.Incremental[1:]
		f.closeWindow()
	case state == canceled && e.definition.oid != 0:
		w.pace.TimedOut()
		if w.pace.Timeout > capture.ChunkTimeout {
			f.snapshotFinding = fmt.Sprintf("The snapshot of %s is slow: one row takes more than %s.", e.from, e.pace.Timeout)
		}
	case state != "" && state != noPrivilege && j.Filter != "" && e.definition.oid != 0 && !temporary(e.err):
		f.at.Incremental = capture.Enqueue(f.at.Incremental[1:], f.giveUp(*j, e.err)...)
		f.closeWindow()
		return f.sendBatch() // or the next task would try it again
	case state != "" || temporary(e.err):
		f.snapshotFinding = fmt.Sprintf("The snapshot of %s waits, and is tried again: %v.", e.from, e.err)
		// Verdict: harmless.
		f.Warn(f.snapshotFinding)
		f.nextChunk = time.Now().Add(capture.RetryWait.Get(f.c))
	default:
		return e.err
	}
	return nil
}

// holdChunk keeps a chunk until the log has reached its mark.
func (f *walReader) holdChunk(e chunkRead) (err error) {
	w, c := &f.stream.window, e.chunk
	c.memory, w.pace, f.at.Incremental[0], f.nextChunk = e.memory, e.pace, e.job, time.Time{}
	w.hold(c)
	if c.table, err = f.format.table(e.definition); err != nil { // the table of the background read writes no warnings
		return err
	}
	return f.confirm() // the answer says whether the log has reached the mark
}
