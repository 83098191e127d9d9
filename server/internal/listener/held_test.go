package listener

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/budget"
)

// impatient is a listener with little memory that does not wait long for those who hold it.
func impatient(t *testing.T, limit int64, h handlerFunc) *node {
	n := prepare(t, Config{Budget: budget.New(limit)}, h)
	n.shedAfter, n.reserve = 50*time.Millisecond, budget.New(0)
	n.serve()
	return n
}

// fill is a handler that answers Metadata with that many bytes, and echoes what else comes.
func fill(bytes int) handlerFunc {
	return func(r *Request) {
		if r.Header.Key == wire.KeyMetadata {
			r.Complete(answer(r, pattern(bytes)...))
			return
		}
		echo(r)
	}
}

func (n *node) held() int64 { return n.budget.InUse() }

// Clients that do not take their answers hold memory that is counted, and lose it to those who need it.
func TestSlowReadersAreShed(t *testing.T) {
	const size, readers = 24 << 20, 3 // more than the sockets' buffers take
	answers, body := make(chan []byte, readers), pattern(size)
	for range readers {
		answers <- answerFrame(1, size, body)
	}
	var asked sync.WaitGroup // all answers come at once: the listener is not patient for longer
	asked.Add(readers)
	n := impatient(t, 64<<20, func(r *Request) {
		if r.Header.Key != wire.KeyMetadata {
			echo(r)
			return
		}
		asked.Done()
		asked.Wait()
		r.Complete(wire.BytesResponse(<-answers))
	})
	var slow []*client
	for range readers {
		c := n.dial()
		c.send(metadata(1))
		slow = append(slow, c)
	}
	eventually(t, "all answers counted", func() bool { return n.held() > 60<<20 })
	c := n.dial()
	for id := range int32(5) {
		c.send(produce(id, pattern(200<<10)...))
		c.want(id)
	}
	eventually(t, "a connection shed", func() bool { return strings.Contains(n.log.String(), errShed.Error()) })
	if open := n.Stats().Open; open == 1 || open == 4 {
		t.Errorf("%d connections are open: as many were to be closed as hold what is needed, the client's own not among them", open)
	}
	for _, c := range slow {
		c.Close()
	}
	eventually(t, "everything given back", func() bool { return n.held() == 0 })
}

// A request that has been read before answers overdrew the budget adds none of its own until it is even.
func TestRequestsWaitForPayers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 20
		release, handled := make(chan struct{}), make(chan int32, 10)
		n := prepare(t, Config{Budget: budget.New(limit)}, func(r *Request) {
			if r.Header.CorrelationID == 1 {
				<-release
			}
			handled <- r.Header.CorrelationID
			fill(2 * limit)(r)
		})
		n.serveOn(n.memory)
		waits, owes := n.pipe(), n.pipe()
		go waits.send(produce(1), metadata(2))
		synctest.Wait()
		go owes.send(metadata(3))
		synctest.Wait()
		if id := <-handled; id != 3 || !n.budget.Overdrawn() {
			t.Fatalf("request %d came first, and %d bytes are in use", id, n.held())
		}
		close(release)
		waits.want(1) // although the next one waits
		synctest.Wait()
		if id := <-handled; id != 1 || len(handled) > 0 {
			t.Fatalf("request %d was handled, and %d more", id, len(handled))
		}
		owes.want(3)
		waits.want(2)
		waits.Close()
		owes.Close()
		n.stop()
	})
}

// The same with requests that do not come to their end.
func TestSlowWritersAreShed(t *testing.T) {
	n := impatient(t, 1<<20, echo)
	for range 20 { // they have a buffer each, and wait for a larger one
		n.dial().send(produce(1, pattern(300<<10)...)[:50<<10])
	}
	eventually(t, "the memory lent", func() bool { return n.budget.Stats().Waiting > 0 })
	c := n.dial()
	c.send(produce(1, 1, 2, 3))
	c.want(1)
	eventually(t, "connections shed", func() bool { return strings.Contains(n.log.String(), errShed.Error()) })
}

