package console

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/schema/avrojson"
)

const (
	// callTimeout is how long a browser waits for an answer.
	callTimeout = 15 * time.Second
	// maxBody is the longest request: a large record, or a schema.
	maxBody = 10 << 20
)

// call is an HTTP request that is being handled.
type call struct {
	*http.Request
	w        http.ResponseWriter
	ctx      context.Context
	readOnly bool // the user may not manage the resource that the route names
}

// operation answers a call with a value to write as JSON, with an http.Handler that writes the answer, or with an error.
type operation func(*call) (any, error)

// emptyResponse is an empty answer.
type emptyResponse struct{}

// routes returns the API and the pages of one cluster.
func (c *Console) routes(pages http.Handler) http.Handler {
	api := http.NewServeMux()
	for _, to := range c.apiRoutes() {
		api.HandleFunc(to.pattern, c.guard(to))
		if to.basis != nil {
			api.HandleFunc(to.preview().pattern, c.guard(to.preview()))
		}
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, pattern := api.Handler(r)
		switch {
		case pattern != "":
			api.ServeHTTP(w, r)
		case isAPI(r.URL.Path):
			c.unrouted(w, r, api)
		default:
			pages.ServeHTTP(w, r)
		}
	})
}

func isAPI(path string) bool { return path == "/api" || strings.HasPrefix(path, "/api/") }

// headers are set on every answer: pages load nothing from other origins, run no inline script, and cannot be framed.
var headers = [][2]string{
	{"Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; font-src 'self'; connect-src 'self'; manifest-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"},
	{"Referrer-Policy", "no-referrer"},
	{"Cross-Origin-Opener-Policy", "same-origin"},
	{"Cross-Origin-Resource-Policy", "same-origin"},
}

// unrouted answers requests for unknown paths and methods.
func (c *Console) unrouted(w http.ResponseWriter, r *http.Request, api *http.ServeMux) {
	var others []string
	for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete} {
		other := r.WithContext(r.Context())
		other.Method = method
		if _, pattern := api.Handler(other); pattern != "" {
			others = append(others, method)
		}
	}
	if len(others) == 0 {
		c.fail(w, r, errNotFound.with("The API has no %s.", r.URL.Path))
		return
	}
	w.Header().Set("Allow", strings.Join(others, ", "))
	c.fail(w, r, errMethod.with("%s takes %s.", r.URL.Path, strings.Join(others, ", ")))
}

// serve runs an operation and writes its answer.
func (c *Console) serve(w http.ResponseWriter, r *http.Request, do operation) {
	ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
	defer cancel()
	if err := httpserver.CheckURLStrings(r); err != nil {
		c.fail(w, r, errInvalid.with("The request cannot be read: %v.", err))
		return
	}
	if err := enter(ctx, c.calls); err != nil {
		c.fail(w, r, err)
		return
	}
	defer func() { <-c.calls }()
	response, err := do(&call{r, w, ctx, c.readOnly(r)})
	if err != nil {
		c.fail(w, r, err)
		return
	}
	if own, writes := response.(http.Handler); writes {
		own.ServeHTTP(w, r)
		return
	}
	c.respond(w, r, http.StatusOK, response)
}

// enter takes a slot, and waits for a free one for a while.
func enter(ctx context.Context, slots chan struct{}) error {
	select {
	case slots <- struct{}{}:
		return nil
	default:
	}
	wait, cancel := context.WithTimeout(ctx, callTimeout/3)
	defer cancel()
	select {
	case slots <- struct{}{}:
		return nil
	case <-wait.Done():
		return errBusy.with("The console has too many requests; try again soon.")
	}
}

// onlyReads matches the routes that change nothing, although their method is not GET.
var onlyReads = regexp.MustCompile(` /api/preview/|/(sql|validate|check|export)$`)

