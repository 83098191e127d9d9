package listen

import (
	"compress/gzip"
	"compress/zlib"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/logs/accept"
	"github.com/millrace-io/millrace/internal/connectors/logs/lines"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/system/work"
)

const (
	maxBody    = 16 << 20 // unpacked
	maxHeaders = 32 << 10 // each event has a copy of them
)

// httpSource answers a request when its events are in Kafka.
type httpSource struct {
	*source
	server *httpserver.Server
	memory *httpserver.Memory
	ended  context.Context // canceled by Close, after the last call of Delivered
	end    context.CancelFunc
}

func (s *source) serveHTTP(ctx context.Context, c connect.Config, t *connect.SourceContext, e accept.Endpoint) (connect.SourceTask, error) {
	l, err := e.Listen(ctx, t)
	if err != nil {
		return nil, err
	}
	shared := work.Process()
	h := &httpSource{source: s, memory: &httpserver.Memory{Pool: shared.Senders}}
	h.ended, h.end = context.WithCancel(context.Background())
	maxConnections := int(min(int64(e.MaxConnections), shared.Connections.Size()*3/4)) // so that the server closes idle ones before senders wait
	settings := httpserver.Config{Name: "listen source", MaxConnections: maxConnections, Memory: h.memory, Log: t.Log}
	if name := user.Get(c); name != "" {
		settings.Login = &httpserver.Login{Realm: c.Name(), Users: map[string]httpserver.User{name: {Password: string(password.Get(c))}}}
	}
	h.server = httpserver.New(settings, h)
	h.server.Serve(l, e.TLS)
	t.Go("serve HTTP", func(ctx context.Context) error { return h.server.Wait(ctx.Done()) })
	return h, nil
}

// Delivered implements [connect.Deliverer].
func (h *httpSource) Delivered(_ context.Context, done []connect.Delivery) error {
	h.Advance(len(done))
	return nil
}

// Close answers the requests that still wait, and closes the server.
func (h *httpSource) Close() error {
	h.end()
	return h.server.Close(time.Second)
}

func (h *httpSource) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	status, err := http.StatusOK, error(nil)
	switch r.Method {
	case http.MethodGet, http.MethodHead: // health checks of load balancers
	case http.MethodPost, http.MethodPut:
		status, err = h.receive(r)
	default:
		w.Header().Set("Allow", "GET, HEAD, POST, PUT")
		status, err = http.StatusMethodNotAllowed, errors.New("send events with POST or PUT")
	}
	if status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	if err != nil {
		httpserver.WriteError(w, status, status, err.Error())
		return
	}
	w.Header().Set("Content-Type", "text/plain")
	io.WriteString(w, "ok")
}

// receive returns when the events of a request are in Kafka.
func (h *httpSource) receive(r *http.Request) (status int, err error) {
	if h.Full() {
		return http.StatusTooManyRequests, errors.New("events arrive faster than Kafka accepts them; try again soon")
	}
	if headerBytes(r) > maxHeaders {
		return http.StatusRequestHeaderFieldsTooLarge, fmt.Errorf("the path and the headers have more than %d bytes", maxHeaders)
	}
	unpacked := h.memory.Body(nil)
	defer unpacked.Release()
	body, status, err := readBody(r, unpacked)
	if err != nil {
		return status, err
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(h.ended, cancel)()
	kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	batch, send := h.outlet(ctx)
	batch.NewReader().Whole(h.origin(r, kind), body, kind == "application/json" || kind == "application/x-ndjson")
	if send() == nil && await(ctx, h.Written()) {
		return http.StatusOK, nil
	}
	return http.StatusServiceUnavailable, errors.New("the task stopped before all events were in Kafka; send them again")
}

// await reports whether done was closed before ctx ended.
func await(ctx context.Context, done <-chan struct{}) bool {
	select {
	case <-done:
	case <-ctx.Done():
	}
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// readBody reads the body. What a compressed one unpacks to passes through unpacked, which counts it.
func readBody(r *http.Request, unpacked *httpserver.Body) (body []byte, status int, err error) {
	tooLarge := fmt.Errorf("the body has more than %d bytes; send fewer events at once", maxBody)
	if r.ContentLength > maxBody {
		return nil, http.StatusRequestEntityTooLarge, tooLarge
	}
	in := io.Reader(unpacked)
	switch encoding := strings.ToLower(r.Header.Get("Content-Encoding")); encoding {
	case "", "identity":
		in = r.Body
	case "gzip":
		unpacked.Reader, err = gzip.NewReader(r.Body)
	case "deflate":
		unpacked.Reader, err = zlib.NewReader(r.Body)
	default:
		return nil, http.StatusUnsupportedMediaType, fmt.Errorf("the Content-Encoding %.40q is not supported; use gzip or deflate", encoding)
	}
	if err == nil {
		body, err = io.ReadAll(io.LimitReader(in, maxBody+1))
	}
	switch {
	case errors.Is(err, httpserver.ErrMemory):
		return nil, http.StatusServiceUnavailable, err
	case err != nil:
		return nil, http.StatusBadRequest, fmt.Errorf("reading the body: %w", err)
	case len(body) > maxBody:
		return nil, http.StatusRequestEntityTooLarge, tooLarge
	}
	return body, http.StatusOK, nil
}

func headerBytes(r *http.Request) int {
	n := len(r.RequestURI) + len(r.Host)
	for name, values := range r.Header {
		for _, value := range values {
			n += len(name) + len(value)
		}
	}
	return n
}

// origin returns the fields that Logstash's input http gives to the events of a request. Credentials stay out of the topic.
func (h *httpSource) origin(r *http.Request, kind string) *lines.Origin {
	headers := map[string]any{"request_method": r.Method, "request_path": r.RequestURI, "http_version": r.Proto, "http_host": r.Host}
	for name, values := range r.Header {
		switch name = strings.ReplaceAll(strings.ToLower(name), "-", "_"); name {
		case "authorization", "proxy_authorization", "cookie", "request_method", "request_path", "http_version", "http_host":
		case "accept", "user_agent":
			headers["http_"+name] = values[0]
		default:
			headers[name] = strings.Join(values, ", ")
		}
	}
	ip, _, _ := net.SplitHostPort(r.RemoteAddr)
	to := url.URL{Host: r.Host}
	fields := []lines.Field{
		{ECS: "[host][ip]", Legacy: "host", Value: ip},
		{ECS: "[@metadata][input][http][request][headers]", Legacy: "headers", Value: headers},
		{ECS: "[url][domain]", Value: to.Hostname()},
		{ECS: "[url][path]", Value: r.RequestURI},
		{ECS: "[http][method]", Value: r.Method},
		{ECS: "[http][version]", Value: r.Proto},
	}
	if port, err := strconv.ParseInt(to.Port(), 10, 32); err == nil {
		fields = append(fields, lines.Field{ECS: "[url][port]", Value: port})
	}
	for _, f := range []lines.Field{
		{ECS: "[http][request][mime_type]", Value: kind},
		{ECS: "[http][request][body][bytes]", Value: r.Header.Get("Content-Length")},
		{ECS: "[user_agent][original]", Value: r.UserAgent()},
	} {
		if f.Value != "" {
			fields = append(fields, f)
		}
	}
	return h.format.Origin(fields...)
}
