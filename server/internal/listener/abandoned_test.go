package listener

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestDropQueuedEndsOnlyAConnectionWithQueuedRequests(t *testing.T) {
	for _, queued := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n := prepare(t, Config{}, func(r *Request) {
				if r.Header.CorrelationID != 1 {
					echo(r)
					return
				}
				time.AfterFunc(time.Second, func() {
					r.DropQueued()
					r.Complete(answer(r))
				})
			})
			n.serveOn(n.memory)
			c := n.pipe()
			if queued {
				c.send(metadata(1), metadata(2), metadata(3))
				c.want(1)
				c.wantClosed()
				return
			}
			c.send(metadata(1))
			c.want(1)
			c.send(metadata(2), metadata(3))
			c.want(2, 3)
		})
	}
}
