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
	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/sql/syntax"
	"github.com/millrace-io/millrace/internal/system/work"
)

// Source is the connector.
var Source = connect.Source{
	Class: Class, Version: "1.0", Config: settings, Validate: validate, Probe: probe, Open: open,
	Doc: "Keeps the result of a SQL query in a compacted topic that has the connector's name.",
}

// StoredSource is the connector of a stored view.
var StoredSource = connect.Source{
	Class: StoredClass, Version: "1.0", Config: storedSettings, Validate: validate, Probe: probe, Plan: planTasks, Open: open,
	ExactlyOnce: func(connect.Config) bool { return true }, NoBoundaries: true,
	Doc: "Writes the result of a SQL query to a topic that has the connector's name, exactly once, and keeps the query's state in NAME-state.",
}

// Worker is what a view needs of its worker.
type Worker struct {
	// Client opens a client with the credentials of the connector's consumer.
	Client func() (*kgo.Client, error)
	// Connectors returns the stored configurations by name. It is set for the validation of a new or changed one.
	Connectors func() map[string]map[string]string
	// Cascading returns one of the topics whose table foreign keys change without change events, or "". It may be nil.
	Cascading func(ctx context.Context, topics []string) string
	// Offset returns a source offset of the connector that is validated.
	Offset func(partition connect.Fields) connect.Fields

	// The other fields are set for a task.

	// Producer opens a client with the credentials and the settings of the connector's producer.
	Producer func(more ...kgo.Opt) (*kgo.Client, error)
	// Encode applies the connector's converters.
	Encode func(ctx context.Context, r *connect.Record, into *kgo.Record) error
	// Wrote counts records that the task has produced itself.
	Wrote func(ctx context.Context, topic string, records, bytes int64) error
	// Owned returns nil if no other worker can have got the task, and waits while that is unknown.
	Owned func(ctx context.Context) error
	// Skips reports whether a user has asked to skip a record.
	Skips func(connectors.Position) bool
	// State is view.state.bytes, which the views of the worker share.
	State *work.Pool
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
	v, err := Parse(c.Map())
	if err == nil {
		err = v.checkPlan()
	}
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
	old := views[v.Name]
	if old != nil && !old.Append && old.keyMark() != v.keyMark() {
		return []connect.KeyError{{Key: keyKey.Info().Name, Err: errors.New("the key, its types and the format of a view cannot change, " +
			"because new records would not replace the old ones; create a view with another name")}}
	}
	for name, other := range views {
		if name != v.Name && v.Rejects != "" && other.Rejects == v.Rejects {
			return []connect.KeyError{{Key: keyRejects.Info().Name,
				Err: fmt.Errorf("the view %s writes its rejects to %s; name another topic", name, v.Rejects)}}
		}
	}
	if err := v.probeTotals(ctx, c, old); err != nil {
		return []connect.KeyError{{Key: keyQuery.Info().Name, Err: err}}
	}
	isNew := old == nil || old.Query != v.Query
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
