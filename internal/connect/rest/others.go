package rest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/plugin"
)

// Version is the Kafka version whose REST API is implemented. GET / reports it together with Commit.
const (
	Version = "4.3.1"
	Commit  = "millrace"
)

func (s *server) root(r *request) error {
	id, err := s.w.ClusterID(r.Context())
	if err != nil {
		return err
	}
	return r.respond(http.StatusOK, struct {
		Version string `json:"version"`
		Commit  string `json:"commit"`
		Cluster string `json:"kafka_cluster_id"`
	}{Version, Commit, id})
}

func (s *server) health(r *request) error {
	type health struct {
		Status  string `json:"status"`
		Message string `json:"message"`
	}
	if !s.w.Ready() {
		return r.respond(http.StatusServiceUnavailable, health{"starting", "Worker is still starting up."})
	}
	return r.respond(http.StatusOK, health{"healthy", "Worker has completed startup and is ready to handle requests."})
}

func (s *server) topics(r *request) error {
	if on, _ := s.w.Tracking(); !on {
		return &Error{http.StatusForbidden, "Topic tracking is disabled."}
	}
	name := r.PathValue("c")
	return r.respond(http.StatusOK, map[string]any{name: map[string]any{"topics": s.w.Statuses().Topics(name)}})
}

func (s *server) resetTopics(r *request) error {
	on, reset := s.w.Tracking()
	if !on {
		return &Error{http.StatusForbidden, "Topic tracking is disabled."}
	}
	if !reset {
		return &Error{http.StatusForbidden, "Topic tracking reset is disabled."}
	}
	s.w.Statuses().ResetTopics(r.PathValue("c"))
	r.w.WriteHeader(http.StatusAccepted)
	return nil
}

// offsetsJSON is the JSON form of a connector's offsets (KIP-875): {"offsets":[{"partition":{…},"offset":{…}}]}.
type offsetsJSON struct {
	Offsets []offsetJSON `json:"offsets"`
}

type offsetJSON struct {
	Partition json.RawMessage `json:"partition"`
	Offset    json.RawMessage `json:"offset"`
}

func (s *server) offsets(r *request) error {
	if _, _, err := s.get(r.PathValue("c")); err != nil {
		return err
	}
	all, err := s.w.Offsets(r.Context(), r.PathValue("c"))
	if err != nil {
		return err
	}
	out := offsetsJSON{Offsets: []offsetJSON{}}
	for _, o := range all {
		out.Offsets = append(out.Offsets, offsetJSON{o.Partition.JSON(), o.Offset.JSON()})
	}
	return r.respond(http.StatusOK, out)
}

func (s *server) alter(r *request) error {
	var in offsetsJSON
	if err := r.decode(&in); err != nil {
		return err
	}
	if len(in.Offsets) == 0 {
		return badRequest("Partitions / offsets need to be provided for an alter offsets request")
	}
	offsets := make([]Offset, len(in.Offsets))
	for i, o := range in.Offsets {
		var err error
		if offsets[i].Partition, err = fields(o.Partition); err == nil && len(o.Offset) > 0 {
			offsets[i].Offset, err = fields(o.Offset)
		}
		if err != nil {
			return badRequest("the offset %d of the request: %v", i, err)
		}
	}
	return s.change(r, offsets)
}

// fields reads a partition or an offset of a request.
func fields(text []byte) (connect.Fields, error) {
	if err := checkKeys(text); err != nil {
		return nil, err
	}
	return connect.ParseFields(text)
}

func (s *server) reset(r *request) error { return s.change(r, nil) }

func (s *server) change(r *request, offsets []Offset) error {
	name := r.PathValue("c")
	out, err := s.do(r, herder.Request{Op: herder.Offsets, Connector: name})
	if out == nil || err != nil {
		return err
	}
	message, err := s.w.Alter(r.Context(), name, offsets)
	if err != nil {
		return err
	}
	return r.respond(http.StatusOK, map[string]string{"message": message})
}

