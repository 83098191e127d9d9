package manifest

import (
	"cmp"
	"math"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/millrace-io/millrace/internal/kafka"
)

// Topic is a KafkaTopic.
type Topic struct {
	Header
	// Partitions and Replicas are 0 if the resource does not say.
	Partitions, Replicas int
	// Config is nil if the resource has no such section. A nil value asks for the default.
	Config map[string]*string
}

// removedSettings are the settings that topics of Kafka 3 may have and that a cluster now refuses, with what replaces each.
var removedSettings = map[string]string{
	"message.format.version":              "",
	"message.downconversion.enable":       "",
	"message.timestamp.difference.max.ms": "; set message.timestamp.before.max.ms and message.timestamp.after.max.ms",
}

func (r *reader) topic(one resource) {
	spec := one.spec.only("topicName", "partitions", "replicas", "config", "state")
	t := Topic{Header: one.Header}
	t.Name, t.Absent = cmp.Or(spec.get("topicName").name(), t.Name), one.absent()
	if err := kafka.CheckTopicName(t.Name); err != nil {
		r.problem(t.Line, "%v", err)
	}
	if t.Absent && kafka.IsInternalTopic(t.Name) {
		spec.get("state").refuse("is absent, but %s is an internal topic of the cluster", t.Name)
	}
	partitions, _ := spec.get("partitions").integer(1, math.MaxInt32)
	replicas, _ := spec.get("replicas").integer(1, math.MaxInt16)
	t.Partitions, t.Replicas = int(partitions), int(replicas)
	if settings := spec.get("config").mapping(); settings.given() {
		t.Config = make(map[string]*string)
		for _, key := range settings.keys {
			if instead, removed := removedSettings[key]; removed {
				t.Notes = append(t.Notes, key+" is left out: Kafka 4.0 has removed it"+instead)
			} else {
				t.Config[key] = settings.get(key).settingOrList()
			}
		}
	}
	if r.claim(t.Header, "topic "+t.Name) {
		r.set.Topics = append(r.set.Topics, t)
	}
}

// settingOrList returns a setting, or a list of them with commas between, or nil for null.
func (v value) settingOrList() *string {
	if !v.is(yaml.SequenceNode) {
		if text, ok := v.setting(); ok {
			return &text
		}
		return nil
	}
	var words []string
	for _, item := range v.items() {
		word, _ := item.required().setting()
		words = append(words, word)
	}
	return new(strings.Join(words, ","))
}
