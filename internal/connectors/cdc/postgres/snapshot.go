package postgres

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// run is one transaction of a snapshot. It reads the tables of at.Snapshot until it is interrupted.
type run struct {
	*session
	from sourceInfo
	// cuttable is true while the run could end without causing rows to be written again, and the run has made progress.
	cuttable    atomic.Bool
	interrupted atomic.Bool
	deadline    time.Time
	entered     *table  // see enter
	split       bool    // the last batch ended inside a table
	checker     auxConn // see checkPartitions

	// The last row is held back, because its marker says whether another follows. Its job is at.Snapshot[0].
	held    keptRow
	heldOf  *table // nil: no row is held
	done    int    // how many jobs at the front are read to their end
	written bool   // a row of this snapshot was written
}

// copyTables does one run. exported names the MVCC snapshot that a slot exported when the session created it, or "".
func (s *session) copyTables(exported string) error {
	defer s.watchdog.Watch(s.ctx, s.Host.Retrying)()
	s.waiting = func(time.Duration) { s.watchdog.Step() } // the worker says why it takes no batch
	if exported == "" && !s.midSnapshot {
		if err := s.awaitWriters(); err != nil {
			return err
		}
	}
	s.midSnapshot = true
	s.watchdog.Awaits(capture.ToBegin)
	v, end, err := s.beginReading(exported, "insert", "SET LOCAL statement_timeout = 0")
	if err != nil {
		return err
	}
	r := &run{session: s, from: sourceInfo{time: time.Now(), xid: v.Xmax, at: s.at.commit}, deadline: time.Now().Add(runLimit.Get(s.c))}
	r.checker = auxConn{c: s.c, bare: true}
	defer r.checker.close()
	r.written = s.at.Snapshot[0].Rows > 0 || len(s.at.Runs.Tables) > 0
	s.at.Runs.begin(v, end)
	observer, err := dial(s.ctx, s.c)
	if err != nil {
		return err
	}
	defer observer.close()
	defer capture.Every(s.ctx, min(time.Second, runLimit.Get(s.c)), r.guard(observer.db))()
	if err = r.copyAll(); r.interrupted.Load() && temporary(err) {
		return nil
	}
	return err
}

