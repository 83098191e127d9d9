package manifest

import (
	"cmp"
	"math"
	"strconv"

	"github.com/millrace-io/millrace/internal/connectors/view"
)

// The states of a connector.
const (
	Running = "running"
	Paused  = "paused"
	Stopped = "stopped"
)

// Connector is a KafkaConnector, or a MaterializedView.
type Connector struct {
	Header
	// Config is the whole configuration as a worker takes it, with name, connector.class and tasks.max.
	Config map[string]string
	State  string
	// Restarts is how often a connector that has failed is restarted.
	Restarts int
	// View is what Config was made of, for a MaterializedView that is not absent.
	View *view.Spec
}

func (r *reader) connector(one resource) {
	const offsets = "apply reads and writes no ConfigMap; use `millrace connect offsets` or `millrace connect replay`"
	spec := one.spec.without("listOffsets", offsets).without("alterOffsets", offsets)
	if one.version == strimziV1 {
		spec = spec.without("pause", "v1 has state: paused in its place")
	}
	spec.only("class", "tasksMax", "version", "config", "state", "pause", "autoRestart")
	c := Connector{Header: one.Header, State: connectorState(spec)}
	if c.Absent = c.State == "absent"; c.Name == "." || c.Name == ".." {
		r.problem(c.Line, "a connector cannot have the name %q", c.Name)
	}
	if c.Config = connectorConfig(spec, c.Name); c.Config["connector.class"] == "" && !c.Absent {
		spec.get("class").required()
	}
	if restart := spec.get("autoRestart").mapping().only("enabled", "maxRestarts"); restart.given() {
		limit, limited := restart.get("maxRestarts").integer(0, math.MaxInt32)
		if !limited {
			limit = math.MaxInt32
		}
		if restart.get("enabled").flag(true) {
			c.Restarts = int(limit)
		}
	}
	if r.claim(c.Header, "connector "+c.Name) {
		r.set.Connectors = append(r.set.Connectors, c)
	}
}

func connectorState(spec mapping) string {
	state := spec.get("state").oneOf(Running, Paused, Stopped, "absent")
	if !spec.get("pause").flag(false) {
		return cmp.Or(state, Running)
	}
	if state == Running || state == Stopped {
		spec.get("pause").refuse("is true, but the state is %s", state)
	}
	return cmp.Or(state, Paused)
}

// connectorConfig joins spec.config with the fields of spec that are settings. It leaves variables to the worker.
func connectorConfig(spec mapping, name string) map[string]string {
	all, settings := make(map[string]string), spec.get("config").mapping()
	for _, key := range settings.keys {
		if text := settings.get(key).required().settingOrList(); text != nil {
			all[key] = *text
		}
	}
	tasks := ""
	if n, ok := spec.get("tasksMax").integer(1, math.MaxInt32); ok {
		tasks = strconv.FormatInt(n, 10)
	}
	for _, f := range []struct{ key, field, value string }{
		{"name", "metadata.name", name}, {"connector.class", "spec.class", spec.get("class").name()},
		{"tasks.max", "spec.tasksMax", tasks}, {"connector.plugin.version", "spec.version", spec.get("version").name()},
	} {
		if f.value == "" {
			continue
		}
		if text, set := all[f.key]; set && text != f.value {
			settings.get(f.key).refuse("differs from %s; remove it", f.field)
		}
		all[f.key] = f.value
	}
	return all
}