// Many clients send large requests at once, of which few fit into memory: each gets its turn, and none loses its connection.
func TestMoreRequestsThanMemoryTakeTurns(t *testing.T) {
	const clients, each = 60, 2
	n := prepare(t, Config{Budget: budget.New(3 << 20)}, func(r *Request) { r.Complete(answer(r)) })
	n.shedAfter = 5 * time.Second // a client may be slow on a busy machine
	n.serve()
	var all sync.WaitGroup
	for range clients {
		c := n.dial()
		all.Go(func() {
			body := pattern(400 << 10)
			for id := range int32(each) {
				if _, err := c.Write(produce(id, body...)); err != nil {
					t.Error(err)
					return
				}
				if got, _, err := c.read(); got != id || err != nil {
					t.Errorf("answer %d to request %d: %v", got, id, err)
					return
				}
			}
		})
	}
	all.Wait()
	if log := n.log.String(); log != "" {
		t.Errorf("connections were closed:\n%s", log)
	}
}

// Clients that do not take what the kernel sends from files hold the buffers of their further requests.
func TestSlowReadersOfFilesAreShed(t *testing.T) {
	testrun.NeedsWhole(t)
	const size = 24 << 20
	file := newFile(t, make([]byte, size))
	var live, sent atomic.Int32
	n := impatient(t, 1<<20, func(r *Request) {
		if r.Header.Key == wire.KeyFetch {
			r.Complete(rangeAnswer(r, newCounted(fileRange{file: file, n: size, sent: &sent}, &live)))
			return
		}
		echo(r)
	})
	for range 60 { // the second waits for its turn
		n.dial().send(frame(wire.KeyFetch, 12, 1), frame(wire.KeyFetch, 12, 2))
	}
	eventually(t, "the memory lent", func() bool { return n.budget.Stats().Waiting > 0 })
	c := n.dial()
	c.send(produce(1, 1, 2, 3))
	c.want(1)
	eventually(t, "connections shed", func() bool { return strings.Contains(n.log.String(), errShed.Error()) })
}

// Who waits for an answer of ours is not shed, however long that takes.
func TestWaitingIsNotHolding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		parked := make(chan *Request, 1)
		n := prepare(t, Config{Budget: budget.New(1 << 20)}, func(r *Request) {
			if r.Header.CorrelationID == 1 {
				parked <- r
				return
			}
			echo(r)
		})
		n.serveOn(n.memory)
		c := n.pipe()
		go c.send(produce(1), metadata(2, pattern(4<<10)...)) // the second waits for its turn
		r := <-parked
		time.Sleep(2 * n.shedAfter)
		n.shed(1 << 20)
		synctest.Wait()
		r.Complete(answer(r))
		c.want(1, 2)
		c.Close()
		n.stop()
	})
}

// A large request is taken for what it turns into until it is complete.
func TestLargeRequestsAreWeighed(t *testing.T) {
	parked := make(chan *Request, 1)
	n := start(t, Config{}, func(r *Request) { parked <- r })
	c := n.dial()
	c.send(metadata(1, pattern(100<<10)...))
	r := <-parked
	if held := n.held(); held < weighFactor*100<<10 {
		t.Errorf("%d bytes are lent while a request of 100 KiB is at work, want %d times its size", held, weighFactor)
	}
	r.Complete(answer(r))
	c.want(1)
	eventually(t, "everything given back", func() bool { return n.held() == 0 })

	c.send(produce(2, pattern(100<<10)...))
	r = <-parked
	if held := n.held(); held >= weighFactor*100<<10 {
		t.Errorf("%d bytes are lent for a Produce, whose records stay as they are", held)
	}
	r.Complete(answer(r))
	c.want(2)
}

// What waits for other clients, as a member does for its group, holds no more than is kept of it.
func TestARequestThatParksIsLight(t *testing.T) {
	parked := make(chan *Request, 1)
	n := start(t, Config{}, func(r *Request) {
		if r.Parks(1000); r.Header.CorrelationID == 2 { // or not: it is complete at once
			r.Complete(answer(r))
			return
		}
		parked <- r
	})
	c := n.dial()
	c.send(metadata(1, pattern(100<<10)...))
	r := <-parked
	eventually(t, "what was borrowed given back", func() bool { return n.held() == 1000 })
	r.Complete(answer(r))
	c.want(1)
	c.send(metadata(2, pattern(100<<10)...))
	c.want(2)
	eventually(t, "everything given back", func() bool { return n.held() == 0 })
}

// A request that waits keeps nothing of the buffer that it came in: the budget counts that as given back.
func TestARequestThatWaitsKeepsNoBuffer(t *testing.T) {
	parked := make(chan *Request, 1)
	n := start(t, Config{}, func(r *Request) { parked <- r })
	c := n.dial()
	c.send(produce(1, pattern(100<<10)...))
	r := <-parked
	eventually(t, "the body forgotten", func() bool {
		r.Conn.mu.Lock()
		defer r.Conn.mu.Unlock()
		return r.Body == nil
	})
	r.Complete(answer(r))
	c.want(1)
}

