package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// An application needs more than its committed offsets to continue in another cluster. This file checks the rest before a failover: the
// configurations of groups, the offsets of Connect sinks and sources, and the groups that the flow's settings leave out. Each difference
// becomes a finding with a severity.

// applicationChecks are run by commands such as `mirror status` and `mirror promote`, and not by a running mirror.
var applicationChecks = []check{
	func(ctx context.Context, c *comparison) { c.check(ctx, copyrules.KindGroupConfigs, c.groupConfigs) },
	func(ctx context.Context, c *comparison) { c.check(ctx, copyrules.KindSinkOffsets, c.omittedGroups) },
	func(ctx context.Context, c *comparison) {
		c.check(ctx, copyrules.KindSourceOffsets, c.sourceConnectors)
	},
}

const deadLetterTopicKey = "errors.deadletterqueue.topic.name"

// groupConfigs compares the configurations of groups. Only those of share groups affect which records are delivered, so only they can
// prevent a failover.
func (c *comparison) groupConfigs(ctx context.Context) error {
	if !keyGroupConfigs.Get(c.config) {
		c.exclude(copyrules.KindGroupConfigs, "%s is false", keyGroupConfigs.Info().Name)
		return nil
	}
	g := c.groupConfigSync()
	found, err := g.run(ctx, c.openSyncState(settingsSyncTopic, readOnly, keyCheckpointReplicas))
	if err != nil {
		return err
	}
	named := map[severity]bool{}
	for _, name := range slices.Sorted(maps.Keys(g.unreadable)) {
		level := note
		if group := groups.Find(g.sourceGroups, name); group != nil && group.Type == groups.Share {
			level = unchecked
		}
		if !named[level] {
			named[level] = true
			c.add(level, "not compared: %v", g.unreadable[name])
		}
	}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		for _, d := range found[name] {
			c.addGroupConfig(name, d)
		}
	}
	return c.deadLetterTopics(ctx, g.overrides)
}

func (c *comparison) addGroupConfig(group string, d reconcile.Difference) {
	text := fmt.Sprintf("%q has %s=%s in %s and %s in %s", group, d.Key, valueText(d.Source), c.Source, valueText(d.Target), c.Target)
	switch {
	case d.Outcome == reconcile.Due && copyrules.DecidesRecords(d.Key) && (c.promoting || c.syncsGroupConfigs()):
		c.add(transientBlocker, "%s; the change is not replicated yet, which needs AlterConfigs on the group in %s", text, c.Target)
	case d.Outcome == reconcile.Due:
		c.add(note, "%s; the change is not replicated yet", text)
	case d.Outcome == reconcile.Newer:
		c.add(note, "%s; %s has the later change", text, c.Target)
	case copyrules.DecidesRecords(d.Key) && !d.Target.Set:
		c.add(c.blockerIfFailoverExpected(), "%s; the mirror does not replicate that, so set it in %s", text, c.Target)
	default:
		c.add(note, "%s; the mirror overwrites neither, so correct a region if that is not intended", text)
	}
}

// deadLetterTopics reports the dead-letter topics that only the source has. A group's configuration names such a topic without the prefix
// that the flow gives to remote topics.
func (c *comparison) deadLetterTopics(ctx context.Context, overrides settingValues) error {
	users := map[string]string{} // for each dead-letter topic, one group that uses it
	for _, group := range slices.Sorted(maps.Keys(overrides)) {
		if topic := overrides[group][deadLetterTopicKey].Text; topic != "" {
			users[topic] = group
		}
	}
	if len(users) == 0 {
		return nil
	}
	source, err := c.source.list(ctx)
	if err != nil {
		return err
	}
	target, err := c.target.list(ctx)
	if err != nil {
		return err
	}
	for _, topic := range slices.Sorted(maps.Keys(users)) {
		if source.topics.Has(topic) && !target.topics.Has(topic) {
			c.add(c.blockerIfFailoverExpected(), "%s lacks %s, the dead-letter topic of %q; create it there, or add the group to groups.exclude",
				c.Target, topic, users[topic])
		}
	}
	return nil
}

// omittedGroups reports the groups that read replicated topics, but whose offsets the flow does not replicate.
func (c *comparison) omittedGroups(ctx context.Context) error {
	chosen, err := c.groupFilter()
	if err != nil {
		return err
	}
	listed, err := groups.List(ctx, c.source.client, nil, nil)
	if err != nil {
		return err
	}
	var omitted []string
	kinds := map[string]copyrules.Kind{}
	for _, g := range listed {
		kind, known := copyrules.KindOfGroup(g.Type, g.Name)
		kinds[g.Name] = kind
		switch {
		case !known && chosen.has(g.Name):
			c.addAbout(copyrules.KindConsumerGroups, unchecked, "%q has the type %s, whose state this release cannot replicate; "+
				"add it to groups.exclude", g.Name, g.Type)
		case !known || !hasOffsets(kadm.ListedGroup{ProtocolType: g.Protocol}):
		case !chosen.has(g.Name):
			omitted = append(omitted, g.Name)
		case kind == copyrules.KindSinkOffsets && !chosen.ofNamedSink(g.Name) && c.failoverExpected():
			c.add(note, "groups.exclude does not exclude %q, so a sink with its own store in %s skips records; "+
				"exclude the group, or name the sink in %s", g.Name, c.Target, keySinksSameStore.Info().Name)
		}
	}
	fetched := fetchOffsets(ctx, c.source.groupClient.Client(), omitted, func(name string) bool { return kinds[name] == copyrules.KindShareGroups })
	byKind := map[copyrules.Kind][]string{}
	for _, name := range omitted {
		replicated := func(topic string) bool { return c.topicInTarget(topic) != "" }
		if slices.ContainsFunc(slices.Collect(maps.Keys(fetched[name].Fetched)), replicated) {
			byKind[kinds[name]] = append(byKind[kinds[name]], name)
		}
	}
	for kind, names := range byKind {
		remedy := "groups or groups.exclude leaves them out"
		if kind == copyrules.KindSinkOffsets {
			remedy = fmt.Sprintf("add a sink to %s if it writes to the same store in both regions", keySinksSameStore.Info().Name)
		}
		c.exclude(kind, "%s does not get the offsets of %s; %s", c.Target, kafka.SomeOf(names), remedy)
	}
	return nil
}

// sourceConnectors reports Connect's offsets topics that the flow does not copy under their own names. Those that it does copy are checked
// like any other topic.
func (c *comparison) sourceConnectors(ctx context.Context) error {
	source, err := c.source.list(ctx)
	if err != nil {
		return err
	}
	omitted := slices.DeleteFunc(source.topics.Names(), func(topic string) bool {
		ofOffsets := copyrules.RoleOf(topic) == copyrules.Connect && strings.Contains(topic, "offset")
		return !ofOffsets || c.sourceMetadata.topics.Has(topic) && c.remote(topic) == topic
	})
	if len(omitted) > 0 {
		c.exclude(copyrules.KindSourceOffsets, "source connectors start in %s without the offsets in %s", c.Target, kafka.SomeOf(omitted))
	}
	return nil
}
