package view

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// Source is the connector.
var Source = connect.Source{
	Class: Class, Version: "1.0", Config: settings, Validate: validate, Probe: probe, Open: open,
	Doc: "Keeps the result of a SQL query in a compacted topic that has the connector's name.",
}

// Worker is what a view needs of its worker.
type Worker struct {
	// Client opens a client with the credentials of the connector's consumer.
	Client func() (*kgo.Client, error)
	// Connectors returns the stored configurations by name. It is set for the validation of a new or changed one.
	Connectors func() map[string]map[string]string
	// Cascading returns one of the topics whose table foreign keys change without change events, or "". It may be nil.
	Cascading func(ctx context.Context, topics []string) string
}

type workerKey struct{}

// WithWorker returns the context in which a worker calls the connector.
func WithWorker(ctx context.Context, w Worker) context.Context {
	return context.WithValue(ctx, workerKey{}, w)
}

func workerOf(ctx context.Context) Worker {
	w, _ := ctx.Value(workerKey{}).(Worker)
	return w
}

func validate(_ context.Context, c connect.Config) []connect.KeyError {
	_, err := Parse(c.Map())
	if err == nil {
		return nil
	}
	ofKey, is := errors.AsType[connect.KeyError](err)
	if !is {
		ofKey = connect.KeyError{Key: keyQuery.Info().Name, Err: err}
	}
	return []connect.KeyError{ofKey}
}

// probe validates a view against the worker's stored views: its key must not change, and views must not form a cycle.
// It checks a new query against its topics.
func probe(ctx context.Context, c connect.Config) []connect.KeyError {
	v, err := Parse(c.Map())
	connectors := workerOf(ctx).Connectors
	if err != nil || connectors == nil {
		return nil
	}
	views := make(map[string]*View)
	for name, props := range connectors() {
		if !Is(props) {
			continue
		}
		if other, err := Parse(props); err == nil {
			views[name] = other
		}
	}
	if old := views[v.Name]; old != nil && old.keyMark() != v.keyMark() {
		return []connect.KeyError{{Key: keyKey.Info().Name, Err: errors.New("the key, its types and the format of a view cannot change, " +
			"because new records would not replace the old ones; create a view with another name")}}
	}
	isNew := views[v.Name] == nil || views[v.Name].Query != v.Query
	views[v.Name] = v
	if path := pathTo(v.Name, v, views, make(map[string]bool)); path != nil {
		return []connect.KeyError{{Key: keyQuery.Info().Name,
			Err: fmt.Errorf("views cannot form a cycle: %s reads %s", v.Name, strings.Join(path, ", which reads "))}}
	}
	if !isNew {
		return nil
	}
	if err := cmp.Or(v.probeQuery(ctx, c), v.probeCascades(ctx)); err != nil {
		return []connect.KeyError{{Key: keyQuery.Info().Name, Err: fmt.Errorf("the query: %w", err)}}
	}
	return nil
}

// probeTime bounds the check of a query, for which a request waits.
const probeTime = 10 * time.Second

// probeQuery returns a mistake in the query. What keeps it from reading the topics is none: they may be created later, and the view then
// says what it lacks.
func (v *View) probeQuery(ctx context.Context, c connect.Config) error {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	cfg, newClient := query.Config{Budget: scan.Budget{Time: probeTime / 2, Memory: 64 << 20}}, workerOf(ctx).Client
	if _, err := dialRegistry(c, &cfg); newClient == nil || err != nil {
		return nil
	}
	var err error
	if cfg.Client, err = newClient(); err != nil {
		return nil
	}
	defer cfg.Client.Close()
	err = query.Probe(ctx, cfg, v.Query)
	_, isMistake := errors.AsType[*syntax.Error](err)
	if _, isUnknown := errors.AsType[query.UnknownField](err); isMistake || isUnknown {
		return err
	}
	return nil
}

// pathTo returns the topics through which a view reads a topic, or nil.
func pathTo(topic string, from *View, views map[string]*View, visited map[string]bool) []string {
	if slices.Contains(from.Topics, topic) {
		return []string{topic}
	}
	for _, name := range from.Topics {
		if views[name] == nil || visited[name] {
			continue
		}
		visited[name] = true
		if path := pathTo(topic, views[name], views, visited); path != nil {
			return append([]string{name}, path...)
		}
	}
	return nil
}
