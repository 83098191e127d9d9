package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/mytypes"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// The reasons for which the query of a snapshot is retried.
var (
	errOverran = errors.New("the query took too long")
	errLocked  = connect.Retry(errors.New("another session holds or awaits a lock of the table"))
	errChanged = connect.Retry(errors.New("the table was altered while it was about to be read"))
)

const (
	portionBytes = 8 << 20
	portionRows  = 1024 // of a table that is read whole
	cellBytes    = 32   // the size of an envelope.Cell

	lockWatchInterval = time.Second
	lockWatchTimeout  = 10 * time.Second

	// Errors of the server.
	sortAborted       = 1028
	definitionChanged = 1412
)

// prepareReading sets the session up for a snapshot. If the server sorts rows itself, it must look at all bytes of the longest key.
// It waits while Kafka is slow, but not for ever: a worker that has vanished cannot release its lock.
const prepareReading = "SET " + mytypes.Session + ", max_sort_length = 32768, sort_buffer_size = 2097152, net_write_timeout = 300" +
	" /*!80000 , max_execution_time = 0 */"

// rowBatch has some rows of a snapshot.
type rowBatch struct {
	rows  [][]envelope.Cell
	bytes int      // their memory
	after []string // of a chunk: the next Job.After
	heavy bool     // its rows are so large that it ended early
	last  bool     // the table has no more rows
}

// add copies a row.
func (p *rowBatch) add(values [][]byte) {
	size := 0
	for _, v := range values {
		size += len(v)
	}
	cells, text := make([]envelope.Cell, len(values)), make([]byte, 0, size)
	for i, v := range values {
		if v != nil {
			text = append(text, v...)
			cells[i].Text = text[len(text)-len(v):]
		}
	}
	p.rows = append(p.rows, cells)
	p.bytes += size + cellBytes*len(cells)
	p.heavy = p.bytes >= portionBytes
}

var errHeavy = errors.New("the chunk is full")

// readChunk reads the next rows of a chunked table into memory, so that it holds no lock afterwards. A heavy chunk closes k.
func readChunk(ctx context.Context, k *mywire.Conn, t *table, j capture.Job[relation], pace capture.ChunkSizer) (p rowBatch, err error) {
	if err := k.Exec(ctx, prepareReading); err != nil {
		return p, err
	}
	start := selectWithin(k.MariaDB(), pace.Timeout)
	if pace.Keys > 0 {
		if p.after, err = nthKey(ctx, k, t, start, j.After, pace.Keys); err != nil {
			return p, readingError(ctx, k, t, err)
		}
	}
	clauses, err := t.inRange(j.After, p.after, j.Filter)
	if err != nil {
		return p, err
	}
	err = k.Each(ctx, fmt.Sprintf("%s%s, %s%s LIMIT %d", start, t.selectList(), t.boundList(), clauses, pace.Rows), func(row [][]byte) error {
		p.add(row)
		if p.heavy {
			return errHeavy
		}
		return nil
	})
	if err != nil && !errors.Is(err, errHeavy) {
		return rowBatch{}, readingError(ctx, k, t, err)
	}
	if p.heavy || len(p.rows) == pace.Rows {
		p.after = t.keyOf(p.rows[len(p.rows)-1])
	}
	if !p.heavy && len(p.rows) == pace.Rows { // an empty last chunk would have no record for source.snapshot=last
		if next, err := nthKey(ctx, k, t, start, p.after, 1); err == nil && next == nil {
			p.after = nil
		}
	}
	p.last = p.after == nil
	if !p.last && slices.Equal(p.after, j.After) {
		return rowBatch{}, fmt.Errorf("the server sorts the key of %s in another order than it compares it: "+
			"give the table a query with snapshot.select.statement.overrides", t.relation)
	}
	return p, nil
}

// nthKey returns the nth key after another, whatever the filter says, or nil if there are fewer. start is from selectWithin.
func nthKey(ctx context.Context, k *mywire.Conn, t *table, start string, after []string, n int) ([]string, error) {
	clauses, err := t.inRange(after, nil, "")
	if err != nil {
		return nil, err
	}
	key, err := k.One(ctx, fmt.Sprintf("%s%s%s LIMIT 1 OFFSET %d", start, t.boundList(), clauses, n-1))
	if errors.Is(err, mywire.ErrNoRow) {
		return nil, nil
	}
	return key, err
}

