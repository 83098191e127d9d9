package registry

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/services/registry/state"
	"github.com/millrace-io/millrace/internal/system/jsoncount"
	"github.com/millrace-io/millrace/registry/format"
)

// The media types of responses and of request bodies. The first is used for a client that states no preference.
var mediaTypes = []string{"application/vnd.schemaregistry.v1+json", "application/vnd.schemaregistry+json", "application/json"}

// maxBody bounds the body of a request: a schema of format.MaxText, escaped.
const maxBody = format.MaxText + format.MaxText/8

// call is an HTTP request that is being handled.
type call struct {
	*http.Request
	ctx     context.Context
	s       *state.Snapshot
	subject string // of the path, "" for none
	body    []byte

	permissions tenancy.Permissions // the caller's permissions, by which a listing is filtered
	changes     bool                // the request is a change, which only the leader may make
}

// operation answers a call with a value to write as JSON, or with an error.
type operation func(c *call) (any, error)

// plain is an answer that is written as it is.
type plain string

// nothing is an answer without a body.
type nothing struct{}

// errElsewhere is returned by an operation that only the leader may perform, if another instance is the leader.
var errElsewhere = errors.New("the leader does this")

// route is an operation with the class of permission that it needs.
type route struct {
	class class
	do    operation
}

// table lists every operation of the API.
func (r *Registry) table() map[string]route {
	return map[string]route{
		"GET /{$}":  {public, func(*call) (any, error) { return struct{}{}, nil }},
		"POST /{$}": {reading, func(*call) (any, error) { return struct{}{}, nil }},

		"GET /schemas":                   {listing, r.listSchemas},
		"GET /schemas/types":             {reading, func(*call) (any, error) { return []format.Type{format.JSON, format.Protobuf, format.Avro}, nil }},
		"GET /schemas/ids/{id}":          {reading, r.schemaByID},
		"GET /schemas/ids/{id}/schema":   {reading, r.textByID},
		"GET /schemas/ids/{id}/subjects": {reading, r.subjectsByID},
		"GET /schemas/ids/{id}/versions": {reading, r.versionsByID},
		"GET /schemas/guids/{guid}":      {reading, r.schemaByGUID},
		"GET /schemas/guids/{guid}/ids":  {reading, r.idsByGUID},

		"GET /subjects":                                           {listing, r.listSubjects},
		"POST /subjects/{subject}":                                {reading, r.lookUpSchema},
		"DELETE /subjects/{subject}":                              {deleting, r.deleteSubject},
		"GET /subjects/{subject}/metadata":                        {reading, r.latestWithMetadata},
		"GET /subjects/{subject}/versions":                        {reading, r.listVersions},
		"POST /subjects/{subject}/versions":                       {registering, r.registerSchema},
		"GET /subjects/{subject}/versions/{version}":              {reading, r.schemaByVersion},
		"DELETE /subjects/{subject}/versions/{version}":           {deleting, r.deleteVersion},
		"GET /subjects/{subject}/versions/{version}/schema":       {reading, r.textByVersion},
		"GET /subjects/{subject}/versions/{version}/referencedby": {reading, r.referencedBy},
		"POST /subjects/{subject}/versions/{version}/tags":        {writing, r.changeTags},

		"POST /compatibility/subjects/{subject}/versions":           {comparing, r.testCompatibility},
		"POST /compatibility/subjects/{subject}/versions/{version}": {comparing, r.testCompatibility},

		"GET /config":              {reading, r.config},
		"PUT /config":              {administering, r.putConfig},
		"DELETE /config":           {administering, r.deleteConfig},
		"GET /config/{subject}":    {reading, r.config},
		"PUT /config/{subject}":    {configuring, r.putConfig},
		"DELETE /config/{subject}": {configuring, r.deleteConfig},

		"GET /mode":              {reading, r.mode},
		"PUT /mode":              {administering, r.putMode},
		"DELETE /mode":           {administering, r.deleteMode},
		"GET /mode/{subject}":    {reading, r.mode},
		"PUT /mode/{subject}":    {administering, r.putMode},
		"DELETE /mode/{subject}": {administering, r.deleteMode},

		"GET /contexts":              {reading, r.listContexts},
		"DELETE /contexts/{subject}": {administering, r.deleteContext},

		"GET /v1/metadata/id":         {reading, r.clusterIDs},
		"GET /v1/metadata/version":    {reading, func(*call) (any, error) { return map[string]string{"version": r.cfg.Version, "commitId": ""}, nil }},
		"GET /v1/metadata/deployment": {reading, func(*call) (any, error) { return map[string]any{"attributes": []string{}}, nil }},
	}
}

