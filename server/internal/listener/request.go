package listener

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/quota"
)

// Handler runs requests; package api implements it.
type Handler interface {
	// Handle runs one request. It calls Complete or Fail exactly once: before it returns, or later, from any
	// goroutine. Body is valid until Handle returns. On one connection Handle is called from one goroutine, in
	// order.
	Handle(r *Request)
}

// Request is one request of a connection. It belongs to the handler until Complete or Fail.
type Request struct {
	Header wire.RequestHeader
	// Body is what follows the header. It aliases the connection's buffer: valid until Handle returns.
	Body []byte
	Conn *Conn
	// Received is when the whole frame had arrived.
	Received time.Time
	// Revoked, if the handler sets it, returns an error once the client may no longer get the response. Complete then fails the request.
	Revoked func() error

	frameLen int
	number   uint64        // among those of the connection
	throttle time.Duration // the throttle time, as far as it is known before the response
	work     quota.Work    // runs only where request time is limited
	exempt   bool          // from quotas
	delayed  bool          // it may have waited long behind other requests
	weight   int64         // memory borrowed for the decoded request
	size     int64         // bytes of the response
	buffered int64         // those that are in memory
	response wire.Response
	failure  error
	done     bool
	onClose  func()
	// cancelled is set when onClose was taken to be called: it may be called late.
	cancelled bool
	// dropsQueued is set by DropQueued. dropsDeletions is set by DropQueuedDeletions, and passes to the requests that waited behind this one.
	dropsQueued, dropsDeletions bool
}

// Complete passes the response to the connection, which releases it when it was sent or cannot be. An empty response sends nothing, as
// acks=0 requires. The request must not be used afterwards.
func (r *Request) Complete(response wire.Response) {
	if r.Revoked != nil {
		if err := r.Revoked(); err != nil {
			r.Fail(err)
			response.Release() // it may call Cancelled, which is safe because a failed request is not recycled
			return
		}
	}
	r.Conn.complete(r, response, nil)
}

// Fail closes the connection, with a line in the log that says why. Responses to earlier requests are still sent.
func (r *Request) Fail(err error) { r.Conn.complete(r, wire.Response{}, err) }

// Parks says that the request will wait for other clients, and how many bytes of its decoded form it keeps meanwhile. The rest of its
// borrowed memory is released when Handle returns. It is called from within Handle, before the request can be complete.
func (r *Request) Parks(kept int64) { r.Conn.parks, r.Conn.keeps = r, kept }

// Cancelled reports whether the function given to OnClose was called, or is about to be. It may be called from Complete on, until the
// response is released. If it returns true, the caller must not reuse the memory of the request.
func (r *Request) Cancelled() bool { return r.cancelled }

// OnClose registers what to call, once, if the connection goes away before the request is complete; the request
// must still be completed. It is called from within Handle only.
func (r *Request) OnClose(cancel func()) {
	r.Conn.mu.Lock()
	closed := r.Conn.closed
	if closed {
		r.cancelled = true
	} else {
		r.onClose = cancel
	}
	r.Conn.mu.Unlock()
	if closed {
		cancel()
	}
}
