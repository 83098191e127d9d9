package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// chunkReader reads the chunks of one table at a time, in the background.
type chunkReader struct {
	host   *connect.SourceContext
	link   *link
	format *format // writes no warnings
	merges bool    // the log is read, so chunks need a fence and a mark

	passed *fence // the last fence that was awaited, or nil. Tables without recent changes share it
	paced  relation
	pace   capture.ChunkSizer // of that table

	// These are of the current call of copy.
	ctx        context.Context
	job        job
	definition *definition
	memory     *connect.Reservation // of the next chunk
	deliver    func(*chunk) error
}

// queryError is the error of a query that may have the user's SQL.
type queryError struct{ error }

func (q queryError) Unwrap() error { return q.error }

func newCopier(host *connect.SourceContext, sibling *link) (c *chunkReader, err error) {
	const packetBytes = 16 << 20 // a larger row is announced again with each further packet
	c = &chunkReader{host: host, link: sibling.another(), merges: modeOf(sibling.c).Streams, memory: host.NewReservation()}
	c.link.reserve = func(size int) error { return c.memory.Reserve(c.ctx, (copies+1)*min(size, packetBytes)) } // the driver has one too
	c.format, err = newFormat(sibling.c, slog.New(slog.DiscardHandler))
	return c, err
}

// copy delivers the rest of a job. It returns nil only after the last chunk.
func (c *chunkReader) copy(ctx context.Context, j job, f fence, deliver func(*chunk) error) (err error) {
	c.ctx, c.job, c.deliver = ctx, j, deliver
	defer func() { c.memory.Release() }()
	if c.merges && (c.passed == nil || !f.equals(*c.passed, c.link.server)) {
		if err := f.await(ctx, c.link); err != nil {
			return err
		}
		c.passed = &f
	}
	if c.definition, err = c.link.describe(ctx, j.Table, responseTimeout); err != nil {
		return err
	}
	if c.definition == nil { // if it comes back before the mark, its DDL closes the window
		return c.send(c.link, rowBatch{last: true})
	}
	if j.Query == "" {
		if _, err := runQuery(ctx, c.link, responseTimeout, j.Table.tryColumns); errorNumber(err) == tableDenied || errorNumber(err) == columnDenied {
			return fmt.Errorf("%w; grant SELECT on all columns", err)
		}
	}
	t, err := c.format.table(c.definition)
	if err != nil {
		return err
	}
	if j.Automatic && j.AtStart() {
		if err := c.checkSize(t); err != nil {
			return err
		}
	}
	if !t.chunked() || j.Query != "" {
		return c.whole(t)
	}
	return c.inChunks(t)
}

// checkSize counts the rows up to the limit of an automatic snapshot. MySQL's estimate may be a day old.
func (c *chunkReader) checkSize(t *table) error {
	if !t.chunked() {
		return capture.ErrNotAutomatic
	}
	beyond, err := runQuery(c.ctx, c.link, responseTimeout, func(ctx context.Context, k *mywire.Conn) ([]string, error) {
		key, err := nthKey(ctx, k, t, selectWithin(k.MariaDB(), capture.ChunkTimeout), nil, capture.MigrationRows.Get(c.link.c)+1)
		return key, readingError(ctx, k, t, err)
	})
	if beyond != nil || errors.Is(err, errOverran) {
		return capture.ErrNotAutomatic
	}
	return err
}

func (c *chunkReader) inChunks(t *table) error {
	c.job.Resume(t.order, len(t.key))
	if c.paced != t.relation {
		c.paced, c.pace = t.relation, capture.NewChunkSizer(capture.ChunkRows.Get(c.link.c))
	}
	for {
		began := time.Now()
		p, err := runQuery(c.ctx, c.link, 2*c.pace.Timeout+2*responseTimeout, func(ctx context.Context, k *mywire.Conn) (rowBatch, error) {
			return readChunk(ctx, k, t, c.job, c.pace)
		})
		switch {
		case errors.Is(err, errOverran):
			c.pace.TimedOut()
		case errors.Is(err, connect.ErrTooLarge) && c.pace.Rows > 1: // it may fit alone
			c.pace.Rows = 1
		case errors.Is(err, connect.ErrTooLarge):
			return fmt.Errorf("a row: %w. Or leave its large column out with column.exclude.list", err)
		case err != nil && c.link.k == nil: // of the login
			return err
		case err != nil:
			return queryError{err}
		default:
			c.pace.Completed(time.Since(began), len(p.rows), p.heavy)
			if err := c.send(c.link, p); err != nil || p.last {
				return err
			}
		}
		c.memory.Release()
	}
}

// whole reads a table in one query, so it begins again after each interruption.
func (c *chunkReader) whole(t *table) error {
	c.job.Resume("", 0)
	watcher, marker := c.link.another(), c.link.another()
	defer watcher.close()
	defer marker.close()
	k, errQuery := c.link.open(c.ctx)
	watch, errWatch := watcher.open(c.ctx)
	if err := cmp.Or(errQuery, errWatch); err != nil {
		return err
	}
	var errSend error
	err := readWhole(c.ctx, k, watch, t, c.job, func(p rowBatch) error {
		errSend = c.send(marker, p)
		return errSend
	})
	if err != nil && errSend == nil {
		return queryError{err}
	}
	return errSend
}

// send makes a chunk of rows that have just been read.
func (c *chunkReader) send(marker *link, p rowBatch) (err error) {
	next := &chunk{rowBatch: p, definition: c.definition, order: c.job.Order, passed: c.job.Rows}
	if c.merges {
		if next.mark, err = marker.logEnd(c.ctx); err != nil {
			return err
		}
	}
	if c.memory.Bytes() > 0 {
		next.memory, c.memory = c.memory, c.host.NewReservation()
	}
	c.job.After, c.job.Rows = p.after, c.job.Rows+int64(len(p.rows))
	return c.deliver(next)
}
