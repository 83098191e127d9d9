package restproxy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"io"
	"net/http"
	"net/url"
	"path"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/schema/avrojson"
)

// maxDepth is how deep the objects and arrays of a request may be nested.
const maxDepth = 1000

// call is an HTTP request that is being handled.
type call struct {
	*http.Request
	w        http.ResponseWriter
	ctx      context.Context
	body     []byte // checked JSON; nil for none
	resource string // for the log, if the body names it
	// responded, if an operation sets it, is called once after the response. It gets an error if the client cannot have received that.
	responded func(error)
}

// operation answers a call with a value to write as JSON, or with an error.
type operation func(*call) (any, error)

// nothing is an answer without a body.
type nothing struct{}

// reply is an answer with a status other than 200.
type reply struct {
	status   int
	location string
	body     any // nil for none
}

const (
	json2 = "application/vnd.kafka.v2+json"
	json3 = "application/json"
)

// kinds are the media types of the formats that records of version 2 have.
var kinds = map[string]format{
	"application/vnd.kafka.binary.v2+json":     binary,
	"application/vnd.kafka.json.v2+json":       plainJSON,
	"application/vnd.kafka.avro.v2+json":       avro,
	"application/vnd.kafka.jsonschema.v2+json": jsonSchema,
	"application/vnd.kafka.protobuf.v2+json":   protobuf,
}

// table lists every operation of the API.
func (p *Proxy) table() map[string]http.HandlerFunc {
	table := map[string]http.HandlerFunc{}
	const c, t, g = "/v3/clusters/{cluster}", "/v3/clusters/{cluster}/topics/{topic}", "/v3/clusters/{cluster}/consumer-groups/{group}"
	const i = "/consumers/{group}/instances/{instance}"
	for pattern, do := range map[string]operation{
		"GET /{$}": func(*call) (any, error) { return struct{}{}, nil }, "POST /{$}": func(*call) (any, error) { return struct{}{}, nil },

		"GET /brokers": p.brokersV2, "GET /topics": p.topicsV2, "GET /topics/{topic}": p.topicV2,
		"GET /topics/{topic}/partitions":                     p.partitionsV2,
		"GET /topics/{topic}/partitions/{partition}":         p.partitionV2,
		"GET /topics/{topic}/partitions/{partition}/offsets": p.offsetsV2,
		"POST /topics/{topic}":                               p.produceV2,
		"POST /topics/{topic}/partitions/{partition}":        p.produceV2,

		"POST /consumers/{group}": p.createConsumer, "DELETE " + i: p.deleteConsumer,
		"POST " + i + "/subscription": with(p, subscribe), "GET " + i + "/subscription": with(p, subscribed),
		"DELETE " + i + "/subscription": with(p, unsubscribe),
		"POST " + i + "/assignments":    with(p, assign), "GET " + i + "/assignments": with(p, assignments),
		"GET " + i + "/records":  with(p, readRecords),
		"POST " + i + "/offsets": with(p, commitOffsets), "GET " + i + "/offsets": with(p, committedOffsets),
		"POST " + i + "/positions": with(p, seek), "POST " + i + "/positions/beginning": with(p, seekToBeginning), "POST " + i + "/positions/end": with(p, seekToEnd),

		"GET /v3/clusters": p.listClusters, "GET " + c: p.showCluster,
		"GET " + c + "/acls": p.listACLs, "POST " + c + "/acls": p.createACL, "DELETE " + c + "/acls": p.deleteACLs, "POST " + c + "/acls:batch": p.createACLs,
		"GET " + c + "/brokers": p.listBrokers, "GET " + c + "/brokers/{broker}": p.showBroker,
		"GET " + c + "/brokers/{broker}/partition-replicas": p.replicasOfBroker,
		"GET " + c + "/consumer-groups":                     p.listGroups, "GET " + g: p.showGroup,
		"GET " + g + "/consumers": p.listMembers, "GET " + g + "/consumers/{consumer}": p.showMember,
		"GET " + g + "/consumers/{consumer}/assignments":                                p.listAssignments,
		"GET " + g + "/consumers/{consumer}/assignments/{topic}/partitions/{partition}": p.showAssignment,
		"GET " + g + "/lag-summary":                                                     p.lagSummary, "GET " + g + "/lags": p.listLags, "GET " + g + "/lags/{topic}/partitions/{partition}": p.showLag,
		"GET " + c + "/topics": p.listTopics, "POST " + c + "/topics": p.createTopic,
		"GET " + t: p.showTopic, "PATCH " + t: p.addPartitions, "DELETE " + t: p.deleteTopic,
		"GET " + t + "/partitions": p.listPartitions, "GET " + t + "/partitions/{partition}": p.showPartition,
		"GET " + t + "/partitions/{partition}/offset":       p.partitionOffsets,
		"GET " + t + "/partitions/{partition}/replicas":     p.listReplicas,
		"GET " + t + "/partitions/{partition}/reassignment": p.showReassignment,
		"GET " + t + "/partitions/-/reassignment":           p.listReassignments, "GET " + c + "/topics/-/partitions/-/reassignment": p.listReassignments,
		"GET " + t + "/partitions/{partition}/replicas/{broker}": p.showReplica,
		"POST " + t + "/records:batch":                           p.produceBatch,
	} {
		table[pattern] = func(w http.ResponseWriter, r *http.Request) { p.serve(w, r, do) }
	}
	for resource, of := range map[string]configured{
		c + "/brokers/{broker}/configs": brokerConfigs, c + "/brokers/-/configs": allBrokersConfigs, c + "/broker-configs": clusterConfigs,
		t + "/configs": topicConfigs, c + "/topics/-/configs": allTopicsConfigs,
	} {
		for pattern, do := range p.configRoutes(resource, of) {
			table[pattern] = func(w http.ResponseWriter, r *http.Request) { p.serve(w, r, do) }
		}
	}
	table["POST "+t+"/records"] = p.produceStream
	return table
}

