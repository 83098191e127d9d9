package task

import (
	"cmp"
	"context"
	"math"
	"sync"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/footprint"
	"github.com/millrace-io/millrace/internal/system/work"
)

const waitsForMemory Wait = "memory that other tasks have reserved, which may be paused or unable to write"

// Memory is the pool from which the tasks of a worker reserve memory. It has half of the worker's budget, and one reservation at a time may exceed
// that. This prevents a deadlock among reservations that each hold a part of the pool and need more.
//
// This overdraft is separate from the overdrafts of package work, because a task converts and transforms records while it holds a reservation.
type Memory struct {
	pool *work.Pool
	max  int
}

// NewMemory returns the memory of a worker with this memory.budget.bytes.
func NewMemory(budget int64) *Memory {
	budget = max(budget, footprint.RecordBytes)
	return &Memory{pool: work.NewPool(budget/2, nil), max: int(min(budget, math.MaxInt))}
}

// Loans tracks the reservations of one run of a task that hold memory of the worker's pool, or wait for it.
type Loans struct {
	memory *Memory

	mu   sync.Mutex
	open map[*reservation]time.Time // since when it has waited; zero: it does not wait
}

// NewLoans is for one run of a task. The caller must call Close when that has ended.
func (m *Memory) NewLoans() *Loans { return &Loans{memory: m, open: map[*reservation]time.Time{}} }

// Close returns what the task has not released.
func (l *Loans) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for r := range l.open {
		r.account.Reset()
	}
	clear(l.open)
}

// waiting returns the start of the longest wait, or the zero time.
func (l *Loans) waiting() (first time.Time) {
	if l == nil {
		return first
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, since := range l.open {
		if !since.IsZero() && (first.IsZero() || since.Before(first)) {
			first = since
		}
	}
	return first
}

// NewReservation implements connect.TaskContext.NewReservation.
func (h *host) NewReservation() connect.ReservationHost {
	r := &reservation{loans: h.spec.Health.Loans, task: h.ctx}
	if r.loans != nil {
		r.account = work.Account{Pool: r.loans.memory.pool, Free: footprint.FreeBytes}
	}
	return r
}

// reservation implements connect.ReservationHost.
type reservation struct {
	loans   *Loans // nil: there is no limit
	task    context.Context
	account work.Account
	listed  bool // in loans.open
	waits   bool // its last attempt has failed
}

func (r *reservation) Max() int {
	if r.loans == nil {
		return math.MaxInt
	}
	return r.loans.memory.max
}

// ended is the context of an attempt that must not wait.
var ended = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

func (r *reservation) Hold(ctx context.Context, bytes int) error {
	if r.loans == nil {
		return nil
	}
	for held := r.try(ended, bytes); !held; {
		r.list(true)
		if err := cmp.Or(ctx.Err(), r.task.Err()); err != nil {
			return err // the wait stays listed until the next call: a caller with other work tries again
		}
		// The first waiter may need more than is free, so each leaves the queue now and then for those behind it.
		turn, cancel := context.WithTimeout(ctx, stallShown)
		held = r.try(turn, bytes)
		cancel()
	}
	if r.waits || r.listed != r.account.Borrows() {
		r.list(false)
	}
	return nil
}

// try leaves the account as it was if it fails.
func (r *reservation) try(ctx context.Context, bytes int) bool {
	r.account.Context = ctx
	before := r.account
	if r.account.Hold(bytes) {
		return true
	}
	r.account = before
	return false
}

// list updates the entry of the reservation in its loans.
func (r *reservation) list(waits bool) {
	l := r.loans
	l.mu.Lock()
	defer l.mu.Unlock()
	r.listed = waits || r.account.Borrows()
	switch {
	case !r.listed:
		delete(l.open, r)
	case !waits:
		l.open[r] = time.Time{}
	case !r.waits:
		l.open[r] = time.Now()
	}
	r.waits = waits
}