// readingError gives the error of a copy's query its class. An unknown name may be due to DDL, or to the user's filter or query.
func readingError(ctx context.Context, k *mywire.Conn, t *table, err error) error {
	switch errorNumber(err) {
	case timedOut, timedOutMariaDB:
		return errOverran
	case sortAborted:
		if strings.Contains(err.Error(), "time exceeded") {
			return errOverran
		}
	case lockTimedOut:
		return errLocked
	case definitionChanged:
		return errChanged
	case 0:
		return err
	}
	if now, failed := describe(ctx, k, t.relation); failed != nil {
		return failed
	} else if !reflect.DeepEqual(now, &t.definition) {
		return errChanged
	}
	return err
}

// readWhole reads a table, or the rows of j.Query, with one query. deliver owns the rows, and may block.
//
// The query holds a metadata lock. DDL would wait for it, and all writers behind that DDL. So watch, a second connection, asks for the
// same lock again and again. If it has to wait, it ends the query, and readWhole returns errLocked. A failure may close k.
func readWhole(ctx context.Context, k, watch *mywire.Conn, t *table, j capture.Job[relation], deliver func(rowBatch) error) error {
	query, err := wholeQuery(ctx, k, t, j)
	if err != nil {
		return readingError(ctx, k, t, err)
	}
	reading, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	ended := make(chan struct{})
	var watcher sync.WaitGroup
	watcher.Go(func() {
		if err := watchLock(ctx, watch, t.relation, ended); err != nil {
			stop(err)
			_ = execBriefly(ctx, watch, fmt.Sprint("KILL ", k.ID())) // the server notices a closed connection only when it sends a row
		}
	})
	var p rowBatch
	err = k.Each(reading, query, func(row [][]byte) error {
		p.add(row)
		if !p.heavy && len(p.rows) < portionRows {
			return nil
		}
		full := p
		p = rowBatch{}
		return deliver(full)
	})
	close(ended)
	watcher.Wait()
	if reading.Err() != nil {
		k.Close()
	}
	if err != nil {
		return readingError(ctx, k, t, cmp.Or(context.Cause(reading), err))
	}
	p.last = true
	return deliver(p)
}

// watchLock returns an error if the query of a table must end before its last row.
func watchLock(ctx context.Context, watch *mywire.Conn, r relation, ended <-chan struct{}) error {
	for {
		select {
		case <-ended:
			return ctx.Err()
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(lockWatchInterval):
		}
		if err := execBriefly(ctx, watch, "SELECT 1 FROM "+r.quoted()+" LIMIT 0"); err != nil {
			return err
		}
	}
}

// execBriefly runs a statement even if ctx has ended.
func execBriefly(ctx context.Context, k *mywire.Conn, sql string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lockWatchTimeout)
	defer cancel()
	return k.Exec(ctx, sql)
}

// wholeQuery prepares the session, and returns the query of readWhole. A user's query is wrapped, so that it gives canonical texts.
func wholeQuery(ctx context.Context, k *mywire.Conn, t *table, j capture.Job[relation]) (query string, err error) {
	if err := k.Exec(ctx, prepareReading); err != nil {
		return "", err
	}
	var absent []int
	from := t.quoted()
	if j.Query != "" {
		from = "(" + strings.TrimRight(j.Query, "; \t\r\n") + "\n) " + mywire.Quote(t.Name)
		absent, err = absentColumns(ctx, k, t, from)
	}
	return selectWithin(k.MariaDB(), 0) + t.selectList(absent...) + " FROM " + from + where(j.Filter), err
}

// absentColumns returns the columns of a table that a user's query lacks.
func absentColumns(ctx context.Context, k *mywire.Conn, t *table, from string) (absent []int, err error) {
	try := func(expression string) error { return k.Exec(ctx, "SELECT "+expression+" FROM "+from+" LIMIT 0") }
	if err := try("1"); err != nil {
		return nil, err
	}
	for i, a := range t.columns {
		switch err := try(mywire.Quote(a.Name)); {
		case errorNumber(err) == noColumn && (slices.Contains(t.key, i) || t.writer.InKey(i)):
			return nil, fmt.Errorf("the query for %s must select the key's column %s: %w", t.relation, a.Name, err)
		case errorNumber(err) == noColumn:
			absent = append(absent, i)
		case err != nil:
			return nil, err
		}
	}
	return absent, nil
}
