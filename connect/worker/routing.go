package worker

import (
	"context"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/capture"
	"github.com/millrace-io/millrace/connect/internal/herder"
	"github.com/millrace-io/millrace/connect/internal/plugin"
)

// topicKeepers are the transforms that do not change the topic of a record.
var topicKeepers = strings.Fields(`Cast DropHeaders ExtractField ExtractNewRecordState Filter Flatten HeaderFrom HoistField InsertField
	InsertHeader MaskField ReadToInsertEvent ReplaceField SetSchemaMetadata TimestampConverter ValueToKey`)

// routed returns the topic that the records of a topic have after a chain. It is not certain if a step may route by their content.
func routed(chain []plugin.Step, props map[string]string, topic string) (_ string, certain bool) {
	certain = true
	r := connect.Record{Topic: topic}
	for _, step := range chain {
		class, _, _ := strings.Cut(step.Class[strings.LastIndexByte(step.Class, '.')+1:], "$")
		own := under(props, "transforms."+step.Name+".")
		byTopic := strings.HasSuffix(props["predicates."+own["predicate"]+".type"], "TopicNameMatches")
		switch {
		case slices.Contains(topicKeepers, class) && own["route.by.field"] == "":
		case byTopic && step.If != nil && step.If(&r) == step.Negate:
		case class != "RegexRouter" && class != "ByLogicalTableRouter" || step.If != nil && !byTopic:
			certain = false
		default:
			if _, err := step.Apply.Apply(&r); err != nil {
				certain = false
			}
		}
	}
	return r.Topic, certain
}

// withRouting returns the context of a source task. A transform whose result depends on the content of records counts as keeping topics
// apart, so only the sink can notice that it does not.
func (r *run) withRouting(props map[string]string) context.Context {
	return capture.WithRouting(r.life, func(topic string, others []string) bool {
		chain, err := r.w.plugins.MakeChain(props) // the task's own chain belongs to another goroutine
		defer plugin.CloseChain(chain)
		own, _ := routed(chain, props, topic)
		return err != nil || r.hasOtherSource(own) || slices.ContainsFunc(others, func(other string) bool {
			name, _ := routed(chain, props, other)
			return name == own
		})
	})
}

// hasOtherSource reports whether a connector with another topic.prefix has written to a topic (KIP-558).
func (r *run) hasOtherSource(topic string) bool {
	const prefix, cluster = "topic.prefix", "producer.override.bootstrap.servers"
	var others []string
	(&api{r.w}).View(func(c *herder.Configs) {
		others = slices.DeleteFunc(c.Names(), func(name string) bool {
			props := c.Get(name).Props
			return name == r.unit.Connector || props[prefix] == "" || props[prefix] == r.props[prefix] || props[cluster] != r.props[cluster]
		})
	})
	return slices.ContainsFunc(others, func(name string) bool { return slices.Contains(r.w.statuses.Topics(name), topic) })
}
