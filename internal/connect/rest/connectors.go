package rest

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/store"
)

// The JSON of the API, with its fields in Kafka's order.
type (
	taskID struct {
		Connector string `json:"connector"`
		Task      int    `json:"task"`
	}
	connectorInfo struct {
		Name   string            `json:"name"`
		Config map[string]string `json:"config"`
		Tasks  []taskID          `json:"tasks"`
		Type   string            `json:"type"`
	}
	taskInfo struct {
		ID     taskID            `json:"id"`
		Config map[string]string `json:"config"`
	}
	connectorState struct {
		State   store.State `json:"state"`
		Worker  string      `json:"worker_id"`
		Trace   string      `json:"trace,omitempty"`
		Version string      `json:"version,omitempty"`
	}
	taskState struct {
		ID int `json:"id"`
		connectorState
	}
	connectorStatus struct {
		Name      string         `json:"name"`
		Connector connectorState `json:"connector"`
		Tasks     []taskState    `json:"tasks"`
		Type      string         `json:"type"`
	}
)

func notFound(format string, args ...any) error {
	return &Error{http.StatusNotFound, fmt.Sprintf(format, args...)}
}

func badRequest(format string, args ...any) error {
	return &Error{http.StatusBadRequest, fmt.Sprintf(format, args...)}
}

func (s *server) typeOf(props map[string]string) string {
	class, err := s.w.Plugins().Connector(props["connector.class"])
	if err != nil {
		return "unknown"
	}
	return class.Type()
}

// get returns a connector that is configured.
func (s *server) get(name string) (info connectorInfo, tasks []taskInfo, err error) {
	err = notFound("Connector %s not found", name)
	s.w.View(func(c *herder.Configs) {
		k := c.Get(name)
		if k == nil {
			return
		}
		err = nil
		info = connectorInfo{Name: name, Config: maps.Clone(k.Props), Tasks: []taskID{}}
		tasks = []taskInfo{}
		for i, props := range k.Tasks {
			info.Tasks = append(info.Tasks, taskID{name, i})
			tasks = append(tasks, taskInfo{taskID{name, i}, maps.Clone(props)})
		}
	})
	info.Type = s.typeOf(info.Config)
	return info, tasks, err
}

// names returns the connectors that the caller may see.
func (s *server) names(r *request) (names []string) {
	s.w.View(func(c *herder.Configs) { names = append([]string{}, c.Names()...) })
	return slices.DeleteFunc(names, func(name string) bool { return !r.permissions.Has(s.anyOf(describing, name)...) })
}

func (s *server) list(r *request) error {
	expand := r.URL.Query()["expand"]
	if len(expand) == 0 {
		return r.respond(http.StatusOK, s.names(r))
	}
	out := map[string]map[string]any{}
	for _, name := range s.names(r) {
		info, _, err := s.get(name)
		if err != nil {
			continue // deleted since
		}
		entry := map[string]any{}
		if slices.Contains(expand, "status") {
			state, err := s.statusOf(r, name)
			if err != nil {
				continue
			}
			entry["status"] = state
		}
		if slices.Contains(expand, "info") {
			if !r.permissions.Has(s.anyOf(readingStore, name)...) { // lists still show the class
				info.Config = map[string]string{"name": name, "connector.class": info.Config["connector.class"]}
			}
			entry["info"] = info
		}
		out[name] = entry
	}
	return r.respond(http.StatusOK, out)
}

func (s *server) info(r *request) error {
	info, _, err := s.get(r.PathValue("c"))
	if err != nil {
		return err
	}
	return r.respond(http.StatusOK, info)
}

func (s *server) config(r *request) error {
	info, _, err := s.get(r.PathValue("c"))
	if err != nil {
		return err
	}
	return r.respond(http.StatusOK, info.Config)
}

func (s *server) tasks(r *request) error {
	_, tasks, err := s.get(r.PathValue("c"))
	if err != nil {
		return err
	}
	return r.respond(http.StatusOK, tasks)
}

// maxKeys bounds a configuration. Its validation takes hundreds of bytes for each key, and compares each with the known ones.
const maxKeys = 10_000

// checkKeys refuses JSON with more than maxKeys keys at any depth. It decodes nothing, since that takes hundreds of bytes for each.
func checkKeys(text []byte) error {
	n, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case c == ':' && !quoted:
			n++
		}
	}
	if n > maxKeys {
		return fmt.Errorf("it has %d keys; at most %d are allowed", n, maxKeys)
	}
	return nil
}