func (p *Proxy) routes() http.Handler {
	mux := http.NewServeMux()
	for pattern, handler := range p.table() {
		mux.Handle(pattern, handler)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if escaped := r.URL.EscapedPath(); len(escaped) > 1 && strings.HasSuffix(escaped, "/") {
			r = r.Clone(r.Context())
			r.URL.Path, r.URL.RawPath = strings.TrimSuffix(r.URL.Path, "/"), strings.TrimSuffix(r.URL.RawPath, "/")
		}
		_, pattern := mux.Handler(r)
		switch escaped := r.URL.EscapedPath(); {
		case path.Clean(escaped) != escaped: // ServeMux would redirect
			p.respond(w, r, nil, notFound())
		case pattern == "":
			p.unrouted(w, r, mux)
		case !accepts(r):
			p.respond(w, r, nil, errNotAcceptable.with("HTTP 406 Not Acceptable"))
		default:
			if err := readable(r); err != nil {
				p.respond(w, r, nil, err)
				return
			}
			if err := httpserver.CheckURLStrings(r); err != nil {
				p.respond(w, r, nil, badRequest("%v.", err))
				return
			}
			mux.ServeHTTP(w, r)
		}
	})
}

// unrouted answers requests for unknown paths and methods.
func (p *Proxy) unrouted(w http.ResponseWriter, r *http.Request, mux *http.ServeMux) {
	var others []string
	for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete} {
		other := r.WithContext(r.Context())
		other.Method = method
		if _, pattern := mux.Handler(other); pattern != "" {
			others = append(others, method)
		}
	}
	if len(others) == 0 {
		p.respond(w, r, nil, notFound())
		return
	}
	w.Header().Set("Allow", strings.Join(append(others, http.MethodOptions), ","))
	if r.Method != http.MethodOptions {
		p.respond(w, r, nil, errMethod.with("HTTP 405 Method Not Allowed"))
	}
}

