package tier

import (
	"context"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// meter is a Store that counts the bytes of objects while they are written. A copy at a low rate takes long, and only these counts show
// that it advances.
type meter struct {
	Store
	total atomic.Int64

	mu   sync.Mutex
	puts map[*meteredBody]struct{}
}

// Metered returns a store for Options.Store with which Sent works.
func Metered(s Store) Store { return &meter{Store: s, puts: map[*meteredBody]struct{}{}} }

// meteredBody is an object that is being written.
type meteredBody struct {
	from  io.ReaderAt
	key   string
	meter *meter
	read  atomic.Int64
}

func (b *meteredBody) ReadAt(p []byte, off int64) (int, error) {
	n, err := b.from.ReadAt(p, off)
	b.read.Add(int64(n))
	b.meter.total.Add(int64(n))
	return n, err
}

// Put implements Store.
func (m *meter) Put(ctx context.Context, key string, body io.ReaderAt, size int64) error {
	b := &meteredBody{from: body, key: key, meter: m}
	m.mu.Lock()
	m.puts[b] = struct{}{}
	m.mu.Unlock()
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.puts, b)
	}()
	return m.Store.Put(ctx, key, b, size)
}

// Close closes the store, if that can be closed.
func (m *meter) Close() error {
	if c, ok := m.Store.(io.Closer); ok {
		return c.Close()
	}
	return nil
}

// Sent returns the bytes that the store has taken for all partitions, also of objects that are not complete.
func (t *Tier) Sent() int64 {
	if m, ok := t.options.Store.(*meter); ok {
		return m.total.Load()
	}
	return 0
}

// Sent returns the bytes that the store has taken of the objects that the partition writes now. It returns false if there are none.
func (p *Partition) Sent() (bytes int64, sending bool) {
	m, ok := p.t.options.Store.(*meter)
	if !ok {
		return 0, false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for b := range m.puts {
		if strings.HasPrefix(b.key, p.dir) {
			bytes += b.read.Load()
			sending = true
		}
	}
	return bytes, sending
}

// Throttled reports whether copies wait for their rate now.
func (t *Tier) Throttled(now time.Time) bool {
	t.copies.mu.Lock()
	defer t.copies.mu.Unlock()
	return t.copies.paidAt.After(now)
}
