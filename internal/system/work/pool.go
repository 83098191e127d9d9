package work

import (
	"context"
	"sync/atomic"
	"time"
)

// Budget is a memory limit that a pool shares with other users.
type Budget interface {
	TryAcquire(n int64) bool
	Release(n int64)
}

// budgetPoll is how often a waiter tries again, since a Budget does not report that it has space.
const budgetPoll = 50 * time.Millisecond

// Pool is a limit that many units share: bytes, or connections. It is safe for concurrent use.
//
// Accounts that each hold a part of the pool and wait for more would deadlock. So one account at a time may overdraw an empty pool, up to
// its own limit. The accounts of a pool therefore use at most the size of the pool and one unit, besides their free bytes.
type Pool struct {
	size int64
	from Budget
	used atomic.Int64

	waiting   atomic.Int64
	first     chan struct{} // has the token of the waiter whose turn it is
	overdraft chan struct{} // has the token of the account that overdraws
	released  chan struct{} // wakes the first waiter
}

// NewPool returns a pool with the given size. The pool also charges each acquisition to from, unless from is nil.
func NewPool(size int64, from Budget) *Pool {
	token := func() chan struct{} { return make(chan struct{}, 1) }
	return &Pool{size: size, from: from, first: token(), overdraft: token(), released: token()}
}

// Sibling returns an empty pool of the same size and the same budget.
func (p *Pool) Sibling() *Pool { return NewPool(p.size, p.from) }

// Size returns the limit.
func (p *Pool) Size() int64 { return p.size }

// Used returns how much is taken.
func (p *Pool) Used() int64 { return p.used.Load() }

// Short reports whether any caller is waiting for the pool.
func (p *Pool) Short() bool { return p.waiting.Load() > 0 }

// TryAcquire takes n if that much is free.
func (p *Pool) TryAcquire(n int64) bool {
	if p.used.Add(n) > p.size || p.from != nil && !p.from.TryAcquire(n) {
		p.used.Add(-n)
		return false
	}
	return true
}

// Acquire takes n, which must not exceed the size. It waits for that until the context ends.
func (p *Pool) Acquire(ctx context.Context, n int64) error {
	_, err := p.await(ctx, n, nil)
	return err
}

// Release returns what was taken.
func (p *Pool) Release(n int64) {
	if p.used.Add(-n); p.from != nil {
		p.from.Release(n)
	}
	select {
	case p.released <- struct{}{}:
	default:
	}
}

// borrow takes n, or else the overdraft. The context may be nil.
func (p *Pool) borrow(ctx context.Context, n int64) (lent bool, err error) {
	if ctx == nil {
		ctx = context.Background()
	}
	return p.await(ctx, n, p.overdraft)
}

// await serves its callers in the order in which they came.
func (p *Pool) await(ctx context.Context, n int64, overdraft chan<- struct{}) (taken bool, err error) {
	if !p.Short() && p.TryAcquire(n) {
		return true, nil
	}
	p.waiting.Add(1)
	defer p.waiting.Add(-1)
	select {
	case p.first <- struct{}{}:
		defer func() { <-p.first }()
	case <-ctx.Done():
		return false, ctx.Err()
	}
	for !p.TryAcquire(n) {
		select {
		case overdraft <- struct{}{}:
			return false, nil
		case <-p.released:
		case <-time.After(budgetPoll):
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
	return true, nil
}