func (r *Registry) routes() http.Handler {
	mux := http.NewServeMux()
	for pattern, to := range r.table() {
		if to.class == reading {
			to.do = r.confirmMissing(to.do)
		}
		mux.HandleFunc(pattern, func(w http.ResponseWriter, request *http.Request) { r.serve(w, request, to) })
	}
	return http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		request = withContext(request)
		if path := request.URL.EscapedPath(); len(path) > 1 && strings.HasSuffix(path, "/") { // Confluent's registry doesn't mind
			request = request.Clone(request.Context())
			request.URL.Path, request.URL.RawPath = strings.TrimSuffix(request.URL.Path, "/"), strings.TrimSuffix(request.URL.RawPath, "/")
		}
		_, pattern := mux.Handler(request)
		switch {
		case pattern == "":
			r.unrouted(w, request, mux)
		case accepted(request) == "":
			r.respond(w, request, nil, errNotAcceptable.with("HTTP 406 Not Acceptable"))
		case !readable(request):
			r.respond(w, request, nil, errMediaType.with("HTTP 415 Unsupported Media Type"))
		default:
			mux.ServeHTTP(w, request)
		}
	})
}

// unrouted answers what is no operation. Newer clients ask for associations of topics and subjects first, and take 404 for
// "there are none".
func (r *Registry) unrouted(w http.ResponseWriter, request *http.Request, mux *http.ServeMux) {
	var others []string
	for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete} {
		other := request.WithContext(request.Context())
		other.Method = method
		if _, pattern := mux.Handler(other); pattern != "" {
			others = append(others, method)
		}
	}
	if len(others) == 0 {
		r.respond(w, request, nil, errNotFound.with("HTTP 404 Not Found"))
		return
	}
	w.Header().Set("Allow", strings.Join(append(others, http.MethodOptions), ","))
	if request.Method != http.MethodOptions {
		r.respond(w, request, nil, errMethod.with("HTTP 405 Method Not Allowed"))
	}
}

// accepted returns the media type that a client likes best, "" when it takes none of ours.
func accepted(request *http.Request) string {
	wishes := strings.Join(request.Header.Values("Accept"), ",")
	if strings.TrimSpace(wishes) == "" {
		return mediaTypes[0]
	}
	best, greatest := "", 0.0
	for _, kind := range mediaTypes {
		for wish := range strings.SplitSeq(wishes, ",") {
			name, parameters, _ := strings.Cut(strings.ToLower(wish), ";")
			group, rest, _ := strings.Cut(strings.TrimSpace(name), "/")
			if group != "*" && group+"/"+rest != kind && (group != "application" || rest != "*") {
				continue
			}
			weight := 1.0
			if _, q, found := strings.Cut(strings.ReplaceAll(parameters, " ", ""), "q="); found {
				q, _, _ = strings.Cut(q, ";")
				weight, _ = strconv.ParseFloat(q, 64)
			}
			if weight > greatest {
				best, greatest = kind, weight
			}
		}
	}
	return best
}

// readable reports whether a request says that its body is JSON, or does not say. Curl calls each body a form.
func readable(request *http.Request) bool {
	kind, _, _ := strings.Cut(strings.ToLower(request.Header.Get("Content-Type")), ";")
	kind = strings.TrimSpace(kind)
	return request.Method != http.MethodPost && request.Method != http.MethodPut || kind == "" || slices.Contains(mediaTypes, kind) ||
		kind == "application/octet-stream" || kind == "application/x-www-form-urlencoded"
}

