// Package work bounds the memory and the steps of a unit of work: an event, a row, a decoded record or the unfinished event of a sender.
//
//	Account ─▶ Pool ─▶ Budget
//	one unit   all units of a kind   the node, if one runs in this process
//
// A unit charges its account before it allocates, and inside its loops. A charge is a subtraction; only a unit that is unusually large
// takes a lock or reads a clock. A unit that exceeds its own limit fails, whatever the other units do. A unit whose pool is empty waits.
package work

import (
	"context"
	"fmt"

	"github.com/millrace-io/millrace/internal/system/amount"
)

// Exhausted is the error of a budget that ran out.
type Exhausted struct {
	What  string // such as time, steps or memory
	Limit string
}

func (e *Exhausted) Error() string {
	return fmt.Sprintf("the budget of %s ran out (%s)", e.What, e.Limit)
}

const (
	// checkSteps is the number of steps between two calls of Check. A step is a few nanoseconds of work, such as reading one byte.
	checkSteps = 1 << 16
	// minLoan is the least that an account takes from its pool at a time.
	minLoan   = 32 << 10
	unlimited = 1 << 60
)

// Account counts what one unit of work spends. One goroutine uses it at a time. The zero value has no limits.
// After a charge has failed, all charges fail until Reset. The exported fields may change only before the first charge or before a Reset.
type Account struct {
	Bytes, Steps int64           // the limits; 0 for none
	Check        func() error    // is called after many steps; its error ends the unit. May be nil.
	Pool         *Pool           // lends the bytes beyond Free; nil for none
	Free         int64           // bytes that need no loan
	Context      context.Context // ends the wait for the pool; nil: nothing does

	// The unit has used (granted - remaining) bytes and (counted - ticks) steps.
	remaining, granted int64
	ticks, counted     int64

	loan      int64 // the bytes borrowed from Pool
	overdrawn bool  // the account has the overdraft of Pool
	err       error
}

// Take charges n bytes, and reports whether the unit may use them. It waits while the pool is empty.
func (a *Account) Take(n int) bool {
	a.remaining -= int64(n)
	return a.remaining >= 0 || a.grant()
}

// Give returns n bytes that the unit no longer uses. The pool gets them back at the next Hold or Reset.
func (a *Account) Give(n int) {
	if a.err == nil {
		a.remaining += int64(n)
	}
}

// Hold is for a long-lived unit. It sets the bytes in use to n, and returns to the pool what the account no longer needs.
func (a *Account) Hold(n int) bool {
	if used := a.Used(); a.err != nil || int64(n) >= used {
		return a.Take(max(0, n-int(used)))
	}
	a.remaining = a.granted - int64(n)
	if a.Borrows() && (int64(n) <= a.Free || 2*int64(n) < a.granted) {
		a.repay(max(0, int64(n)-a.Free))
		a.remaining, a.granted = 0, int64(n)
	}
	return true
}

// Step charges n steps, and reports whether the unit may continue.
func (a *Account) Step(n int) bool {
	a.ticks -= int64(n)
	return a.ticks >= 0 || a.count()
}

// Used returns the bytes that are charged.
func (a *Account) Used() int64 { return a.granted - a.remaining }

// Stepped returns the steps that are charged.
func (a *Account) Stepped() int64 { return a.counted - a.ticks }

// StepsLeft returns how many more steps the limit allows.
func (a *Account) StepsLeft() int64 { return limit(a.Steps) - a.Stepped() }

// Borrows reports whether the account has memory of its pool.
func (a *Account) Borrows() bool { return a.loan > 0 || a.overdrawn }

// Err returns why a charge has failed: an *Exhausted, or the error of Check or of Context.
func (a *Account) Err() error { return a.err }

// Reset ends a unit: it returns all memory to the pool, and the next unit begins with nothing charged.
func (a *Account) Reset() {
	if a.Borrows() {
		a.repay(0)
	}
	a.granted, a.counted, a.err = a.own(), min(checkSteps, limit(a.Steps)), nil
	a.remaining, a.ticks = a.granted, a.counted
}

func limit(n int64) int64 {
	if n <= 0 {
		return unlimited
	}
	return n
}

// own returns how many bytes the account can grant without its pool.
func (a *Account) own() int64 {
	if a.Pool == nil || a.overdrawn {
		return limit(a.Bytes)
	}
	return min(limit(a.Bytes), a.Free+a.loan)
}

func (a *Account) grant() bool {
	used := a.Used()
	switch {
	case a.err != nil:
		return false
	case used > limit(a.Bytes):
		return a.fail(&Exhausted{"memory", amount.Bytes(a.Bytes)})
	case used > a.own():
		n := max(used-a.own(), minLoan, a.loan/8)
		lent, err := a.Pool.borrow(a.Context, n)
		if err != nil {
			return a.fail(err)
		}
		if a.overdrawn = !lent; lent {
			a.loan += n
		}
	}
	a.granted = a.own()
	a.remaining = a.granted - used
	return true
}

// repay reduces the loan to keep bytes. An account keeps the overdraft until its loan covers what it uses.
func (a *Account) repay(keep int64) {
	if keep > a.loan {
		return
	}
	a.Pool.Release(a.loan - keep)
	if a.overdrawn {
		<-a.Pool.overdraft
	}
	a.loan, a.overdrawn = keep, false
}

func (a *Account) count() bool {
	stepped := a.Stepped()
	switch {
	case a.err != nil:
		return false
	case stepped > limit(a.Steps):
		return a.fail(&Exhausted{"steps", amount.Grouped(a.Steps)})
	case a.Check != nil:
		if err := a.Check(); err != nil {
			return a.fail(err)
		}
	}
	a.counted = min(stepped+checkSteps, limit(a.Steps))
	a.ticks = a.counted - stepped
	return true
}

// fail keeps the counts, and sends each further charge to grant or count.
func (a *Account) fail(err error) bool {
	a.err, a.granted, a.remaining, a.counted, a.ticks = err, a.Used()-1, -1, a.Stepped()-1, -1
	return false
}