func (c *Console) fail(w http.ResponseWriter, r *http.Request, err error) {
	if r.Context().Err() != nil {
		return // the browser has disconnected
	}
	p := c.problem(err)
	if p.status == http.StatusGatewayTimeout && r.Method != http.MethodGet && !onlyReads.MatchString(r.Pattern) {
		p = p.unconfirmed()
	}
	if p.status >= http.StatusInternalServerError {
		// Verdict: harmless.
		c.cfg.Log.Warn("an HTTP request to the console failed", "method", r.Method, "path", r.URL.Path, "err", err)
	}
	if p.status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	c.respond(w, r, p.status, map[string]*problem{"error": p})
}

func (c *Console) respond(w http.ResponseWriter, r *http.Request, status int, response any) {
	text, err := httpserver.Encode(response)
	if err != nil {
		// Verdict: harmless.
		c.cfg.Log.Error("cannot encode an HTTP response of the console", "path", r.URL.Path, "err", err)
		http.Error(w, "the answer cannot be written", http.StatusInternalServerError)
		return
	}
	if len(text) > packedFrom && takesPacked(r) {
		text = pack(text, gzip.BestSpeed)
		w.Header().Set("Content-Encoding", "gzip")
	}
	w.Header().Set("Vary", "Accept-Encoding")
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Length", strconv.Itoa(len(text)))
	w.WriteHeader(status)
	w.Write(text)
}

// packedFrom is the size from which on an answer is worth compressing: a list of many topics is, by a factor of ten.
const packedFrom = 8 << 10

// takesPacked reports whether a browser takes gzip.
func takesPacked(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept-Encoding"), "gzip")
}

func pack(text []byte, level int) []byte {
	var b bytes.Buffer
	w, err := gzip.NewWriterLevel(&b, level)
	if err == nil {
		_, err = w.Write(text)
		err = errors.Join(err, w.Close())
	}
	if err != nil {
		panic(err) // of a writer to memory, with a level that exists
	}
	return b.Bytes()
}

// hasDocuments matches the routes whose bodies have records, queries, schemas or a connector's settings. Those are no strings of Kafka's
// protocol, and may have any length.
var hasDocuments = regexp.MustCompile(` /api/(preview/)?(connect/|subjects/|sql$|topics/\{topic\}/(records|export|resend)$)`)

// decode reads the body of a request, which has no other fields than into.
func (r *call) decode(into any) (err error) {
	p := permitOf(r.Request)
	if p.body == nil {
		if p.body, err = io.ReadAll(http.MaxBytesReader(r.w, r.Body, maxBody)); err == nil {
			if err := httpserver.ReserveJSON(r.ctx, p.body); errors.Is(err, httpserver.ErrTooManyValues) {
				return errTooLarge.with("The lists of this request need more memory than the console has; send shorter ones.")
			} else if err != nil {
				return errBusy.with("The console has no memory for the lists of this request; try again soon.")
			}
		}
	}
	body := p.body
	switch { // the decoder would read both as U+FFFD
	case err != nil:
	case !utf8.Valid(body):
		err = errors.New("it is not UTF-8")
	case avrojson.HasHalfPair(body):
		err = avrojson.ErrHalfPair
	case !hasDocuments.MatchString(r.Pattern):
		err = httpserver.CheckJSONStrings(body)
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	if err == nil {
		err = d.Decode(into)
	}
	if err == nil {
		if _, more := d.Token(); more == io.EOF {
			p.requestBody = into
			return nil
		}
		return errInvalid.with("The request has data after its JSON.")
	}
	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		return errTooLarge.with("The request has more than the %d bytes that are allowed.", maxBody)
	}
	if err == io.EOF {
		return errInvalid.with("The request has no body.")
	}
	return errInvalid.with("The request cannot be read: %s.", strings.TrimPrefix(err.Error(), "json: "))
}

// number reads a parameter of the query; otherwise stands for one that is not given.
func (r *call) number(name string, minimum, greatest, otherwise int64) (int64, error) {
	text := r.URL.Query().Get(name)
	if text == "" {
		return otherwise, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < minimum || n > greatest {
		return 0, errInvalid.with("%s is %q; it is a number from %d to %d.", name, text, minimum, greatest)
	}
	return n, nil
}