// A client that sends and does not read is answered no further ahead than so many bytes, however many of its requests have
// come: little where they take memory, more where they are ranges.
func TestUnsentAnswersAreBounded(t *testing.T) {
	testrun.NeedsWhole(t)
	const size, requests = 3 << 20, 50
	file := newFile(t, make([]byte, size))
	for kind, tt := range map[string]struct {
		made int // answers, and the memory for them
		held int64
		fill func(r *Request) wire.Response
	}{
		"in memory": {1, size + size/4, func(r *Request) wire.Response { return answer(r, pattern(size)...) }},
		"ranges":    {2, 2 * maxCopy, func(r *Request) wire.Response { return rangeAnswer(r, fileRange{file: file, n: size}) }},
	} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				made := 0
				n := prepare(t, Config{}, func(r *Request) {
					made++
					r.Complete(tt.fill(r))
				})
				n.serveOn(n.memory)
				c := n.pipe()
				var all []byte
				for id := range int32(requests) {
					all = append(all, metadata(id)...)
				}
				go c.send(all)
				synctest.Wait()
				if made != tt.made {
					t.Errorf("%d answers of 3 MiB were made while nobody reads, want %d", made, tt.made)
				}
				if held := n.held(); held > tt.held {
					t.Errorf("%d bytes are held while nobody reads, want at most %d", held, tt.held)
				}
				for id := range int32(requests) {
					c.want(id)
				}
				c.Close()
				n.stop()
			})
		})
	}
}

// The times by which connections are closed have a monotonic reading, so a jump of the wall clock makes no connection look stalled.
func TestStallsAreTimedByTheMonotonicClock(t *testing.T) {
	n := prepare(t, Config{}, echo)
	for name, hold := range map[string]func(*Conn){
		"reading": func(c *Conn) { c.held.began(100) },
		"writing": func(c *Conn) {
			c.held.copies.Store(100)
			if err := (&output{c: c}).deadline(); err != nil {
				t.Fatal(err)
			}
		},
	} {
		near, far := net.Pipe()
		c := newConn(n.Listener, near, netip.Addr{})
		hold(c)
		if bytes, _ := c.holding(c.Opened); bytes != 0 {
			t.Errorf("%s: stalled from the start", name)
		}
		bytes, since := c.holding(time.Now().Add(time.Minute))
		if bytes != 100 || since.Before(c.Opened) {
			t.Errorf("%s: %d bytes since %v", name, bytes, since)
		}
		for _, at := range []time.Time{since, c.used()} {
			if !strings.Contains(at.String(), " m=") {
				t.Errorf("%s: %v has no monotonic reading", name, at)
			}
		}
		near.Close()
		far.Close()
	}
}

// Large Produce requests keep their buffers while they wait for a busy disk.
func TestSmallRequestsDoNotWaitForTheMemoryOfLargeOnes(t *testing.T) {
	bothEnds(t, func(t *testing.T, dial func(n *node) *client) {
		disk := make(chan struct{})
		n := start(t, Config{Budget: budget.New(2 << 20), StallTimeout: time.Hour}, func(r *Request) {
			if len(r.Body) > smallFrame {
				<-disk
			}
			r.Complete(answer(r))
		})
		release := sync.OnceFunc(func() { close(disk) })
		defer release()
		var bulk []*client
		for i := range int32(8) {
			c := dial(n)
			bulk = append(bulk, c)
			go c.Write(produce(i, make([]byte, 500_000)...))
		}
		eventually(t, "a wait for memory", func() bool { return n.budget.Stats().Waiting > 0 })
		c := dial(n)
		for id, size := range []int{0, 100, 20_000, 0} {
			c.send(produce(int32(id), make([]byte, size)...))
			c.want(int32(id))
		}
		go c.Write(slices.Concat(metadata(1), produce(2), produce(3, make([]byte, 5000)...)))
		c.want(1, 2, 3)
		release()
		var reading sync.WaitGroup // a pipe has no buffer, so a connection whose answer is not read keeps its memory from the others
		for i, c := range bulk {
			reading.Go(func() {
				if id, _, err := c.read(); err != nil || id != int32(i) {
					t.Errorf("request %d got the answer %d, %v", i, id, err)
				}
			})
		}
		reading.Wait()
		eventually(t, "all buffers given back", func() bool { return n.budget.InUse() == 0 })
	})
}