// awaitWriters waits for the transactions that are writing to the tables: see chunkRead.waitsFor.
func (s *session) awaitWriters() error {
	for _, j := range s.at.Snapshot {
		s.watchdog.Awaits("the end of the transactions that write to " + s.byOID[j.Table].String())
		open, err := s.writers(j.Table, nil)
		for ; err == nil && len(open) > 0; open, err = s.writers(j.Table, open) {
			s.ReportActivity("waits for %d open transactions before it copies %s", len(open), s.byOID[j.Table])
			_ = retry.Sleep(s.ctx, 100*time.Millisecond) // the next query fails too
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// guard returns a check that interrupts the run if it is overdue, or if DDL waits for its lock: all writers would queue behind that DDL.
// The check runs in another goroutine, because the run itself may be waiting for the worker.
func (r *run) guard(observer *pgx.Conn) func(context.Context) {
	pid, socket := r.db.PgConn().PID(), r.db.PgConn().Conn()
	return func(ctx context.Context) {
		var blocks bool
		err := observer.QueryRow(ctx, `SELECT EXISTS (SELECT FROM pg_locks
			WHERE NOT granted AND locktype = 'relation' AND $1 = ANY(pg_blocking_pids(pid)))`, pid).Scan(&blocks)
		overdue := r.cuttable.Load() && time.Now().After(r.deadline)
		if ctx.Err() != nil || err == nil && !blocks && !overdue || r.interrupted.Swap(true) {
			return
		}
		if blocks {
			r.Host.Event("the snapshot yields its lock to a statement that waits for it")
			_, _ = observer.Exec(ctx, "SELECT pg_cancel_backend($1)", pid) // a busy query does not notice the socket
		}
		_ = socket.Close()
	}
}

func (r *run) copyAll() error {
	if _, err := r.db.Exec(r.ctx, "SAVEPOINT unlocked"); err != nil {
		return err
	}
	for r.done < len(r.at.Snapshot) {
		from := r.byOID[r.at.Snapshot[r.done].Table]
		err := r.copyTable(from)
		if err != nil && r.done > 0 && r.heldOf != nil { // the tables before it are complete
			err = cmp.Or(r.end("last_in_data_collection"), err)
		}
		switch {
		case sqlState(err) != "" && !temporary(err) && r.at.Snapshot[r.done].Narrowed():
			r.at.Snapshot = capture.Enqueue(r.at.Snapshot, r.giveUp(r.at.Snapshot[r.done], err)...)
			r.done++
			return r.end("last_in_data_collection")
		case err != nil:
			return fmt.Errorf("copying %s: %w", from, err)
		}
		r.done++
		if time.Now().After(r.deadline) && r.done < len(r.at.Snapshot) {
			return r.end("last_in_data_collection")
		}
	}
	return r.end("last")
}

// end writes the last row of the run.
func (r *run) end(marker string) error {
	if err := r.finish(marker); err != nil {
		return err
	}
	if len(r.at.Snapshot) == 0 {
		r.at.initial, r.at.Runs.Open, r.midSnapshot = false, false, false
		r.Host.Event("the snapshot is complete")
	}
	return r.sendBatch()
}

// finish writes the held row, which is the last of its table, and removes the jobs that are done.
func (r *run) finish(marker string) error {
	if err := r.release(marker); err != nil {
		return err
	}
	for _, j := range r.at.Snapshot[:r.done] {
		if !j.Narrowed() {
			r.at.CopyEnded(j)
		}
	}
	r.at.Snapshot, r.done = r.at.Snapshot[r.done:], 0
	return nil
}

// prepare returns a table and the query for the rest of its rows.
func (r *run) prepare(from *listedTable, j *job) (t *table, query string, err error) {
	r.cuttable.Store(false)
	if _, err := r.db.Exec(r.ctx, "ROLLBACK TO unlocked"); err != nil { // frees the lock of the table before
		return nil, "", err
	}
	query = cmp.Or(j.Query, restrict(capture.OverrideOf(r.c, from.String()), j.Filter))
	d, err := r.lock(from)
	if err == nil && query != "" {
		d, err = r.overridden(d, query)
	}
	if err == nil {
		t, err = r.format.table(d)
	}
	if err != nil {
		return nil, "", err
	}
	before := j.Rows
	j.Resume(t.order, len(t.key))
	if j.AtStart() && !j.Narrowed() {
		if query == "" {
			r.at.BeginEpoch(j) // the WAL is not streamed during a run, so the rows need no second reading
		}
		r.at.beginBlocking(from.relation)
		r.Lineage.Release(from.String())
	}
	if j.Rows < before {
		// Verdict: harmless.
		r.Warn("restarting the interrupted snapshot of a table from its first row, because it has no key to resume from; rows are sent "+
			"again", "table", from.String(), "repeated", before)
	}
	if query != "" || j.Narrowed() { // it may omit rows, so all changes are needed
		r.entered = t
		return t, cmp.Or(query, selectRows(t, from, keyRange{after: j.After}, j.Filter)), nil
	}
	query = selectRows(t, from, keyRange{after: j.After}, "")
	if _, err = r.db.PgConn().Prepare(r.ctx, "", query, nil); sqlState(err) == noColumn {
		err = errStale
	}
	return t, query, err
}

func (r *run) copyTable(from *listedTable) error {
	r.watchdog.Awaits("the database to send rows of " + from.String())
	j := &r.at.Snapshot[r.done]
	t, query, err := r.prepare(from, j)
	if err != nil {
		return err
	}
	r.reportSnapshot(r.at.Snapshot[r.done:])
	heldWritten := false
	writeHeldRow := func() error { // for a large row it comes first, since the row before it may have the memory that it needs
		if heldWritten {
			return nil
		}
		heldWritten = true
		return r.writeHeldRow(t, j)
	}
	defer r.admitRows(t, func(bytes int) error { return r.Memory.Reserve(r.ctx, bytes) }, writeHeldRow)()
	rows := r.rows(query, j.After)
	checked := false
	for ; rows.NextRow(); heldWritten = false {
		r.watchdog.Step()
		if err := writeHeldRow(); err != nil {
			return err // the session closes the connection
		}
		if from.partitioned && !checked {
			if err := r.checkPartitions(from); err != nil {
				return err
			}
			checked = true
		}
		r.held.set(rows.Values())
		r.heldOf = t
	}
	if _, err = rows.Close(); err == nil {
		r.enter(t, j)
	}
	return err
}

// checkPartitions is that of the catalog. It needs another connection, because the run's own is receiving the rows.
func (r *run) checkPartitions(from *listedTable) error {
	k, err := r.checker.open(r.ctx)
	if err != nil {
		return err
	}
	if err := k.checkPartitions(from); err != nil {
		return err
	}
	if r.interrupted.Load() { // the run has yielded its lock, so a partition that it has read may be detached by now
		return errStale
	}
	return nil
}

// enter records, once, that this run answers for the rest of a table. That must not be stored before a row of it is.
func (r *run) enter(t *table, j *job) {
	if r.entered != t {
		r.entered = t
		r.at.Runs.enter(t, j.After)
	}
}

// writeHeldRow writes the held row, now that a row of t follows it, and hands over a batch that is full.
func (r *run) writeHeldRow(t *table, j *job) (err error) {
	same := r.heldOf == t
	switch {
	case !same:
		err = r.finish("last_in_data_collection")
	case j.Rows == 0:
		err = r.release("first_in_data_collection")
	default:
		err = r.release("true")
	}
	// The end of a split table is handed over at once, so that no interruption repeats its start. Small tables share a batch and its position.
	if due := r.full() || r.split && !same; err != nil || !due {
		return err
	}
	r.split = same
	if same {
		r.enter(t, j)
		j.After = t.keyOf(r.held.cells)
	}
	r.reportSnapshot(r.at.Snapshot)
	r.Host.RequestCommit()
	r.cuttable.Store(same && t.compare != nil)
	return r.sendBatch()
}

func (r *run) release(marker string) error {
	t := r.heldOf
	if t == nil {
		return nil
	}
	j, first := &r.at.Snapshot[0], len(r.records)
	begins, ends := j.Rows == 0, strings.HasPrefix(marker, "last")
	if !r.written && marker != "last" {
		marker = "first"
	}
	r.heldOf, r.written = nil, true
	j.Rows++
	r.bytes += len(r.held.text)
	err := r.read(t, r.held.cells, marker, r.from)
	if (begins || ends) && !j.Narrowed() && capture.OverrideOf(r.c, t.String()) == "" {
		envelope.MarkSnapshot(r.records[first:], t.String(), begins, ends)
	}
	return err
}
