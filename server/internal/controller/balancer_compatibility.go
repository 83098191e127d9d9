package controller

import (
	"fmt"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/balance"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Brokers can have different configuration files, so moving a partition could change its retention or its access rules. This file
// keeps the balancer from moving a partition to such a broker. It compares the settings that the brokers send in their periodic load
// reports.

// compatChecker checks whether a broker's settings are compatible with those of a partition's leader, by the rules in
// config_compatibility.go. Brokers with identical settings share a class, and results are cached by class. Most clusters have only
// one class. A nil compatChecker treats all brokers as compatible.
type compatChecker struct {
	image   *metadata.Image
	classes []brokerSettings // the first class is that of the brokers that have reported no settings
	classOf map[int32]int
	cache   map[compatKey]string
}

type compatKey struct {
	topic  kafka.TopicID
	leader int32
	class  int
}

// newCompatChecker returns a checker for the settings in the load reports, or nil if every broker is compatible with every partition.
func newCompatChecker(image *metadata.Image, reports []*loadReport) *compatChecker {
	f := &compatChecker{image: image, classes: []brokerSettings{nil}, classOf: make(map[int32]int), cache: make(map[compatKey]string)}
	for _, r := range reports {
		if r == nil || len(r.Settings) == 0 {
			continue
		}
		reported := make(brokerSettings, len(r.Settings))
		for _, s := range r.Settings {
			reported[s.Name] = s.Value
		}
		class := slices.IndexFunc(f.classes, func(known brokerSettings) bool { return maps.Equal(known, reported) })
		if class < 0 {
			class, f.classes = len(f.classes), append(f.classes, reported)
		}
		f.classOf[r.BrokerID] = class
	}
	if len(f.classes) == 1 || len(f.classes) == 2 && (f.classes[1][objectStorage] != "" || !AnyTiered(image)) {
		return nil
	}
	return f
}

func isTiered(own map[string]string) bool {
	tiered, _ := config.ParseBool(own["remote.storage.enable"])
	return tiered
}

// AnyTiered reports whether some topic has remote.storage.enable=true.
func AnyTiered(image *metadata.Image) bool {
	for name := range image.ConfigResources(kafka.ResourceTopic) {
		if isTiered(image.Config(kafka.ResourceTopic, name)) {
			return true
		}
	}
	return false
}

// incompatibility returns why a broker would serve a topic differently from the given leader, or "" if the two are compatible.
func (f *compatChecker) incompatibility(topic kafka.TopicID, leader, broker int32) string {
	if f == nil {
		return ""
	}
	q := compatKey{topic, leader, f.classOf[broker]}
	why, known := f.cache[q]
	if !known {
		name, of := f.image.TopicByID(topic).Name, f.classes[f.classOf[leader]]
		t := topicTraits{name: name, overrides: f.image.Config(kafka.ResourceTopic, name)}
		policy, set := t.overrides["cleanup.policy"]
		if !set {
			policy = of["cleanup.policy"]
		}
		t.tiered, t.compacted = isTiered(t.overrides), slices.Contains(config.ParseList(policy), "compact")
		why = f.classes[q.class].incompatibility(of, leader, t)
		f.cache[q] = why
	}
	if why == "" {
		return ""
	}
	return fmt.Sprintf("broker %d cannot serve topic %s: %s", broker, f.image.TopicByID(topic).Name, why)
}

// apply adds the compatibility check to the balancer's input. It also sets Broker.Unfit for each new broker (state balance.Fill)
// that is incompatible with all existing brokers for some topic. That broker's configuration file is probably wrong, so it gets no
// replicas of other topics either.
func (f *compatChecker) apply(c *balance.Cluster) {
	if f == nil {
		return
	}
	c.Misfit = func(p *balance.Partition, broker int32) string {
		return f.incompatibility(p.At.TopicID, p.Leader, broker)
	}
	var older []int32 // one existing broker of each class
	for _, b := range c.Brokers {
		sameClass := func(id int32) bool { return f.classOf[id] == f.classOf[b.ID] }
		if b.State != balance.Fill && f.classOf[b.ID] != 0 && !slices.ContainsFunc(older, sameClass) {
			older = append(older, b.ID)
		}
	}
	compatible := make(map[int]bool) // by class
	for i := range c.Brokers {
		if b := &c.Brokers[i]; b.State == balance.Fill && !compatible[f.classOf[b.ID]] {
			if why := f.incompatibleWithAll(older, b.ID); why != "" {
				b.Unfit = "held, because " + why
			}
			compatible[f.classOf[b.ID]] = b.Unfit == ""
		}
	}
}

// incompatibleWithAll looks for a topic for which a broker is incompatible with every one of the others, and returns the reason. It
// returns "" if there is no such topic. Other brokers that cannot serve the topic themselves are ignored.
func (f *compatChecker) incompatibleWithAll(others []int32, broker int32) string {
	for t := range f.image.Topics() {
		why := f.incompatibility(t.ID, kafka.NoNode, broker)
		for _, other := range others {
			if f.incompatibility(t.ID, kafka.NoNode, other) != "" {
				continue
			}
			if why = f.incompatibility(t.ID, other, broker); why == "" {
				break
			}
		}
		if why != "" {
			return why
		}
	}
	return ""
}

// compatChecker returns a checker for the newest load reports of the unfenced brokers.
func (v *view) compatChecker() *compatChecker {
	var reports []*loadReport
	for b := range v.image.Brokers() {
		reports = append(reports, v.balancer.reports.of(b))
	}
	return newCompatChecker(v.image, reports)
}

// excludedAsIncompatible reports whether the last round of the balancer withheld replicas from a new broker because of its settings.
func (v *view) excludedAsIncompatible(id int32) bool {
	return v.balancer != nil && v.balancer.lastOutcome != nil && slices.Contains(v.balancer.lastOutcome.incompatibleBrokers, id)
}
