// Package rest serves Kafka Connect's REST API: it reads requests, calls the worker, and writes Kafka's JSON and status codes.
package rest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/admin/rowdiff"
	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/network/httpserver"
)

// Worker is what the API needs of a worker.
type Worker interface {
	ClusterID(ctx context.Context) (string, error)
	Ready() bool
	Plugins() *plugin.Set
	Validate(ctx context.Context, props map[string]string) (plugin.Infos, error)
	// Describe returns the result of connect.Source.Describe for a valid configuration.
	Describe(ctx context.Context, props map[string]string) ([]string, error)
	// Preview returns the keys that each task of a valid configuration would get from its connector.
	Preview(ctx context.Context, props map[string]string) ([]map[string]string, error)

	// View calls f with the configurations, which f may only read and must not keep.
	View(f func(*herder.Configs))
	Statuses() *store.Statuses
	// Do passes a request for a change to the herder.
	Do(ctx context.Context, r herder.Request) (herder.Outcome, error)
	// Follow returns a context for a request that is forwarded to the leader. The context ends when another worker becomes the leader, because a
	// hung leader would never respond.
	Follow(ctx context.Context, out herder.Outcome) (context.Context, context.CancelFunc)
	// Tracking reports whether topics are tracked, and whether that may be reset.
	Tracking() (on, reset bool)

	Offsets(ctx context.Context, connector string) ([]Offset, error)
	// Alter sets the offsets of a stopped connector; nil resets all of them. It returns the message for the response.
	Alter(ctx context.Context, connector string, offsets []Offset) (string, error)

	// Verify checks the signature of a request from another worker.
	Verify(h http.Header, body []byte) error
	// CheckRemote returns an error if the worker refuses callers on other machines that have not authenticated. admin says that the
	// route is one of admin.listeners.
	CheckRemote(admin bool) error
	// CheckRemoteConfig returns an error if such a caller may not validate or store a configuration.
	CheckRemoteConfig(props map[string]string) error
	// SignForwarded marks a request for another worker as one that this worker has admitted, and IsForwarded verifies that mark.
	SignForwarded(r *http.Request, body []byte)
	IsForwarded(r *http.Request, body []byte) bool
	// Fence fences the transactional producers of a source connector's previous tasks.
	Fence(ctx context.Context, connector string) (herder.Outcome, error)
	Loggers() Loggers
	// Explain says in sentences what is wrong with a connector, and what happened to its tasks here.
	Explain(connector string) Explanation
	// RecordTopics returns the topics whose records a connector may have handled, or none if that is not known.
	RecordTopics(connector string) []string
	// Others returns the URLs of the other workers that run the connector or its tasks.
	Others(connector string) []string
	// Leader has the status 200 if this worker leads, and otherwise says where to forward a request.
	Leader() herder.Outcome
	// Replay replays records from a connector's dead-letter queue.
	Replay(ctx context.Context, connector string, replayRequest Replay) (Replayed, error)
	// BadRecords returns the records on which the tasks of a sink have failed.
	BadRecords(ctx context.Context, sink string) (connectors.BadRecords, error)
	// Skip lets a sink skip a record the next time that it fails on it.
	Skip(ctx context.Context, sink string, p connectors.Position) error
	// CompareRows runs one step of the comparison of a CDC source table with the sink's table.
	CompareRows(ctx context.Context, source string, step rowdiff.Request) (rowdiff.Response, error)
	Metrics(w io.Writer)
	// ServeFindings answers GET /findings.
	ServeFindings(http.ResponseWriter, *http.Request)
}

// Offset is a source partition with its offset, or a partition and an offset in Kafka. A nil position removes it.
type Offset struct {
	Partition connect.Fields
	Offset    connect.Fields
}

// Error is an error with a status of HTTP.
type Error struct {
	Status  int
	Message string
}

func (e *Error) Error() string { return e.Message }

// maxBody is the longest request.
const maxBody = 10 << 20

type server struct {
	w Worker
	// client forwards requests to other workers.
	client *http.Client
	store  Store
	log    *slog.Logger
}

// route is a handler with the class of permission that it needs.
type route struct {
	class class
	do    func(*request) error
}

