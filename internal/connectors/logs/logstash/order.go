package logstash

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/logs/pipeline"
)

// partitionsKey sets the partition count of the topic that a source creates. Events have no key, so only a single partition keeps their order.
const partitionsKey = "topic.creation.default.partitions"

// needsOrder returns an output whose result depends on the order of events, with the option that says so, or nil.
func needsOrder(t *pipeline.Tree) (*pipeline.Plugin, string) {
	for _, output := range t.Plugins("output") {
		for _, o := range output.Options {
			switch value := strings.ToLower(o.Value.Text); {
			case o.Name == "document_id", o.Name == "action" && value != "index" && value != "create",
				o.Name == "http_method" && overwrites(value):
				return output, o.Name
			}
		}
	}
	return nil, ""
}

// overwrites reports whether an HTTP method replaces, changes or deletes a resource.
func overwrites(method string) bool {
	return slices.Contains([]string{"put", "patch", "delete"}, strings.ToLower(method))
}

func orderNote(output *pipeline.Plugin, option, topic string) string {
	return fmt.Sprintf("%s: %s makes the order of events matter, so the topic %s gets one partition. "+
		"If it exists with more, %s.", output.Name, option, topic, withoutOrder)
}

// withoutOrder says what happens if the topic of an output that needs order has several partitions.
const withoutOrder = "the sink fails, unless behavior.on.unordered.ids lets old events overwrite new ones"

// keepOrder gives the topic of the sources one partition if the pipeline relies on the order of events.
// Without a source, as for stdin, the user creates the topic.
func (m *mover) keepOrder(sources []*connector) {
	ordered := m.settings["pipeline.workers"] == "1"
	for _, f := range m.files {
		switch output, option := needsOrder(f.Tree); {
		case output == nil:
		case len(sources) == 0:
			m.note(locationOf(output.Start), false, "%s: %s makes the order of events matter, so create the topic %s with one partition. "+
				"With more, %s.", output.Name, option, m.name, withoutOrder)
			return
		case !ordered:
			ordered = true
			m.note(locationOf(output.Start), false, "%s", orderNote(output, option, m.name))
		}
	}
	for _, s := range sources {
		if ordered {
			s.props[partitionsKey] = "1"
		}
	}
}

// KeepOrder gives the topic one partition if the sink's pipeline relies on the order of events. It then returns a sentence that says so.
func (p *Plan) KeepOrder() string {
	tree, err := pipeline.Parse("", p.Sink["transforms.parse.pipeline"])
	if err != nil { // the worker will reject this pipeline
		return ""
	}
	output, option := needsOrder(tree)
	if output == nil {
		return ""
	}
	for _, source := range p.Sources {
		source[partitionsKey] = "1"
	}
	return orderNote(output, option, p.Topic)
}
