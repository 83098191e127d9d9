package budget

import "context"

// scratchShare is the part of the limit that the callers of Scratch hold together.
const scratchShare = 4

// Scratch counts n bytes for a computation, which must not wait for I/O or for more memory until it calls release.
//
// The caller already holds the buffer of its request. If it used Acquire, requests could fill the budget and then all wait for each other.
// So it waits only for other computations, and its bytes are charged, which makes new requests wait. A computation that needs
// more than the share runs alone.
func (b *Budget) Scratch(n int64) (release func()) {
	b.mu.Lock()
	if b.scratch == nil {
		b.scratch = New(b.limit / scratchShare)
	}
	share := b.scratch
	b.mu.Unlock()
	queued := min(n, share.Limit())
	_ = share.Acquire(context.Background(), queued) // it fits, and the context never ends
	b.Charge(n)
	return func() {
		b.Release(n)
		share.Release(queued)
	}
}
