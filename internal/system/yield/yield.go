// Package yield lets long work give way to other goroutines and threads, such as those that answer a producer.
package yield

import (
	"runtime"
	"time"
)

// stretch is how long work runs before it gives way.
const stretch = 100 * time.Microsecond

// Giver paces the work of one goroutine. After it has waited, the work runs at least as long again, so it still advances on a busy machine.
// The zero value is ready to use.
type Giver struct{ next time.Time }

// GiveWay lets others run if the work has run for long enough.
func (g *Giver) GiveWay() { g.giveWay(yieldProcessor) }

func (g *Giver) giveWay(yield func()) {
	begun := time.Now()
	if begun.Before(g.next) {
		return
	}
	yield()
	now := time.Now()
	g.next = now.Add(max(stretch, now.Sub(begun)))
}

func yieldProcessor() {
	runtime.Gosched()
	yieldThread()
}
