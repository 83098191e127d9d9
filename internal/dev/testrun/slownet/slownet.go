// Package slownet adds delay, a bandwidth limit and silence to the connections of a dialer, and counts their consecutive round trips.
// It is made for the fake clock of testing/synctest, where a delay ends only after the client has sent all that it can.
package slownet

import (
	"bytes"
	"context"
	"encoding/binary"
	"net"
	"sync"
	"time"
)

// Dialer opens a connection, as net.Dialer.DialContext does.
type Dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// Network is the network between one client and its servers. Set its fields before the first dial.
type Network struct {
	RoundTrip      time.Duration
	BytesPerSecond int // of each connection and direction; 0 is no limit

	mu         sync.Mutex
	silent     map[string]bool
	roundTrips int
}

// Silence discards all bytes to and from an address, and lets dials to it hang, until restore is called.
func (n *Network) Silence(address string) (restore func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.silent == nil {
		n.silent = map[string]bool{}
	}
	n.silent[address] = true
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.silent, address)
	}
}

func (n *Network) isSilent(address string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.silent[address]
}

// RoundTrips returns the length of the longest chain of exchanges in which each request was sent after the previous response had arrived.
// Concurrent and pipelined requests count once.
func (n *Network) RoundTrips() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.roundTrips
}

// Dialer returns a dialer whose connections cross the network.
func (n *Network) Dialer(next Dialer) Dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if n.isSilent(address) {
			ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
			defer cancel()
			<-ctx.Done()
			return nil, &net.OpError{Op: "dial", Net: network, Err: ctx.Err()}
		}
		server, err := next(ctx, network, address)
		if err != nil {
			return nil, err
		}
		client, near := net.Pipe()
		r := &relay{network: n, address: address, client: near, server: server, closed: make(chan struct{})}
		responses := make(chan packet, 1024)
		go r.sendRequests()
		go r.readResponses(responses)
		go r.deliverResponses(responses)
		return client, nil
	}
}

// relay carries one connection. Its goroutines end when the client closes it.
type relay struct {
	network        *Network
	address        string
	client, server net.Conn
	closed         chan struct{}

	// requests and responses split the two streams. Pipelined requests are answered in order.
	requests, responses frames
	// pending has the position of each request in its chain of exchanges. It is guarded by network.mu.
	pending []int
}

// frames finds the messages in a stream of Kafka's protocol. In any other stream, each packet counts as one.
type frames struct{ missing int }

// begun returns how many messages begin in the next packet.
func (f *frames) begun(data []byte) (n int) {
	for len(data) > f.missing {
		data = data[f.missing:]
		f.missing = len(data)
		if len(data) >= 4 && data[0] == 0 { // a size below 16 MiB
			f.missing = 4 + int(binary.BigEndian.Uint32(data))
		}
		n++
	}
	f.missing -= len(data)
	return n
}

type packet struct {
	data     []byte
	due      time.Time
	position int
}

const packetBytes = 16 << 10

func (r *relay) sendRequests() {
	defer close(r.closed)
	defer r.server.Close()
	buffer := make([]byte, packetBytes)
	for {
		size, err := r.client.Read(buffer)
		if err != nil {
			return
		}
		r.network.mu.Lock()
		for range r.requests.begun(buffer[:size]) {
			r.pending = append(r.pending, r.network.roundTrips+1)
		}
		r.network.mu.Unlock()
		if r.transmit(size, 0) {
			_, _ = r.server.Write(buffer[:size]) // readResponses notices a closed server
		}
	}
}

func (r *relay) readResponses(responses chan<- packet) {
	defer close(responses)
	buffer := make([]byte, packetBytes)
	for {
		size, err := r.server.Read(buffer)
		if err != nil {
			return
		}
		r.network.mu.Lock()
		position := 0
		if responded := min(r.responses.begun(buffer[:size]), len(r.pending)); responded > 0 {
			position = r.pending[responded-1]
			r.pending = r.pending[responded:]
		}
		r.network.mu.Unlock()
		responses <- packet{bytes.Clone(buffer[:size]), time.Now().Add(r.network.RoundTrip), position}
	}
}

func (r *relay) deliverResponses(responses <-chan packet) {
	for p := range responses {
		if r.transmit(len(p.data), max(time.Until(p.due), 0)) {
			r.network.mu.Lock()
			r.network.roundTrips = max(r.network.roundTrips, p.position)
			r.network.mu.Unlock()
			_, _ = r.client.Write(p.data) // sendRequests notices a closed client
		}
	}
	if !r.network.isSilent(r.address) {
		r.client.Close()
	}
}

// transmit waits for as long as some bytes take, and reports whether they arrive.
func (r *relay) transmit(size int, delay time.Duration) bool {
	if rate := r.network.BytesPerSecond; rate > 0 {
		delay += time.Duration(size) * time.Second / time.Duration(rate)
	}
	select {
	case <-time.After(delay):
		return !r.network.isSilent(r.address)
	case <-r.closed:
		return false
	}
}