// props reads a flat configuration. Consoles send numbers and booleans without quotes, too.
func props(text []byte) (map[string]*string, error) {
	v, err := connect.ParseJSON(text)
	if err != nil || v.Type() != connect.TypeMap {
		return nil, badRequest("the configuration is no JSON object with a value for each key: %v", err)
	}
	if err := checkKeys(text); err != nil {
		return nil, badRequest("the configuration is too large: %v", err)
	}
	out := map[string]*string{}
	for _, e := range v.Entries() {
		if e.Value.IsNull() {
			out[e.Key.Str()] = nil
			continue
		}
		if t := e.Value.Type(); t == connect.TypeMap || t == connect.TypeArray {
			return nil, badRequest("the value of %q is no text", e.Key.Str())
		}
		value := e.Value.Text()
		out[e.Key.Str()] = &value
	}
	return out, nil
}

// full returns a configuration without null, which is for PATCH only.
func full(all map[string]*string) (map[string]string, error) {
	out := make(map[string]string, len(all))
	for key, value := range all {
		if value == nil {
			return nil, badRequest("Connector configuration is invalid and contains the following 1 error(s):\nNull value can not be supplied as the configuration value. (%s)", key)
		}
		out[key] = *value
	}
	return out, nil
}

// named puts the name into a configuration.
func named(name string, config map[string]string) error {
	if included, has := config["name"]; has && included != name {
		return badRequest("Connector name configuration (%s) doesn't match connector name in the URL (%s)", included, name)
	}
	config["name"] = name
	return nil
}

func (s *server) create(r *request) error {
	var in struct {
		Name         *string         `json:"name"`
		Config       json.RawMessage `json:"config"`
		InitialState string          `json:"initial_state"`
	}
	if err := r.decode(&in); err != nil {
		return err
	}
	all, err := props(in.Config)
	if err != nil {
		return err
	}
	config, err := full(all)
	if err != nil {
		return err
	}
	name := ""
	if in.Name != nil {
		name = strings.TrimSpace(*in.Name)
	}
	r.connector = name
	if err := named(name, config); err != nil {
		return err
	}
	target := herder.State("")
	if in.InitialState != "" {
		states := map[string]herder.State{"RUNNING": herder.Started, "PAUSED": herder.Paused, "STOPPED": herder.Stopped}
		if target = states[strings.ToUpper(in.InitialState)]; target == "" {
			return badRequest("the initial state %q is not RUNNING, PAUSED or STOPPED", in.InitialState)
		}
	}
	return s.write(r, herder.Request{Op: herder.Create, Connector: name, Props: config, Target: target})
}

func (s *server) put(r *request) error {
	all, err := props(r.body)
	if err != nil {
		return err
	}
	config, err := full(all)
	if err != nil {
		return err
	}
	if err := named(r.PathValue("c"), config); err != nil {
		return err
	}
	return s.write(r, herder.Request{Op: herder.Put, Connector: r.PathValue("c"), Props: config})
}

func (s *server) patch(r *request) error {
	changes, err := props(r.body)
	if err != nil {
		return err
	}
	info, _, err := s.get(r.PathValue("c"))
	if err != nil {
		return err
	}
	for key, value := range changes {
		if delete(info.Config, key); value != nil {
			info.Config[key] = *value
		}
	}
	return s.write(r, herder.Request{Op: herder.Patch, Connector: info.Name, Changes: changes, Props: info.Config})
}

// write checks a configuration and has it written.
func (s *server) write(r *request, change herder.Request) error {
	infos, err := s.validateFor(r, change.Props)
	if err != nil {
		return err
	}
	warn(r.w.Header(), infos.Warnings)
	if infos.ErrorCount > 0 {
		return &Error{http.StatusBadRequest, infos.Message()}
	}
	out, err := s.do(r, change)
	if out == nil || err != nil {
		return err
	}
	info, _, err := s.get(change.Connector)
	if err != nil { // deleted at once
		info = connectorInfo{Name: change.Connector, Tasks: []taskID{}}
	}
	info.Config = out.Props
	info.Type = s.typeOf(out.Props)
	if out.Status == http.StatusCreated {
		r.w.Header().Set("Location", "/connectors/"+url.PathEscape(change.Connector))
	}
	return r.respond(out.Status, info)
}

func (s *server) delete(r *request) error {
	out, err := s.do(r, herder.Request{Op: herder.Delete, Connector: r.PathValue("c")})
	if out != nil {
		r.w.WriteHeader(http.StatusNoContent)
	}
	return err
}