func (s *server) table() map[string]route {
	return map[string]route{
		"GET /{$}":    {authenticated, s.root},
		"GET /health": {public, s.health},

		"GET /connectors":               {authenticated, s.list},
		"POST /connectors":              {writingStore, s.create},
		"GET /connectors/{c}":           {readingStore, s.info},
		"DELETE /connectors/{c}":        {writingStore, s.delete},
		"GET /connectors/{c}/config":    {readingStore, s.config},
		"PUT /connectors/{c}/config":    {writingStore, s.put},
		"PATCH /connectors/{c}/config":  {writingStore, s.patch},
		"GET /connectors/{c}/status":    {describing, s.status},
		"GET /connectors/{c}/tasks":     {readingStore, s.tasks},
		"POST /connectors/{c}/tasks":    {signed, s.putTasks},
		"PUT /connectors/{c}/fence":     {signed, s.fence},
		"GET /connectors/{c}/topics":    {describing, s.topics},
		"GET /connectors/{c}/offsets":   {readingStore, s.offsets},
		"GET /connectors/{c}/explain":   {operating, s.explain},
		"POST /connectors/{c}/replay":   {writingStore, s.replay},
		"GET /connectors/{c}/skip":      {writingStore, s.badRecords},
		"POST /connectors/{c}/skip":     {writingStore, s.skip},
		"POST /connectors/{c}/verify":   {writingStore, s.compareRows},
		"PUT /connectors/{c}/pause":     {operating, s.setTargetState(herder.Paused, http.StatusAccepted)},
		"PUT /connectors/{c}/resume":    {operating, s.setTargetState(herder.Started, http.StatusAccepted)},
		"PUT /connectors/{c}/stop":      {operating, s.setTargetState(herder.Stopped, http.StatusNoContent)},
		"POST /connectors/{c}/restart":  {operating, s.restart},
		"PATCH /connectors/{c}/offsets": {writingStore, s.alter},

		"DELETE /connectors/{c}/offsets":         {writingStore, s.reset},
		"PUT /connectors/{c}/topics/reset":       {writingStore, s.resetTopics},
		"GET /connectors/{c}/tasks/{n}/status":   {describing, s.taskStatus},
		"POST /connectors/{c}/tasks/{n}/restart": {operating, s.restartTask},

		"GET /connector-plugins":                         {authenticated, s.plugins},
		"GET /connector-plugins/{class}/config":          {authenticated, s.definitions},
		"PUT /connector-plugins/{class}/config/validate": {validating, s.validate},
		"PUT /connector-plugins/{class}/config/plan":     {validating, s.plan},

		"GET /admin/loggers":          {logging, s.loggers},
		"GET /admin/loggers/{logger}": {logging, s.logger},
		"PUT /admin/loggers/{logger}": {logging, s.setLogger},
		"GET /metrics":                {monitoring, s.metrics},
		"GET /findings":               {monitoring, s.findings},
	}
}

// Patterns returns those of all routes.
func Patterns() []string { return slices.Collect(maps.Keys(new(server).table())) }

// Handler returns the API. peers reaches other workers.
func Handler(w Worker, peers *http.Client, store Store, log *slog.Logger) http.Handler {
	s := &server{w, peers, store, log}
	mux := http.NewServeMux()
	for pattern, to := range s.table() {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { s.serve(w, r, to) })
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if len(r.URL.Path) > 1 {
			r.URL.Path = strings.TrimSuffix(r.URL.Path, "/") // as Kafka's server does
		}
		h, pattern := mux.Handler(r)
		if pattern == "" { // the answers of mux are not JSON
			probe := status{header: http.Header{}}
			h.ServeHTTP(&probe, r)
			if allow := probe.header.Get("Allow"); allow != "" {
				w.Header().Set("Allow", allow)
			}
			fail(w, &Error{probe.code, fmt.Sprintf("HTTP %d %s", probe.code, http.StatusText(probe.code))})
			return
		}
		mux.ServeHTTP(w, r)
	})
}

// status records the status code of a response.
type status struct {
	header http.Header
	code   int
}

func (s *status) Header() http.Header         { return s.header }
func (s *status) Write(b []byte) (int, error) { return len(b), nil }
func (s *status) WriteHeader(code int)        { s.code = code }

// request is an HTTP request with its response writer.
type request struct {
	*http.Request
	w           http.ResponseWriter
	body        []byte
	connector   string // that the path or the body names
	permissions tenancy.Permissions
	remote      bool // the caller is on another machine, has not authenticated, and is no worker of the group
}

