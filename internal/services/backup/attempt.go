package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/backupproto"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

const (
	attemptsMax = 20
	// The attempts for a point may take as long as the interval between points, within these bounds.
	minTimeout, maxTimeout = 2 * time.Second, time.Minute
)

var errBehind = errors.New("the backup is catching up")

// bestCut makes attempts until one is transactionally consistent (exact). It returns the best cut or nil, and the reason why that cut is not
// exact.
func (w *writer) bestCut(ctx context.Context) (best *cut, why error) {
	deadline := w.now().Add(min(max(w.Every, minTimeout), maxTimeout))
	holds, inexact := backupproto.MaxHolds, false
	for n := range attemptsMax {
		hold := inexact && holds > 0 && w.mayHold() // a quiet source needs no hold
		if hold {
			holds--
		}
		pause := 25 * time.Millisecond // an election may be under way
		e, err := w.attempt(ctx, hold, deadline)
		why, inexact = err, false
		if err == nil {
			if best, why = w.evaluator.decide(e); why == nil {
				break
			}
			pause, inexact = 2*time.Millisecond, errors.Is(why, errCommitting) || errors.Is(why, errUnstable)
		}
		lasting := errors.Is(why, errDenied) || errors.Is(why, errNoLists) // two attempts give the best loose point
		if lasting && n > 0 || w.fatal != nil || w.now().After(deadline) || w.sleep(ctx, time.Duration(n)*pause) != nil {
			break
		}
	}
	if !w.partialCut().continues(best) { // a later attempt has replaced a copy
		return nil, why
	}
	return best, why
}

// mayHold reports whether the brokers' rate limit allows another hold, that is, another pause of transaction commits. Each broker counts by
// itself. If the writer asked more often, the brokers could use up their holds at different times, and never pause together.
func (w *writer) mayHold() bool { return w.now().Sub(w.holds[0]) >= backupproto.HoldsWindow }

// attempt performs the steps in the diagram of doc.go once. An error means that its observations cannot be used for a restore point.
func (w *writer) attempt(ctx context.Context, hold bool, deadline time.Time) (*evidence, error) {
	if err := w.prepare(ctx); err != nil {
		return nil, err
	}
	e := &evidence{cut: *w.partialCut(), before: w.view}
	e.probe = cmp.Or(w.blind, w.source.probe(ctx, w.view, w.deniedNames(aclTransactionalID)))
	starts, err := w.source.offsets(ctx, w.partitions, logStart) // rule 4b
	if err != nil {
		return nil, err
	}
	stable, err := w.source.offsets(ctx, w.partitions, lastStable)
	if err != nil {
		return nil, err
	}
	if err := w.window(ctx, e, hold); err != nil {
		return nil, err
	}
	if err := w.endSchemas(ctx, e); err != nil {
		return nil, err
	}
	e.time = w.now()
	if err := w.copyUpTo(ctx, e.spans, deadline); err != nil {
		return nil, err
	}
	for i, p := range w.partitions {
		e.spans[i].role = p.topic.role // the copying may have recognized it
		// A new leader may have an earlier start than the one at which the copy began.
		e.spans[i].start, e.spans[i].stable = min(max(starts[i], p.current.First), e.spans[i].end()), stable[i]
	}
	if e.after, err = w.source.views(ctx, w.view); err != nil {
		return nil, err
	}
	if err := e.void(); err != nil {
		return nil, err
	}
	e.anyTransactions, e.newTransactions = w.anyTransactions, w.newTransactions
	w.confirmed(e.groups)
	return e, nil
}

// prepare reads the metadata, and makes sure that the present leader of each partition continues its copy.
func (w *writer) prepare(ctx context.Context) error {
	if err := w.refresh(ctx); err != nil {
		return err
	}
	unchecked := func(c *logCopy) bool { return c.checked != c.of.leader || c.err != nil }
	for range 2 { // the first round may begin new copies
		w.round(ctx, w.currentCopies(unchecked))
	}
	for _, p := range w.partitions {
		if err := p.problem(); err != nil {
			return err
		}
	}
	return nil
}

