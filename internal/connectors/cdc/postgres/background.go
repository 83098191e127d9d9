package postgres

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

// auxConn is an additional connection for background work. One goroutine at a time uses it, and opens it again after a failure.
type auxConn struct {
	c connect.Config
	// bare says that database.initial.statements do not run on it.
	bare bool
	k    *catalog
}

func (a *auxConn) open(ctx context.Context) (_ *catalog, err error) {
	switch {
	case a.k != nil && !a.k.db.IsClosed():
		a.k.ctx = ctx
	case a.bare:
		a.k, err = dial(ctx, a.c)
	default:
		a.k, err = dialTask(ctx, a.c)
	}
	return a.k, err
}

func (a *auxConn) close() {
	if a.k != nil {
		a.k.close()
		a.k = nil
	}
}

// wake ends the walReader's wait for the log. Any goroutine may call it.
func (f *walReader) wake() { _ = f.socket.SetReadDeadline(time.Now()) }

// hasResult reports whether any background work has a result.
func (f *walReader) hasResult() bool {
	return f.refreshing.Ready() || f.heartbeatQuery.Ready() || f.reading.Ready()
}

// collect handles the results of the background work.
func (f *walReader) collect() error {
	if f.heartbeatQuery.Ready() {
		if err := capture.ClassifyError(&f.heartbeatFinding, "heartbeat.action.query", f.heartbeatQuery.Take(), temporary); err != nil {
			return err
		}
	}
	if f.refreshing.Ready() {
		if err := f.applyRefresh(f.refreshing.Take()); err != nil {
			return err
		}
	}
	if f.reading.Ready() {
		return f.takeChunk(f.reading.Take())
	}
	return nil
}

// tableRefresh is the result of a background search for new tables.
type tableRefresh struct {
	number      int // of the session's listings when it began
	publication *publication
	tables      listing
	err         error
}

// refresh looks for new tables, and publishes them.
func (f *walReader) refresh() error {
	if f.refreshing.Busy() {
		return nil
	}
	t, number, former := f.task, f.listings, slices.Clone(f.at.Tables)
	f.refreshing.Start(f.ctx, f.Task, "looking for new tables", func(ctx context.Context) tableRefresh {
		ctx, cancel := context.WithTimeout(ctx, 2*quietLimit) // TCP takes a quarter of an hour to notice a server that has vanished
		defer cancel()
		l := tableRefresh{number: number}
		l.publication, l.tables, l.err = t.refreshOnNewConn(ctx, former)
		return l
	}, f.wake)
	return nil
}

func (t *task) refreshOnNewConn(ctx context.Context, former []uint32) (*publication, listing, error) {
	frame, err := quietFrame(t.Config)
	if err != nil {
		return nil, nil, err
	}
	k, err := dialTask(ctx, t.Config)
	if err != nil {
		return nil, nil, err
	}
	defer k.close()
	return (&publisher{t.Task, k, frame, former}).publish(true)
}

func (f *walReader) applyRefresh(l tableRefresh) error {
	if l.err != nil || l.number != f.listings { // a signal has made the session list the tables meanwhile, so this listing is older
		return capture.ClassifyError(&f.refreshFinding, "The look for new tables", l.err, temporary)
	}
	f.publication, f.refreshFinding = l.publication, ""
	shapes := f.at.shapes
	if err := f.adopt(l.tables); err != nil || f.at.shapes == shapes {
		return err
	}
	return f.sendBatch()
}

func (f *walReader) heartbeat() error {
	if query := capture.HeartbeatQuery.Get(f.c); query != "" && !f.heartbeatQuery.Busy() {
		f.heartbeatQuery.Start(f.ctx, f.Task, "running heartbeat.action.query", func(ctx context.Context) error {
			k, err := f.heartbeatConn.open(ctx)
			if err == nil {
				_, err = k.db.Exec(ctx, query)
			}
			return err
		}, f.wake)
	}
	f.records = f.format.frame.Heartbeat(f.records, time.Now())
	return nil
}

// quietFormat is for a goroutine that builds queries concurrently with the one that makes records.
func quietFormat(c connect.Config) (*format, error) {
	return newFormat(c, slog.New(slog.DiscardHandler))
}
