package listener

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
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

func TestDropQueuedDeletionsLetsTheOtherRequestsRun(t *testing.T) {
	for _, queued := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n := prepare(t, Config{}, func(r *Request) {
				time.AfterFunc(time.Second, func() {
					if r.Header.CorrelationID == 1 {
						r.DropQueuedDeletions()
					}
					r.Complete(answer(r))
				})
			})
			n.serveOn(n.memory)
			c, deletion := n.pipe(), frame(wire.KeyDeleteTopics, 4, 4)
			if queued {
				c.send(metadata(1), metadata(2), metadata(3), deletion)
				c.want(1, 2, 3)
				c.wantClosed()
				return
			}
			c.send(metadata(1), metadata(2))
			c.want(1, 2)
			time.Sleep(longWait)
			c.send(deletion)
			c.want(4)
		})
	}
}
