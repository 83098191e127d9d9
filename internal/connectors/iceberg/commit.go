package iceberg

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	// checkInterval is how often a task sees whether a commit is due. Its first records are due at once, so that a new table soon has rows.
	checkInterval = time.Second
	// retryInterval is how long a task reads again after a failed commit, before it tries the next one.
	retryInterval = 15 * time.Second
	// quietInterval is how often a table without new rows gets the offsets, so that a restart does not rewind far for it.
	quietInterval = time.Hour
)

func (s *sink) commitAtIntervals(ctx context.Context) error {
	pause := min(Interval.Get(s.config), checkInterval)
	for wait := pause; retry.Sleep(ctx, wait) == nil; {
		switch err := classify(s.commitIfDue(ctx)); {
		case ctx.Err() != nil:
		case err == nil, errors.Is(err, errMoved):
			wait = pause
		case errors.Is(err, connect.ErrRetriable):
			s.t.Retrying(err)
			wait = min(2*wait, retryInterval)
		default:
			return err
		}
	}
	return nil
}

func (s *sink) commitIfDue(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.position(ctx); err != nil {
		return err
	}
	if !s.commitFailed {
		s.t.Retrying(nil)
	}
	if s.uncommitted == 0 || !s.files.empty() && time.Now().Before(s.due) { // records that no table needs are done at once
		return nil
	}
	return s.commit(ctx, false)
}

// commit appends all rows to their tables, and reports the records as done. A table without rows gets the offsets only now and then,
// unless quietToo is set. After an error the task begins again at the tables' offsets.
func (s *sink) commit(ctx context.Context, quietToo bool) error {
	if !s.positioned {
		return nil
	}
	interval := Interval.Get(s.config)
	err := s.append(ctx, quietToo)
	if s.commitFailed = err != nil && !errors.Is(err, table.ErrMoved); err != nil {
		s.startOver(ctx)
		s.due = time.Now().Add(min(interval, retryInterval))
		if errors.Is(err, table.ErrMoved) || errors.Is(err, table.ErrTopicChanged) {
			s.t.Event("another task has committed to the table, so this one rewinds", "error", err)
			return errMoved
		}
		return err
	}
	for _, p := range s.parts {
		p.done(s.t)
	}
	s.t.RequestCommit()
	s.uncommitted = 0
	clear(s.noted)
	s.report()
	return nil
}

func (s *sink) append(ctx context.Context, quietToo bool) error {
	if err := s.files.storeAll(ctx); err != nil {
		return fmt.Errorf("storing the data files: %w", err)
	}
	if err := s.t.AwaitRejections(ctx); err != nil {
		return err
	}
	for _, t := range s.sortedTargets() {
		b := &table.Batch{Stream: t.stream, Ranges: s.rangesOf(t), Files: s.files.take(t.table)}
		if t.table == nil || len(b.Ranges) == 0 || len(b.Files) == 0 && !quietToo && time.Since(t.committed) < quietInterval {
			continue
		}
		if err := t.table.Append(ctx, b); err != nil {
			t.table.Discard(ctx, b)
			return t.failure(err)
		}
		t.advance(b.Ranges)
		s.commits++
		s.due = time.Now().Add(Interval.Get(s.config))
		if t.shape != nil { // someone else may have changed the schema or the partitions
			if err := s.reshape(t); err != nil {
				return err
			}
		}
	}
	return nil
}

// rangesOf returns the records that the task has taken beyond the offsets of a table.
func (s *sink) rangesOf(t *target) (ranges []table.Range) {
	for tp, p := range s.parts {
		if from := t.next(tp); p.next != unknown && (from == table.NoOffset || p.next > from) {
			ranges = append(ranges, table.Range{Topic: tp.Topic, TopicID: p.topicID, Partition: tp.Partition, From: from, To: p.next})
		}
	}
	return ranges
}
