package apply

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/client/service"
	materialized "github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/system/redact"
)

// callWorker sends a request to the worker, and reads the answer into out unless that is nil.
func (r *run) callWorker(ctx context.Context, method, path string, in, out any) error {
	response, warnings, err := r.Worker.Call(ctx, method, path, in)
	if r.warnings = append(r.warnings, warnings...); err != nil || out == nil {
		return err
	}
	if err := json.Unmarshal(response, out); err != nil {
		return fmt.Errorf("the answer to %s %s is not that of a Connect worker: %w", method, path, err)
	}
	return nil
}

// send returns the action of a request whose answer does not matter.
func (r *run) send(method, path string, in any) action {
	return func(ctx context.Context) error { return r.callWorker(ctx, method, path, in, nil) }
}

// discreet hides the secrets of a connector in the error and the warnings of an action. A worker quotes the values that it refuses.
func (r *run) discreet(c *manifest.Connector, do action) action {
	return func(ctx context.Context) error {
		err, known := do(ctx), redact.Secrets(c.Config)
		for i, warning := range r.warnings {
			r.warnings[i] = redact.Text(warning, known...)
		}
		return redact.Error(err, known...)
	}
}

func refusedWith(err error, status int) bool {
	refusal, ok := errors.AsType[*service.Refusal](err)
	return ok && refusal.Status == status
}

func explainWorker(err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		u, _ := url.Parse(failed.URL)
		return fmt.Errorf("no Connect worker answers at %s: %w; --connect URL says where it is", u.Host, failed.Err)
	}
	return err
}

func connectorPath(c *manifest.Connector) string { return "/connectors/" + url.PathEscape(c.Name) }

func (r *run) connector(ctx context.Context, _ *view, c *manifest.Connector) (p plan, err error) {
	var have map[string]string
	err = r.callWorker(ctx, http.MethodGet, connectorPath(c)+"/config", nil, &have)
	if err == nil {
		err = checkIsView(c, have)
	}
	switch missing := refusedWith(err, http.StatusNotFound); {
	case missing && c.Absent:
		return p, nil
	case err != nil && !missing:
		return p, err
	case c.Absent:
		return plan{steps: []step{{do: r.send(http.MethodDelete, connectorPath(c), nil)}}}, nil
	}
	exists := err == nil
	if c, err = r.withRegistry(c, have); err != nil {
		return p, err
	}
	if c, err = withKeptValues(c, have); err != nil {
		return p, err
	}
	if !exists {
		return plan{creates: true, steps: []step{r.createConnector(c)}}, nil
	}
	status, err := r.status(ctx, c)
	if err != nil {
		return p, err
	}
	state := status.state()
	if c.State != manifest.Running && state != c.State && (state != failed || c.State == manifest.Stopped) {
		verb := map[string]string{manifest.Paused: "/pause", manifest.Stopped: "/stop"}[c.State]
		p.steps = append(p.steps, step{changes: []Change{{"state", state, c.State}}, do: r.send(http.MethodPut, connectorPath(c)+verb, nil)})
	}
	if changes := r.configChanges(ctx, c.Config, have); len(changes) > 0 {
		put := r.discreet(c, r.send(http.MethodPut, connectorPath(c)+"/config", c.Config))
		p.steps = append(p.steps, step{changes, put, r.validate(c)})
	}
	if c.State == manifest.Running && (state == manifest.Paused || state == manifest.Stopped) {
		p.steps = append(p.steps, step{changes: []Change{{"state", state, c.State}}, do: r.send(http.MethodPut, connectorPath(c)+"/resume", nil)})
	}
	if len(p.steps) == 0 { // a new configuration restarts it anyway
		r.restart(c, status.failed(), time.Now(), &p)
	}
	return p, nil
}

// startTimeout is how long a connector may take to get a state after a change.
const startTimeout = 5 * time.Second

// status reads the status of a connector. A worker shows the state that a connector has, never the one that it was asked for. So one that
// is to be paused or stopped gets some time to start.
func (r *run) status(ctx context.Context, c *manifest.Connector) (status connectorStatus, err error) {
	poll(ctx, time.Now().Add(startTimeout), func() bool {
		status = connectorStatus{}
		if err = r.callWorker(ctx, http.MethodGet, connectorPath(c)+"/status", nil, &status); refusedWith(err, http.StatusNotFound) {
			err = nil // a new connector has no status yet
		}
		return err != nil || c.State == manifest.Running || !slices.Contains([]string{"", "unassigned", "restarting"}, status.state())
	})
	return status, err
}

func (r *run) createConnector(c *manifest.Connector) step {
	request := map[string]any{"name": c.Name, "config": c.Config}
	s := step{changes: []Change{{What: "class", To: c.Config["connector.class"]}}, check: r.validate(c)}
	if c.State != manifest.Running { // workers before Kafka 3.7 do not know the field
		request["initial_state"] = strings.ToUpper(c.State)
		s.changes = append(s.changes, Change{What: "state", To: c.State})
	}
	s.do = r.discreet(c, r.send(http.MethodPost, "/connectors", request))
	return s
}

