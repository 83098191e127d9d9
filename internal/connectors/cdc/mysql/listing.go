package mysql

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// listEvery is the time between two listings, in units of status.update.interval.ms.
const listEvery = 6

// lister lists the catalog at intervals, since a table can appear without DDL in the log, as by a grant.
type lister struct {
	background capture.Background[listing]
	ended      time.Time // when the last listing was taken
	finding    string    // the finding about it, or ""
	awaited    *listing  // its creation times are checked when the stream has reached its mark
}

type listing struct {
	tables []listedTable
	hidden hiddenColumns
	mark   binlog.Position
	err    error

	second    int64    // of the server's clock, before the listing
	accounted tableSet // before its tables have joined
}

// advanceListing never waits for the server. It begins no listing while tables are pending, so a stream that lags reaches their mark.
func (s *session) advanceListing() error {
	switch l, p := &s.lister, s.stream; {
	case l.background.Ready():
		found := l.background.Take()
		l.ended = time.Now()
		if err := l.classifyError(found.err); found.err != nil {
			return err
		}
		s.link.close() // its next login has the rights of the listing
		found.accounted = p.accounted
		l.awaited = &found
		return p.observe(s.capturedOf(found.tables), found.mark)
	case l.awaited != nil:
		if p.read.Compare(l.awaited.mark) >= 0 {
			p.checkCreations(*l.awaited)
			p.noteHiddenColumns(*l.awaited)
			l.awaited = nil
		}
	case !l.background.Busy() && len(p.pending.tables) == 0 && time.Since(l.ended)/listEvery >= statusInterval.Get(s.Config):
		p.pending, p.recentlyDefined = pendingTables{}, nil
		l.background.Start(s.ctx, s.Task, "listing the tables", s.link.another().listOnce, func() {})
	}
	return nil
}

// classifyError returns the error of a listing if it ends the session. Once the address leads to another server, no further listing would succeed.
func (l *lister) classifyError(err error) error {
	return capture.ClassifyError(&l.finding, "The search for new tables", err, func(err error) bool { return !errors.Is(err, errOtherServer) })
}

// listExpecting repeats a listing for a while if it lacks an expected table, which may also be dropped or hidden. MariaDB lists files, so
// it misses a table in the middle of a swap by RENAME TABLE, and a signal would not copy that table.
func listExpecting(ctx context.Context, expected tableSet, list func() ([]listedTable, error)) ([]listedTable, error) {
	const swapLimit, pause = 2 * time.Second, 200 * time.Millisecond
	for began := time.Now(); ; {
		last := time.Since(began) >= swapLimit
		all, err := list()
		found := make([]relation, len(all))
		for i, t := range all {
			found[i] = t.relation
		}
		if err != nil || last || (tableSet{}).with(found...).hasAll(expected) {
			return all, err
		}
		if err := retry.Sleep(ctx, pause); err != nil {
			return nil, err
		}
	}
}

// listOnce needs a new link, because a connection keeps the roles and the global rights of its login.
func (l *link) listOnce(ctx context.Context) (found listing) {
	defer l.close()
	f, err := newFormat(l.c, slog.New(slog.DiscardHandler))
	if err != nil {
		return listing{err: err}
	}
	if found.second, found.err = runQuery(ctx, l, responseTimeout, clock); found.err != nil {
		return found
	}
	found.tables, found.err = runQuery(ctx, l, queryTimeout.Get(l.c), selection(f.captures).names)
	if names := capture.HiddenNames(capture.SinksOf(ctx, capture.AnyTopic)...); found.err == nil && names != nil {
		found.hidden, found.err = runQuery(ctx, l, queryTimeout.Get(l.c), func(ctx context.Context, k *mywire.Conn) (hiddenColumns, error) {
			return listHidden(ctx, k, found.tables, names)
		})
	}
	if found.err == nil {
		found.mark, found.err = l.logEnd(ctx)
	}
	return found
}
