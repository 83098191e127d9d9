package clientstats

import (
	"container/list"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Client has the statistics of all connections with one Identity. A nil Client stands for the broker itself, or for a client that the
// census has no space for.
type Client struct {
	census  *Census
	id      Identity
	label   *string // names it as the last user of a topic
	firstMs int64
	last    moment
	// versions has a bit for each version of each API that the client has sent.
	versions      [wire.KeyUnregisterController + 1]atomic.Uint32
	written, read meter
	user          *user
	throttled     atomic.Int64 // nanoseconds
	lastThrottled moment

	topics sync.Map // *Topic to *use
	uses   atomic.Int64
	// incomplete is set once a topic was left out for lack of space. pruned is when the entries of deleted topics were last dropped to make
	// space.
	incomplete atomic.Bool
	pruned     atomic.Int64

	// These need Census.mu. element is the element of Census.departed, and keptUses what uses was when the client left.
	connections int
	element     *list.Element
	keptUses    int
}

// use is what one client does with one topic.
type use struct {
	firstMs                       int64
	lastWrite, lastRead, lastPoll moment
	written, read                 meter
}

func newClient(c *Census, id Identity, now time.Time) *Client {
	label := id.Host
	if id.ClientID != "" {
		label = id.ClientID + " at " + id.Host
	}
	return &Client{census: c, id: id, user: c.userOf(id.Principal), label: &label, firstMs: now.UnixMilli()}
}

// maxVersions is how many versions of an API fit into Client.versions.
const maxVersions = 32

// RecordRequest notes a request, also one in a version that the broker refuses.
func (c *Client) RecordRequest(key wire.APIKey, version int16, now time.Time) {
	if c == nil {
		return
	}
	c.last.set(now.UnixMilli())
	if key < 0 || int(key) >= len(c.versions) || version < 0 || version >= maxVersions {
		return
	}
	if bit := uint32(1) << version; c.versions[key].Load()&bit == 0 {
		c.versions[key].Or(bit)
	}
}

// useOf returns the entry of a topic; nil if there is no space for it.
func (c *Client) useOf(t *Topic, nowMs int64) *use {
	if found, ok := c.topics.Load(t); ok {
		return found.(*use)
	}
	if !c.reserve(nowMs) {
		c.incomplete.Store(true)
		return nil
	}
	found, raced := c.topics.LoadOrStore(t, &use{firstMs: nowMs})
	if raced {
		c.addUses(-1)
	}
	return found.(*use)
}

// pruneEvery is how often a client without space looks for entries of deleted topics.
const pruneEvery = time.Minute

// reserve counts one more entry, and reports whether the limits allow it.
func (c *Client) reserve(nowMs int64) bool {
	if c.full() {
		last := c.pruned.Load()
		if nowMs-last < pruneEvery.Milliseconds() || !c.pruned.CompareAndSwap(last, nowMs) {
			return false
		}
		c.dropUses((*Topic).isDeleted)
		if c.full() {
			return false
		}
	}
	c.addUses(1) // connections that race here pass a limit by one entry each
	return true
}

func (c *Client) full() bool {
	limits := &c.census.limits
	return c.uses.Load() >= int64(limits.Topics) || c.census.uses.Load() >= int64(limits.Uses)
}

func (c *Client) addUses(n int64) {
	c.uses.Add(n)
	c.census.uses.Add(n)
}

// dropUses removes the entries of some topics.
func (c *Client) dropUses(drops func(*Topic) bool) {
	for key := range c.topics.Range {
		if !drops(key.(*Topic)) {
			continue
		}
		if _, was := c.topics.LoadAndDelete(key); was {
			c.addUses(-1)
		}
	}
}
