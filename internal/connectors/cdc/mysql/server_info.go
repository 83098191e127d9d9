package mysql

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// serverInfo is what the validation and the inspection read from a server.
type serverInfo struct {
	host      string
	conn      *mywire.Conn
	format    *format
	server    server
	channels  []channel
	logged    filter
	retention retention
	lastFile  string     // of the log
	tables    []relation // the captured ones that the user sees
	signals   bool       // it sees the table of signal.data.collection
}

// extraQuery reads something from a server that serverInfo does not have.
type extraQuery[T any] func(*serverInfo, context.Context, connect.Config) (T, error)

// onEachHost asks all servers at once, so that a silent one does not use up the time of the others.
func onEachHost[T any](ctx context.Context, c connect.Config, query extraQuery[T]) (values []T, failures []error) {
	ctx, cancel := context.WithTimeout(ctx, 25*time.Second)
	defer cancel()
	all := hosts(c)
	results, errs := make([]T, len(all)), make([]error, len(all))
	var running sync.WaitGroup
	for i, host := range all {
		running.Go(func() { results[i], errs[i] = onHost(ctx, c, host, query) })
	}
	running.Wait()
	for i, err := range errs {
		if err != nil {
			failures = append(failures, err)
		} else {
			values = append(values, results[i])
		}
	}
	return values, failures
}

func onHost[T any](ctx context.Context, c connect.Config, host string, query extraQuery[T]) (none T, err error) {
	defer func() { // the worker guards only its own goroutine
		if cause := recover(); cause != nil {
			err = fmt.Errorf("asking %s: panic: %v", host, cause)
		}
	}()
	s := &serverInfo{host: host}
	if s.conn, err = dial(ctx, c, host); err != nil {
		return none, err
	}
	defer s.conn.Close()
	if err := s.read(ctx, c); err != nil {
		return none, err
	}
	return query(s, ctx, c)
}

// read leaves out what the user may not read.
func (s *serverInfo) read(ctx context.Context, c connect.Config) (err error) {
	if s.format, err = newFormat(c, slog.New(slog.DiscardHandler)); err != nil {
		return err
	}
	if s.server, err = describeServer(ctx, s.conn); err != nil {
		return err
	}
	if s.channels, err = s.server.channels(ctx, s.conn); unlessDenied(err) != nil {
		return err
	}
	status, err := s.conn.Named(ctx, s.server.statusQuery())
	if unlessDenied(err) != nil {
		return err
	}
	if len(status) > 0 {
		s.logged, s.lastFile = newFilter(status[0], "Binlog_"), status[0]["File"]
	}
	if s.retention, err = readRetention(ctx, s.conn, s.server, s.host); err != nil {
		return err
	}
	wanted := selection(func(r relation) bool { return s.format.captures(r) || r.String() == capture.SignalTable.Get(c) })
	all, err := wanted.names(ctx, s.conn)
	for _, t := range all {
		s.signals = s.signals || t.String() == capture.SignalTable.Get(c)
		if s.format.captures(t.relation) {
			s.tables = append(s.tables, t.relation)
		}
	}
	return err
}

// losses names the tables whose topics would be wrong from the start, and what could make them so without a sign.
func (s *serverInfo) losses() (all capture.Findings) {
	unlogged := s.logged.dropped(s.tables)
	// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
	all.Add(len(unlogged) > 0, "The log has no changes of %s. Remove binlog_do_db and binlog_ignore_db from the server's option file, "+
		"and restart it.", capture.Names(unlogged))
	if len(s.channels) > 0 && s.server.replicates(s.channels) {
		stale := s.tables
		for _, c := range s.channels {
			stale = c.filter.dropped(stale)
		}
		// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
		all.Add(len(stale) > 0, "The server is a replica whose options replicate_* leave out the changes of %s. Name the primary.",
			capture.Names(stale))
	}
	// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
	all.Add(s.server.traceless() != "", "%s", s.server.traceless())
	count := map[string]int{}
	for _, t := range s.tables {
		count[s.format.frame.TopicOf(t.Database, t.Name)]++
	}
	shared := slices.DeleteFunc(slices.Clone(s.tables), func(t relation) bool {
		return count[s.format.frame.TopicOf(t.Database, t.Name)] == 1
	})
	// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
	all.Add(len(shared) > 0, capture.SharedTopics, capture.Names(shared))
	return all
}
