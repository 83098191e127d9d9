package connect

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/millrace-io/millrace/internal/system/amount"
)

// ErrTooLarge is the class of the error for a reservation beyond [Reservation.Max]. A retry does not help.
var ErrTooLarge = errors.New("more than a task may reserve")

// Reservation counts memory that a task takes outside the records that its worker sees: a row that it is about to read, or what it
// makes of a record. The task reserves the bytes before it allocates them. All tasks of a worker share one limit.
//
// One goroutine uses a Reservation at a time, and may pass it on with the data that it covers. A goroutine must not call Reserve
// while it has bytes in another Reservation, because it could wait for itself. The worker releases what is left when the task ends.
// A nil Reservation has no limit and counts nothing.
type Reservation struct {
	host       ReservationHost
	bytes, max int
}

// NewReservation returns an empty reservation.
func (t *TaskContext) NewReservation() *Reservation {
	if h, ok := t.host.(interface{ NewReservation() ReservationHost }); ok {
		host := h.NewReservation()
		return &Reservation{host: host, max: host.Max()}
	}
	return nil
}

// Reserve adds n bytes. Beyond the first MiB it waits while other tasks have the memory, until ctx ends; the status of the task
// shows a wait that lasts. The error is that of ctx, or has the class [ErrTooLarge]. After an error the reservation is as before.
func (r *Reservation) Reserve(ctx context.Context, n int) error {
	if r == nil || n <= 0 {
		return nil
	}
	if n > r.max-r.bytes {
		return fmt.Errorf("it needs %s of memory, which is %w (%s); raise the worker's memory.budget.bytes, or --memory of millrace up",
			amount.Bytes(int64(r.bytes)+min(int64(n), math.MaxInt64-int64(r.bytes))), ErrTooLarge, amount.Bytes(int64(r.max)))
	}
	if err := r.host.Hold(ctx, r.bytes+n); err != nil {
		return err
	}
	r.bytes += n
	return nil
}

// Keep releases all but n bytes. It never waits.
func (r *Reservation) Keep(n int) {
	if r != nil {
		r.bytes = min(max(n, 0), r.bytes)
		_ = r.host.Hold(context.Background(), r.bytes) // only a larger number can fail
	}
}

// Release releases all bytes. The reservation can be used again.
func (r *Reservation) Release() { r.Keep(0) }

// Bytes returns how many bytes are reserved.
func (r *Reservation) Bytes() int {
	if r == nil {
		return 0
	}
	return r.bytes
}

// Max returns the maximum number of bytes that the reservation can have. It depends on the worker's settings, and not on other tasks.
func (r *Reservation) Max() int {
	if r == nil {
		return math.MaxInt
	}
	return r.max
}

// ReservationHost is the part of a worker behind a [Reservation]. A [TaskHost] may have a method NewReservation that returns one.
type ReservationHost interface {
	// Max returns the largest size that Hold is called with.
	Max() int
	// Hold sets the number of reserved bytes. Only a larger number may wait or fail, and a failure changes nothing.
	Hold(ctx context.Context, bytes int) error
}
