package console

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/system/redact"
)

func (c *Console) connectRoutes() []route {
	return []route{
		jsonRoute("GET /api/connect/{cluster}/plugins", some(viewConnector), c.withWorker(listPlugins)),
		// To validate, the worker looks up values, opens files and connects to other machines.
		jsonRoute("POST /api/connect/{cluster}/validate", some(manageConnector), c.withWorker(validateConnector)),
		jsonRoute("GET /api/connect/{cluster}/connectors", anyRight, c.withWorker(listConnectors)),
		jsonRoute("GET /api/connect/{cluster}/connectors/{connector}", viewConnector, c.withWorker(showConnector)),
		jsonRoute("GET /api/connect/{cluster}/connectors/{connector}/explain", viewConnector, c.withWorker(explainConnector)),
		jsonRoute("GET /api/connect/{cluster}/connectors/{connector}/view", viewConnector, c.withWorker(c.showView)),
		jsonRoute("POST /api/connect/{cluster}/connectors/{connector}/view/export", viewConnector, c.withWorker(c.exportView)),
		jsonRoute("GET /api/topics/{topic}/views", viewTopic, c.listTopicViews),
		jsonRoute("DELETE /api/connect/{cluster}/connectors/{connector}", manageConnector, c.withWorker(deleteConnector)).on(c.connectorBasis),
		jsonRoute("GET /api/connect/{cluster}/connectors/{connector}/config", viewConnector, c.withWorker(connectorConfig)),
		jsonRoute("PUT /api/connect/{cluster}/connectors/{connector}/config", manageConnector, c.withWorker(configureConnector)).
			on(c.connectorBasis),
		jsonRoute("POST /api/connect/{cluster}/connectors/{connector}/pause", operateConnector, c.withWorker(steerConnector("PUT", "pause"))),
		jsonRoute("POST /api/connect/{cluster}/connectors/{connector}/resume", operateConnector, c.withWorker(steerConnector("PUT", "resume"))),
		jsonRoute("POST /api/connect/{cluster}/connectors/{connector}/stop", operateConnector, c.withWorker(steerConnector("PUT", "stop"))),
		jsonRoute("POST /api/connect/{cluster}/connectors/{connector}/restart", operateConnector, c.withWorker(restartConnector)),
		jsonRoute("POST /api/connect/{cluster}/connectors/{connector}/tasks/{task}/restart", operateConnector, c.withWorker(restartTask)),
		jsonRoute("GET /api/connect/{cluster}/connectors/{connector}/offsets", viewConnector, c.withWorker(connectorOffsets)),
		jsonRoute("DELETE /api/connect/{cluster}/connectors/{connector}/offsets", manageConnector, c.withWorker(resetConnector)).
			on(c.offsetsBasis),
		jsonRoute("PATCH /api/connect/{cluster}/connectors/{connector}/offsets", manageConnector, c.withWorker(c.moveConnector)).
			on(c.offsetsBasis),
		jsonRoute("POST /api/connect/{cluster}/connectors/{connector}/replay", manageConnector, c.withWorker(replayConnector)).on(c.queueBasis),
		jsonRoute("GET /api/connect/{cluster}/connectors/{connector}/replay", viewConnector, c.withWorker(c.showQueue)),
		jsonRoute("GET /api/connect/{cluster}/connectors/{connector}/skip", viewConnector, c.withWorker(badRecords)),
		jsonRoute("POST /api/connect/{cluster}/connectors/{connector}/skip", manageConnector, c.withWorker(skipRecord)),
		jsonRoute("POST /api/connect/{cluster}/connectors/{connector}/dismiss", manageConnector, c.withWorker(dismissFindings)).
			on(c.dismissalBasis),
	}
}

// maxCause is the length of a connector's cause in characters.
const maxCause = 1000

// connectorView is a connector with its tasks.
type connectorView struct {
	Name   string            `json:"name"`
	Type   string            `json:"type"` // source or sink
	Class  string            `json:"class"`
	State  string            `json:"state"`
	Worst  string            `json:"worst"` // the worst state of the connector and its tasks
	Cause  string            `json:"cause"` // of the first task in the worst state, in one line: a failure, retries or skipped records
	Group  *string           `json:"group"` // of a sink
	Worker string            `json:"worker"`
	Trace  *string           `json:"trace"`
	Tasks  []taskLine        `json:"tasks"`
	Topics []string          `json:"topics,omitempty"`
	Config map[string]string `json:"config,omitempty"` // without what may be a secret
}

type taskLine struct {
	ID     int     `json:"id"`
	State  string  `json:"state"`
	Worker string  `json:"worker"`
	Trace  *string `json:"trace"`
}

type connectorInfo struct {
	Config map[string]string `json:"config"`
	Type   string            `json:"type"`
}