// signalsKey is the setting in which `capture copy` and `capture dismiss` store their requests.
const signalsKey = "signal.list"

// withKeptValues completes a connector with the values that it keeps: the requests of commands, and the secrets that an export has hidden.
func withKeptValues(c *manifest.Connector, have map[string]string) (*manifest.Connector, error) {
	whole := *c
	whole.Config = maps.Clone(c.Config)
	if err := connectors.RestoreSalts(whole.Config, have); err != nil {
		return nil, err
	}
	hidden := maps.Clone(whole.Config)
	for key, value := range have {
		if wanted, listed := whole.Config[key]; wanted == redact.Hidden || !listed && key == signalsKey {
			whole.Config[key] = value
			delete(hidden, key)
		}
	}
	if err := connectors.RefuseHidden(hidden); err != nil {
		return nil, fmt.Errorf("%w, and the connector has none to keep; write the value, or a variable such as ${file:PATH:KEY}", err)
	}
	return &whole, nil
}

// configChanges names the settings that differ, with their values unless one of them may be a secret.
func (r *run) configChanges(ctx context.Context, wanted, have map[string]string) (changes []Change) {
	if maps.Equal(wanted, have) {
		return nil
	}
	showsNew, showsOld := r.harmless(ctx, wanted["connector.class"], wanted), r.harmless(ctx, have["connector.class"], have)
	for _, key := range keysOf(wanted, have) {
		value, listed := wanted[key]
		name := connectors.WithoutSalt(key)
		switch old, set := have[key]; {
		case set && listed && old == value:
		case !set && showsNew[key]:
			changes = append(changes, Change{What: name, To: shown(value)})
		case !set:
			changes = append(changes, Change{What: name + " added"})
		case !listed && showsOld[key]:
			changes = append(changes, Change{What: name, From: shown(old)})
		case !listed:
			changes = append(changes, Change{What: name + " removed"})
		case showsOld[key] && showsNew[key]:
			changes = append(changes, Change{name, shown(old), shown(value)})
		default:
			changes = append(changes, Change{What: name + " changed"})
		}
	}
	return changes
}

// harmless returns the settings whose values are known to be no secrets. It asks the worker for their types, and knows of fewer without them.
func (r *run) harmless(ctx context.Context, class string, config map[string]string) map[string]bool {
	declared, known := r.declared.get(class)
	if !known && r.callWorker(ctx, http.MethodGet, "/connector-plugins/"+url.PathEscape(class)+"/config", nil, &declared) == nil {
		r.declared.set(class, declared)
	}
	harmless := make(map[string]bool)
	for key, value := range connectors.WithoutSecrets(config, declared) {
		harmless[key] = value == strings.TrimSpace(config[key])
	}
	if materialized.Is(map[string]string{"connector.class": class}) { // these are its definition, which an export has too
		harmless["query"], harmless["columns"] = true, true
	}
	return harmless
}

func (r *run) validate(c *manifest.Connector) action {
	return r.discreet(c, func(ctx context.Context) error {
		var response struct {
			Configs []struct{ Value struct{ Errors []string } }
		}
		path := "/connector-plugins/" + url.PathEscape(c.Config["connector.class"]) + "/config/validate"
		err := r.callWorker(ctx, http.MethodPut, path, c.Config, &response)
		for _, setting := range response.Configs {
			for _, message := range setting.Value.Errors {
				err = errors.Join(err, errors.New(message))
			}
		}
		return err
	})
}

const failed = connectors.Failed

type connectorStatus struct{ connectors.Status }

// state returns the state of the connector itself, which follows the state that a manifest asks for.
func (s connectorStatus) state() string { return s.Connector.Shown() }

// failed reports whether the connector or one of its tasks has failed.
func (s connectorStatus) failed() bool { return s.State() == failed }

// restarts are the automatic restarts of a connector by this process.
type restarts struct {
	count int
	last  time.Time
}

// due reports whether the pause after the last restart is over. The pauses are Strimzi's: 2, 6, 12, 20 … minutes, an hour at most.
func (s restarts) due(now time.Time) bool {
	return now.Sub(s.last) >= time.Duration(min(s.count*s.count+s.count, 60))*time.Minute
}

// restart adds the step of spec.autoRestart, or a note, for a connector that has failed.
func (r *run) restart(c *manifest.Connector, hasFailed bool, now time.Time, p *plan) {
	switch before, _ := r.restarts.get(c.Name); {
	case !hasFailed && before.due(now):
		r.restarts.delete(c.Name)
	case !hasFailed:
	case before.count < c.Restarts && before.due(now):
		p.steps = append(p.steps, step{changes: []Change{{What: "restarted after a failure"}}, do: func(ctx context.Context) error {
			r.restarts.set(c.Name, restarts{before.count + 1, now})
			return r.callWorker(ctx, http.MethodPost, connectorPath(c)+"/restart?includeTasks=true&onlyFailed=true", nil, nil)
		}})
	default:
		p.notes = append(p.notes, "the connector or a task has failed; `millrace connect explain` says why")
	}
}
