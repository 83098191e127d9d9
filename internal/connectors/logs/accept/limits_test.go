package accept

import (
	"io"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/work"
)

// sender is a connection whose source holds all that it has read. Its trim frees spare bytes.
type sender struct {
	net.Conn
	ended chan error
}

func newSender(t *testing.T, memory *work.Pool, spare int) sender {
	near, far := net.Pipe()
	t.Cleanup(func() { far.Close() })
	s, c, held := sender{far, make(chan error, 1)}, newConn(t.Context(), near, time.Hour, memory), 0
	c.Measure(func(trim bool) int {
		if trim {
			spare = 0
		}
		return held + spare
	})
	go func() {
		defer c.account.Reset()
		for buffer := make([]byte, 4096); ; {
			n, err := c.Read(buffer)
			if held += n; err != nil {
				s.ended <- err
				return
			}
		}
	}()
	return s
}

func TestASenderWaitsForMemoryUntilAStalledOneIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory, event := work.NewPool(100<<10, nil), make([]byte, 200<<10)
		stalled, waiting, small := newSender(t, memory, 0), newSender(t, memory, 0), newSender(t, memory, 0)
		stalled.Write(event)
		if time.Sleep(10 * progressTimeout); len(stalled.ended) > 0 {
			t.Fatal("a sender was closed while no other needed its memory")
		}
		stalled.Write(event)
		sent := make(chan error, 1)
		go func() { _, err := waiting.Write(event); sent <- err }()
		small.Write(event[:1000])
		if time.Sleep(progressTimeout / 2); len(sent) > 0 || len(stalled.ended) > 0 {
			t.Fatal("the second large event did not wait for the first")
		}
		if err, why := <-sent, <-stalled.ended; err != nil || why != errStalled || len(small.ended) > 0 {
			t.Errorf("the waiting sender: %v; the stalled one: %v", err, why)
		}
	})
}

func TestASilentSenderReturnsItsBuffersAndStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := work.NewPool(1<<20, nil)
		s := newSender(t, memory, 500<<10)
		if synctest.Wait(); memory.Used() == 0 {
			t.Fatal("the buffers are not charged")
		}
		if time.Sleep(time.Minute); memory.Used() != 0 || len(s.ended) > 0 {
			t.Errorf("%d bytes are still charged", memory.Used())
		}
	})
}

func TestSourcesThatAreBlockedDoNotBlockAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		all := work.NewPool(8*size, nil)
		charge := func(source *work.Pool) <-chan error { // a sender that then waits for room in the queue of its source
			c, charged := newConn(t.Context(), nil, time.Hour, source), make(chan error, 1)
			c.Measure(func(bool) int { return size + freeBytes })
			go func() { charged <- c.Charge() }()
			synctest.Wait()
			return charged
		}
		for paused := range 3 {
			source := shareOf(all)
			if len(charge(source)) == 0 {
				t.Fatalf("a sender waits for %d other sources", paused)
			}
			for range 10 {
				charge(source)
			}
			if paused == 0 && all.Used() >= all.Size() {
				t.Error("one source has left no memory for HTTP sources, which cannot wait")
			}
		}
	})
}

// arrivals is a listener that always has a connection.
type arrivals struct{ net.Listener }

func (arrivals) Accept() (net.Conn, error) { near, _ := net.Pipe(); return near, nil }
func (arrivals) Close() error              { return nil }

type eventHost struct {
	connect.SourceHost
	events chan string
}

func (h eventHost) Event(what string, _ ...any) { h.events <- what }

func TestSourcesShareTheirConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots, host := work.NewPool(1, nil), eventHost{events: make(chan string, 2)}
		task := connect.NewSourceContext(slog.New(slog.NewTextHandler(io.Discard, nil)), "s", 0, host)
		first, _ := newLimitedListener(arrivals{}, slots, task).Accept()
		other, accepted := newLimitedListener(arrivals{}, slots, task), make(chan error, 1)
		accept := func() { _, err := other.Accept(); accepted <- err }
		go accept()
		if synctest.Wait(); len(accepted) > 0 || len(host.events) != 1 {
			t.Fatal("the second sender does not wait, or no event says so")
		}
		first.Close()
		if first.Close(); <-accepted != nil || slots.Used() != 1 {
			t.Fatalf("%d places are taken", slots.Used())
		}
		go accept()
		if other.Close(); <-accepted != net.ErrClosed {
			t.Error("Close does not end the wait")
		}
	})
}

func TestPausedSourcesLeaveConnectionsToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := work.NewPool(64, nil)
		task := connect.NewSourceContext(slog.New(slog.DiscardHandler), "s", 0, eventHost{events: make(chan string, 3)})
		for _, want := range []int64{48, 60, 63} {
			paused := newLimitedListener(arrivals{}, slots, task)
			defer paused.Close()
			go func() {
				for err := error(nil); err == nil; { // it reads nothing, so it closes nothing
					_, err = paused.Accept()
				}
			}()
			if synctest.Wait(); slots.Used() != want {
				t.Errorf("%d places are taken, want %d", slots.Used(), want)
			}
		}
	})
}