// serve runs an operation and writes its answer. What only the leader does is forwarded to it.
func (r *Registry) serve(w http.ResponseWriter, request *http.Request, to route) {
	ctx, cancel := context.WithTimeout(request.Context(), 2*r.cfg.Timeout)
	defer cancel()
	c := &call{Request: request, ctx: ctx, s: r.now()}
	recorder := httpserver.RecordStatus(w)
	defer func() { r.audit(c, recorder.Status) }()
	response, err := any(nil), error(nil)
	if request.Method == http.MethodPost || request.Method == http.MethodPut {
		c.body, err = readBody(w, request)
	}
	if given := request.PathValue("subject"); given != "" && err == nil {
		c.subject = r.alias(c.s, request, state.Normal(given))
		if !state.ValidName(c.subject) {
			err = invalidSubject(given)
		}
	}
	if err == nil {
		err = r.authorize(c, to.class)
	}
	if err == nil {
		response, err = to.do(c)
	}
	if errors.Is(err, errElsewhere) {
		if err = r.forward(recorder, c); err == nil {
			return
		}
	}
	if request.Header.Get(forwardHeader) != "" {
		w.Header().Set(offsetHeader, strconv.FormatInt(r.log.position(), 10))
	}
	r.respond(recorder, request, response, err)
}

func readBody(w http.ResponseWriter, request *http.Request) ([]byte, error) {
	var tooLarge *http.MaxBytesError
	var body []byte
	var err error
	if request.ContentLength <= maxBody {
		body, err = io.ReadAll(http.MaxBytesReader(w, request.Body, maxBody))
	}
	if errors.As(err, &tooLarge) || request.ContentLength > maxBody {
		io.CopyN(io.Discard, request.Body, 4*maxBody) // a client that still writes would not read the answer
		return nil, errTooLarge.with("the request has more than the %d bytes that are allowed", maxBody)
	}
	if err != nil {
		return nil, errBadRequest.with("the request was not read to its end: %v", err)
	}
	if elements, members := jsoncount.Of(body); elements+members > jsoncount.MaxStored {
		return nil, errTooLarge.with("the request has %d JSON values; %d are allowed", elements+members, jsoncount.MaxStored)
	}
	if err := httpserver.ReserveJSON(request.Context(), body); errors.Is(err, httpserver.ErrTooManyValues) {
		return nil, errTooLarge.with("%v", err)
	} else if err != nil {
		return nil, errorCode(http.StatusServiceUnavailable).with("no memory is left for the lists of this request; try again soon")
	}
	return body, nil
}

