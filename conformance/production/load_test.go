package production

import (
	"context"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
)

// workload is the size of what the applications do in a calendar.
type workload struct {
	canaryFlags string
	minOrders   int           // per day
	rowPause    time.Duration // between two calls of changeRows during a step
}

var (
	lightLoad = workload{minOrders: 5, rowPause: 2 * time.Second}
	heavyLoad = workload{canaryFlags: "--rate 1000 --partitions 12", minOrders: 20_000, rowPause: 100 * time.Millisecond}
)

func chosenLoad() workload {
	if os.Getenv("HEAVY_LOAD") != "" {
		return heavyLoad
	}
	return lightLoad
}

// keepPipelineBusy changes rows until stop is called, so that a step hits connectors and a join that have work in flight.
func (r *rehearsal) keepPipelineBusy() (stop func()) {
	writer := *r.pipeline
	writer.db = must(pgx.Connect(r.ctx, r.pipeline.db.Config().ConnString()))
	random := rand.New(rand.NewPCG(r.random.Uint64(), 0))
	writer.changeRows(random)
	change := func() {
		r.tables.Lock()
		defer r.tables.Unlock()
		writer.changeRows(random)
	}
	ctx, cancel := context.WithCancel(r.ctx)
	var writing sync.WaitGroup
	writing.Go(func() {
		defer writer.db.Close(r.ctx)
		for ctx.Err() == nil {
			change()
			select {
			case <-time.After(chosenLoad().rowPause):
			case <-ctx.Done():
			}
		}
	})
	return func() {
		cancel()
		writing.Wait()
	}
}

func (r *rehearsal) checkPipeline() {
	r.tables.Lock()
	defer r.tables.Unlock()
	r.pipeline.check()
}