// window takes the steps from A to B.
func (w *writer) window(ctx context.Context, e *evidence, hold bool) error {
	if hold {
		began := w.now()
		w.holdOutcome = w.source.hold(ctx, w.view, backupproto.Hold)
		w.holds[copy(w.holds[:], w.holds[1:])] = w.now()
		defer func() {
			if w.holdOutcome == backupproto.Held || w.holdOutcome == backupproto.Expired {
				w.Metrics.hold.Store(int64(w.now().Sub(began))) // brokers answer the release long after the commits go on
			}
			if w.source.hold(ctx, w.view, backupproto.Release) == backupproto.Expired && w.holdOutcome == backupproto.Held {
				w.holdOutcome = backupproto.Expired
			}
		}()
	}
	a, err := w.source.offsets(ctx, w.partitions, highWatermark)
	if err != nil {
		return err
	}
	e.firstList = w.source.committing(ctx, w.view)
	// Rule 2c. A broker that knows the hold applies offsets before it completes a commit.
	e.groups, err = w.source.groups(ctx, w.view, w.groups, w.holdOutcome == backupproto.Unsupported)
	e.offsets = err
	if errors.Is(err, errUnstable) {
		e.groups, err = w.source.groups(ctx, w.view, w.groups, false)
	}
	if err != nil { // without its offsets, a group might skip records
		return err
	}
	e.secondList = w.source.committing(ctx, w.view)
	b, err := w.source.offsets(ctx, w.partitions, highWatermark) // rule 4a
	for i := range e.spans {
		e.spans[i].a, e.spans[i].b = a[i], b[i]
	}
	return err
}

// endSchemas is rule 5b.
func (w *writer) endSchemas(ctx context.Context, e *evidence) error {
	of := slices.DeleteFunc(slices.Clone(w.partitions), func(p *partition) bool { return p.topic.role != schemas })
	ends, err := w.source.offsets(ctx, of, highWatermark)
	for i := range e.spans {
		if s := &e.spans[i]; s.role == schemas {
			s.b, ends = ends[0], ends[1:]
		}
	}
	return err
}

// copyUpTo copies each partition up to B, and notes markers and gaps in its span.
func (w *writer) copyUpTo(ctx context.Context, spans []span, deadline time.Time) error {
	copies := w.currentCopies(func(*logCopy) bool { return true })
	defer func() {
		for _, c := range copies {
			c.span = nil
		}
	}()
	for i, c := range copies {
		c.span = &spans[i]
		// Rule 1 needs every batch from A on to arrive during the attempt.
		if c.Next > c.span.a || c.span.a > c.span.b {
			c.checked = noLeader
			return fmt.Errorf("the high watermark of %s went back", c.span.name)
		}
		c.of.high = c.span.b
	}
	for short, first := slices.Clone(copies), true; ; first = false {
		if short = slices.DeleteFunc(short, func(c *logCopy) bool { return c.Next >= c.span.b }); len(short) == 0 {
			return nil
		}
		if !first && w.now().After(deadline) {
			return errBehind
		}
		progress := w.round(ctx, short)
		for _, c := range short {
			if c.err != nil {
				return c.of.failed(c.err)
			}
		}
		if !progress {
			_ = w.sleep(ctx, 10*time.Millisecond)
		}
		if err := cmp.Or(w.fatal, ctx.Err()); err != nil {
			return err
		}
	}
}

// confirmed records that every broker has confirmed the metadata: the offsets belong to these topics, and the ends were the true ones.
func (w *writer) confirmed(groups []format.Group) {
	w.groups = groups
	for _, p := range w.partitions {
		for c := range p.copies {
			if c.checked == p.leader && !c.reached.IsZero() {
				c.Complete, c.CaughtUp = c.reached, true
			}
		}
	}
}

// partialCut returns all that was copied.
func (w *writer) partialCut() *cut {
	all := &cut{format.Partial, w.now(), make([]span, len(w.partitions)), w.groups}
	for i, p := range w.partitions {
		s := span{name: p.name(), role: p.topic.role, linked: p.topic.linked}
		if c := p.current; c != nil {
			s.copy, s.start, s.a, s.b = c.ID, min(max(c.First, c.sourceStart), c.Next), c.Next, c.Next
		}
		all.spans[i] = s
	}
	return all
}
