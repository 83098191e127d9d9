package pipeline

import (
	"cmp"
	"slices"
	"strings"
)

// indexOptions are the options of the outputs elasticsearch and opensearch that depend on the event. Their other options are settings of the sink.
var indexOptions = []option{
	{"index", aText, "", "The index; a template. By default the data stream, or `logstash-%{+yyyy.MM.dd}` (`ecs-logstash-…` in `v8`)."},
	{"document_id", aText, "", "A template. By default the sink makes the id of topic, partition and offset."},
	{"action", aText, `"index"`, "A template that gives index, create, update or delete."},
	{"pipeline", aText, "", "The ingest pipeline; a template. By default `[@metadata][target_ingest_pipeline]`."},
	{"routing", aText, "", "A template."},
	{"data_stream", "true, false, auto", "auto", "auto is true for elasticsearch in `v8`, unless an option asks for an index."},
	{"data_stream_type", "logs, metrics, synthetics, traces", "logs", "The first part of the data stream's name."},
	{"data_stream_dataset", aText, "generic", "The second part."},
	{"data_stream_namespace", aText, "default", "The third part."},
	{"data_stream_auto_routing", aBoolean, "true", "Whether the members of the field `data_stream` replace these parts."},
	{"data_stream_sync_fields", aBoolean, "true", "Whether the field `data_stream` gets the parts."},
	{"ilm_enabled", "true, false, auto", "auto", "With true and no index, documents go to the alias `logstash` (`ecs-logstash` in `v8`)."},
	{"ilm_rollover_alias", aText, "", "Replaces the index, unless ilm_enabled is false. The alias must exist."},
	{"ecs_compatibility", "disabled, v1, v8", "", "Replaces the setting `ecs` for this output."},
	{"script", notBuilt, "", "Use the script processor of an ingest pipeline."},
	{"upsert", notBuilt, "", "Index the whole document with document_id."},
	{"parent", notBuilt, "", "Set the join field with mutate, and the parent as routing."},
	{"join_field", notBuilt, "", "Set the join field with mutate, and the parent as routing."},
	{"version", notBuilt, "", "Remove it. The last record of a partition with an id wins."},
	{"version_type", notBuilt, "", "Remove it. The last record of a partition with an id wins."},
}

var topicOptions = []option{
	{"topic_id", aText, required, "The topic; a template."},
	{"message_key", aText, "", "The key of the record; a template."},
}

// output returns the statement that says where an event goes. For other outputs than these three, it only lets the event pass.
func (c *compiler) output(plugin *Plugin) statement {
	route := func(*Result) {}
	switch plugin.Name {
	case "elasticsearch", "opensearch", "amazon_es":
		if a := c.arguments(plugin, indexOptions); a.check() {
			route = newIndexRoute(a)
		}
	case "kafka":
		if a := c.arguments(plugin, topicOptions); a.check() {
			topic, key := a.template("topic_id"), a.template("message_key")
			route = func(r *Result) { r.Index, r.Key = topic.expand(&r.event), key.expand(&r.event) }
		}
	}
	return func(r *Result) {
		r.Routed = true
		if route(r); strings.Contains(r.Index, "%{") {
			r.event.raise("%s at %s: the event lacks a field of the name %.200q", plugin.Name, plugin.Start.line(), r.Index)
		}
	}
}

func newIndexRoute(a *arguments) statement {
	id, action, ingest, routing := a.template("document_id"), a.template("action"), a.template("pipeline"), a.template("routing")
	var index func(e *event) string
	if usesDataStream(a) {
		index, action = newDataStream(a), &template{text: "create"}
	} else {
		index = a.templateAt(a.at("index"), indexName(a)).expand
	}
	if action.isConstant() && !isAction(action.text) {
		a.reject(a.at("action"), "action takes one of index, create, update, delete.")
	}
	named, chosenIngest := a.has("pipeline"), fieldOf("[@metadata][target_ingest_pipeline]")
	return func(r *Result) {
		e := &r.event
		r.ID, r.Action, r.Pipeline, r.Routing = id.expand(e), action.expand(e), ingest.expand(e), routing.expand(e)
		if r.Index = index(e); !named {
			r.Pipeline = e.rubyText(e.get(chosenIngest))
		}
		if id.lacksField(e) { // all such events would overwrite one document
			e.raise("%s at %s: the event lacks a field of the document_id %.200q", a.plugin.Name, a.plugin.Start.line(), id.text)
		}
		if !isAction(r.Action) {
			e.raise("%s at %s: the action %.100q is not one of index, create, update, delete", a.plugin.Name, a.plugin.Start.line(), r.Action)
		}
	}
}

func isAction(name string) bool {
	return name == "index" || name == "create" || name == "update" || name == "delete"
}

func indexName(a *arguments) string {
	base, managed := a.byECS("logstash", "ecs-logstash"), a.text("ilm_enabled")
	switch {
	case managed != "false" && a.has("ilm_rollover_alias"):
		return a.text("ilm_rollover_alias")
	case managed == "true" && !a.has("index"):
		return base
	}
	return cmp.Or(a.text("index"), base+"-%{+yyyy.MM.dd}")
}

func usesDataStream(a *arguments) bool {
	options := a.plugin.Options
	forIndex := slices.IndexFunc(options, func(o Option) bool {
		return slices.Contains([]string{"index", "document_id", "document_type", "doc_as_upsert"}, o.Name) ||
			strings.HasPrefix(o.Name, "ilm_") || strings.HasPrefix(o.Name, "template") ||
			o.Name == "action" && o.Value.Text != "create" || o.Name == "manage_template" && o.Value.Text != "false"
	})
	forStream := slices.IndexFunc(options, func(o Option) bool { return strings.HasPrefix(o.Name, "data_stream_") })
	choice := a.text("data_stream")
	uses := choice == "true" || choice == "auto" && forIndex < 0 && !a.legacy() && a.plugin.Name == "elasticsearch"
	if uses && forIndex >= 0 {
		a.reject(options[forIndex].Start, "%s does not apply to a data stream. Remove it, or data_stream.", options[forIndex].Name)
	} else if !uses && forStream >= 0 {
		a.reject(options[forStream].Start, "%s applies only with data_stream => true.", options[forStream].Name)
	}
	return uses
}

func newDataStream(a *arguments) func(e *event) string {
	names := [...]string{"type", "dataset", "namespace"}
	var defaults [len(names)]string
	for i, name := range names {
		option := "data_stream_" + name
		if defaults[i] = a.text(option); defaults[i] == "" || strings.ContainsAny(defaults[i], `\/*?"<>| ,#:{`) {
			a.reject(a.at(option), "%s is no valid part of a name. For a name from the event, set the field [data_stream][%s].", option, name)
		}
	}
	routes, syncs := a.flag("data_stream_auto_routing"), a.flag("data_stream_sync_fields")
	return func(e *event) string {
		parts, given := defaults, e.data.get("data_stream")
		if given.kind != kindObject {
			given = e.object()
		}
		for i, name := range names {
			if part := given.node.get(name); routes && !part.isFalse() {
				parts[i] = e.rubyText(part)
			} else if syncs {
				given.node.put(name, textValue(parts[i]))
			}
		}
		if syncs {
			e.data.put("data_stream", given)
		}
		return e.concat(parts[0], "-", parts[1], "-", parts[2])
	}
}
