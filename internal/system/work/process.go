package work

import "sync/atomic"

// Pools are shared by all connectors and queries of a process. Each kind has its own, so that senders cannot stop the pipelines.
type Pools struct {
	Records     *Pool // bytes of the large events of pipelines, and of the large rows and decoded records of queries
	Senders     *Pool // bytes of the unfinished events and requests that sources receive
	Connections *Pool // that sources have accepted
	Converted   *Pool // bytes by which the records that wait for sinks have grown
	Pipelines   *Pool // bytes of the expressions and files of the pipelines that tasks run; nil for no limit
}

// NewPools makes Converted half of Records, so that sinks which cannot write leave memory to queries and pipelines.
func NewPools(records, senders, connections *Pool) Pools {
	return Pools{Records: records, Senders: senders, Connections: connections, Converted: NewPool(records.Size()/2, records)}
}

var (
	process  atomic.Pointer[Pools]
	defaults = NewPools(NewPool(128<<20, nil), NewPool(128<<20, nil), NewPool(unlimited, nil))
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

// expansions has the memory of the schemas that are being parsed. It is apart from Records, since a record may wait for its schema.
var expansions = NewPool(32<<20, nil)

// SchemaAccount returns the account for what a schema takes beyond its text while it is parsed. The caller must call Reset.
func SchemaAccount(bytes int64) Account {
	return Account{Bytes: bytes, Pool: expansions, Free: 1 << 20}
}
