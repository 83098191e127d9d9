package capture

import (
	"context"
	"sync/atomic"
	"time"

	tasks "github.com/millrace-io/millrace/connect/internal/task"
)

// vigilTicks is for how many seconds a snapshot may get no row. A query with a filter may search that long for one.
const vigilTicks = 600

const toBegin = "the database to begin its snapshot"

// vigil finds a snapshot that stands still. Its queries have no timeout, and neither has its wait for open transactions.
type vigil struct {
	steps    atomic.Int64 // rows, tables, and waits for the worker
	waitsFor atomic.Pointer[tasks.Wait]
}

// awaits is a step after which the snapshot waits for something else.
func (v *vigil) awaits(what string) {
	v.waitsFor.Store(new(tasks.Wait(what)))
	v.steps.Add(1)
}

// watch tells retrying when the snapshot stands still, and when it moves again, until stop is called.
func (v *vigil) watch(ctx context.Context, retrying func(error)) (stop func()) {
	v.awaits(toBegin)
	var last int64
	ticks := 0
	moved := func() {
		if ticks >= vigilTicks {
			retrying(nil)
		}
		ticks = 0
	}
	end := every(ctx, time.Second, func(context.Context) {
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