func isV3(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/v3/") }

// mediaType returns a media type without its parameters, and those.
func mediaType(header string) (kind, parameters string) {
	kind, parameters, _ = strings.Cut(strings.ToLower(header), ";")
	return strings.TrimSpace(kind), strings.ReplaceAll(parameters, " ", "")
}

// wishes are the media types that a client accepts; none for any.
func wishes(r *http.Request) (all []string) {
	for wish := range strings.SplitSeq(strings.Join(r.Header.Values("Accept"), ","), ",") {
		kind, parameters := mediaType(wish)
		if kind == "*/*" || kind == "application/*" {
			return nil
		}
		if kind != "" && parameters != "q=0" {
			all = append(all, kind)
		}
	}
	return all
}

// accepts reports whether a client takes one of the media types of its version.
func accepts(r *http.Request) bool {
	all := wishes(r)
	for _, kind := range all {
		if _, ofRecords := kinds[kind]; kind == json3 || !isV3(r) && (ofRecords || kind == json2) {
			return true
		}
	}
	return len(all) == 0
}

// readable returns the error of a body in another media type than that of the operation.
func readable(r *http.Request) error {
	if r.Method == http.MethodGet || r.Method == http.MethodDelete || r.ContentLength == 0 || r.Header.Get("Content-Type") == "" {
		return nil
	}
	kind, parameters := mediaType(r.Header.Get("Content-Type"))
	_, ofRecords := kinds[kind]
	if isV3(r) && kind != json3 || !isV3(r) && !ofRecords && (kind != json2 || strings.HasPrefix(r.URL.Path, "/topics/")) {
		return errMediaType.with("HTTP 415 Unsupported Media Type")
	}
	if _, charset, found := strings.Cut(parameters, "charset="); found {
		if charset = strings.Trim(charset, `"`); charset != "utf-8" && charset != "iso-8859-1" && charset != "us-ascii" {
			return errBadRequest.with(`Unsupported charset in Content-Type header. Supports "UTF-8" and "ISO-8859-1".`)
		}
	}
	return nil
}

// serve runs an operation and writes its answer.
func (p *Proxy) serve(w http.ResponseWriter, r *http.Request, do operation) {
	ctx, cancel := context.WithTimeout(r.Context(), 2*callTimeout)
	defer cancel()
	body, release, err := p.readBody(w, r)
	defer release()
	if err != nil {
		p.respond(w, r, nil, err)
		return
	}
	c := &call{Request: r, w: w, ctx: ctx, body: body}
	unsent := http.ErrAbortHandler // in case of a panic
	defer func() {
		if c.responded != nil {
			c.responded(unsent)
		}
	}()
	response, err := do(c)
	recorder := httpserver.RecordStatus(w)
	left := r.Context().Err() // before the write, because a client may close its connection as soon as it has the response
	unsent = cmp.Or(p.respond(recorder, r, response, err), left)
	if c.responded != nil && unsent == nil {
		if err := http.NewResponseController(w).Flush(); !errors.Is(err, http.ErrNotSupported) {
			unsent = err
		}
	}
	if err != nil { // a client that has left gets no status
		recorder.Status = problem(err).status
	}
	p.audit(c, recorder.Status)
}

// readBody reads a request and checks that it is JSON. What all requests hold is bounded; release ends the part of this one.
func (p *Proxy) readBody(w http.ResponseWriter, r *http.Request) (body []byte, release func(), err error) {
	held := p.memory.Body(r.Body)
	release = held.Release
	limit := p.cfg.Limits.Body
	if r.ContentLength > limit {
		return nil, release, errTooLarge.with("The request has more than the %d bytes that are allowed.", limit)
	}
	body, err = io.ReadAll(io.LimitReader(held, limit+1))
	switch {
	case errors.Is(err, httpserver.ErrMemory):
		return nil, release, busy()
	case err != nil:
		return nil, release, badRequest("the request was not read to its end: %v", err)
	case int64(len(body)) > limit:
		return nil, release, errTooLarge.with("The request has more than the %d bytes that are allowed.", limit)
	}
	if len(bytes.TrimSpace(body)) == 0 {
		return nil, release, nil
	}
	return body, release, admitJSON(r.Context(), body)
}

// admitJSON is checkJSON that also reserves the memory for decoding. Keys and values have an account of their own.
func admitJSON(ctx context.Context, text []byte) error {
	if err := checkJSON(text); err != nil {
		return err
	}
	if err := httpserver.ReserveJSON(ctx, text, "key", "value"); errors.Is(err, httpserver.ErrTooManyValues) {
		return errTooLarge.with("The lists of this request need more memory than the proxy has; send shorter ones.")
	} else if err != nil {
		return errBusy.with("The proxy has no memory for the lists of this request; try again soon, or send shorter ones.")
	}
	return nil
}

// respond writes what an operation returned. It returns an error if that fails.
func (p *Proxy) respond(w http.ResponseWriter, r *http.Request, response any, err error) error {
	status := http.StatusOK
	if err != nil {
		if r.Context().Err() != nil {
			return r.Context().Err() // the client has disconnected
		}
		apiErr := problem(err)
		if response, status = apiErr, apiErr.status; status >= http.StatusInternalServerError {
			// Verdict: harmless.
			p.cfg.Log.Warn("an HTTP request to the REST proxy failed", "method", r.Method, "path", r.URL.Path, "err", err)
		}
		if status == http.StatusServiceUnavailable {
			w.Header().Set("Retry-After", "1")
		}
	}
	if other, ok := response.(reply); ok {
		if status, response = other.status, other.body; other.location != "" {
			w.Header().Set("Location", other.location)
		}
		if response == nil {
			w.WriteHeader(status)
			return nil
		}
	}
	if response == (nothing{}) {
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	text, err := httpserver.Encode(response)
	if err != nil {
		// Verdict: harmless.
		p.cfg.Log.Error("cannot encode an HTTP response", "path", r.URL.Path, "err", err)
		http.Error(w, "the answer cannot be written", http.StatusInternalServerError)
		return err
	}
	w.Header().Set("Content-Type", responseContentType(r))
	w.Header().Set("Content-Length", strconv.Itoa(len(text)))
	w.WriteHeader(status)
	_, err = w.Write(text)
	return err
}

func responseContentType(r *http.Request) string {
	if isV3(r) {
		return json3
	}
	for _, kind := range wishes(r) {
		if _, ofRecords := kinds[kind]; ofRecords || kind == json2 || kind == json3 {
			return kind
		}
	}
	return json2
}

// checkJSON refuses what is not UTF-8 or nested too deep. Whether it is JSON at all its decoder says.
func checkJSON(text []byte) error {
	if !utf8.Valid(text) {
		return badRequest("the request is not UTF-8.")
	}
	depth, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			if depth++; depth > maxDepth {
				return badRequest("the request is nested deeper than the %d levels that are allowed.", maxDepth)
			}
		case c == '}' || c == ']':
			depth--
		}
	}
	return nil
}

