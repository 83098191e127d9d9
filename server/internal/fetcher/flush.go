package fetcher

import (
	"context"
	"time"
)

// A leader acknowledges a write when its followers have flushed it, and only a request can tell it so. A request that the leader has parked
// would hold that back for up to replica.fetch.wait.max.ms. So while a replica is Flushing, it stays due, requests ask for no wait, and the
// fetcher waits here instead.

// flushWait is how long the fetcher waits for a flush before it asks for more records. The limit lets the next flush take more, and keeps
// a slow directory from stopping the partitions of another.
const flushWait = 20 * time.Millisecond

// awaitFlush waits until a flush under way has ended, but at most for flushWait.
func (f *fetcher) awaitFlush(ctx context.Context) {
	if !f.waitsForFlush() {
		return
	}
	timer := time.NewTimer(flushWait)
	defer timer.Stop()
	for {
		select {
		case <-f.wake:
			if !f.waitsForFlush() {
				return
			}
		case <-timer.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// waitsForFlush reports whether a flush is under way, and the leader knows all that counts already: the flushes that have ended, and
// the appends that need none.
func (f *fetcher) waitsForFlush() (waits bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, x := range f.due {
		if x.leftOut() {
			continue
		}
		now := x.Replica.Position()
		if now.Flushed > x.asked.Flushed || !now.Flushing && now.End > x.asked.End {
			return false
		}
		waits = waits || now.Flushing
	}
	return waits
}
