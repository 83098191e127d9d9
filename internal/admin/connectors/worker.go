package connectors

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/client/service"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// requestTimeout bounds one request, and the wait for one state. A rebalance may take a minute.
const requestTimeout = 2 * time.Minute

// Worker is a Connect cluster, by the REST API of one of its workers.
type Worker struct {
	api     *service.Service
	Version string
	Commit  string
	Cluster string `json:"kafka_cluster_id"`
}

// Dial requests a worker's version and Kafka cluster id.
func Dial(ctx context.Context, api *service.Service) (*Worker, error) {
	w := &Worker{api: api}
	if _, err := w.call(ctx, "GET", "/", nil, w); err != nil {
		return nil, err
	}
	if w.Version == "" {
		return nil, fmt.Errorf("%s is not a Connect worker", w)
	}
	return w, nil
}

// String is the worker's URL, without credentials.
func (w *Worker) String() string { return w.api.URLs[0] }

func (w *Worker) java() bool { return w.Commit != "millrace" }

// since reports whether the worker has the API of Kafka 3.minor. Confluent Platform's major version is 4 above Kafka's.
func (w *Worker) since(minor int) bool {
	parts := append(strings.Split(w.Version, "."), "")
	x, _ := strconv.Atoi(parts[0])
	y, _ := strconv.Atoi(parts[1])
	if strings.HasSuffix(w.Version, "-ccs") || strings.HasSuffix(w.Version, "-ce") {
		x -= 4
	}
	return x > 3 || x == 3 && y >= minor
}

// call sends a request, again while the group rebalances, and decodes the response into out unless that is nil.
func (w *Worker) call(ctx context.Context, method, path string, body, out any) (warnings []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for backoff := retry.Between(50*time.Millisecond, time.Second); ; {
		var text []byte
		text, warnings, err = w.api.Call(ctx, method, path, body)
		if err == nil && out != nil {
			err = json.Unmarshal(text, out)
		}
		if err == nil {
			return warnings, nil
		}
		if !rebalancing(err) || backoff.Wait(ctx) != nil {
			return nil, fmt.Errorf("%s: %w", w, err)
		}
	}
}

func rebalancing(err error) bool {
	r, is := errors.AsType[*service.Refusal](err)
	return is && (r.Status == http.StatusConflict && strings.HasPrefix(r.Message, "Cannot complete request") ||
		r.Status == http.StatusInternalServerError && strings.Contains(r.Message, "a rebalance is expected"))
}

func missing(err error) bool {
	r, is := errors.AsType[*service.Refusal](err)
	return is && r.Status == http.StatusNotFound
}

// Get decodes the response to a GET request. It leaves into as it is if the worker does not have the resource.
func (w *Worker) Get(ctx context.Context, path string, into any) error {
	if _, err := w.call(ctx, "GET", path, nil, into); !missing(err) {
		return err
	}
	return nil
}

// Names returns the names of all connectors.
func (w *Worker) Names(ctx context.Context) (names []string, err error) {
	_, err = w.call(ctx, "GET", "/connectors", nil, &names)
	return names, err
}

// Config returns the configuration of a connector, with its secrets.
func (w *Worker) Config(ctx context.Context, name string) (map[string]string, error) {
	p := &deployment{on: w, name: name}
	err := p.call(ctx, "GET", "", nil, p)
	return p.Config, err
}

// Stop stops a connector, and waits until its tasks have ended.
func (w *Worker) Stop(ctx context.Context, name string) error {
	return (&deployment{on: w, name: name}).stop(ctx)
}

// deployment is a connector on one worker, as it was when it was read.
type deployment struct {
	on     *Worker
	name   string
	Config map[string]string // nil: the worker has no such connector
	Type   string            // source, sink, or unknown for a class that the worker lacks
	status Status
}

func (w *Worker) find(ctx context.Context, name string) (*deployment, error) {
	p := &deployment{on: w, name: name}
	if err := p.call(ctx, "GET", "", nil, p); err != nil && !missing(err) {
		return nil, err
	}
	return p, nil
}

func (p *deployment) call(ctx context.Context, method, path string, body, out any) error {
	_, err := p.on.call(ctx, method, "/connectors/"+url.PathEscape(p.name)+path, body, out)
	return err
}

func (p *deployment) class() string { return p.Config["connector.class"] }
func (p *deployment) state() string { return p.status.Connector.State }
func (p *deployment) stopped() bool { return p.state() == "STOPPED" }
func (p *deployment) marked() bool  { return p.Config[markKey] != "" }

// failed reports whether the instance or a task has failed.
func (p *deployment) failed() bool { return p.status.State() == Failed }

// read reads the status. A new connector has none yet.
func (p *deployment) read(ctx context.Context) error {
	p.status = Status{}
	if err := p.call(ctx, "GET", "/status", nil, &p.status); !missing(err) {
		return err
	}
	return nil
}

// await reads the status until done accepts it.
func (p *deployment) await(ctx context.Context, what string, done func() (bool, error)) error {
	deadline := time.Now().Add(requestTimeout)
	for backoff := retry.Between(20*time.Millisecond, 500*time.Millisecond); ; {
		if err := p.read(ctx); err != nil {
			return err
		}
		if is, err := done(); is || err != nil {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s has not %s on %s within %s; its state is %q, with %d tasks",
				p.name, what, p.on, requestTimeout, p.state(), len(p.status.Tasks))
		}
		if err := backoff.Wait(ctx); err != nil {
			return err
		}
	}
}

// awaitState waits for a state that says what the connector is meant to do. Between two workers it has none.
func (p *deployment) awaitState(ctx context.Context) error {
	if p.Config == nil {
		return nil
	}
	return p.await(ctx, "got a worker", func() (bool, error) {
		return p.state() != "" && p.state() != "UNASSIGNED" && p.state() != "RESTARTING", nil
	})
}

// stop stops the connector, and waits until it has no task. It asks even if the status says STOPPED, since a status lags.
func (p *deployment) stop(ctx context.Context) error {
	if err := p.call(ctx, "PUT", "/stop", nil, nil); err != nil {
		return err
	}
	restarted := false
	return p.await(ctx, "stopped", func() (bool, error) {
		if p.state() == "FAILED" && !restarted { // Kafka's worker leaves a failed instance failed until it is restarted
			restarted = true
			return false, p.call(ctx, "POST", "/restart", nil, nil)
		}
		return p.stopped() && len(p.status.Tasks) == 0, nil
	})
}

// resume resumes the connector, and waits until it has a task or has failed.
func (p *deployment) resume(ctx context.Context) error {
	if err := p.call(ctx, "PUT", "/resume", nil, nil); err != nil {
		return err
	}
	began := time.Now()
	return p.await(ctx, "started", func() (bool, error) {
		return p.failed() || p.state() == "RUNNING" && (len(p.status.Tasks) > 0 || time.Since(began) > planning), nil
	})
}

// configure writes a configuration. A new connector is stopped, and another keeps its state.
func (p *deployment) configure(ctx context.Context, config map[string]string) (err error) {
	if p.Config == nil {
		_, err = p.on.call(ctx, "POST", "/connectors", map[string]any{"name": p.name, "config": config, "initial_state": "STOPPED"}, nil)
	} else {
		err = p.call(ctx, "PUT", "/config", config, nil)
	}
	if err == nil {
		p.Config = config
	}
	return err
}

func (p *deployment) offsets(ctx context.Context) (offsets, error) {
	var response struct{ Offsets offsets }
	err := p.call(ctx, "GET", "/offsets", nil, &response)
	return response.Offsets.held(), err
}
