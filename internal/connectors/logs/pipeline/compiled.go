package pipeline

import (
	"fmt"
	"strings"
	"sync"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/logs/pattern"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/work"
)

// The estimated memory of a compiled filter and of a compiled field reference, in addition to their strings.
const filterBytes, fieldBytes = 2 << 10, 192

// allowance accounts for the memory of a compiled pipeline: its regular expressions, dictionaries and lists.
//
// During compilation the limit is the size of the whole pool, whatever other pipelines have taken, so that a running connector can be validated.
// The memory is acquired from the pool only when a task starts to run the pipeline.
type allowance struct {
	pool      *work.Pool // nil: no limit
	used      int64
	joined    bool // the bytes in used have been acquired from the pool
	compiling bool // set during compilation; a file that is reloaded later does not fail the pipeline
	spent     bool // the compilation has exceeded the limit, so nothing more is compiled
}

// loading lets one pipeline at a time compile, read a file or take from the pool. So all of them use at most twice the pool.
var loading sync.Mutex

func (a *allowance) lock() (unlock func()) {
	if a.pool == nil {
		return func() {}
	}
	loading.Lock()
	return loading.Unlock
}

// join takes the memory from the pool. Its error is retriable, since other tasks may end. The caller has the lock.
func (a *allowance) join() error {
	if a.pool == nil {
		return nil
	}
	if a.joined = a.pool.TryAcquire(a.used); !a.joined {
		return connect.Retry(fmt.Errorf("the expressions and files of this pipeline need %s of memory in each task, "+
			"and other tasks have %s of %s; lower tasks.max, raise --memory, or run it on a worker",
			amount.Bytes(a.used), amount.Bytes(a.pool.Used()), amount.Bytes(a.pool.Size())))
	}
	return nil
}

func (a *allowance) leave() {
	if a.joined {
		a.pool.Release(a.used)
		a.joined = false
	}
}

// limit returns the maximum memory that the pipeline may take now.
func (a *allowance) limit() int64 {
	if a.joined {
		return a.pool.Size() - a.pool.Used() + a.used
	}
	return a.pool.Size()
}

// load calls build with an event whose memory limit is the rest of the allowance. held is the memory of the earlier result of build that the new
// result replaces. build must not change anything until it has charged all its memory.
func (a *allowance) load(held *int64, build func(memory *event) error) (err error) {
	if a.spent {
		return a.exceeded()
	}
	memory := &event{}
	if a.joined { // otherwise compile has the lock
		defer a.lock()()
	}
	if a.pool != nil {
		memory.account.Bytes = max(1, a.limit()-a.used+*held)
	}
	defer func() {
		if memory.account.Err() != nil {
			if cause := recover(); cause != (limitExceeded{}) {
				panic(cause)
			}
			a.spent, err = a.compiling, a.exceeded()
		} else if err == nil {
			joined := a.joined
			a.leave()
			if a.used, *held = a.used-*held+memory.account.Used(), memory.account.Used(); joined {
				err = a.join()
			}
		}
		memory.account = work.Account{} // the nodes keep their owner
	}()
	return build(memory)
}

func (a *allowance) exceeded() error {
	return fmt.Errorf("the expressions and files of this pipeline need more than %s of memory; raise --memory, or run it on a worker",
		amount.Bytes(a.limit()))
}

// take charges a part of the pipeline that its text does not bound.
func (a *allowance) take(bytes int) error {
	return a.load(new(int64), func(memory *event) error {
		memory.take(bytes)
		return nil
	})
}

// regexp compiles an expression of the pipeline's text.
func (a *allowance) regexp(expression string) (re *pattern.Regexp, err error) {
	err = a.load(new(int64), func(memory *event) (err error) {
		re, err = memory.regexp(expression)
		return err
	})
	return re, err
}

// regexp compiles an expression at the event's cost.
func (e *event) regexp(expression string) (*pattern.Regexp, error) {
	const bytesPerChar = 128 // of the tree
	e.requireMemory(len(expression) * bytesPerChar)
	re, err := pattern.Compile(expression)
	if err == nil {
		e.take(re.Size())
	}
	return re, err
}

// yamlBytes returns about what package yaml allocates for the tree of a text. Each node follows one of the marks, or begins a line.
func yamlBytes(text string) int {
	const bytesPerNode = 200
	nodes := 0
	for _, mark := range []string{"\n", "\r", ": ", ":\t", "- ", "? ", "[", "{"} {
		nodes += strings.Count(text, mark)
	}
	if flow := strings.IndexAny(text, "[{"); flow >= 0 { // only within these may a comma separate two nodes from the next two
		nodes += 2 * strings.Count(text[flow:], ",")
	}
	return len(text) + nodes*bytesPerNode
}