func (s *server) serve(plain http.ResponseWriter, r *http.Request, to route) {
	w := httpserver.RecordStatus(plain)
	call := &request{Request: r, w: w, connector: r.PathValue("c")}
	defer func() { s.audit(call, to.class, w.Status) }()
	if err := s.authorize(call, to.class); err != nil {
		fail(w, err)
		return
	}
	body, err := io.ReadAll(http.MaxBytesReader(plain, r.Body, maxBody))
	if err != nil {
		fail(w, &Error{http.StatusRequestEntityTooLarge, fmt.Sprintf("a request has at most %d bytes", maxBody)})
		return
	}
	if err := httpserver.ReserveJSON(r.Context(), body); errors.Is(err, httpserver.ErrTooManyValues) {
		fail(w, &Error{http.StatusRequestEntityTooLarge, err.Error()})
		return
	} else if err != nil {
		w.Header().Set("Retry-After", "1")
		fail(w, &Error{http.StatusServiceUnavailable, "no memory is left for the lists of this request; try again soon"})
		return
	}
	call.body = body
	if err := s.admit(call, to.class); err != nil {
		fail(w, err)
		return
	}
	if err := to.do(call); err != nil {
		fail(w, err)
	}
}

func fail(w http.ResponseWriter, err error) {
	code := http.StatusInternalServerError
	if e, ok := errors.AsType[*Error](err); ok {
		code = e.Status
	} else if e, ok := errors.AsType[*tenancy.Error](err); ok {
		code = e.Status
	}
	respond(w, code, struct {
		Code    int    `json:"error_code"`
		Message string `json:"message"`
	}{code, err.Error()})
}

// respond writes JSON as Jackson does.
func respond(w http.ResponseWriter, code int, v any) error {
	w.Header().Set("Content-Type", "application/json")
	return httpserver.WriteJSON(w, code, v)
}

func (r *request) respond(code int, v any) error { return respond(r.w, code, v) }

// decode reads the body.
func (r *request) decode(v any) error {
	if err := json.Unmarshal(r.body, v); err != nil {
		return &Error{http.StatusBadRequest, "the request is no JSON of this kind: " + err.Error()}
	}
	return nil
}

// flag reads a parameter that is true or false.
func (r *request) flag(name string) bool { return strings.EqualFold(r.URL.Query().Get(name), "true") }

// do hands a change to the worker. One that another worker has to make is forwarded there, and then out is nil: the request is answered.
func (s *server) do(r *request, change herder.Request) (out *herder.Outcome, err error) {
	outcome, err := s.w.Do(r.Context(), change)
	if err != nil {
		return nil, err
	}
	return s.settle(r, outcome)
}

var errConflict = &Error{http.StatusConflict, "Cannot complete request because of a conflicting operation (e.g. worker rebalance)"}

func (s *server) settle(r *request, out herder.Outcome) (*herder.Outcome, error) {
	switch {
	case out.Status >= 400:
		return nil, &Error{out.Status, out.Message}
	case out.Status != 0:
		return &out, nil
	}
	forward := r.URL.Query().Get("forward")
	if strings.EqualFold(forward, "false") {
		return nil, errConflict
	}
	if out.Forward == "" {
		return nil, &Error{http.StatusConflict, "Cannot complete request momentarily due to no known leader URL, likely because a rebalance was underway."}
	}
	to, err := url.Parse(out.Forward)
	if err != nil {
		return nil, err
	}
	to = to.JoinPath(r.URL.EscapedPath())
	query := r.URL.Query()
	query.Set("forward", fmt.Sprint(forward == "")) // two hops at most
	to.RawQuery = query.Encode()
	ctx, cancel := s.w.Follow(r.Context(), out)
	defer cancel()
	next, err := http.NewRequestWithContext(ctx, r.Method, to.String(), bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	next.Header = r.Header.Clone()
	s.w.SignForwarded(next, r.body)
	if err := tenancy.Forward(next); err != nil {
		return nil, err
	}
	response, err := s.client.Do(next)
	if err != nil && ctx.Err() != nil && r.Context().Err() == nil {
		return nil, errConflict
	}
	if err != nil {
		return nil, fmt.Errorf("IO Error trying to forward REST request: %w", err)
	}
	defer response.Body.Close()
	for _, name := range []string{"Content-Type", "Location"} {
		if value := response.Header.Get(name); value != "" {
			r.w.Header().Set(name, value)
		}
	}
	r.w.WriteHeader(response.StatusCode)
	io.Copy(r.w, response.Body)
	return nil, nil
}
