package work

import "sync/atomic"

// Pools are shared by all connectors and queries of a process. Each kind has its own, so that senders cannot stop the pipelines.
type Pools struct {
	Records     *Pool // bytes of the large events of pipelines, and of the large rows and decoded records of queries
	Senders     *Pool // bytes of the unfinished events and requests that sources receive
	Connections *Pool // that sources have accepted
}

var (
	process  atomic.Pointer[Pools]
	defaults = Pools{Records: NewPool(128<<20, nil), Senders: NewPool(128<<20, nil), Connections: NewPool(unlimited, nil)}
)

// Process returns the pools of this process.
func Process() Pools {
	if p := process.Load(); p != nil {
		return *p
	}
	return defaults
}

// SetProcess replaces the pools for the tasks that start from now on.
func SetProcess(p Pools) (restore func()) {
	before := process.Swap(&p)
	return func() { process.Store(before) }
}
