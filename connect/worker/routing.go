package worker

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/routing"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/view"
)

func chainOf(props map[string]string) routing.Chain {
	c, _ := connect.ConfigDef{}.Parse(props) // it has no setting that could be invalid
	return routing.ChainOf(c)
}

// sourceRouting implements capture.Routing.
type sourceRouting struct {
	run   *run
	chain routing.Chain
}

// sourceContext returns the context of a source task.
func (r *run) sourceContext(spec *task.Spec, props map[string]string) context.Context {
	return capture.WithCluster(view.WithWorker(r.attemptCtx, r.forView(spec, props)), r.sourceCluster(props))
}

func (s sourceRouting) pathOf(topic string) routing.Path {
	return s.chain.Follow(routing.Path{Topic: topic, ByContent: topic == capture.AnyTopic})
}

// SharesTopic reports whether a connector with another topic.prefix, or one of the other topics after the transforms, writes to the same
// topic. It assumes that a transform which routes by the content of records keeps topics apart, so only the sink can notice if it does not.
func (s sourceRouting) SharesTopic(topic string, others []string) bool {
	own := s.pathOf(topic).Topic
	hasOtherPrefix := slices.ContainsFunc(s.run.otherSources(own), func(prefix string) bool { return prefix != s.run.props["topic.prefix"] })
	return hasOtherPrefix || slices.ContainsFunc(others, func(other string) bool { return s.pathOf(other).Topic == own })
}

// Sinks includes paused and stopped connectors, because they read the records later.
func (s sourceRouting) Sinks(topic string) (all []capture.Sink) {
	a, path := &api{s.run.w}, s.pathOf(topic)
	stored := a.storedProps()
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		if stored[name]["topics"]+stored[name]["topics.regex"] == "" {
			continue
		}
		if topic == capture.AnyTopic && stored[name]["field.exclude.list"] == "" && !chainOf(stored[name]).HidesFields() {
			continue // each listing asks this, so it spares the config providers
		}
		props, err := a.expand(stored[name])
		if err != nil { // another worker may have its secrets
			props = stored[name]
		}
		if path.ByContent || (verifyKafka{sinkProps: props}).Consumes(path.Topic) {
			all = append(all, a.sinkAt(path, name, props))
		}
	}
	return all
}

// sinkAt returns the columns that a sink connector omits from the table whose records reach it by path.
func (a *api) sinkAt(path routing.Path, name string, props map[string]string) capture.Sink {
	withheld := path.Columns(a.keySchemas(name).withheld(path.Topic))
	path.Hidden = nil // the source's own transforms follow renames
	path = chainOf(props).Follow(path)
	var excluded []string
	for _, entry := range routing.List(props["field.exclude.list"]) {
		if topic, field, qualified := strings.Cut(entry, ":"); !qualified {
			excluded = append(excluded, entry)
		} else if topic == path.Topic || path.ByContent {
			excluded = append(excluded, field)
		}
	}
	return capture.Sink{Connector: name, Hidden: slices.Concat(withheld, path.Hidden, path.Columns(excluded))}
}

// otherSources returns the topic.prefix of each other connector that has written to a topic (KIP-558).
func (r *run) otherSources(topic string) (prefixes []string) {
	const prefix, cluster = "topic.prefix", "producer.override.bootstrap.servers"
	others := map[string]string{}
	(&api{r.w}).View(func(c *herder.Configs) {
		for _, name := range c.Names() {
			if props := c.Get(name).Props; name != r.unit.Connector && props[prefix] != "" && props[cluster] == r.props[cluster] {
				others[name] = props[prefix]
			}
		}
	})
	for name, other := range others {
		if slices.Contains(r.w.statuses.Topics(name), topic) {
			prefixes = append(prefixes, other)
		}
	}
	return prefixes
}
