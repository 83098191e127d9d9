package capture

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	// chunkBytes ends a chunk of large rows early.
	chunkBytes = 8 << 20
	// chunkPause is the time between two tries of a chunk that has to wait.
	chunkPause = 100 * time.Millisecond
)

// obey carries out the signals that the stream has read.
func (f *follower) obey() error {
	for _, sig := range f.stream.signals {
		if err := f.look(); err != nil {
			return err
		}
		if err := f.at.obey(sig, f.listing); err != nil {
			f.refuse("The signal %.100q was not carried out: %v", sig.id, err)
			continue
		}
		f.refusal, f.stream.window = "", window{} // the first job may be another now
		f.host.Event("a signal has come", "id", sig.id, "type", sig.kind, "data", fmt.Sprintf("%.500s", sig.data))
	}
	f.stream.signals = nil
	return nil
}

// look is that of the session. A job that has no rows yet also serves a table that joins again, so its window must open anew.
func (f *follower) look() error {
	joined, err := f.session.look()
	table := f.stream.window.table
	if slices.ContainsFunc(joined, func(t *listed) bool { return t.oid == table || slices.Contains(t.ancestors, table) }) {
		f.stream.window = window{}
	}
	return err
}

func (f *follower) copying() bool { return len(f.at.Incremental) > 0 && !f.at.Paused }

func (f *follower) wantsChunk() bool {
	return f.copying() && f.stream.window.chunk == nil && !time.Now().Before(f.nextChunk)
}

func (f *follower) chunkDue() bool {
	c := f.stream.window.chunk
	return c != nil && !f.stream.inside && f.at.commit >= c.mark
}

// copyChunk takes the next step of the incremental snapshot, if the log is between two transactions.
func (f *follower) copyChunk() error {
	w := &f.stream.window
	if !f.copying() || w.table != f.at.Incremental[0].Table {
		*w = window{}
	}
	if f.wantsChunk() && !f.at.partial() {
		if err := f.tryChunk(); err != nil {
			return err
		}
	}
	if !f.chunkDue() {
		return nil
	}
	c, j := w.chunk, &f.at.Incremental[0]
	from := provenance{time: time.Now(), commit: f.at.LastCommit}
	for _, row := range c.rows {
		if row == nil {
			continue
		}
		if err := f.read(c.table, row, "incremental", from); err != nil {
			return err
		}
	}
	j.After, j.Rows, w.chunk = c.last, j.Rows+int64(len(c.rows)), nil
	if c.final {
		f.host.Event("an incremental snapshot is complete", "table", c.table.String(), "rows", j.Rows)
		f.at.Incremental, *w = f.at.Incremental[1:], window{}
	}
	return f.hand()
}

// settled reports whether the transactions have ended that were writing to the table when its copy began. The stream may not have
// their changes, if the table was not published yet, or may have written them before the window opened.
func (f *follower) settled(table uint32) (is bool, err error) {
	if w := &f.stream.window; w.table != table {
		w.table = table
		f.waitsFor, err = f.writers(table, nil)
	} else if len(f.waitsFor) > 0 {
		f.waitsFor, err = f.writers(table, f.waitsFor)
	}
	return err == nil && len(f.waitsFor) == 0, err
}

// tryChunk reads the next chunk if it can. A table that cannot be read does not stop the log.
func (f *follower) tryChunk() error {
	j := &f.at.Incremental[0]
	from := f.byOID[j.Table]
	f.nextChunk, f.obstacle = time.Now().Add(chunkPause), ""
	settled, err := f.settled(j.Table)
	if err != nil {
		return err
	}
	v, mark, err := f.beginReading("", "flush")
	if err == nil && f.stream.window.admits(v) && settled {
		err = f.readChunk(j, from, &chunk{view: v, mark: mark, byKey: map[string]int{}})
	}
	if _, lost := f.db.Exec(f.ctx, "ROLLBACK"); lost != nil {
		return cmp.Or(err, lost)
	}
	switch state := sqlState(err); {
	case errors.Is(err, errStale):
		return f.look()
	case state != "" && state != noPrivilege && j.Filter != "" && !temporary(err):
		f.at.Incremental = enqueue(f.at.Incremental[1:], f.giveUp(*j, err)...)
	case state != "":
		f.obstacle = fmt.Sprintf("The snapshot of %s waits, and is tried again: %v.", from, err)
		f.warn(f.obstacle)
		f.nextChunk = time.Now().Add(retryWait.Get(f.c))
	case err != nil:
		return err
	case f.stream.window.chunk != nil:
		f.nextChunk = time.Time{}
		return f.confirm() // the answer says whether the log has reached the mark
	}
	return nil
}

func (f *follower) readChunk(j *job, from *listed, c *chunk) error {
	d, err := f.lock(from)
	if err != nil {
		return err
	}
	if c.table, err = f.format.table(d); err != nil {
		return err
	}
	j.resume(c.table)
	if c.table.key == nil {
		f.host.Event("a table has no key, so the log waits while it is copied", "table", from.String())
		f.at.Snapshot, f.at.Incremental = enqueue(f.at.Snapshot, *j), f.at.Incremental[1:]
		return nil
	}
	limit, size := cmp.Or(f.stream.window.limit, chunkRows.Get(f.c)), 0
	rows := f.rows(fmt.Sprintf("%s LIMIT %d", selectRows(c.table, from, j.After, j.Filter), limit), j.After)
	for size < chunkBytes && rows.NextRow() {
		var row keptRow
		row.set(rows.Values())
		c.add(row.cells)
		size += len(row.text)
	}
	if _, err := rows.Close(); err != nil {
		return err
	}
	c.final = size < chunkBytes && len(c.rows) < limit
	f.stream.window.chunk, f.stream.window.limit = c, min(2*len(c.rows), chunkRows.Get(f.c))
	return nil
}