func (s *server) plugins(r *request) error {
	type info struct {
		Class   string `json:"class"`
		Type    string `json:"type"`
		Version string `json:"version,omitempty"`
	}
	p := s.w.Plugins()
	out := []info{}
	for _, kind := range []string{"sink", "source"} {
		for _, c := range p.Connectors() {
			if c.Type() == kind {
				out = append(out, info{c.Class(), kind, c.Version()})
			}
		}
	}
	if strings.EqualFold(r.URL.Query().Get("connectorsOnly"), "false") {
		rest := []info{}
		for _, c := range p.Transforms {
			rest = append(rest, info{c.Class, "transformation", c.Version})
		}
		for _, c := range p.Predicates {
			rest = append(rest, info{c.Class, "predicate", c.Version})
		}
		for _, kind := range []string{"converter", "header_converter"} {
			for _, c := range p.Converters {
				if simple := strings.HasSuffix(c.Class, ".SimpleHeaderConverter"); kind == "converter" && simple {
					continue
				}
				rest = append(rest, info{c.Class, kind, c.Version})
			}
		}
		slices.SortStableFunc(rest, func(a, b info) int {
			if a.Type != b.Type {
				return 0
			}
			return strings.Compare(a.Class, b.Class)
		})
		out = append(out, rest...)
	}
	return r.respond(http.StatusOK, out)
}

func (s *server) definitions(r *request) error {
	out, err := s.w.Plugins().Definitions(r.PathValue("class"))
	if err != nil {
		return notFound("%v", err)
	}
	return r.respond(http.StatusOK, out)
}

// classConfig returns the configuration in the body of a request about a class.
func (r *request) classConfig() (map[string]string, error) {
	all, err := props(r.body)
	if err != nil {
		return nil, err
	}
	config := map[string]string{}
	for key, value := range all {
		if value != nil {
			config[key] = *value
		}
	}
	short := func(name string) string { return strings.TrimSuffix(name, "Connector") }
	if class, has := config["connector.class"]; has && !strings.HasSuffix(short(class), short(r.PathValue("class"))) {
		return nil, badRequest("Included connector type %s does not match request type %s", class, r.PathValue("class"))
	}
	return config, nil
}

func (s *server) validate(r *request) error {
	config, err := r.classConfig()
	if err != nil {
		return err
	}
	infos, err := s.validateFor(r, config)
	if err != nil {
		return err
	}
	warn(r.w.Header(), infos.Warnings)
	response := struct {
		plugin.Infos
		Notes []string `json:"notes,omitempty"` // only on request, because Kafka's clients may refuse an unknown field
	}{Infos: infos}
	if infos.ErrorCount == 0 && r.URL.Query().Get("notes") == "true" {
		if response.Notes, err = s.w.Describe(r.Context(), config); err != nil {
			return err
		}
	}
	return r.respond(http.StatusOK, response)
}

// plan answers with the tasks that a configuration would get. Kafka's worker lacks this route.
func (s *server) plan(r *request) error {
	config, err := r.classConfig()
	if err != nil {
		return err
	}
	infos, err := s.validateFor(r, config)
	if err != nil {
		return err
	}
	if infos.ErrorCount > 0 {
		return badRequest("%s", infos.Message())
	}
	planned, err := s.w.Preview(r.Context(), config)
	if err != nil {
		return err
	}
	tasks := make([]struct {
		Config map[string]string `json:"config"`
	}, len(planned))
	for i := range tasks {
		tasks[i].Config = planned[i]
	}
	return r.respond(http.StatusOK, tasks)
}

// Loggers are the loggers of a worker, and their levels.
type Loggers interface {
	All() map[string]Level
	Set(logger, level string) (changed []string, err error)
}

// Level is the level of a logger, and when it was set.
type Level struct {
	Level    string
	Modified time.Time // zero: never
}

type levelJSON struct {
	Level    string `json:"level"`
	Modified *int64 `json:"last_modified"`
}

func (l Level) json() levelJSON {
	out := levelJSON{Level: l.Level}
	if !l.Modified.IsZero() {
		ms := l.Modified.UnixMilli()
		out.Modified = &ms
	}
	return out
}

func (s *server) loggers(r *request) error {
	out := map[string]levelJSON{}
	for name, level := range s.w.Loggers().All() {
		out[name] = level.json()
	}
	return r.respond(http.StatusOK, out)
}

func (s *server) logger(r *request) error {
	level, found := s.w.Loggers().All()[r.PathValue("logger")]
	if !found {
		return notFound("Logger %s not found.", r.PathValue("logger"))
	}
	return r.respond(http.StatusOK, level.json())
}

