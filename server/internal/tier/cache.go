package tier

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// cache holds what was read from the store. An item is absent, waits for its turn, is fetched, or is here:
//
//	get, ahead          room, and a request free          the store answers
//	absent ──▸ waiting ──────────────────────▸ fetched ──────────────────▸ here ──▸ absent, when others need the room
//	   ▴                                          │ the store fails
//	   └──────────────────────────────────────────┘ and is left alone for a while
//
// Items that readers hold (pinned) stay. Readers that wait get their turn in order.
//
// Invariant: used <= limit, except for a single item that is larger.
type cache struct {
	store   Store
	limit   int64
	most    int // requests at once
	fetches rate

	ctx     context.Context
	cancel  context.CancelFunc
	workers sync.WaitGroup

	mu       sync.Mutex
	closed   bool
	items    map[place]*item
	used     int64
	read     list.List // of *item that are here and not pinned, the one read last in front
	unread   list.List // the same, fetched ahead of a reader that has not come yet
	urgent   []*item   // waiting, for readers
	later    []*item   // waiting, ahead of readers
	fetching int

	// reach is how many chunks are fetched ahead of a reader at most: fewer when what was fetched had to go before it was read.
	reach, reachMost int

	failure  error     // of the store, the last time; nil when it has answered since
	pause    time.Time // until when it is left alone
	failures int       // in a row

	fetched, failed int64 // for Stats
}

// How long the store is left alone after a failure, at first and at most; and an item that is missing or damaged.
const (
	firstPause   = 100 * time.Millisecond
	longestPause = 10 * time.Second
	badPause     = 10 * time.Second
)

// place is a part of a segment: a chunk, by its number, or the index.
type place struct {
	*segment
	chunk int
}

const indexPlace = -1

// want says what a reader wants.
type want struct {
	place
	index *index // of the segment; nil for the index itself
	size  int64  // bytes of the object
}

type item struct {
	want
	cache *cache
	state state
	value any   // *index or *chunk
	err   error // ErrMissing or ErrDamaged, until again
	again time.Time

	ahead   bool // no reader has asked for it
	pins    int
	in      *list.List // read or unread; nil while it is pinned
	element *list.Element
	waiting []func() // called once when it is here, or has failed
}

type state uint8

const (
	waiting state = iota
	fetched
	here
)

func newCache(store Store, limit int64) *cache {
	c := &cache{store: store, limit: limit, most: 1, items: make(map[place]*item)}
	c.reachMost = int(max(1, min(16, c.limit/chunkBytes/4)))
	c.reach = c.reachMost
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

func (c *cache) setMost(most int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.most = most
	c.dispatch()
}

// errClosed is for readers that come after close.
var errClosed = errors.New("object storage is not used any more")

// get returns an item, which is to be released. With ErrComing it is on its way, and ready is called when it is here or has failed.
func (c *cache) get(w want, ready func()) (*item, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	it, now := c.items[w.place], time.Now()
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
		if it.ahead {
			it.ahead = false
			c.reach = min(c.reach+1, c.reachMost)
		}
		c.unlist(it)
		it.pins++
		return it, nil
	case it.state == waiting && it.ahead:
		c.urgent = append(c.urgent, it) // it stays among the later ones, too, which are passed over once they are on their way
		it.ahead = false
	}
	if ready != nil {
		it.waiting = append(it.waiting, ready)
	}
	it.ahead = false
	c.dispatch()
	return nil, ErrComing
}

// await is get for callers that can wait.
func (c *cache) await(ctx context.Context, w want) (*item, error) {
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
func (c *cache) ahead(w want) (*item, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	it := c.items[w.place]
	if it != nil {
		return it, it.state == here && it.err == nil
	}
	if c.closed || time.Now().Before(c.pause) {
		return nil, false
	}
	c.later = append(c.later, c.add(w, true))
	c.dispatch()
	return nil, false
}

// add makes an item that waits. c.mu is held, as in all that follows.
func (c *cache) add(w want, ahead bool) *item {
	it := &item{want: w, cache: c, ahead: ahead}
	c.items[w.place] = it
	if !ahead {
		c.urgent = append(c.urgent, it)
	}
	return it
}

// dispatch begins requests while there is room.
func (c *cache) dispatch() {
	for !c.closed && c.fetching < c.most {
		queue := &c.urgent
		if len(c.urgent) == 0 {
			queue = &c.later
		}
		if len(*queue) == 0 {
			return
		}
		it := (*queue)[0]
		if it.state == waiting && c.items[it.place] == it {
			if !c.room(it.size, it.ahead) {
				if !it.ahead {
					return // until something is released
				}
				delete(c.items, it.place)
			} else {
				it.state = fetched
				c.used += it.size
				c.fetching++
				c.workers.Go(func() { c.fetch(it) })
			}
		}
		(*queue)[0] = nil
		*queue = (*queue)[1:]
	}
}

// room makes room for an item, if that can be. What was fetched ahead and not read goes last, and not for more of its kind.
func (c *cache) room(size int64, ahead bool) bool {
	for c.used+size > c.limit {
		oldest := c.read.Back()
		if oldest == nil && !ahead {
			if oldest = c.unread.Back(); oldest != nil {
				c.reach = max(1, c.reach/2)
			}
		}
		if oldest == nil {
			return c.used == 0 && !ahead
		}
		c.forget(oldest.Value.(*item))
	}
	return true
}

// forget drops an item that is here and not pinned.
func (c *cache) forget(it *item) {
	c.unlist(it)
	c.used -= it.size
	delete(c.items, it.place)
}

func (c *cache) unlist(it *item) {
	if it.in != nil {
		it.in.Remove(it.element)
		it.in, it.element = nil, nil
	}
}

func (c *cache) list(it *item) {
	it.in = &c.read
	if it.ahead {
		it.in = &c.unread
	}
	it.element = it.in.PushFront(it)
}

// fetch asks the store for an item.
func (c *cache) fetch(it *item) {
	err := c.fetches.spend(c.ctx, it.size)
	var value any
	if err == nil {
		value, err = it.ask(c.ctx, c.store)
	}
	c.mu.Lock()
	c.fetching--
	ready := it.waiting
	it.waiting = nil
	switch {
	case err == nil:
		it.state, it.value = here, value
		c.fetched += it.size
		if part, ok := value.(*chunk); ok {
			it.size += int64(len(part.bounds)) * boundLen
			c.used += int64(len(part.bounds)) * boundLen
		}
		c.list(it)
		c.failure, c.failures, c.pause = nil, 0, time.Time{}
	case errors.Is(err, ErrMissing) || errors.Is(err, ErrDamaged):
		// It takes no memory, and a place in the order all the same, so that it is forgotten some time.
		c.used -= it.size
		it.state, it.err, it.again, it.size = here, err, time.Now().Add(badPause), 0
		c.failed++
		c.list(it)
	default:
		c.used -= it.size
		delete(c.items, it.place)
		c.failed++
		c.failure = err
		c.pause = time.Now().Add(min(longestPause, firstPause<<min(c.failures, 16)))
		c.failures++
	}
	c.dispatch()
	c.mu.Unlock()
	for _, f := range ready {
		f()
	}
}

// ask gets what is wanted from the store, and checks it.
func (w *want) ask(ctx context.Context, store Store) (any, error) {
	if w.chunk == indexPlace {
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
