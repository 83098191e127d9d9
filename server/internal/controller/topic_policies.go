package controller

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/topicpolicy"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// policyAdmission checks the topics of one request against the topic policies, which operators store as cluster-wide configs (package
// topicpolicy). The requests of a cluster link, which replicates topics from another cluster, are exempt, because those topics follow
// their source.
type policyAdmission struct {
	v        *view
	policies []topicpolicy.Policy
	// The map stored caches, by policy name, how much of the policy's total size limit the existing topics use: the sum of their
	// topicpolicy.Topic.Share. It is computed on demand.
	stored map[string]float64
	// The map added holds, by policy name, how much of that limit the request has used so far. Without it, each topic in the request
	// could use the whole remainder.
	added map[string]float64
}

func (v *view) newPolicyAdmission() *policyAdmission {
	policies, _ := topicpolicy.In(v.image.Config(kafka.ResourceBroker, "")) // `millrace doctor` reports invalid policies
	return &policyAdmission{v, policies, map[string]float64{}, map[string]float64{}}
}

func (a *policyAdmission) topic(name string, partitions, replicas int, own map[string]string) *topicpolicy.Topic {
	layers := append([]config.Layer{{Source: config.SourceTopic, Values: own}}, a.v.brokerLayers()...)
	return &topicpolicy.Topic{Name: name, Partitions: partitions, Replicas: replicas, Setting: func(key string) string {
		value, _ := a.v.topicKeys.Effective(key, layers...)
		return value
	}}
}

func (a *policyAdmission) existing(t *metadata.Topic) *topicpolicy.Topic {
	replicas := 0
	if len(t.Partitions) > 0 {
		replicas = len(t.Partitions[0].Replicas)
	}
	return a.topic(t.Name, len(t.Partitions), replicas, a.v.image.Config(kafka.ResourceTopic, t.Name))
}

func (a *policyAdmission) total(p topicpolicy.Policy) float64 {
	sum, known := a.stored[p.Name]
	if !known {
		for t := range a.v.image.TopicsFrom(p.Prefix) {
			if !strings.HasPrefix(t.Name, p.Prefix) {
				break
			}
			if p.Covers(t.Name) {
				sum += a.existing(t).Share()
			}
		}
		a.stored[p.Name] = sum
	}
	return sum + a.added[p.Name]
}

// admit checks the records that a request has for one topic, and returns them if the resulting topic satisfies all policies.
func (a *policyAdmission) admit(name string, records []record) ([]record, error) {
	if err := a.checkProtection(name, records); err != nil {
		return nil, err
	}
	covering := slices.DeleteFunc(slices.Clone(a.policies), func(p topicpolicy.Policy) bool { return !p.Covers(name) })
	if len(covering) == 0 {
		return records, nil
	}
	before, after := a.effectOf(name, records)
	for _, p := range covering {
		if err := p.Check(before, after, func() float64 { return a.total(p) - before.Share() }); err != nil {
			return nil, kafka.PolicyViolation.Errorf("%v", err)
		}
	}
	for _, p := range covering {
		a.added[p.Name] += after.Share() - before.Share()
	}
	return records, nil
}

// effectOf returns the state of a topic before and after the records are applied. before is nil for a new topic.
func (a *policyAdmission) effectOf(name string, records []record) (before, after *topicpolicy.Topic) {
	own := map[string]string{}
	after = a.topic(name, 0, 0, own)
	if t := a.v.image.Topic(name); t != nil {
		before = a.existing(t)
		after.Partitions, after.Replicas = before.Partitions, before.Replicas
		maps.Copy(own, a.v.image.Config(kafka.ResourceTopic, name))
	}
	for _, r := range records {
		switch m := r.message.(type) {
		case *wire.PartitionRecord:
			after.Partitions = max(after.Partitions, int(m.PartitionID)+1)
			after.Replicas = cmp.Or(after.Replicas, len(m.Replicas))
		case *wire.ConfigRecord:
			switch {
			case kafka.ResourceType(m.ResourceType) != kafka.ResourceTopic || m.ResourceName != name:
			case m.Value == nil:
				delete(own, m.Name)
			default:
				own[m.Name] = *m.Value
			}
		}
	}
	return before, after
}

// checkPolicies validates the topic policies that a request sets. They are allowed only as cluster-wide configs, where broker is "".
func (v *view) checkPolicies(broker string, wanted map[string]string, requestKeys []string) error {
	for _, key := range requestKeys {
		name, isPolicy := strings.CutPrefix(key, topicpolicy.KeyPrefix)
		text, set := wanted[key]
		if !isPolicy || !set {
			continue
		}
		if broker != "" {
			return kafka.InvalidConfig.Errorf("%s cannot be set for one broker; set it for the cluster", key)
		}
		p, err := topicpolicy.Parse(name, text)
		if err == nil {
			err = p.CheckKeys(v.topicKeys)
		}
		if err != nil {
			return kafka.InvalidConfig.Errorf("%s: %v", key, err)
		}
	}
	return nil
}
