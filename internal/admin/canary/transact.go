package canary

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/canary/check"
)

const (
	transactionInterval = 200 * time.Millisecond
	abortInterval       = 5 // one transaction in so many is aborted
)

// transactor writes one transaction at a time.
type transactor struct {
	writer
	closeClient  context.CancelFunc
	transactions int
}

func (s *session) newTransactor() worker {
	t := &transactor{writer: writer{session: s, topic: s.topics[1]}}
	probe := func(ctx context.Context) error { return t.run(ctx, kgo.TryCommit, t.sendToAll) }
	return worker{Transact, transactionInterval, t.step, probe}
}

func (t *transactor) step(ctx context.Context) error {
	n := t.due(time.Now())
	if n == 0 {
		return nil
	}
	t.transactions++
	return t.run(ctx, t.transactions%abortInterval != 0, func(ctx context.Context, transaction *check.Transaction) error {
		if t.send(ctx, n, transaction) == 0 {
			return errWindowFull
		}
		return nil
	})
}

type sendFunc func(context.Context, *check.Transaction) error

// run replaces the client after any error. The new one fences the old one, which completes or aborts its transaction.
func (t *transactor) run(ctx context.Context, end kgo.TransactionEndTry, send sendFunc) (err error) {
	if t.client == nil {
		var lifetime context.Context
		lifetime, t.closeClient = context.WithCancel(ctx)
		t.client, err = t.open(lifetime, t.options.transactional)
	}
	if err == nil {
		err = t.timed(Transact, func() error { return t.attempt(ctx, end, send) })
	}
	if err != nil {
		t.closeClient()
		t.client = nil
	}
	return err
}

func (t *transactor) attempt(ctx context.Context, end kgo.TransactionEndTry, send sendFunc) error {
	if err := t.client.BeginTransaction(); err != nil {
		return err
	}
	transaction := new(check.Transaction)
	enter := func(state check.State) { t.locked(func(now time.Time) { transaction.Enter(now, state) }) }
	if err := cmp.Or(send(ctx, transaction), t.flush()); err != nil {
		enter(check.Aborted)
		return err
	}
	if end == kgo.TryAbort {
		enter(check.Aborted)
		return t.client.EndTransaction(ctx, end)
	}
	enter(check.Committing)
	if err := t.client.EndTransaction(ctx, end); err != nil {
		enter(check.CommitUnknown)
		return err
	}
	enter(check.Committed)
	return nil
}
