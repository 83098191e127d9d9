package httpserver

import (
	"net"
	"net/http"
	"sync"
	"time"
)

// Fate is what TCP has shown of a response that was written without an error.
type Fate uint8

// The fates. No server can learn whether the client's program has got a response that its HTTP library has read.
const (
	// Presumed means that nothing speaks against the response having arrived.
	Presumed Fate = iota
	// Unreceived means that the client has ended its connection, or has fallen silent, before it had the whole response.
	Unreceived
)

// maxAckDelay is how long a peer may delay an acknowledgement (RFC 1122).
const maxAckDelay = 500 * time.Millisecond

// Receipt follows a response until its connection is used again or closed. A nil Receipt knows nothing. It is safe for concurrent use.
type Receipt struct {
	written time.Time

	mu   sync.Mutex
	conn net.Conn // nil once fate is final
	fate Fate
}

// Follow returns the receipt of a response that has a Content-Length, and that the handler has flushed. The result is nil outside a
// Server, and if other responses share the connection.
func Follow(r *http.Request) *Receipt {
	o := limitedConnIn(r.Context())
	if o == nil || r.ProtoMajor != 1 {
		return nil
	}
	receipt := &Receipt{written: time.Now(), conn: o.Conn}
	o.receipt.Store(receipt)
	return receipt
}

// Fate returns what is known now, and makes that final.
func (r *Receipt) Fate() Fate {
	if r == nil {
		return Presumed
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.conn == nil {
		return r.fate
	}
	r.fate = fateOn(r.conn, time.Since(r.written) > maxAckDelay)
	r.conn = nil
	return r.fate
}

// answered notes that the client has sent its next request on the connection, so it has read the response.
func (r *Receipt) answered() {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.conn = nil
}
