package fetchsession

import "testing"

// A follower can miss a response, so the leader repeats FlushAwaited until the follower has flushed or sends MustFlush.
func TestAnAwaitedFlushIsRepeated(t *testing.T) {
	for asked, want := range map[Partition]bool{
		{FetchOffset: 2, FlushedOffset: 1}:                  true,
		{FetchOffset: 2, FlushedOffset: 1, MustFlush: true}: false,
		{FetchOffset: 2, FlushedOffset: 2}:                  false,
	} {
		p := &Entry{request: asked}
		for response := range 2 {
			if got := p.changed(&Result{FlushAwaited: true}); got != want {
				t.Errorf("%+v is in response %d: %v", asked, response, got)
			}
		}
	}
}
