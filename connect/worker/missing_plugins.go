package worker

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/connect/group"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connect/rest"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/connectors/cdc/mysql"
	"github.com/millrace-io/millrace/internal/connectors/cdc/postgres"
	"github.com/millrace-io/millrace/internal/connectors/iceberg"
)

// pluginCheck caches the result of plugin.Set.Missing for one configuration, because each heartbeat needs it and parsing may be slow.
type pluginCheck struct {
	props   map[string]string // the connector's configuration, with unresolved references
	values  map[string]string // the same with resolved references, as a task gets it
	read    time.Time         // when the config providers were last read
	missing string
	runs    bool
}

// missingPlugins returns the stored connectors that need a class which this worker does not have.
func (w *Worker) missingPlugins() (all []group.MissingPlugin) {
	w.mu.Lock()
	names := w.herder.Configs.Names()
	configs := make([]map[string]string, len(names))
	for i, name := range names {
		configs[i] = w.herder.Configs.Get(name).Props // an update replaces the map
	}
	w.mu.Unlock()
	pluginChecks := make(map[string]pluginCheck, len(names))
	for i, name := range names {
		v := w.pluginChecks[name]
		if !maps.Equal(v.props, configs[i]) {
			v = w.refreshPluginCheck(pluginCheck{props: configs[i]})
		} else if time.Since(v.read) > reloadEvery && !maps.Equal(v.props, v.values) {
			v = w.refreshPluginCheck(v)
		}
		if pluginChecks[name] = v; v.missing != "" {
			all = append(all, group.MissingPlugin{Connector: name, Class: v.missing, Elsewhere: w.elsewhere(name), Setting: v.runs})
		}
	}
	w.pluginChecks = pluginChecks
	return all
}

// refreshPluginCheck updates a pluginCheck with the current values of the config providers. While they cannot be read, the old values apply, as they
// do in a task.
func (w *Worker) refreshPluginCheck(v pluginCheck) pluginCheck {
	class := v.props["connector.class"]
	values, err := w.expand(v.props)
	v.read = time.Now()
	switch {
	case err != nil && v.values == nil: // a task tries again until it can read them
		_, unknown := w.plugins.Connector(class)
		v.missing, v.runs = class+" with the values of its config providers", unknown == nil
	case err == nil && !maps.Equal(values, v.values):
		v.values = values
		if recoverPanic(func() error { v.missing, v.runs = w.missing(values); return nil }) != nil {
			v.missing, v.runs = class+" with checks that do not panic", false
		} else if v.missing != "" {
			var hidden secrets
			hidden.learn(w.providers, v.props, values)
			v.missing = hidden.hide(v.missing)
		} else if names := w.missingProviders(v.props); len(names) > 0 {
			v.missing, v.runs = class+" with the config provider "+names[0], true
		}
	}
	return v
}

// missing is plugin.Set.Missing, with the refusal that depends on the worker. Kafka's worker prefers a source's own topic of offsets, which
// this one does not write, and would repeat all that the source has sent here.
func (w *Worker) missing(props map[string]string) (class string, runs bool) {
	if class, runs = w.plugins.Missing(props); class != "" {
		return class, runs
	}
	key := plugin.OffsetsTopic.Info().Name
	c, _ := w.plugins.Connector(props["connector.class"])
	if topic := strings.TrimSpace(props[key]); c.Source != nil && topic != "" && topic != keyOffsetTopic.Get(w.settings) {
		return props["connector.class"] + " for this " + key, true
	}
	// Debezium's default is decoderbufs. A slot that it has created with that cannot be read here.
	if c.Source != nil && c.Class() == postgres.Source.Class && !strings.EqualFold(strings.TrimSpace(props["plugin.name"]), "pgoutput") {
		return props["connector.class"] + " for a slot of decoderbufs (plugin.name is not pgoutput)", true
	}
	if c.Source != nil && (c.Class() == mysql.Source.Class || c.Class() == mysql.MariaDBSource.Class) {
		if config, _ := c.Config().Parse(props); mysql.MayBeDebeziums(config) { // Missing has parsed it
			return props["connector.class"] + " with a history of schemas (debezium.takeover is not true)", true
		}
	}
	if c.Class() == iceberg.Class {
		if config, _ := c.Config().Parse(props); iceberg.MayBeApaches(config) {
			return props["connector.class"] + " with a control topic (iceberg.takeover is not true)", true
		}
	}
	return "", false
}

// isMillrace asks another worker what it is. The group's protocol does not tell an earlier release from Apache Kafka.
func (w *Worker) isMillrace(ctx context.Context, url string) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, "GET", url, nil)
	if err != nil {
		return false
	}
	response, err := w.peers.Do(r)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	var root struct{ Commit string }
	return response.Header.Get("WWW-Authenticate") == fmt.Sprintf("Basic realm=%q", realm) ||
		json.NewDecoder(io.LimitReader(response.Body, 4096)).Decode(&root) == nil && root.Commit == rest.Commit
}

// elsewhere decides by the tasks of a connector, and by its instance if it has none: the instance runs without the transforms.
func (w *Worker) elsewhere(connector string) group.Elsewhere {
	units := w.statuses.Tasks(connector)
	if len(units) == 0 {
		units = []int{-1}
	}
	greatest := group.Nowhere
	for _, n := range units {
		switch st, found := w.statuses.Get(store.Unit{Connector: connector, Task: n}); {
		case found && (st.State == store.Failed || st.Worker == w.id()):
		case found && st.State == store.Unassigned:
			greatest = max(greatest, group.Moving)
		default:
			return group.Runs
		}
	}
	return greatest
}
