package registry

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/services/registry/state"
)

// change is a pending write request. decide gets the current state, and returns the records to write.
type change struct {
	decide func(*state.Snapshot) ([]state.Record, error)
	done   chan error
}

// errMoved says that the state has changed since a change was evaluated. By then the registry's snapshot has the new state.
var errMoved = errors.New("what the change was decided on has changed")

// maxChanges bounds how many changes are written together.
const maxChanges = 256

// change queues a change for the writer goroutine. This instance must be the leader. It returns when the records are stored and applied.
func (r *Registry) change(ctx context.Context, decide func(*state.Snapshot) ([]state.Record, error)) error {
	c := &change{decide, make(chan error, 1)}
	select {
	case r.changes <- c:
	case <-ctx.Done():
		return errTimeout.with("the write did not begin in time")
	}
	return <-c.done // the time of a write is bounded, and its outcome matters
}

// write is the loop of the only goroutine that writes to the topic. It evaluates the waiting changes in order, each on the state that
// results from those before it, and writes them as one batch.
func (r *Registry) write(ctx context.Context) {
	var term state.Leader
	var again <-chan time.Time // after restore has failed
	restore := func() {
		ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout)
		defer cancel()
		err := r.restore(ctx)
		if err != nil && again == nil && !errors.Is(err, state.ErrFenced) {
			// Verdict: elsewhere: Another client has written, deleted or recreated what the registry stores.
			r.cfg.Log.Error("the schemas are only in memory, because they cannot be written back to the recreated schemas topic; keep "+
				"the registry running while it retries", "topic", r.cfg.Topic, "err", err)
		}
		if again = nil; err != nil {
			again = time.After(time.Second)
		}
	}
	for {
		var batch []*change
		select {
		case c := <-r.changes:
			batch = append(batch, c)
		case <-r.log.replacements:
			restore()
			continue
		case <-again:
			restore()
			continue
		case <-ctx.Done():
			return
		}
	gather:
		for len(batch) < maxChanges {
			select {
			case c := <-r.changes:
				batch = append(batch, c)
			default:
				break gather
			}
		}
		term = r.writeBatch(ctx, term, batch)
	}
}

// writeBatch answers each change, and returns the term that the next batch goes on with.
func (r *Registry) writeBatch(ctx context.Context, term state.Leader, batch []*change) state.Leader {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout)
	defer cancel()
	if link := r.log.link(ctx); link != "" {
		r.refuseWrites(batch, link)
		return state.Leader{}
	}
	if err := r.restore(ctx); err != nil {
		return r.failed(batch, err)
	}
	term, err := r.claim(ctx, term)
	if err != nil {
		return r.failed(batch, err)
	}
	ahead := state.On(r.now())
	var records []state.Record
	var written, moved []*change
	defer func() {
		for _, c := range moved {
			c.done <- errMoved
		}
	}()
	for i, c := range batch {
		more, err := c.decide(ahead.Snapshot())
		if errors.Is(err, errMoved) {
			moved = append(moved, c)
			continue
		}
		if err != nil || len(more) == 0 {
			c.done <- err
			continue
		}
		for _, record := range more {
			if err = ahead.Apply(record); err != nil {
				break
			}
		}
		if err != nil { // what was applied of it makes the rest of the batch unsure
			c.done <- errStore.with("the change cannot be applied: %v", err)
			return r.failed(append(written, batch[i+1:]...), errStore.with("another change of the same batch failed"))
		}
		records, written = append(records, more...), append(written, c)
	}
	if len(written) == 0 {
		return term
	}
	for i := range records {
		records[i].Leader = term
	}
	if err = r.log.append(ctx, records); err == nil {
		err = r.restore(ctx) // if the topic was replaced meanwhile, requests do not see the records before this
	}
	if err != nil {
		return r.failed(written, err)
	}
	for _, c := range written {
		c.done <- nil
	}
	return term
}

// claim begins a term of this instance, unless its term lasts. Whatever was written before is applied then, also what
// this instance does not know the outcome of.
func (r *Registry) claim(ctx context.Context, term state.Leader) (state.Leader, error) {
	if !r.leader.Load().self {
		return term, errNoLeader.with("this instance does not lead")
	}
	return r.fence(ctx, term)
}

// fence is claim for any instance. Records of earlier terms that come after it are not applied.
func (r *Registry) fence(ctx context.Context, term state.Leader) (state.Leader, error) {
	current := r.log.term()
	for term == (state.Leader{}) || current != term {
		if err := r.log.catchUp(ctx); err != nil {
			return term, err
		}
		current = r.log.term()
		term = state.Leader{Epoch: current.Epoch + 1, Instance: r.instance}
		noop := r.now().Noop()
		noop.Leader = term
		if err := r.log.append(ctx, []state.Record{noop}); err != nil && !errors.Is(err, state.ErrFenced) {
			return term, err
		}
		current = r.log.term()
	}
	return term, r.log.repair(ctx, term) // also what a former leader wrote while this term began
}

// failed answers changes whose records may or may not be stored. The next batch begins a new term, after them.
func (r *Registry) failed(batch []*change, err error) state.Leader {
	var apiErr *apiError
	switch {
	case errors.As(err, &apiErr):
	case errors.Is(err, kerr.MessageTooLarge):
		apiErr = errTooLarge.with("the record is larger than max.message.bytes of the topic %s", r.cfg.Topic)
	case errors.Is(err, state.ErrFenced):
		apiErr = errNoLeader.with("another instance has become the leader")
	case errors.Is(err, context.DeadlineExceeded):
		apiErr = errTimeout.with("the topic %s did not take the records within %v", r.cfg.Topic, r.cfg.Timeout.Round(time.Millisecond))
	default:
		apiErr = errStore.with("cannot write to the topic %s: %v", r.cfg.Topic, err)
	}
	for _, c := range batch {
		c.done <- apiErr
	}
	return state.Leader{}
}
