package restore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/connectors/view/state"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

func isOfService(topic string) bool { return copyrules.RoleOf(topic).OfService() }

// noteLeftOut names what the request leaves out of the point.
func (r *Restore) noteLeftOut() {
	excluded := r.reading.Excluded
	if len(excluded) > 0 && !r.o.offsetsAlone() {
		r.Plan.note("--exclude leaves out %s", kafka.SomeOf(excluded))
	}
	r.noteViews()
	if !r.o.Whole() {
		return
	}
	if slices.Contains(excluded, copyrules.SchemasTopic) {
		r.Plan.note("the schemas are left out. The restored records keep their schema ids, and the registry gives those ids to other " +
			"schemas, so consumers will misread them")
	}
	if slices.ContainsFunc(excluded, func(topic string) bool { return copyrules.RoleOf(topic) == copyrules.Connect }) {
		r.Plan.note("topics of Connect are left out, so its connectors are missing or start from the beginning")
	}
	counts := map[Part]int{Groups: len(r.point.Groups), Defaults: len(r.settings.Cluster), Quotas: len(r.settings.Quotas),
		Users: len(r.settings.Users), ACLs: len(r.settings.ACLs)}
	for _, letters := range r.settings.Letters {
		counts[Letters] += len(letters)
	}
	for _, part := range Parts {
		if !r.o.has(part) && counts[part] > 0 {
			r.Plan.note("--without leaves out the %s, of which the point has %d", part, counts[part])
		}
	}
}

// noteViews names the topics that are restored without their partner, if they are named like those of a stored view.
func (r *Restore) noteViews() {
	isChosen := make(map[string]bool) // has all topics of the point
	for _, t := range r.point.Topics {
		isChosen[t.Name] = false
	}
	for _, t := range r.reading.chosen {
		isChosen[t.Name] = true
	}
	for _, t := range r.point.Topics {
		if hasState, exists := isChosen[state.TopicOf(t.Name)]; exists && hasState != isChosen[t.Name] {
			r.Plan.note("only one of %s and %s is restored. If they belong to a stored view, it continues only if they and its sources agree",
				t.Name, state.TopicOf(t.Name))
		}
	}
}

// noteHistory names the compacted topics. The backup has copied each record before compaction could remove it.
func (r *Restore) noteHistory() {
	if names := r.names(func(t *topic) bool { return t.has("compact") && t.bytes > 0 }); len(names) > 0 {
		r.Plan.note("%s may get back records that compaction had removed, also the values of keys that an ordinary tombstone has deleted. "+
			"They can be read until the next compaction; run `millrace topic compact TOPIC` once no restored group is behind", kafka.SomeOf(names))
	}
}

// checkInherited names the settings that topics had from the source's brokers, and that this cluster's brokers give another value.
func (r *Restore) checkInherited(ctx context.Context, _ *cluster) error {
	if len(r.topics) == 0 {
		return nil
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.ValidateOnly = true
	request.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: r.Plan.Link, NumPartitions: 1, ReplicationFactor: topics.Default}}
	response, err := request.RequestWith(ctx, r.o.Client)
	if err != nil || len(response.Topics) != 1 {
		return cmp.Or(err, fmt.Errorf("the broker's response is about %d topics, not one", len(response.Topics)))
	}
	if response.Topics[0].ErrorCode == kerr.PolicyViolation.Code {
		r.Plan.note("the brokers' defaults were not compared with the source's, because a topic policy refuses the trial topic")
		return nil
	}
	if err := kafkaerr.Code(response.Topics[0].ErrorCode, response.Topics[0].ErrorMessage); err != nil {
		return err
	}
	differing := map[string][]string{}
	for _, here := range response.Topics[0].Configs {
		if here.Value == nil {
			continue
		}
		for _, t := range r.topics {
			if text := r.difference(t, here); text != "" {
				differing[text] = append(differing[text], t.Name)
			}
		}
	}
	for _, text := range slices.Sorted(maps.Keys(differing)) {
		r.Plan.note("%s: %s", kafka.SomeOf(differing[text]), text)
	}
	return nil
}

// difference compares what a topic had inherited with a default of this cluster.
func (r *Restore) difference(t *topic, here kmsg.CreateTopicsResponseTopicConfig) string {
	_, own := t.Configs[here.Name]
	was, known := t.Inherited[here.Name]
	switch {
	case own || t.Inherited == nil || known && copyrules.PortabilityOf(here.Name) == copyrules.Decisive:
	case known && !copyrules.SameValue(was, *here.Value) && !r.restoresDefault(here.Name, was):
		return fmt.Sprintf("%s was %s by the source's brokers, and is %s here",
			here.Name, cmp.Or(was, "empty"), cmp.Or(*here.Value, "empty"))
	case !known && kmsg.ConfigSource(here.Source) != kmsg.ConfigSourceDefaultConfig:
		return fmt.Sprintf("%s had its default at the source, and is %s by the brokers here", here.Name, cmp.Or(*here.Value, "empty"))
	}
	return ""
}

// brokerKeys has the brokers' key for each setting of a topic that is not decisive, unless it has the same name, or that with "log.".
var brokerKeys = map[string]string{
	"file.delete.delay.ms":      "log.segment.delete.delay.ms",
	"flush.messages":            "log.flush.interval.messages",
	"flush.ms":                  "log.flush.interval.ms",
	"min.cleanable.dirty.ratio": "log.cleaner.min.cleanable.ratio",
	"segment.index.bytes":       "log.index.size.max.bytes",
	"segment.jitter.ms":         "log.roll.jitter.ms",
	"segment.ms":                "log.roll.ms",
}

// restoresDefault reports whether the restore gives the cluster a default with the value of a topic's setting.
func (r *Restore) restoresDefault(key, value string) bool {
	return slices.ContainsFunc([]string{key, "log." + key, brokerKeys[key]}, func(name string) bool {
		restored, has := r.defaults[name]
		return has && copyrules.SameValue(restored, value)
	})
}

// formerRetention says which values the topics had, so that the user can set them back.
func (r *Restore) formerRetention() string {
	byValue := map[int64][]string{}
	for _, t := range r.topics {
		if ms, limited := t.retention(); limited {
			byValue[ms] = append(byValue[ms], t.Name)
		}
	}
	var texts []string
	for _, ms := range slices.Sorted(maps.Keys(byValue)) {
		texts = append(texts, fmt.Sprintf("%d in %s", ms, kafka.SomeOf(byValue[ms])))
	}
	return strings.Join(texts, "; ")
}
