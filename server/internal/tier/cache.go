package tier

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/system/retry"
)

// cache holds what was read from the store. An item is absent, waits for its turn, is fetched, or is here:
//
//	get, ahead          space, and a request free          the store answers
//	absent ──▸ waiting ──────────────────────▸ fetched ──────────────────▸ here ──▸ absent, when others need the space
//	   ▴                                          │ the store fails
//	   └──────────────────────────────────────────┘ and is left alone for a while
//
// Items that readers hold (pinned) stay. Readers that wait get their turn in order.
//
// Invariants: used <= limit, except for a single item that is larger. An item is in at most one list, and in none once it is absent, so
// the heap holds only what used counts.
type cache struct {
	store       Store
	limit       int64
	maxRequests int // requests at once
	fetches     rate

	ctx     context.Context
	cancel  context.CancelFunc
	workers sync.WaitGroup

	mu       sync.Mutex
	closed   bool
	items    map[itemKey]*item
	used     int64
	read     list.List // of *item that are here and not pinned, the one read last in front
	unread   list.List // the same, fetched ahead of a reader that has not come yet
	passed   list.List // the same, chunks that were read to their end
	urgent   list.List // waiting, for readers; the first in front
	later    list.List // waiting, ahead of readers
	fetching int
	// prefetched is the size of the items that no reader has asked for yet, in any state. They get half of the limit, so that
	// read-ahead does not evict the chunks that readers are in the middle of.
	prefetched int64

	maxReach int // how many chunks are fetched ahead of a reader at most

	failure  error     // of the store, the last time; nil when it has answered since
	pause    time.Time // the end of the backoff after that failure
	failures int       // in a row

	fetched, failed int64 // for Stats
}

// firstPause and longestPause bound the backoff after a failure of the store. badPause is the backoff for an item that is missing or damaged.
const (
	firstPause   = 100 * time.Millisecond
	longestPause = 10 * time.Second
	badPause     = 10 * time.Second
)

const (
	// abandonedAfter is how long an item keeps its precedence after its reader's last read.
	abandonedAfter = 10 * time.Second
	// itemOverhead is the heap that an item takes besides its bytes. It is most of the cost of a small index or an error.
	itemOverhead = 512
)

// itemKey is a part of a segment: a chunk, by its number, or the index.
type itemKey struct {
	*segment
	chunk int
}

const indexChunk = -1

// fetchRequest says what a reader wants.
type fetchRequest struct {
	itemKey
	index *index // of the segment; nil for the index itself
	size  int64  // bytes of the object
}

type item struct {
	fetchRequest
	cache *cache
	state state
	value any   // *index or *chunk
	err   error // ErrMissing or ErrDamaged, until again
	again time.Time

	cost    int64     // its part of cache.used
	ahead   bool      // no reader has asked for it
	wanted  time.Time // when it has arrived, was last read, or was last ahead of a reader
	pins    int
	in      *list.List // nil while it is fetched or pinned
	element *list.Element
	waiting []func() // called once when it is here, or has failed

	// finished says that the last read of a chunk has reached its end, so it is evicted first. Without it: 1. a consumer reads many
	// partitions in turn, 2. the chunk that it needs next is the one read longest ago, 3. that one is evicted, and fetched again.
	finished atomic.Bool
}

type state uint8

const (
	waiting state = iota
	fetched
	here
)

