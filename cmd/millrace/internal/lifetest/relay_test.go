package lifetest_test

import (
	"context"
	"encoding/binary"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// relay stands between a row's client and its broker, which advertises the relay's address. It can make the broker vanish for that client
// at a request, which then gets no response. The clients of the test itself bypass it.
type relay struct {
	t               *testing.T
	address, broker string
	serving         sync.WaitGroup

	mu       sync.Mutex
	seen     map[kmsg.Key]bool // since watch
	vanishAt map[kmsg.Key]bool
	listener net.Listener // nil while the broker has vanished
	open     map[net.Conn]bool
}

func newRelay(t *testing.T) *relay {
	r := &relay{t: t, address: testrun.Address(t), broker: testrun.Address(t), open: map[net.Conn]bool{}}
	r.watch()
	t.Cleanup(func() {
		r.mu.Lock()
		r.vanish()
		r.mu.Unlock()
		r.serving.Wait()
	})
	return r
}

// listen brings the broker back. The mutex is held.
func (r *relay) listen() {
	listener, err := net.Listen("tcp", r.address)
	if err != nil {
		r.t.Error(err)
		return
	}
	r.listener = listener
	r.serving.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			r.serving.Go(func() { r.serve(client) })
		}
	})
}

// bypass is the dialer of the test's own clients.
func (r *relay) bypass(ctx context.Context, network, _ string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, r.broker)
}

func (r *relay) serve(client net.Conn) {
	defer client.Close()
	r.mu.Lock()
	vanished := r.listener == nil
	r.open[client] = true
	r.mu.Unlock()
	if vanished {
		return
	}
	broker, err := net.Dial("tcp", r.broker)
	if err != nil {
		return
	}
	var responses sync.WaitGroup
	defer responses.Wait()
	defer broker.Close()
	responses.Go(func() {
		io.Copy(client, broker)
		client.Close()
	})
	for head := make([]byte, 6); ; { // the size of a request, and its API key
		if _, err := io.ReadFull(client, head); err != nil || !r.passes(kmsg.Key(binary.BigEndian.Uint16(head[4:]))) {
			return
		}
		broker.Write(head)
		if _, err := io.CopyN(broker, client, int64(binary.BigEndian.Uint32(head))-2); err != nil {
			return
		}
	}
}

func (r *relay) passes(key kmsg.Key) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seen[key] = true
	if r.vanishAt[key] {
		r.vanish()
	}
	return r.listener != nil
}

// vanish closes all connections, and has later ones refused. To accept and close them would hide a client that retries for ever, because
// kgo takes that for a wrong security protocol, and gives up. The mutex is held.
func (r *relay) vanish() {
	if r.listener != nil {
		r.listener.Close()
		r.listener = nil
	}
	for conn := range r.open {
		conn.Close()
	}
	clear(r.open)
}

// watch forgets the requests so far, brings a vanished broker back, and makes it vanish at the next request of some kinds.
func (r *relay) watch(vanishAt ...kmsg.Key) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seen, r.vanishAt = map[kmsg.Key]bool{}, map[kmsg.Key]bool{}
	if r.listener == nil {
		r.listen()
	}
	for _, key := range vanishAt {
		r.vanishAt[key] = true
	}
}

func (r *relay) requests() []kmsg.Key {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.seen))
}

// hasVanished is false without a relay.
func (r *relay) hasVanished() bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.listener == nil
}
