package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

// snapshotState is the session's state for the running snapshot of a table.
type snapshotState struct {
	copier     *chunkReader // nil while there is no job; only the background work uses it while that runs
	background capture.Background[error]
	window     *window     // that the background work reads for
	chunks     chan *chunk // from the background work
	held       *chunk      // waits for its mark

	moved           time.Time     // when the background work began, or its last chunk was written
	snapshotFinding string        // the finding about the last try, or ""
	resume          time.Time     // of the next try
	backoff         time.Duration // the last pause of a snapshot whose attempts are costly
	interruptions   interruptions
}

// copyCanGoOn reports whether advanceCopy has something to do.
func (s *session) copyCanGoOn() bool {
	switch c, p := &s.copy, s.stream; {
	case c.window == nil:
		return p.queue() != nil && !p.now.Before(c.resume) && p.currentWindow(s.floor) != nil
	case c.window != p.window:
		return true
	case c.held != nil:
		return p.due(c.held)
	default:
		return len(c.chunks) > 0 || c.background.Ready()
	}
}

// advanceCopy takes the next step of the snapshots, and never waits for the server. The background work calls wake when there is another step.
func (s *session) advanceCopy(wake func()) error {
	c, p := &s.copy, s.stream
	p.now = time.Now()
	if p.queue() == nil {
		p.window = nil
		s.endCopies()
		return nil
	}
	if w := p.currentWindow(s.floor); w != c.window {
		if c.window != nil {
			c.resume = p.now.Add(c.interruptions.note(c.window, s.rotates()))
		}
		s.stopCopier()
		if w == nil || p.now.Before(c.resume) {
			return nil
		}
		return s.startCopier(w, wake)
	}
	ended := c.background.Ready() // then all its chunks are sent
	if c.held == nil && len(c.chunks) > 0 {
		c.held = <-c.chunks
	}
	switch {
	case c.held != nil && p.due(c.held):
		return s.writeHeld()
	case c.held == nil && ended:
		return s.copyFailed(c.background.Take())
	}
	return nil
}

// rotates reports whether each attempt of a snapshot may rotate the binlog.
func (s *session) rotates() bool { return s.stream.mode.Streams && !s.link.server.gtids }

func (s *session) startCopier(w *window, wake func()) (err error) {
	c, j := &s.copy, w.job
	if c.copier == nil {
		if c.copier, err = newCopier(s.Host, s.link); err != nil {
			return err
		}
		c.copier.format.frame.Inheritance = s.format.frame.Inheritance
	}
	j.Query = s.stream.queryOf(w)
	reader, fence, chunks := c.copier, w.fence, make(chan *chunk, 1)
	c.window, c.chunks, c.moved = w, chunks, time.Now()
	c.background.Start(s.ctx, s.Task, "copying a table", func(ctx context.Context) error {
		return reader.copy(ctx, j, fence, func(next *chunk) error {
			select {
			case chunks <- next:
				wake()
				return nil
			case <-ctx.Done():
				next.memory.Release()
				return ctx.Err()
			}
		})
	}, wake)
	return nil
}

func (s *session) stopCopier() {
	c := &s.copy
	_ = c.background.Take() // its window is closed
	if len(c.chunks) > 0 {
		(<-c.chunks).memory.Release()
	}
	if c.held != nil {
		c.held.memory.Release()
	}
	c.window, c.held = nil, nil
}

func (s *session) endCopies() {
	if s.copy.copier != nil {
		s.stopCopier()
		s.copy.copier.link.close()
		s.copy = snapshotState{}
	}
}

func (s *session) writeHeld() error {
	c := &s.copy
	complete, err := s.stream.merge(c.held)
	if err != nil {
		return err
	}
	if c.held.memory.Bytes() > 0 { // each turn ends with an empty reservation
		s.Memory = c.held.memory
	}
	if complete || c.held.after != nil && !c.window.interrupted {
		c.interruptions = interruptions{}
	}
	c.held, c.moved, c.snapshotFinding = nil, time.Now(), ""
	if err := s.sendBatch(); err != nil || !complete {
		return err
	}
	c.backoff = 0
	s.Host.Event("the copy of a table is complete", "table", c.window.job.Table.String(), "rows", c.window.job.Rows)
	if s.stream.queue() == nil {
		s.Host.RequestCommit()
	}
	s.report()
	return nil
}

// copyFailed takes the error of the background work. A table that the server does not let it read does not stop the log.
func (s *session) copyFailed(err error) error {
	c, j, number := &s.copy, s.copy.window.job, errorNumber(err)
	pause := capture.RetryWait.Get(s.Config)
	s.stopCopier()
	c.copier.link.close() // the next login may have further rights
	switch _, ofQuery := errors.AsType[queryError](err); {
	case errors.Is(err, errOtherServer):
		return err
	case errors.Is(err, capture.ErrNotAutomatic):
		// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
		s.Warn("a table needs a snapshot, but no automatic one is taken, so its topic keeps the rows that it has",
			"table", j.Table.String(), "reason", err)
		s.stream.endJob()
		return s.sendBatch()
	case !ofQuery && s.stream.givesUp(j, err):
		// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
		s.Warn("skipping the snapshot of a table that was dropped or is not visible to the database user; it is taken if the table "+
			"reappears", "table", j.Table.String())
		s.stream.endJob()
		return s.sendBatch()
	case errors.Is(err, errChanged) && c.snapshotFinding == "":
		pause = 0
	case temporary(err):
		pause = min(pause, time.Second)
	case ofQuery && j.Narrowed() && number != 0 && number != tableDenied && number != columnDenied:
		s.Refuse("The snapshot of %s with the filter %.200q is given up: %v", j.Table, cmp.Or(j.Filter, j.Query), err)
		s.stream.endJob()
		return s.sendBatch()
	case number == 0:
		return fmt.Errorf("copying %s: %w", j.Table, err)
	}
	repeatsRows := j.Rows > 0 && j.After == nil
	if repeatsRows || s.rotates() && !temporary(err) {
		c.backoff = min(max(pause, 2*c.backoff), time.Hour)
		pause = c.backoff
	}
	if text := fmt.Sprintf("The snapshot of %s waits, and is tried again: %v.", j.Table, err); text != c.snapshotFinding {
		c.snapshotFinding = text
		// Verdict: harmless.
		s.Warn(text)
	}
	c.resume, s.stream.window = time.Now().Add(pause), nil
	return nil
}

// copyOnly copies the tables without the log.
func (s *session) copyOnly() error {
	news := make(chan struct{}, 1)
	wake := func() {
		select {
		case news <- struct{}{}:
		default:
		}
	}
	s.stream.Partial = nil // a window would wait for them
	for s.stream.queue() != nil {
		if err := s.advanceCopy(wake); err != nil {
			return err
		}
		s.busy()
		if s.copyCanGoOn() {
			continue
		}
		select {
		case <-news:
		case <-time.After(time.Second):
		case <-s.ctx.Done():
			return s.ctx.Err()
		}
	}
	s.Succeeded()
	s.report()
	return nil
}
