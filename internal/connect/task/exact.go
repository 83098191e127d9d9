package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// Exact is what a source needs for exactly-once delivery (KIP-618), which writes its records and its source offsets in one transaction.
type Exact struct {
	Client   *kgo.Client   // of this task alone, with its transactional id
	Batches  *live.Batches // of Client
	Creator  *live.Creator // of Client; nil for none
	Interval time.Duration // between the ends of transactions; 0: after each Poll; negative: when the connector says so
	// Record returns the record that stores a source offset in the offsets topic.
	Record func(partition, at connect.Fields) *kgo.Record
	// Stored is called with the source offsets of each committed transaction.
	Stored func(at map[*connect.Partition]connect.Fields)
}

// withinTimeout returns x with an interval that leaves a quarter of the transaction's timeout for the commit. The broker aborts an older
// transaction, and the task would then write the same records again for ever.
func (x Exact) withinTimeout(events *Events) *Exact {
	if x.Interval <= 0 {
		return &x
	}
	if limit := x.Client.OptValue(kgo.TransactionTimeout).(time.Duration) * 3 / 4; x.Interval > limit {
		events.Add("transactions end before transaction.boundary.interval.ms; a longer one needs a higher producer.override.transaction.timeout.ms",
			"after", limit)
		x.Interval = limit
	}
	return &x
}

// transaction is what a task has written since the last was committed.
type transaction struct {
	open  bool
	began time.Time
	at    map[*connect.Partition]connect.Fields
	done  []connect.Delivery
	sent  []*inFlight // only for a Deliverer: an interval may have millions of records

	written int64
	// failed is the first record that was rejected. Each transaction has its own pointer, because an abort rejects some records late.
	failed *atomic.Pointer[inFlight]

	promises sync.WaitGroup // counts the produce callbacks that the client has yet to call
}

// flush waits for the results of all records. The client's Flush does not wait for those that it has refused before buffering them.
func (t *transaction) flush(ctx context.Context, client *kgo.Client) error {
	if err := client.Flush(ctx); err != nil {
		return err
	}
	t.promises.Wait()
	return nil
}

// RunExact is Run with transactions. Any error ends the task: it is opened again at the positions of the last transaction that was
// committed, and never continues from the middle of one.
func (s *Source) RunExact(ctx context.Context, control *Control, x *Exact) error {
	r := &source{Source: s, host: newHost(ctx, &s.Spec), wake: make(chan struct{}, 1),
		parts: map[string]*connect.Partition{}, topics: map[string]bool{}}
	defer r.cancel(nil)
	h := &exactHost{sourceHost: sourceHost{r}}
	err := s.retryForever(r.ctx, "Open", func() (err error) {
		r.task, err = s.Class.Open(r.ctx, s.Config, connect.NewSourceContext(s.Log, s.Connector, s.Task, h))
		return err
	})
	if err == nil {
		r.deliverer, _ = r.task.(connect.Deliverer)
		r.committer, _ = r.task.(connect.Committer)
		if s.Started != nil {
			s.Started()
		}
		err = r.transact(control, x.withinTimeout(s.Events), h)
	}
	if ctx.Err() != nil {
		err = nil
	} else {
		err = cmp.Or(r.failure(), err) // the failure of a goroutine cancels the writes
	}
	r.cancel(nil)
	if c, ok := r.task.(io.Closer); ok {
		if closeErr := guard(c.Close); closeErr != nil {
			// Verdict: harmless.
			r.Log.Warn("closing the task failed", "err", closeErr)
		}
	}
	r.group.Wait()
	return s.withRemedy(err)
}

// exactHost notes where the connector wants its transactions to end.
type exactHost struct {
	sourceHost
	commit, abort bool
}

func (*exactHost) Transactional() bool { return true }

func (h *exactHost) Commit() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.commit = true
}

func (h *exactHost) Abort() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.abort = true
}

func (h *exactHost) requestedEnd() (commit, abort bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	commit, abort = h.commit, h.abort
	h.commit, h.abort = false, false
	return commit, abort
}