func (s *server) setLogger(r *request) error {
	var in struct {
		Level *string `json:"level"`
	}
	if err := r.decode(&in); err != nil {
		return err
	}
	if in.Level == nil {
		return badRequest("Desired 'level' parameter was not specified in request.")
	}
	level := strings.ToUpper(*in.Level)
	if !slices.Contains([]string{"OFF", "FATAL", "ERROR", "WARN", "INFO", "DEBUG", "TRACE", "ALL"}, level) {
		return notFound("invalid log level '%s'.", *in.Level)
	}
	if strings.EqualFold(r.URL.Query().Get("scope"), "cluster") {
		out, err := s.do(r, herder.Request{Op: herder.Logger, Connector: r.PathValue("logger"), Level: level})
		if out != nil {
			r.w.WriteHeader(http.StatusNoContent)
		}
		return err
	}
	changed, err := s.w.Loggers().Set(r.PathValue("logger"), level)
	if err != nil {
		return err
	}
	return r.respond(http.StatusOK, changed)
}

// Explanation says what a connector does, and why something does not run.
type Explanation struct {
	Connector string   `json:"connector"`
	Summary   string   `json:"summary"`
	Findings  []string `json:"findings"`
	Events    []string `json:"events"`
	Worker    string   `json:"worker_id"` // which reported this

	// From the reports of the connector and its tasks: see connect.Report.
	Progress []string         `json:"progress,omitempty"`
	Leaves   []string         `json:"leaves,omitempty"`
	Figures  map[string]int64 `json:"figures,omitempty"` // the gauges, summed over the tasks
}

// Add takes over what another worker or task says.
func (e *Explanation) Add(other Explanation) {
	for _, finding := range other.Findings {
		if !slices.Contains(e.Findings, finding) {
			e.Findings = append(e.Findings, finding)
		}
	}
	e.Events = append(e.Events, other.Events...)
	e.Progress = append(e.Progress, other.Progress...)
	e.Leaves = append(e.Leaves, other.Leaves...)
	for name, value := range other.Figures {
		if e.Figures == nil {
			e.Figures = map[string]int64{}
		}
		e.Figures[name] += value
	}
}

func (s *server) explain(r *request) error {
	if _, _, err := s.get(r.PathValue("c")); err != nil {
		return err
	}
	out := s.w.Explain(r.PathValue("c"))
	if r.URL.Query().Get("forward") == "" { // each worker knows what happened to its own tasks
		for _, url := range s.w.Others(r.PathValue("c")) {
			there, err := s.explainThere(r, url)
			if err != nil {
				out.Findings = append(out.Findings, fmt.Sprintf("The worker at %s does not say what happened to its tasks: %v", url, err))
				continue
			}
			out.Add(there)
		}
		slices.SortStableFunc(out.Events, func(a, b string) int { // each begins with its time, in whole seconds
			a, _, _ = strings.Cut(a, " ")
			b, _, _ = strings.Cut(b, " ")
			return strings.Compare(a, b)
		})
	}
	if !s.seesRecords(r, r.PathValue("c")) {
		out = out.withoutQuotes()
	}
	return r.respond(http.StatusOK, out)
}

func (s *server) explainThere(r *request, base string) (out Explanation, err error) {
	to, err := url.Parse(base)
	if err != nil {
		return out, err
	}
	to = to.JoinPath(r.URL.EscapedPath())
	to.RawQuery = "forward=false"
	ctx, cancel := context.WithTimeout(r.Context(), 3*time.Second) // it may hang, which may be why someone asks
	defer cancel()
	next, err := http.NewRequestWithContext(ctx, http.MethodGet, to.String(), nil)
	if err != nil {
		return out, err
	}
	next.Header = r.Header.Clone()
	s.w.SignForwarded(next, nil)
	if err := tenancy.Forward(next); err != nil {
		return out, err
	}
	response, err := s.client.Do(next)
	if err != nil {
		return out, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return out, fmt.Errorf("it answered %s", response.Status)
	}
	return out, json.NewDecoder(response.Body).Decode(&out)
}

func (s *server) findings(r *request) error {
	s.w.ServeFindings(r.w, r.Request)
	return nil
}

func (s *server) metrics(r *request) error {
	r.w.Header().Set("Content-Type", "text/plain; version=0.0.4")
	s.w.Metrics(r.w)
	return nil
}