// decode reads the body, which has no other fields than into.
func (c *call) decode(into any) error {
	if err := httpserver.CheckJSONStrings(c.body); err != nil {
		return badRequest("%v.", err)
	}
	return c.decodeRecords(into)
}

// decodeRecords is decode for a body with records and schemas, whose strings may have any length.
func (c *call) decodeRecords(into any) error {
	if c.body == nil {
		return errPayload.with("Payload error. Request body is empty. Data is required.")
	}
	return decodeJSON(c.body, into)
}

// inOnePass has the rules of a json.Decoder that disallows unknown fields, but not its errors, for which that reads a text three times.
var inOnePass = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsonv2.RejectUnknownMembers(true), json.ReportErrorsWithLegacySemantics(false))

func decodeJSON(text []byte, into any) error {
	if jsonv2.Unmarshal(text, into, inOnePass) != nil {
		if err := decodeWithReasons(text, into); err != nil {
			return err
		}
	}
	if avrojson.HasHalfPair(text) && hasReplacement(reflect.ValueOf(into)) {
		return errBadRequest.with("The request cannot be read: %v.", avrojson.ErrHalfPair)
	}
	return nil
}

// decodeWithReasons decodes a text with the errors that clients are shown.
func decodeWithReasons(text []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	err := d.Decode(into)
	if err == nil {
		if _, err := d.Token(); err != io.EOF {
			return badRequest("the request has data after its JSON.")
		}
		return nil
	}
	if apiErr, ok := errors.AsType[*apiError](err); ok {
		return apiErr
	}
	if field, unknown := strings.CutPrefix(err.Error(), "json: unknown field "); unknown {
		return errUnprocessable.with("Unrecognized field: %s", strings.Trim(field, `"`))
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return errBadRequest.with("The request is not valid JSON: %v, at byte %d.", syntax, syntax.Offset)
	}
	return errBadRequest.with("The request cannot be read: %s.", strings.TrimPrefix(err.Error(), "json: "))
}

// hasReplacement reports whether a string of a decoded request has U+FFFD, which package json reads for half a surrogate pair.
// It skips keys and values: their format decides, and JSON keeps the escape.
func hasReplacement(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.String:
		return strings.ContainsRune(v.String(), utf8.RuneError)
	case reflect.Pointer:
		return hasReplacement(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			if hasReplacement(v.Field(i)) {
				return true
			}
		}
	case reflect.Slice:
		for i := 0; v.Type() != reflect.TypeFor[json.RawMessage]() && i < v.Len(); i++ {
			if hasReplacement(v.Index(i)) {
				return true
			}
		}
	}
	return false
}

// number reads a part of the path that is a number. Paths with others do not exist.
func (c *call) number(name string) (int32, error) {
	n, err := strconv.ParseInt(c.PathValue(name), 10, 32)
	if err != nil {
		return 0, notFound()
	}
	return int32(n), nil
}

// link returns the URL of a path of the proxy, as the client reaches it.
func (p *Proxy) link(r *http.Request, segments ...string) string {
	scheme := "http"
	if r.TLS != nil {
		scheme = "https"
	}
	b := strings.Builder{}
	b.WriteString(scheme + "://" + r.Host)
	for _, reached := range p.cfg.URLs {
		if strings.HasPrefix(reached, scheme+"://") {
			b.Reset()
			b.WriteString(strings.TrimSuffix(reached, "/"))
			break
		}
	}
	for _, s := range segments {
		b.WriteByte('/')
		b.WriteString(url.PathEscape(s))
	}
	return b.String()
}
