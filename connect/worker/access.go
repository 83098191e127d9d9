package worker

import (
	"encoding/csv"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// guard wraps the REST API in the middleware that the worker's settings enable: authentication, response headers and CORS.
func (w *Worker) guard(api http.Handler) (http.Handler, error) {
	p, log := w.props, w.log
	if w.gate != nil {
		api = w.gate.Login().Guard(httpserver.Config{Name: "worker for connectors", Log: log}, api)
	}
	for class := range strings.SplitSeq(p["rest.extension.classes"], ",") {
		if class = strings.TrimSpace(class); class == "" || w.gate != nil {
			continue
		}
		if class[strings.LastIndexByte(class, '.')+1:] != "BasicAuthSecurityRestExtension" {
			return nil, fmt.Errorf("rest.extension.classes has %s; only org.apache.kafka.connect.rest.basic.auth.extension.BasicAuthSecurityRestExtension is there, and %s", class, kafkaExtension)
		}
		users, err := restUsers(p)
		if err != nil {
			return nil, fmt.Errorf("rest.extension.classes: %w", err)
		}
		login := &httpserver.Login{Realm: realm, File: users, Skip: fields(p["rest.basic.auth.skip.paths"]), Message: "User cannot access the resource.",
			Free: isBetweenWorkers}
		api = login.Guard(httpserver.Config{Name: "worker for connectors", Log: log}, api)
	}
	api = crossOrigin(p["access.control.allow.origin"], p["access.control.allow.methods"], api)
	return responseHeaders(p["response.http.headers.config"], api)
}

// realm is the realm of HTTP Basic authentication. Kafka's worker names none.
const realm = "Kafka Connect"

// betweenWorkers matches the internal requests between workers, which are authenticated by a signature instead of a password.
var betweenWorkers = regexp.MustCompile(`^(POST /connectors/[^/]+/tasks|PUT /connectors/[^/]+/fence)/?$`)

func isBetweenWorkers(r *http.Request) bool {
	return betweenWorkers.MatchString(r.Method + " " + r.URL.EscapedPath())
}

// restUsers opens the file of users and passwords. rest.basic.auth.file names it, or the section KafkaConnect of the JAAS file in KAFKA_OPTS, where
// Kafka's own scripts have it.
func restUsers(p map[string]string) (*httpserver.UserFile, error) {
	file := strings.TrimSpace(p["rest.basic.auth.file"])
	if file == "" {
		var err error
		if file, err = httpserver.FileOfJAAS("KAFKA_OPTS", "KafkaConnect"); err != nil {
			return nil, err
		}
	}
	if file == "" {
		return nil, errors.New("basic authentication needs rest.basic.auth.file, a file with a line USER=PASSWORD for each user")
	}
	return httpserver.OpenPasswords(file)
}

// crossOrigin adds CORS headers for the allowed origins, which are * or a list.
func crossOrigin(origins, methods string, api http.Handler) http.Handler {
	if strings.TrimSpace(origins) == "" {
		return api
	}
	allowed := fields(origins)
	if methods = strings.Join(fields(methods), ","); methods == "" {
		methods = "GET,POST,HEAD"
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		origin := r.Header.Get("Origin")
		if origin == "" || !slices.Contains(allowed, "*") && !slices.Contains(allowed, origin) {
			api.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Access-Control-Allow-Origin", origin)
		w.Header().Add("Vary", "Origin")
		if r.Method == http.MethodOptions && r.Header.Get("Access-Control-Request-Method") != "" {
			w.Header().Set("Access-Control-Allow-Methods", methods)
			w.Header().Set("Access-Control-Allow-Headers", "X-Requested-With,Content-Type,Accept,Origin,Authorization")
			w.Header().Set("Access-Control-Max-Age", "1800")
			return
		}
		api.ServeHTTP(w, r)
	})
}

func fields(list string) (all []string) {
	for part := range strings.SplitSeq(list, ",") {
		if part = strings.TrimSpace(part); part != "" {
			all = append(all, part)
		}
	}
	return all
}

// responseHeaders reads a list such as: set X-Frame-Options: DENY, "add Cache-Control: no-cache, no-store", setDate Expires: 31540000000
func responseHeaders(list string, api http.Handler) (http.Handler, error) {
	if strings.TrimSpace(list) == "" {
		return api, nil
	}
	reader := csv.NewReader(strings.NewReader(list))
	reader.TrimLeadingSpace = true
	rules, err := reader.Read()
	if err != nil {
		return nil, fmt.Errorf("response.http.headers.config: %w", err)
	}
	type rule struct {
		add         bool
		name, value string
		later       time.Duration // of a date
		date        bool
	}
	var all []rule
	for _, text := range rules {
		action, header, _ := strings.Cut(strings.TrimSpace(text), " ")
		name, value, named := strings.Cut(header, ":")
		one := rule{name: strings.TrimSpace(name), value: strings.TrimSpace(value), add: strings.HasPrefix(action, "add"), date: strings.HasSuffix(action, "Date")}
		ms, wrong := strconv.ParseInt(one.value, 10, 64)
		one.later = amount.Millis(ms)
		if !named || one.name == "" || !slices.Contains([]string{"set", "add", "setDate", "addDate"}, action) || one.date && wrong != nil {
			return nil, fmt.Errorf("response.http.headers.config has %q; a header is [set|add|setDate|addDate] NAME: VALUE, and the value of a date is a number of milliseconds from now", text)
		}
		all = append(all, one)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, h := range all {
			value := h.value
			if h.date {
				value = time.Now().Add(h.later).UTC().Format(http.TimeFormat)
			}
			if h.add {
				w.Header().Add(h.name, value)
			} else {
				w.Header().Set(h.name, value)
			}
		}
		api.ServeHTTP(w, r)
	}), nil
}