// forget has the transaction remove the positions that the task has given up.
func (h *exactHost) forget(t *transaction) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range h.forgotten {
		t.at[p] = nil
	}
	h.forgotten = nil
}

func (r *source) transact(control *Control, x *Exact, h *exactHost) (err error) {
	t := transaction{at: map[*connect.Partition]connect.Fields{}}
	defer func() { // what is not committed must not stay open: readers of committed records would wait for it
		last, cancel := context.WithTimeout(context.WithoutCancel(r.ctx), r.FlushTimeout)
		defer cancel()
		if !t.open {
			return
		}
		if err == nil && x.Interval >= 0 { // a task that stops in order
			err = r.commitTransaction(last, x, &t)
		}
		if t.open {
			err = errors.Join(err, r.abortTransaction(last, x, &t))
		}
	}()
	// A stop does not interrupt a commit: the transaction might be committed without the task hearing what was delivered.
	committing, abandon := context.WithCancel(context.WithoutCancel(r.ctx))
	defer abandon()
	defer context.AfterFunc(r.ctx, func() { time.AfterFunc(r.FlushTimeout, abandon) })()
	for r.ctx.Err() == nil {
		if paused, changed := control.state(); paused {
			if t.open && x.Interval >= 0 {
				if err := r.commitTransaction(committing, x, &t); err != nil {
					return err
				}
			}
			select {
			case <-changed:
			case <-r.ctx.Done():
			}
			continue
		}
		records, pollErr := r.pollUntil(x, &t)
		r.Stats.Polled.Add(int64(len(records)))
		if len(records) > 0 {
			if err := r.enter(x, &t, records); err != nil {
				return err
			}
		}
		commit, abort := h.requestedEnd()
		h.forget(&t)
		switch {
		case x.Interval >= 0:
			commit = time.Since(t.began) >= x.Interval
		case abort && t.open: // the records go, their positions stay
			if err := r.abortTransaction(r.ctx, x, &t); err != nil {
				return err
			}
			commit = true
		}
		if commit && (t.open || len(t.at) > 0) {
			if err := r.commitTransaction(committing, x, &t); err != nil {
				return err
			}
		}
		switch again := r.polled(pollErr); {
		case pollErr == nil || r.ctx.Err() != nil || errors.Is(pollErr, context.Canceled), errors.Is(pollErr, context.DeadlineExceeded):
		case errors.Is(pollErr, io.EOF):
			retry.Sleep(r.ctx, idlePause)
		case again:
			retry.Sleep(r.ctx, time.Second)
		default:
			return pollErr
		}
	}
	return nil
}

// pollUntil polls, at most until the transaction has to end.
func (r *source) pollUntil(x *Exact, t *transaction) ([]connect.SourceRecord, error) {
	ctx := r.ctx
	if t.open && x.Interval > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, t.began.Add(x.Interval))
		defer cancel()
	}
	return r.callPoll(ctx)
}

func (r *source) begin(x *Exact, t *transaction) error {
	if t.open {
		return nil
	}
	x.Creator.Begin()
	if err := x.Client.BeginTransaction(); err != nil {
		x.Creator.Ended()
		return fmt.Errorf("beginning a transaction: %w", err)
	}
	t.open, t.began, t.written, t.failed = true, time.Now(), 0, new(atomic.Pointer[inFlight])
	return nil
}

