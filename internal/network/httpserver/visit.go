package httpserver

import (
	"context"
	"io"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"
)

const (
	// stretch is how many bytes of a request body or a response a client must transfer within stretchTime.
	stretch = 64 << 10
	// stretchTime is the read or write deadline, which is renewed after each stretch.
	stretchTime = 15 * time.Second
	// small is the size up to which memory is not charged to the server's budget.
	small = 32 << 10
)

// activeRequest wraps the response writer and the request body while a handler runs, to apply deadlines and to account for memory.
type activeRequest struct {
	http.ResponseWriter
	s       *Server
	r       *http.Request
	control *http.ResponseController

	body     *Body
	read     int         // bytes read since the read deadline was last renewed
	ownRead  atomic.Bool // the handler sets the deadlines for reading
	ownWrite atomic.Bool // and those for writing

	held    int64 // the memory that is reserved for the response
	begun   atomic.Bool
	refused atomic.Bool // what the handler writes is dropped
}

// visit gives a handler's requests their deadlines and their memory.
func (s *Server) visit(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		v := &activeRequest{ResponseWriter: w, s: s, r: r, control: http.NewResponseController(w)}
		v.control.SetWriteDeadline(time.Now().Add(stretchTime))
		r = r.WithContext(context.WithValue(r.Context(), activeRequestKey{}, v))
		if r.Body != nil && r.Body != http.NoBody {
			v.body = s.Memory.Body(r.Body)
			v.control.SetReadDeadline(time.Now().Add(stretchTime))
			r.Body = &requestBody{v, r.Body}
			defer v.body.Release()
		}
		defer func() {
			s.Memory.Release(v.held)
			v.control.SetWriteDeadline(time.Now().Add(stretchTime)) // for the rest, which the server sends now
		}()
		next.ServeHTTP(v, r)
		if v.refused.Load() {
			v.refuse()
		}
	})
}

type activeRequestKey struct{}

// Reserve makes sure that the request of a context has the memory for an answer of this many bytes, and reports whether it has.
// The server drops an answer for which it has no memory, so a handler calls Reserve before a change that the client must
// learn of. It is for the goroutine of the handler. Outside a Server it reports true.
func Reserve(ctx context.Context, responseBytes int64) bool {
	v, served := ctx.Value(activeRequestKey{}).(*activeRequest)
	return !served || v.reserve(responseBytes)
}

// Hold takes memory that the handler of a request needs for a while, and reports whether the server had it. If so, the caller
// calls release. Outside a Server it reports true.
func Hold(ctx context.Context, bytes int64) (release func(), held bool) {
	v, served := ctx.Value(activeRequestKey{}).(*activeRequest)
	if !served || bytes <= small {
		return func() {}, true
	}
	return func() { v.s.Memory.Release(bytes) }, v.s.Memory.TryAcquire(bytes)
}

func (v *activeRequest) reserve(responseBytes int64) bool {
	if responseBytes <= max(small, v.held) {
		return true
	}
	if !v.s.Memory.TryAcquire(responseBytes - v.held) {
		return false
	}
	v.held = responseBytes
	return true
}

// requestBody is the body that a handler reads.
type requestBody struct {
	v *activeRequest
	io.Closer
}

func (b *requestBody) Read(into []byte) (int, error) {
	v := b.v
	n, err := v.body.Read(into)
	if v.read += n; v.read >= stretch && !v.ownRead.Load() {
		v.read = 0
		v.control.SetReadDeadline(time.Now().Add(stretchTime))
	}
	if err == io.EOF && !v.ownRead.Load() {
		v.control.SetReadDeadline(time.Time{}) // a handler may work for long, and the server watches the connection meanwhile
	}
	if err == ErrMemory {
		v.lack()
	}
	return n, err
}

// Release gives back the memory of what a handler has done with, as one whose body lasts.
func (b *requestBody) Release() { b.v.body.Release() }

// lack notes that there is no memory now, whatever the handler makes of it.
func (v *activeRequest) lack() {
	if !v.begun.Swap(true) {
		v.refused.Store(true)
	}
}

// refuse answers that there was no memory. It runs after the handler, so that a refusal that has to wait does not keep the dropped answer alive.
func (v *activeRequest) refuse() {
	v.control.SetWriteDeadline(time.Now().Add(stretchTime))
	h := v.ResponseWriter.Header()
	h.Del("Content-Length")
	h.Del("Content-Encoding")
	h.Set("Retry-After", "1")
	h.Set("Connection", "close")
	v.s.Refuse(v.ResponseWriter, v.r, Refusal{http.StatusServiceUnavailable, "BUSY", "The " + v.s.Name + " has no memory left for this request; try again soon."})
}

func (v *activeRequest) WriteHeader(status int) {
	if status < 200 {
		v.ResponseWriter.WriteHeader(status)
		return
	}
	if n, _ := strconv.ParseInt(v.Header().Get("Content-Length"), 10, 64); !v.begun.Load() && !v.reserve(n) {
		v.lack()
		return
	}
	if !v.begun.Swap(true) {
		v.ResponseWriter.WriteHeader(status)
	}
}

func (v *activeRequest) Write(text []byte) (n int, err error) {
	if !v.begun.Load() {
		v.WriteHeader(http.StatusOK)
	}
	if v.refused.Load() {
		return len(text), nil
	}
	for len(text) > 0 {
		part := text[:min(len(text), stretch)]
		if !v.ownWrite.Load() {
			v.control.SetWriteDeadline(time.Now().Add(stretchTime))
		}
		wrote, err := v.ResponseWriter.Write(part)
		if n += wrote; err != nil {
			return n, err
		}
		text = text[wrote:]
	}
	return n, nil
}

// Unwrap lets http.ResponseController find what the server's writer can do.
func (v *activeRequest) Unwrap() http.ResponseWriter { return v.ResponseWriter }

// Flush sends what was written.
func (v *activeRequest) Flush() { v.FlushError() }

// FlushError is Flush for http.ResponseController.
func (v *activeRequest) FlushError() error {
	if !v.begun.Load() {
		v.WriteHeader(http.StatusOK)
	}
	if v.refused.Load() {
		return ErrMemory
	}
	return v.control.Flush()
}

// SetReadDeadline is for handlers whose bodies last, or that know better.
func (v *activeRequest) SetReadDeadline(at time.Time) error {
	v.ownRead.Store(true)
	return v.control.SetReadDeadline(at)
}

// SetWriteDeadline is for handlers whose answers last.
func (v *activeRequest) SetWriteDeadline(at time.Time) error {
	v.ownWrite.Store(true)
	return v.control.SetWriteDeadline(at)
}