func newCache(store Store, limit int64) *cache {
	c := &cache{store: store, limit: limit, maxRequests: 1, items: make(map[itemKey]*item)}
	c.maxReach = int(max(1, min(16, c.limit/chunkBytes/4)))
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

func (c *cache) setMaxRequests(maxRequests int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.maxRequests = maxRequests
	c.dispatch()
}

// errClosed is for readers that come after close.
var errClosed = errors.New("tiered storage is shutting down")

// get returns an item, which is to be released. With ErrComing it is on its way, and ready is called when it is here or has failed.
func (c *cache) get(w fetchRequest, ready func()) (*item, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	it, now := c.items[w.itemKey], time.Now()
	if it != nil && it.err != nil && now.After(it.again) {
		c.forget(it)
		it = nil
	}
	switch {
	case c.closed:
		return nil, errClosed
	case it == nil && now.Before(c.pause):
		return nil, c.failure
	case it == nil:
		it = c.add(w, false)
	case it.state == here && it.err != nil:
		return nil, it.err
	case it.state == here:
		c.claim(it)
		c.unlist(it)
		it.pins++
		return it, nil
	case it.state == waiting && it.ahead:
		c.unlist(it)
		it.in, it.element = &c.urgent, c.urgent.PushBack(it)
	}
	if ready != nil {
		it.waiting = append(it.waiting, ready)
	}
	c.claim(it)
	c.dispatch()
	return nil, ErrComing
}

// await is get for callers that can wait.
func (c *cache) await(ctx context.Context, w fetchRequest) (*item, error) {
	for {
		ready := make(chan struct{})
		it, err := c.get(w, func() { close(ready) })
		if !errors.Is(err, ErrComing) {
			return it, err
		}
		select {
		case <-ready:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// ahead has an item fetched that a reader will ask for, if that is likely to be of use. It reports whether the item is here.
func (c *cache) ahead(w fetchRequest) (*item, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	it, now := c.items[w.itemKey], time.Now()
	if it != nil {
		it.wanted = now
		if it.in == &c.unread {
			c.unread.MoveToFront(it.element)
		}
		return it, it.state == here && it.err == nil
	}
	if c.closed || now.Before(c.pause) || !c.reserveReadAhead(w.size) {
		return nil, false
	}
	c.add(w, true)
	c.dispatch()
	return nil, false
}

// add makes an item that waits. c.mu is held, as in all that follows.
func (c *cache) add(w fetchRequest, ahead bool) *item {
	it := &item{fetchRequest: w, cache: c, ahead: ahead, in: &c.urgent}
	if ahead {
		it.in = &c.later
		c.prefetched += it.size + itemOverhead
	}
	it.element = it.in.PushBack(it)
	c.items[w.itemKey] = it
	return it
}

// claim stops counting an item as read-ahead.
func (c *cache) claim(it *item) {
	if it.ahead {
		it.ahead = false
		c.prefetched -= it.size + itemOverhead
	}
}

// charge sets what an item costs.
func (c *cache) charge(it *item, cost int64) {
	c.used += cost - it.cost
	it.cost = cost
}

// dispatch begins requests while there is space.
func (c *cache) dispatch() {
	for !c.closed && c.fetching < c.maxRequests {
		next := cmp.Or(c.urgent.Front(), c.later.Front())
		if next == nil {
			return
		}
		switch it := next.Value.(*item); {
		case c.reserve(it.size+itemOverhead, it.ahead):
			c.unlist(it)
			it.state = fetched
			c.charge(it, it.size+itemOverhead)
			c.fetching++
			c.workers.Go(func() { c.fetch(it) })
		case it.ahead:
			c.forget(it)
		default:
			return // until something is released
		}
	}
}

// reserveReadAhead reports whether the share of read-ahead has space for an item. It evicts the items of readers that have stopped.
func (c *cache) reserveReadAhead(size int64) bool {
	for c.prefetched+size > c.limit/2 {
		oldest := c.unread.Back()
		if oldest == nil || !oldest.Value.(*item).abandoned() {
			return false
		}
		c.forget(oldest.Value.(*item))
	}
	return true
}

// reserve makes space for an item, if that can be. What was fetched ahead and not read goes last, and not for more of its kind.
func (c *cache) reserve(size int64, ahead bool) bool {
	for c.used+size > c.limit {
		oldest := c.read.Back()
		// Finished chunks keep some space against abandoned ones, for consumers that follow each other.
		if c.passed.Len() >= c.read.Len()/4 || !oldest.Value.(*item).abandoned() {
			oldest = cmp.Or(c.passed.Back(), oldest)
		}
		if oldest == nil && !ahead {
			oldest = c.unread.Back()
		}
		if oldest == nil {
			return c.used == 0 && !ahead
		}
		c.forget(oldest.Value.(*item))
	}
	return true
}

func (it *item) abandoned() bool { return time.Since(it.wanted) >= abandonedAfter }

// forget drops an item that is not pinned.
func (c *cache) forget(it *item) {
	c.unlist(it)
	c.claim(it)
	c.charge(it, 0)
	delete(c.items, it.itemKey)
}

func (c *cache) unlist(it *item) {
	if it.in != nil {
		it.in.Remove(it.element)
		it.in, it.element = nil, nil
	}
}

func (c *cache) list(it *item) {
	it.in, it.wanted = &c.read, time.Now()
	if it.ahead {
		it.in = &c.unread
	} else if it.finished.Load() {
		it.in = &c.passed
	}
	it.element = it.in.PushFront(it)
}

// fetch asks the store for an item.
func (c *cache) fetch(it *item) {
	err := c.fetches.spend(c.ctx, it.size)
	var value any
	if err == nil {
		value, err = it.fetch(c.ctx, c.store)
	}
	c.mu.Lock()
	c.fetching--
	ready := it.waiting
	it.waiting = nil
	it.index = nil // it belongs to the other cache, which may evict it
	switch {
	case err == nil:
		it.state, it.value = here, value
		c.fetched += it.size
		if part, ok := value.(*chunk); ok {
			c.charge(it, int64(cap(part.bytes)+cap(part.bounds)*boundLen+itemOverhead))
			c.reserve(0, true)
		}
		c.list(it)
		c.failure, c.failures, c.pause = nil, 0, time.Time{}
	case errors.Is(err, ErrMissing) || errors.Is(err, ErrDamaged):
		c.claim(it)
		c.charge(it, itemOverhead)
		it.state, it.err, it.again = here, err, time.Now().Add(badPause)
		c.failed++
		c.list(it)
	default:
		c.forget(it)
		c.failed++
		c.failure = err
		c.pause = time.Now().Add(retry.Between(firstPause, longestPause).After(c.failures + 1))
		c.failures++
	}
	c.dispatch()
	c.mu.Unlock()
	for _, f := range ready {
		f()
	}
}

// fetch gets what is wanted from the store, and checks it.
func (w *fetchRequest) fetch(ctx context.Context, store Store) (any, error) {
	if w.chunk == indexChunk {
		name := w.key(indexSuffix)
		b, err := store.Get(ctx, name, 0, w.size)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		x, err := parseIndex(b)
		if err == nil && (x.base != w.base || x.end != w.end || x.size != w.segment.size && w.segment.size != absent) {
			err = fmt.Errorf("%w: it is the index of offsets %d to %d in %d bytes", ErrDamaged, x.base, x.end, x.size)
		}
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		return x, nil
	}
	name, at := w.key(logSuffix), w.index.chunks[w.chunk]
	b, err := store.Get(ctx, name, at.position, w.size)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	c := parseChunk(b, w.size, at.offset, w.end)
	if c.damage != nil {
		c.damage = fmt.Errorf("read %s at position %d: %w", name, at.position+int64(len(c.bytes)), c.damage)
		if len(c.bytes) == 0 {
			return nil, c.damage
		}
	}
	return c, nil
}

// release gives an item back.
func (it *item) release() {
	c := it.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	if it.pins--; it.pins > 0 {
		return
	}
	c.list(it)
	c.dispatch()
}

func (c *cache) stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Stats{Fetched: c.fetched, Failures: c.failed, Cached: c.used}
}

// close ends all requests and wakes the readers that wait.
func (c *cache) close() {
	c.mu.Lock()
	c.closed = true
	var ready []func()
	for _, it := range c.items {
		if it.state == waiting {
			ready = append(ready, it.waiting...)
			it.waiting = nil
		}
	}
	c.mu.Unlock()
	c.cancel()
	c.workers.Wait()
	for _, f := range ready {
		f()
	}
}
