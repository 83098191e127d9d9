package health

import (
	"context"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/contract"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/rules/topicpolicy"
)

// topicCheck is the findings about the settings or the contents of topics.
type topicCheck struct {
	findings []finding.Finding
	until    time.Time // when it is repeated
}

// checkTTLPerTopic is how long the result of checkTopics is cached, per topic. So the console, which polls every few seconds, only rarely
// describes the topics of a large cluster.
const checkTTLPerTopic = 10 * time.Millisecond

// checkTopics compares the topics that the client may describe with the policies, and with what the brokers can validate.
func (e *Examiner) checkTopics(ctx context.Context, l *snapshot) topicCheck {
	if e.last != nil && l.at.Before(e.last.topics.until) {
		return e.last.topics
	}
	if !slices.ContainsFunc(l.brokers, func(v *visit) bool { return isMillrace(v.settings) }) {
		return topicCheck{}
	}
	ctx, cancel := context.WithTimeout(ctx, 2*e.timeout)
	defer cancel()
	findings, err := l.checkTopics(ctx)
	if err != nil {
		findings = append(findings, found(finding.CheckUnknown, finding.Subject("check", "topic settings"), "the settings of topics cannot be checked: %v", err))
		return topicCheck{findings: findings}
	}
	return topicCheck{findings, l.at.Add(time.Duration(len(l.meta.Topics)) * checkTTLPerTopic)}
}

func (l *snapshot) checkTopics(ctx context.Context) (all []finding.Finding, err error) {
	defaults, err := configs.ClusterDefaults(ctx, l.source)
	if err != nil {
		return nil, err
	}
	policies, invalid := topicpolicy.In(defaults)
	lacking := slices.IndexFunc(l.brokers, func(v *visit) bool { return v.settings.LacksRegistry() })
	if len(policies) == 0 && lacking < 0 || len(l.meta.Topics) == 0 {
		return nil, invalid
	}
	topics, err := l.describeTopics(ctx, policies)
	if err != nil {
		return nil, err
	}
	for _, t := range topics {
		switches := make(map[string]string)
		for _, key := range contract.Switches {
			switches[key] = t.Setting(key)
		}
		if lacking >= 0 && contract.NeedsRegistry(switches) {
			all = append(all, found(finding.TopicNoRegistry, finding.Subject("topic", t.Name),
				"the topic %s has schema validation, but broker %d has no %s", t.Name, l.brokers[lacking].id, configs.RegistryURL))
		}
	}
	for _, p := range policies {
		all = append(all, violations(p, topics)...)
	}
	return all, invalid
}

func (l *snapshot) describeTopics(ctx context.Context, policies []topicpolicy.Policy) (topics []*topicpolicy.Topic, err error) {
	keys := slices.Clone(contract.Switches)
	for _, p := range policies {
		keys = append(keys, topicpolicy.RetentionBytes, "retention.ms") // the total and the local retention depend on them
		for _, r := range p.Rules {
			keys = append(keys, r.Key)
		}
	}
	slices.Sort(keys)
	described, err := configs.Query{Kind: configs.Topic, Keys: slices.Compact(keys)}.Describe(ctx, l.source, l.meta.Topics.Names()...)
	for _, t := range l.meta.Topics.Sorted() {
		d, ok := described[t.Topic]
		if !ok || d.Err != nil || len(t.Partitions) == 0 {
			continue
		}
		replicas := len(t.Partitions[0].Replicas)
		if _, moving := l.moving[kafka.TopicPartition{Topic: t.Topic}]; moving { // it has its old and its new replicas
			continue
		}
		topics = append(topics, &topicpolicy.Topic{Name: t.Topic, Partitions: len(t.Partitions), Replicas: replicas,
			Setting: func(key string) string { return textOf(d.Entries, key) }})
	}
	return topics, err
}

func violations(p topicpolicy.Policy, topics []*topicpolicy.Topic) (all []finding.Finding) {
	topics = slices.DeleteFunc(slices.Clone(topics), func(t *topicpolicy.Topic) bool { return !p.Covers(t.Name) })
	var total float64
	for _, t := range topics {
		total += t.Share()
	}
	for _, t := range topics {
		if err := p.Check(nil, t, func() float64 { return total - t.Share() }); err != nil {
			all = append(all, found(finding.TopicPolicyViolated, finding.Subject("topic", t.Name, "policy", p.Name), "%v", err))
		}
	}
	return all
}
