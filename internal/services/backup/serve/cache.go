package serve

import (
	"container/list"
	"context"
	"slices"
	"sync"

	"github.com/millrace-io/millrace/internal/services/backup/format"
)

const (
	cacheBytes = 128 << 20
	// extentCost is what an extent counts besides its bytes, so that the cache also bounds the number of small ones.
	extentCost  = 4 << 10
	readsAtOnce = 64
)

// cache has the ranges of packs that were used last. The brokers of a restore ask for different partitions, whose pieces alternate in
// a pack, so one read often serves them all.
type cache struct {
	ctx     context.Context
	view    *View
	reading sync.WaitGroup
	slots   chan struct{}

	mu     sync.Mutex
	byPack map[int][]*extent
	recent list.List // of *extent, the last used first
	bytes  int64
}

// span is a range of bytes in a pack.
type span struct {
	pack     int
	from, to int64
}

func spanOf(l format.Located) span { return span{l.Pack, l.Position, l.Position + l.Length} }

// extent is a span that is read, or being read.
type extent struct {
	span
	element *list.Element // nil once it has left the cache
	done    chan struct{} // closed when data and err are set
	data    []byte
	err     error
}

func newCache(ctx context.Context, v *View) *cache {
	return &cache{ctx: ctx, view: v, slots: make(chan struct{}, readsAtOnce), byPack: map[int][]*extent{}}
}

// find returns an extent that contains a span, or nil.
func (c *cache) find(s span) *extent {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.byPack[s.pack] {
		if e.from <= s.from && s.to <= e.to {
			c.recent.MoveToFront(e.element)
			return e
		}
	}
	return nil
}

// load begins to read a span, unless the cache has it.
func (c *cache) load(s span) *extent {
	if e := c.find(s); e != nil {
		return e
	}
	e := &extent{span: s, done: make(chan struct{})}
	c.mu.Lock()
	defer c.mu.Unlock()
	e.element, c.byPack[s.pack] = c.recent.PushFront(e), append(c.byPack[s.pack], e)
	for c.bytes += s.to - s.from + extentCost; c.bytes > cacheBytes && c.recent.Len() > 1; {
		c.drop(c.recent.Back().Value.(*extent))
	}
	c.reading.Go(func() {
		c.slots <- struct{}{}
		e.data, e.err = format.Read(c.ctx, c.view.Store, c.view.Index.Packs[s.pack].Ref, s.from, s.to-s.from, nil)
		<-c.slots
		if e.err != nil && format.StateOf(e.err) != format.Unreadable { // a bad sector leaves the other pieces whole
			c.forget(e)
		}
		close(e.done)
	})
	return e
}

// forget has the next request read an extent again.
func (c *cache) forget(e *extent) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.element != nil {
		c.drop(e)
	}
}

// drop takes an extent out of the cache. The caller holds mu.
func (c *cache) drop(e *extent) {
	c.recent.Remove(e.element)
	e.element, c.bytes = nil, c.bytes-(e.to-e.from+extentCost)
	c.byPack[e.pack] = slices.DeleteFunc(c.byPack[e.pack], func(other *extent) bool { return other == e })
	if len(c.byPack[e.pack]) == 0 {
		delete(c.byPack, e.pack)
	}
}

// piece waits for an extent, and returns the checked bytes of a piece in it.
func (c *cache) piece(e *extent, l format.Located) (data []byte, err error) {
	<-e.done
	if err = e.err; err == nil || format.StateOf(err) == format.Unreadable {
		data, err = l.In(e.data, e.from)
	}
	if format.Unavailable(err) {
		c.forget(e)
		var again [][]byte
		if again, err = c.view.Index.Read(c.ctx, l); err == nil { // only the answer was wrong
			return again[0], nil
		}
	}
	if format.Unavailable(err) {
		err = c.view.Loss(l.Pack, err)
	}
	return data, err
}