// enter writes records into the transaction.
func (r *source) enter(x *Exact, t *transaction, records []connect.SourceRecord) error {
	flights := r.flightsOf(records)
	var changed connect.Record
	for i := range records {
		rec, f := &records[i], &flights[i]
		changed = rec.Record
		keep, err := rec.Topic != "", error(nil)
		if keep {
			keep, err = r.transform(r.ctx, &changed)
		}
		if err == nil && keep {
			err = r.encode(r.ctx, &changed, &f.Record)
		}
		if err != nil {
			if r.ctx.Err() != nil { // a later record may have the position of those before: without it they must not be committed
				return context.Cause(r.ctx)
			}
			describe := func() []any { return []any{"topic", rec.Topic, "from", fieldsOf(rec.From)} }
			if err = r.tolerated(err, rec.Topic, connect.Mark{}, describe); err != nil {
				return err
			}
		}
		if rec.From != nil && rec.At != nil {
			t.at[rec.From] = rec.At
		}
		if r.deliverer != nil {
			t.sent = append(t.sent, f)
		}
		if f.drop = !keep || err != nil || f.Record.Topic == ""; f.drop {
			f.releaseBytes()
			continue
		}
		if err := r.prepareTopic(&f.Record); err != nil {
			return err
		}
		if f.drop = r.withholdsKeyless(&f.Record); f.drop {
			f.releaseBytes()
			continue
		}
		if err := r.begin(x, t); err != nil {
			return err
		}
		r.Health.sent.Add(1)
		t.written++
		t.promises.Add(1)
		f.size = sizeOf(&f.Record)
		failed := t.failed
		x.Batches.Produce(r.ctx, x.Client, &f.Record, func(_ *kgo.Record, err error) {
			if f.err = err; err != nil {
				failed.CompareAndSwap(nil, f)
			}
			f.releaseBytes()
			r.Health.acked.Add(1)
			t.promises.Done()
		})
	}
	return nil
}

func (r *source) commitTransaction(ctx context.Context, x *Exact, t *transaction) error {
	if err := r.begin(x, t); err != nil {
		return err
	}
	// Positions wait for their records: Java's worker without exactly-once support also reads those of aborted transactions.
	if err := t.flush(ctx, x.Client); err != nil {
		return fmt.Errorf("writing the records of a transaction: %w", err)
	}
	if f := t.failed.Load(); f != nil {
		return writeErrorOf(f)
	}
	failed := make(chan error, len(t.at)+1)
	for p, at := range t.at {
		t.promises.Add(1)
		x.Client.Produce(ctx, x.Record(p.Fields(), at), func(_ *kgo.Record, err error) {
			if err != nil {
				failed <- err
			}
			t.promises.Done()
		})
	}
	if err := t.flush(ctx, x.Client); err != nil {
		return fmt.Errorf("writing positions: %w", err)
	}
	select {
	case err := <-failed:
		return fmt.Errorf("writing positions: %w", err)
	default:
	}
	if err := x.Client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return fmt.Errorf("committing a transaction: %w", err)
	}
	t.open = false
	x.Creator.Ended()
	r.Stats.Commits.Add(1)
	r.Stats.Written.Add(t.written)
	at := maps.Clone(t.at)
	x.Stored(at)
	r.release(at)
	for _, f := range t.sent {
		d := connect.Delivery{Record: f.from, Dropped: f.drop}
		if !f.drop {
			d.Mark = connect.NewMark(&connect.TopicPartition{Topic: f.Record.Topic, Partition: f.Record.Partition}, f.Record.Offset)
		}
		t.done = append(t.done, d)
	}
	done := t.done
	t.sent, t.done = nil, nil
	clear(t.at)
	if r.deliverer != nil && len(done) > 0 {
		if err := r.inform(ctx, "Delivered", func() error { return r.deliverer.Delivered(ctx, done) }); err != nil {
			return err
		}
	}
	if r.committer != nil && len(at) > 0 {
		return r.inform(ctx, "Committed", func() error { return r.committer.Committed(ctx, at) })
	}
	return nil
}

func (r *source) abortTransaction(ctx context.Context, x *Exact, t *transaction) error {
	err := x.Client.AbortBufferedRecords(ctx)
	if err == nil {
		err = x.Client.EndTransaction(ctx, kgo.TryAbort)
	}
	t.open = false
	for _, f := range t.sent {
		f.drop = true
		t.done = append(t.done, connect.Delivery{Record: f.from, Dropped: true})
	}
	t.sent = nil
	x.Creator.Ended()
	if err != nil {
		return fmt.Errorf("aborting a transaction: %w", err)
	}
	return nil
}
