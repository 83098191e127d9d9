package capture

import (
	"context"
	"sync/atomic"
	"time"

	tasks "github.com/millrace-io/millrace/internal/connect/task"
)

// watchdogTicks is the number of seconds without a row after which a snapshot counts as stalled. A query with a filter may search that long for one.
const watchdogTicks = 600

// ToBegin describes the first wait of a snapshot, as an argument for Watchdog.Awaits.
const ToBegin = "the database to begin its snapshot"

// Watchdog detects a stalled snapshot. The snapshot's queries have no timeout, and neither has its wait for open transactions.
type Watchdog struct {
	steps    atomic.Int64 // rows, tables, and waits for the worker
	waitsFor atomic.Pointer[tasks.Wait]
}

// Step notes a row, or a wait for the worker.
func (v *Watchdog) Step() { v.steps.Add(1) }

// Awaits counts as progress, and records what the snapshot waits for next.
func (v *Watchdog) Awaits(what string) {
	v.waitsFor.Store(new(tasks.Wait(what)))
	v.steps.Add(1)
}

// Watch calls retrying with an error when the snapshot stalls, and with nil when it continues, until stop is called.
func (v *Watchdog) Watch(ctx context.Context, retrying func(error)) (stop func()) {
	v.Awaits(ToBegin)
	var last int64
	ticks := 0
	moved := func() {
		if ticks >= watchdogTicks {
			retrying(nil)
		}
		ticks = 0
	}
	end := Every(ctx, time.Second, func(context.Context) {
		if now := v.steps.Load(); now != last {
			last = now
			moved()
		} else if ticks++; ticks == watchdogTicks {
			retrying(*v.waitsFor.Load())
		}
	})
	return func() {
		end()
		moved()
	}
}
