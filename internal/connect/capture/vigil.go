package capture

import (
	"context"
	"sync/atomic"
	"time"

	tasks "github.com/millrace-io/millrace/internal/connect/task"
)

// vigilTicks is for how many seconds a snapshot may get no row. A query with a filter may search that long for one.
const vigilTicks = 600

// ToBegin is what a snapshot waits for at first.
const ToBegin = "the database to begin its snapshot"

// Vigil finds a snapshot that stands still. Its queries have no timeout, and neither has its wait for open transactions.
type Vigil struct {
	steps    atomic.Int64 // rows, tables, and waits for the worker
	waitsFor atomic.Pointer[tasks.Wait]
}

// Step notes a row, or a wait for the worker.
func (v *Vigil) Step() { v.steps.Add(1) }

// Awaits is a step after which the snapshot waits for something else.
func (v *Vigil) Awaits(what string) {
	v.waitsFor.Store(new(tasks.Wait(what)))
	v.steps.Add(1)
}

// Watch tells retrying when the snapshot stands still, and when it moves again, until stop is called.
func (v *Vigil) Watch(ctx context.Context, retrying func(error)) (stop func()) {
	v.Awaits(ToBegin)
	var last int64
	ticks := 0
	moved := func() {
		if ticks >= vigilTicks {
			retrying(nil)
		}
		ticks = 0
	}
	end := Every(ctx, time.Second, func(context.Context) {
		if now := v.steps.Load(); now != last {
			last = now
			moved()
		} else if ticks++; ticks == vigilTicks {
			retrying(*v.waitsFor.Load())
		}
	})
	return func() {
		end()
		moved()
	}
}
