package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// responseTimeout bounds the wait for a short query: TCP takes a quarter of an hour to notice a server that has vanished.
const responseTimeout = 30 * time.Second

var errOtherServer = connect.Retry(errors.New("the address now leads to another server"))

// link is a connection to the server of a session. One goroutine at a time uses it, and opens it again after a failure.
type link struct {
	c       connect.Config
	host    string
	server  server
	reserve func(size int) error // see mywire.Options
	k       *mywire.Conn
	sender  uint32 // the id of the connection of the last dump
}

// another returns a further link to the same server.
func (l *link) another() *link { return &link{c: l.c, host: l.host, server: l.server} }

// verify closes a new connection that a proxy or DNS has led to another server, where the session's positions mean nothing.
func (l *link) verify(ctx context.Context, k *mywire.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	s, err := describeServer(ctx, k)
	if err == nil && (s.id != l.server.id || s.uuid != l.server.uuid) {
		err = errOtherServer
	}
	if err != nil {
		_ = k.Close()
	}
	return err
}

func (l *link) open(ctx context.Context) (*mywire.Conn, error) {
	if l.k != nil && l.k.IsValid() {
		return l.k, nil
	}
	l.close()
	k, err := dialTask(ctx, l.c, l.host, l.reserve)
	if err == nil {
		err = l.verify(ctx, k)
	}
	if err == nil {
		l.k = k
	}
	return l.k, err
}

func (l *link) close() {
	if l.k != nil {
		_ = l.k.Close()
		l.k = nil
	}
}

// runQuery runs some queries within a time limit. A limit of 0 means no limit.
func runQuery[T any](ctx context.Context, l *link, limit time.Duration, f func(context.Context, *mywire.Conn) (T, error)) (result T, err error) {
	k, err := l.open(ctx)
	if err != nil {
		return result, err
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(limit, math.MaxInt64))
	defer cancel()
	return f(ctx, k)
}

func (l *link) logEnd(ctx context.Context) (binlog.Position, error) {
	return runQuery(ctx, l, responseTimeout, func(ctx context.Context, k *mywire.Conn) (binlog.Position, error) { return logEnd(ctx, k, l.server) })
}

func (l *link) describe(ctx context.Context, r relation, limit time.Duration) (*definition, error) {
	return runQuery(ctx, l, limit, func(ctx context.Context, k *mywire.Conn) (*definition, error) { return describe(ctx, k, r) })
}

// dump reads the log on a new connection, until ctx ends or stop is called.
func (l *link) dump(ctx context.Context, o binlog.Options) (r *binlog.Reader, stop func(), err error) {
	begin, cancel := context.WithTimeout(ctx, connectTimeout.Get(l.c)+responseTimeout)
	defer cancel()
	k, err := dial(begin, l.c, l.host)
	if err != nil {
		return nil, nil, err
	}
	if err := l.verify(begin, k); err != nil {
		return nil, nil, err
	}
	l.sender, o.Silence = k.ID(), max(keepAlive.Get(l.c), 10*o.Heartbeat)
	if r, err = binlog.Dump(begin, k, o); err != nil {
		_ = k.Close()
		return nil, nil, err
	}
	forget := context.AfterFunc(ctx, func() { _ = r.Close() })
	return r, func() {
		forget()
		_ = r.Close()
	}, nil
}

func noRows(_, _ string) bool { return false }

// head reads the first event of a file.
func (l *link) head(ctx context.Context, at binlog.Position) (fileID, error) {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	r, stop, err := l.dump(ctx, binlog.Options{From: startOf(at), ToEnd: true, Captures: noRows})
	if err != nil {
		return fileID{}, err
	}
	defer stop()
	for {
		if e, err := r.Next(); err != nil {
			return fileID{}, fmt.Errorf("reading the start of %s: %w", at.File, err)
		} else if e.Kind == binlog.FileStart {
			return fileID{Created: e.Time, Server: e.ServerID}, nil
		}
	}
}
