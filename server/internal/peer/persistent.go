package peer

import (
	"errors"
	"sync"
	"syscall"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// Sign is an observed sign of the state of a node's process.
type Sign uint8

const (
	// Connected: the process is there.
	Connected Sign = iota
	// Closed: the connection ended. The process may be gone, or the network between.
	Closed
	// Refused: the host answers and no process listens, twice in a row, where there was a connection before. The process is gone. Without an
	// earlier connection, a refusal proves nothing: the address may not be meant for this node, or a firewall may refuse.
	Refused
)

// String names the sign.
func (s Sign) String() string { return [...]string{"connected", "closed", "refused"}[s] }

const (
	// queueLen is how many messages of Send wait for a node.
	queueLen = 16
	// redialSoon is the pause before the first attempts to connect again, redialMax the longest.
	redialSoon = 50 * time.Millisecond
	redialMax  = 500 * time.Millisecond
	// deaf is how long a node may leave messages of Send without a response before its connection is closed.
	deaf = 2 * time.Second
)

// persistentConn holds a connection to one node for Send and Watch, and makes it again when it ends.
type persistentConn struct {
	p    *Pool
	node int32
	send chan wire.Message

	mu       sync.Mutex
	up       bool // the last sign was Connected
	met      bool // there was a connection since the last Forget
	watchers []func(Sign)
}

// keeper returns the persistent connection to a node, and starts it if necessary; nil in a closed pool.
func (p *Pool) keeper(node int32) *persistentConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	k := p.keepers[node]
	if k == nil && !p.closed {
		k = &persistentConn{p: p, node: node, send: make(chan wire.Message, queueLen)}
		p.keepers[node] = k
		p.wg.Go(k.run)
	}
	return k
}

// Send sends a message without waiting for its response, and never blocks. It returns false if it has dropped the message, because the queue is
// full or the pool is closed. A message may be lost even if Send returns true.
func (p *Pool) Send(to int32, message wire.Message) bool {
	k := p.keeper(to)
	if k == nil {
		return false
	}
	select {
	case k.send <- message:
		return true
	default:
		return false
	}
}

// Watch calls f with every sign of a node from now on, one after the other; with Connected at once when there is a connection.
// f must not block, nor call the pool.
func (p *Pool) Watch(node int32, f func(Sign)) {
	if k := p.keeper(node); k != nil {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.watchers = append(k.watchers, f)
		if k.up {
			f(Connected)
		}
	}
}

func (k *persistentConn) sign(s Sign) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.up = s == Connected
	k.met = k.met || k.up
	if !k.met {
		return
	}
	for _, f := range k.watchers {
		f(s)
	}
}

func (k *persistentConn) forget() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.met = false
}

// gone signs that the connection is closed, if that was not signed before.
func (k *persistentConn) gone() {
	k.mu.Lock()
	up := k.up
	k.mu.Unlock()
	if up {
		k.sign(Closed)
	}
}

func (k *persistentConn) run() {
	refused, pause := 0, redialSoon
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		c, err := k.p.connection(k.p.ctx, address{k.node, frames})
		switch {
		case k.p.ctx.Err() != nil:
			return
		case err == nil:
			refused, pause = 0, redialSoon
			k.sign(Connected)
			k.serve(c)
			if k.p.ctx.Err() != nil {
				return
			}
			if !c.outdated() { // else the next connection takes its place
				k.sign(Closed)
			}
			continue
		case errors.Is(err, syscall.ECONNREFUSED):
			k.gone()
			refused++
			if refused == 2 {
				k.sign(Refused)
			}
		default:
			k.gone()
			refused = 0
		}
		if refused == 0 || refused > 2 {
			pause = retry.Longer(pause, redialSoon, redialMax)
		}
		k.drop()
		timer.Reset(pause)
		select {
		case <-timer.C:
		case <-k.p.ctx.Done():
			return
		}
	}
}

// drop forgets what waits: it would be out of date when the node is back.
func (k *persistentConn) drop() {
	for {
		select {
		case <-k.send:
		default:
			return
		}
	}
}

// serve sends until the connection ends.
func (k *persistentConn) serve(c *conn) {
	ticker := time.NewTicker(deaf / 4)
	defer ticker.Stop()
	for {
		select {
		case m := <-k.send:
			err := c.send(noWait, m, nil, func(result) {})
			if err != nil && !errors.Is(err, errFull) {
				c.close(err)
				return
			}
		case <-ticker.C:
			if c.silent(deaf) {
				c.close(errors.New("the node does not respond"))
				return
			}
			if c.outdated() {
				return
			}
		case <-c.ended:
			return
		case <-k.p.ctx.Done():
			return
		}
	}
}