// connector returns a connector without its configuration. Errors may have passwords in addresses, which it hides, and may quote records.
func (r *call) connector(name string, s connectors.Status, i connectorInfo) connectorView {
	trace := func(text string) *string {
		if text == "" {
			return nil
		}
		if !r.seesErrors(name, i.Config) {
			return new(withheldSentence)
		}
		return new(redact.Text(text, redact.Secrets(i.Config)...))
	}
	v := connectorView{Name: name, Type: cmp.Or(s.Type, i.Type), Class: i.Config["connector.class"], State: s.Connector.Shown(), Worst: s.State(),
		Worker: s.Connector.Worker, Trace: trace(s.Connector.Trace), Tasks: []taskLine{}}
	for _, t := range s.Tasks {
		v.Tasks = append(v.Tasks, taskLine{t.ID, t.Shown(), t.Worker, trace(t.Trace)})
	}
	if failure := trace(s.Worst().Trace); failure != nil {
		v.Cause = shortened(connectors.Cause(*failure), maxCause)
	}
	if group := cmp.Or(i.Config["consumer.override.group.id"], "connect-"+name); v.Type == "sink" && r.may(viewGroup, group) {
		v.Group = &group
	}
	return v
}

// withWorker is for operations of a Connect cluster.
func (c *Console) withWorker(do func(*call, *service) (any, error)) operation {
	return func(r *call) (any, error) {
		w, err := c.worker(r)
		if err != nil {
			return nil, err
		}
		if httpserver.IsAnonymousRemote(r.Request) || httpserver.IsRelayedAnonymous(r.Request) {
			r.ctx = context.WithValue(r.ctx, anonymousKey{}, true)
		}
		return do(r, w)
	}
}

// worker returns the Connect cluster that the path names.
func (c *Console) worker(r *call) (*service, error) {
	if w := c.workers[r.PathValue("cluster")]; w != nil {
		return w, nil
	}
	return nil, errNotFound.with("There is no Connect cluster %q.", r.PathValue("cluster"))
}

func listConnectors(r *call, w *service) (any, error) {
	all, err := fetchConnectors(r.ctx, w)
	return map[string]any{"connectors": r.connectors(all)}, err
}

// expandedConnectors is a worker's list of connectors, by name.
type expandedConnectors map[string]struct {
	Status connectors.Status `json:"status"`
	Info   connectorInfo     `json:"info"`
}

func fetchConnectors(ctx context.Context, w *service) (all expandedConnectors, err error) {
	err = w.call(ctx, "GET", "/connectors?expand=status&expand=info", nil, &all)
	return all, err
}

// connectors returns those that the user may see.
func (r *call) connectors(all expandedConnectors) []connectorView {
	list := []connectorView{}
	for name, one := range all {
		if r.may(viewConnector, name) {
			list = append(list, r.connector(name, one.Status, one.Info))
		}
	}
	slices.SortFunc(list, func(a, b connectorView) int { return strings.Compare(a.Name, b.Name) })
	return list
}

func showConnector(r *call, w *service) (any, error) {
	name := r.PathValue("connector")
	var (
		info      connectorInfo
		status    connectors.Status
		topics    map[string]struct{ Topics []string }
		statusErr error
		wg        sync.WaitGroup
	)
	wg.Go(func() { statusErr = w.call(r.ctx, "GET", pathOf("connectors", name, "status"), nil, &status) })
	wg.Go(func() { w.call(r.ctx, "GET", pathOf("connectors", name, "topics"), nil, &topics) }) // a worker may have it switched off
	var err error
	readable := permitOf(r.Request).readsStore(w) // the worker would log a denial at each refresh of the page
	if readable {
		err = w.call(r.ctx, "GET", pathOf("connectors", name), nil, &info)
	}
	wg.Wait()
	if !readable && statusErr != nil {
		return nil, statusErr
	}
	if !readable || forbidden(err) && statusErr == nil { // a team may operate a connector whose configuration it may not read
		v := r.connector(name, status, info)
		v.Topics = slices.Sorted(slices.Values(topics[name].Topics))
		return v, nil
	}
	if err != nil {
		return nil, err
	}
	if statusErr != nil && !missing(statusErr) { // a new one has none yet
		return nil, statusErr
	}
	v := r.connector(name, status, info)
	v.Config, v.Topics = shownConfig(r, w, info.Config), append([]string{}, topics[name].Topics...)
	slices.Sort(v.Topics)
	return v, nil
}

func listPlugins(r *call, w *service) (any, error) {
	plugins := []any{}
	err := w.call(r.ctx, "GET", "/connector-plugins", nil, &plugins)
	return map[string]any{"plugins": plugins}, err
}

// steerConnector returns the operation that changes the state of a connector.
func steerConnector(method, verb string) func(*call, *service) (any, error) {
	return func(r *call, w *service) (any, error) {
		return emptyResponse{}, w.call(r.ctx, method, pathOf("connectors", r.PathValue("connector"), verb), nil, nil)
	}
}

// restartConnector restarts a connector with its tasks: all of them, or with failed=true those that have failed.
func restartConnector(r *call, w *service) (any, error) {
	query := url.Values{"includeTasks": {"true"}, "onlyFailed": {"false"}}
	if r.URL.Query().Get("failed") == "true" {
		query.Set("onlyFailed", "true")
	}
	return emptyResponse{}, w.call(r.ctx, "POST", pathOf("connectors", r.PathValue("connector"), "restart")+"?"+query.Encode(), nil, nil)
}

func restartTask(r *call, w *service) (any, error) {
	return emptyResponse{}, w.call(r.ctx, "POST", pathOf("connectors", r.PathValue("connector"), "tasks", r.PathValue("task"), "restart"), nil, nil)
}

func deleteConnector(r *call, w *service) (any, error) {
	return emptyResponse{}, w.call(r.ctx, "DELETE", pathOf("connectors", r.PathValue("connector")), nil, nil)
}