func (s *server) setTargetState(state herder.State, code int) func(*request) error {
	return func(r *request) error {
		out, err := s.do(r, herder.Request{Op: herder.Aimed, Connector: r.PathValue("c"), Target: state})
		if out != nil {
			r.w.WriteHeader(code)
		}
		return err
	}
}

func (s *server) stateOf(r *request, connector string, st store.Status) connectorState {
	return connectorState{st.State, st.Worker, s.traceFor(r, connector, st.Trace), st.Version}
}

func (s *server) statusOf(r *request, name string) (connectorStatus, error) {
	st, found := s.w.Statuses().Get(store.Unit{Connector: name, Task: -1})
	if !found {
		return connectorStatus{}, notFound("No status found for connector %s", name)
	}
	out := connectorStatus{Name: name, Connector: s.stateOf(r, name, st), Tasks: []taskState{}, Type: "unknown"}
	for _, n := range s.w.Statuses().Tasks(name) {
		if st, found := s.w.Statuses().Get(store.Unit{Connector: name, Task: n}); found {
			out.Tasks = append(out.Tasks, taskState{n, s.stateOf(r, name, st)})
		}
	}
	if info, _, err := s.get(name); err == nil {
		out.Type = info.Type
	}
	return out, nil
}

func (s *server) status(r *request) error {
	out, err := s.statusOf(r, r.PathValue("c"))
	if err != nil {
		return err
	}
	return r.respond(http.StatusOK, out)
}

// number reads the number of a task in the path.
func (r *request) number() (int, error) {
	n, err := strconv.Atoi(r.PathValue("n"))
	if err != nil || n < 0 {
		return 0, notFound("HTTP 404 Not Found")
	}
	return n, nil
}

func (s *server) taskStatus(r *request) error {
	n, err := r.number()
	if err != nil {
		return err
	}
	st, found := s.w.Statuses().Get(store.Unit{Connector: r.PathValue("c"), Task: n})
	if !found {
		return notFound("No status found for task %s-%d", r.PathValue("c"), n)
	}
	return r.respond(http.StatusOK, taskState{n, s.stateOf(r, r.connector, st)})
}

func (s *server) restart(r *request) error {
	name := r.PathValue("c")
	again := herder.Restart{Connector: name, IncludeTasks: r.flag("includeTasks"), OnlyFailed: r.flag("onlyFailed")}
	if !again.IncludeTasks && !again.OnlyFailed {
		out, err := s.do(r, herder.Request{Op: herder.RestartOne, Connector: name, Task: -1})
		if out != nil {
			r.w.WriteHeader(http.StatusNoContent)
		}
		return err
	}
	before, statusErr := s.statusOf(r, name)
	out, err := s.do(r, herder.Request{Op: herder.RestartMany, Connector: name, Restart: again})
	if out == nil || err != nil {
		return err
	}
	if statusErr != nil {
		return notFound("Status for connector %s not found", name)
	}
	mark := func(st *connectorState) {
		if st.State == store.Failed || !again.OnlyFailed {
			st.State = store.Restarting
		}
	}
	mark(&before.Connector)
	for i := range before.Tasks {
		if again.IncludeTasks {
			mark(&before.Tasks[i].connectorState)
		}
	}
	return r.respond(http.StatusAccepted, before)
}

func (s *server) restartTask(r *request) error {
	n, err := r.number()
	if err != nil {
		return err
	}
	out, err := s.do(r, herder.Request{Op: herder.RestartOne, Connector: r.PathValue("c"), Task: n})
	if out != nil {
		r.w.WriteHeader(http.StatusNoContent)
	}
	return err
}

// putTasks takes the tasks that another worker has planned.
func (s *server) putTasks(r *request) error {
	if err := s.w.Verify(r.Header, r.body); err != nil {
		return err
	}
	var tasks []map[string]string
	if err := r.decode(&tasks); err != nil {
		return err
	}
	out, err := s.do(r, herder.Request{Op: herder.Plan, Connector: r.PathValue("c"), Tasks: tasks})
	if out != nil {
		r.w.WriteHeader(http.StatusNoContent)
	}
	return err
}

func (s *server) fence(r *request) error {
	if err := s.w.Verify(r.Header, r.body); err != nil {
		return err
	}
	outcome, err := s.w.Fence(r.Context(), r.PathValue("c"))
	if err != nil {
		return err
	}
	out, err := s.settle(r, outcome)
	if out != nil {
		r.w.WriteHeader(http.StatusNoContent)
	}
	return err
}
