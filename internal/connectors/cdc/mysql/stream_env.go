package mysql

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

const (
	// catalogLimit is how long the binlog reader waits for the description of a table.
	catalogLimit = 5 * time.Second
	// copies is the number of copies of a large row that are in memory at once: as it is read, as a value, and in a record.
	copies = 3
)

func (s *session) definition(r relation, known *definition) (*definition, error) {
	began := time.Now()
	d, err := s.link.describe(s.ctx, r, catalogLimit)
	for errors.Is(err, errLocked) && time.Since(began) < catalogLimit-time.Second { // each try waits a second
		d, err = s.link.describe(s.ctx, r, catalogLimit)
	}
	if s.ctx.Err() == nil && (errors.Is(err, context.DeadlineExceeded) || errors.Is(err, errLocked)) {
		// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
		s.Warn("a query of information_schema timed out, so the schemas of a table's records may lack defaults", "table", r.String())
		return known, nil
	}
	return d, err
}

func (s *session) captured() ([]relation, error) {
	var expected tableSet
	if s.link.server.mariaDB {
		expected = s.stream.accounted
	}
	all, err := listExpecting(s.ctx, expected, func() ([]listedTable, error) {
		return runQuery(s.ctx, s.link, queryTimeout.Get(s.Config), selection(s.format.captures).tables)
	})
	s.estimates = map[relation]int64{}
	for _, t := range all {
		s.estimates[t.relation] = t.rows
	}
	return s.capturedOf(all), err
}

// capturedOf returns the captured tables in the order of table.include.list, since users order it by their foreign keys.
func (s *session) capturedOf(all []listedTable) (tables []relation) {
	rank := map[relation]int{}
	for _, t := range all {
		if r := t.relation; s.format.captures(r) {
			tables, rank[r] = append(tables, r), s.format.frame.Rank(r.Database, r.Name)
		}
	}
	s.breaks.Track(slices.Values(tables))
	slices.SortStableFunc(tables, func(a, b relation) int { return rank[a] - rank[b] })
	return tables
}

// sharesTopic implements envelope.Frame.SharesTopic, for the tables that the session has listed or has met in the binlog.
func (s *session) sharesTopic(database, name string) bool {
	var others []string
	for _, r := range slices.AppendSeq(slices.Collect(maps.Keys(s.estimates)), maps.Keys(s.stream.feeds)) {
		if r.original() != (relation{database, name}).original() && s.stream.feedOf(r).captured {
			others = append(others, s.format.frame.TopicOf(r.Database, r.Name))
		}
	}
	return capture.SharesTopic(s.ctx, s.format.frame.TopicOf(database, name), others)
}

func (s *session) sinks(r relation) []capture.Sink {
	return capture.SinksOf(s.ctx, s.format.frame.TopicOf(r.Database, r.Name))
}

func (s *session) executeSignal(sig capture.Signal) error {
	tables, err := s.captured()
	if err == nil {
		s.executeSignalOn(sig, tables)
	}
	return err
}

func (s *session) executeSignalOn(sig capture.Signal, tables []relation) {
	p := s.stream
	named := func(expressions string) ([]relation, error) { return matching(tables, expressions) }
	planned := slices.Clone(p.Snapshot)
	s.ReportSignal(sig, p.ExecuteSignal(sig, capture.Scope[relation]{Matching: named, Fits: p.fits, Initial: p.Initial}))
	p.markStoppedSnapshots(planned)
	s.copy.resume = time.Time{} // another job may be the first now
}

func (s *session) flush() error {
	switch p := s.stream; {
	case len(p.records) == 0:
		p.bytes = 0
		s.Memory.Release()
	case len(p.records) >= s.maxBatchSize, p.bytes >= batchBytes:
		return s.sendBatch()
	}
	return nil
}

func (s *session) files() ([]binlog.Position, error) {
	return runQuery(s.ctx, s.link, responseTimeout, logFiles)
}

func (s *session) reread(from binlog.Position, withRows bool) iter.Seq2[*binlog.Event, error] {
	o := s.options(from)
	o.ToEnd = true
	if !withRows {
		o.Captures = noRows
	}
	return func(yield func(*binlog.Event, error) bool) {
		r, stop, err := s.link.dump(s.ctx, o)
		if err != nil {
			yield(nil, err)
			return
		}
		defer stop()
		for {
			e, err := next(r)
			if errorNumber(err) == badLog {
				if files, _ := s.files(); len(files) > 0 && from.Compare(startOf(files[0])) < 0 {
					err = fmt.Errorf("reading %s again: %w", from, errPurged)
				}
			}
			if errors.Is(err, io.EOF) || !yield(e, err) || err != nil {
				return
			}
			s.busy()
		}
	}
}

func (s *session) options(from binlog.Position) binlog.Options {
	return binlog.Options{From: from, Captures: s.stream.wants, Queries: includeQuery.Get(s.Config), Reserve: s.reserve}
}

// next returns the next event.
func next(r *binlog.Reader) (*binlog.Event, error) {
	e, err := r.Next()
	if errors.Is(err, connect.ErrTooLarge) {
		err = fmt.Errorf("%w. Or leave the table out with table.exclude.list", err)
	}
	return e, err
}

// reserve waits for the memory of a large event. It goes to Poll with the next batch.
func (s *session) reserve(bytes int) error {
	for {
		ctx, cancel := context.WithTimeout(s.ctx, time.Second)
		err := s.Memory.Reserve(ctx, copies*bytes-s.Memory.Bytes())
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || s.ctx.Err() != nil {
			return err
		}
		s.stream.window = nil // the memory of a chunk is not free before the log has moved on
		s.stopCopier()
		s.busy()
	}
}
