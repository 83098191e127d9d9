package transport

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	// silenceLimit is how long a client waits for a broker before it asks the others. A Millrace cluster needs as long to fence one.
	silenceLimit = 2 * time.Second
	// checkInterval is the time between two checks of a client that waits for a response.
	checkInterval = 500 * time.Millisecond
	// avoidTime is how long dials fail after the client has given up an address. kgo retries on the same broker first, and picks a random
	// one for metadata.
	avoidTime = 3 * time.Second
)

// watch monitors the connections of one client, and resets those to a broker that is silent and has been replaced.
type watch struct {
	dialOptions  []kgo.Opt
	connect      dialer // made of dialOptions when the client starts
	fixedTimeout bool
	readAhead    *unpack.ReadAhead
	consumes     atomic.Bool // kgo has been given topics to consume
	client       atomic.Pointer[kgo.Client]
	waiting      chan struct{} // has an element if a wait has begun
	running      sync.WaitGroup

	mu      sync.Mutex
	conns   map[*conn]struct{}
	avoided map[string]time.Time // until when, by address
}

func newWatch(dialOptions []kgo.Opt, fixedTimeout bool, readAhead *unpack.ReadAhead) *watch {
	return &watch{dialOptions: dialOptions, fixedTimeout: fixedTimeout, readAhead: readAhead, waiting: make(chan struct{}, 1),
		conns: map[*conn]struct{}{}, avoided: map[string]time.Time{}}
}

// OnNewClient implements kgo.HookNewClient. kgo calls it before the first dial.
func (w *watch) OnNewClient(client *kgo.Client) {
	if !w.client.CompareAndSwap(nil, client) {
		return // a plain client was made from the options of ours
	}
	w.connect = dialerOf(w.dialOptions, client.OptValue(kgo.DialTimeout).(time.Duration))
	w.running.Go(func() { w.run(client) })
}

// OnClientClosed implements kgo.HookClientClosed.
func (w *watch) OnClientClosed(client *kgo.Client) {
	if client == w.client.Load() {
		w.running.Wait()
	}
}

// OnBrokerConnect implements kgo.HookBrokerConnect. Before Kafka 1.0, the last step of a SASL exchange may have no response.
func (w *watch) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, nc net.Conn, _ error) {
	if c, ok := nc.(*conn); ok {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.pending = nil
	}
}

func (w *watch) dial(ctx context.Context, network, address string) (net.Conn, error) {
	refusal := &net.OpError{Op: "dial", Net: network, Err: errReplaced}
	c := &conn{watch: w, address: address}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	if !w.admit(c) {
		return nil, refusal
	}
	c.expect(request{key: kmsg.ApiVersions, kind: undirected}) // the dial counts as a part of the handshake
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	nc, err := w.connect(ctx, network, address)
	if err == nil {
		c.mu.Lock()
		c.Conn, c.pending = nc, nil
		c.mu.Unlock()
	}
	if c.ctx.Err() != nil {
		c.abandon() // the dial may have succeeded nevertheless
		err = refusal
	}
	if err != nil {
		w.forget(c)
		return nil, err
	}
	return c, nil
}

// admit adds a connection, unless its address is avoided.
func (w *watch) admit(c *conn) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.avoided, func(_ string, until time.Time) bool { return time.Now().After(until) })
	if _, avoided := w.avoided[c.address]; avoided {
		return false
	}
	w.conns[c] = struct{}{}
	return true
}

func (w *watch) forget(c *conn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.conns, c)
}

func (w *watch) wake() {
	select {
	case w.waiting <- struct{}{}:
	default:
	}
}

// run checks the connections until the client closes. An idle client has no timer.
func (w *watch) run(client *kgo.Client) {
	ctx := client.Context()
	var lastProbe time.Time
	for {
		select {
		case <-w.waiting:
		case <-ctx.Done():
			return
		}
		if retry.Sleep(ctx, checkInterval) != nil {
			return
		}
		fetchWait := client.OptValue(kgo.FetchMaxWait).(time.Duration)
		silent := w.silences(fetchWait)
		// The longer a silence has lasted, the less often the client asks: a rebalance can take minutes.
		due := func(s *silence) bool { return !s.pinned && time.Since(lastProbe) >= time.Since(s.since)/8 }
		if !slices.ContainsFunc(slices.Collect(maps.Values(silent)), due) {
			continue
		}
		lastProbe = time.Now()
		known := knownBrokers(client)
		response := probeOthers(client, known, silent)
		if response == nil {
			continue
		}
		for address, s := range w.silences(fetchWait) { // a response may have arrived meanwhile
			if silent[address] != nil {
				w.act(client, s, s.decide(client, known, response))
			}
		}
	}
}

// silences returns the addresses whose responses are overdue. It schedules another check while any connection waits.
func (w *watch) silences(fetchWait time.Duration) map[string]*silence {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := map[string]*silence{}
	for c := range w.conns {
		c.mu.Lock()
		if len(c.pending) > 0 {
			if all[c.address] == nil {
				all[c.address] = &silence{address: c.address}
			}
			all[c.address].add(c.pending, c.heard, fetchWait)
			w.wake()
		}
		c.mu.Unlock()
	}
	maps.DeleteFunc(all, func(_ string, s *silence) bool { return len(s.overdue) == 0 })
	return all
}

func (w *watch) act(client *kgo.Client, s *silence, d decision) {
	if d == leave {
		w.leave(s.address)
		// A client without topics ignores ForceMetadataRefresh, and would keep a fenced broker in its list.
		ctx, cancel := context.WithTimeout(client.Context(), probeTimeout)
		defer cancel()
		_, _ = client.Request(ctx, metadataRequest(nil, nil)) // after a failure, the next silence repeats it
	}
	if d != wait {
		client.ForceMetadataRefresh()
	}
}

// leave resets all connections to an address. The idle ones would delay the next request.
func (w *watch) leave(address string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.avoided[address] = time.Now().Add(avoidTime)
	for c := range w.conns {
		if c.address == address {
			c.abandon()
			delete(w.conns, c)
		}
	}
}