func (r *Registry) respond(w http.ResponseWriter, request *http.Request, response any, err error) {
	kind, status := cmp.Or(accepted(request), mediaTypes[0]), http.StatusOK
	if err != nil {
		var apiErr *apiError
		if !errors.As(err, &apiErr) {
			// Verdict: harmless.
			r.cfg.Log.Error("an HTTP request to the schema registry failed", "method", request.Method, "path", request.URL.Path, "err", err)
			apiErr = errStore.with("%v", err)
		}
		response, status = apiErr, apiErr.status()
	}
	w.Header().Set("Content-Type", kind)
	if _, empty := response.(nothing); empty {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	if text, ok := response.(plain); ok {
		w.Header().Set("Content-Length", strconv.Itoa(len(text)))
		io.CopyN(w, strings.NewReader(string(text)), int64(len(text))) // in parts: a copy for each reader would be in no account
		return
	}
	if err := httpserver.WriteJSON(w, status, response); err != nil {
		// Verdict: harmless.
		r.cfg.Log.Error("cannot encode an HTTP response", "err", err)
	}
}

// alias follows the alias that a subject may have. Configurations are those of the name itself.
func (r *Registry) alias(s *state.Snapshot, request *http.Request, subject string) string {
	if strings.HasPrefix(request.URL.Path, "/config") || strings.HasPrefix(request.URL.Path, "/mode") {
		return subject
	}
	if c := s.Config(subject); c != nil && c.Alias != "" {
		return state.ResolveReference(subject, c.Alias)
	}
	return subject
}

// withContext turns /contexts/C/REST into REST with the subjects in that context.
func withContext(request *http.Request) *http.Request {
	rest, found := strings.CutPrefix(request.URL.EscapedPath(), "/contexts/")
	if !found {
		return request
	}
	name, rest, found := strings.Cut(rest, "/")
	name, err := url.PathUnescape(name)
	if !found || err != nil {
		return request
	}
	if name = strings.Trim(name, ":"); name != "" && !strings.HasPrefix(name, ".") {
		name = "." + name
	}
	context := state.Join(name, "")
	within := func(subject string) string {
		if strings.HasPrefix(subject, ":.") || strings.HasPrefix(subject, ":*:") {
			return subject
		}
		return context + subject
	}
	words := strings.Split(strings.Trim(rest, "/"), "/")
	query := request.URL.Query()
	switch first := words[0]; {
	case first == "schemas" && len(words) > 1:
		query.Set("subject", within(query.Get("subject")))
	case (first == "schemas" || first == "subjects") && len(words) == 1:
		context = cmp.Or(context, state.DefaultPrefix) // an empty prefix would list every context
		query.Set("subjectPrefix", within(query.Get("subjectPrefix")))
	default:
		at := 1
		if first == "compatibility" {
			at = 2
		}
		if len(words) > at {
			if subject, err := url.PathUnescape(words[at]); err == nil {
				words[at] = url.PathEscape(within(subject))
			}
		} else if (first == "config" || first == "mode") && context != "" {
			words = append(words, url.PathEscape(context))
		}
	}
	changed := request.Clone(request.Context())
	changed.URL.RawPath = "/" + strings.Join(words, "/")
	changed.URL.Path, _ = url.PathUnescape(changed.URL.RawPath)
	changed.URL.RawQuery = query.Encode()
	changed.RequestURI = changed.URL.RequestURI()
	return changed
}

// flag reads a query that is true or false.
func (c *call) flag(name string) bool { return strings.EqualFold(c.URL.Query().Get(name), "true") }

// version reads the version of the path: a number from 1 on, or latest.
func (c *call) version() (int, error) {
	text := strings.TrimSpace(c.PathValue("version"))
	if strings.EqualFold(text, "latest") || text == "-1" {
		return latest, nil
	}
	version, err := strconv.ParseInt(text, 10, 32)
	if err != nil || version <= 0 {
		return 0, errInvalidVersion.with("The specified version '%s' is not a valid version id. Allowed values are between [1, 2^31-1] and the string \"latest\"", text)
	}
	return int(version), nil
}

func (c *call) id() (int, error) {
	id, err := strconv.ParseInt(c.PathValue("id"), 10, 32)
	if err != nil {
		return 0, errNotFound.with("HTTP 404 Not Found")
	}
	return int(id), nil
}

// schema reads the body of a request that brings one.
func (c *call) schema() (schemaRequest, error) {
	var request schemaRequest
	if len(bytes.TrimSpace(c.body)) == 0 {
		return request, errUnprocessable.with("the request has no body")
	}
	if err := json.Unmarshal(c.body, &request); err != nil {
		var syntax *json.SyntaxError
		if errors.As(err, &syntax) {
			return request, errBadRequest.with("the request is no JSON: %v at byte %d", err, syntax.Offset)
		}
		return request, errUnprocessable.with("the request cannot be read: %v", err)
	}
	if err := request.RuleSet.Check(); err != nil {
		return request, errInvalidRuleSet.with("Invalid ruleset: %v", err)
	}
	return request, nil
}

// page cuts a list as the queries offset and limit say.
func page[T any](c *call, all []T) []T {
	offset, _ := strconv.Atoi(c.URL.Query().Get("offset"))
	if limit, err := strconv.Atoi(c.URL.Query().Get("limit")); err == nil && limit >= 0 {
		offset = min(max(offset, 0), len(all))
		return append([]T{}, all[offset:min(offset+min(limit, len(all)), len(all))]...)
	}
	return append([]T{}, all[min(max(offset, 0), len(all)):]...)
}
