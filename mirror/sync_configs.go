package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/rules/contract"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/rules/topicpolicy"
	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// This file replicates the configurations of topics from a flow's source to its target. It withholds a change, such as a shorter retention,
// that would delete records which only the target has.

// shorterThan returns the configuration keys that make this topic delete records which the other topic would keep.
func (t topicConfigs) shorterThan(other topicConfigs) (keys []string) {
	own, others := splitList(t.text("cleanup.policy")), splitList(other.text("cleanup.policy"))
	if slices.ContainsFunc(own, func(policy string) bool { return !slices.Contains(others, policy) }) {
		keys = append(keys, "cleanup.policy")
	}
	for _, limit := range []struct{ policy, key string }{
		{"delete", "retention.bytes"}, {"delete", "retention.ms"}, {"compact", "delete.retention.ms"}, {"compact", "min.compaction.lag.ms"},
	} {
		if slices.Contains(slices.Concat(own, others), limit.policy) && t.limit(limit.key) < other.limit(limit.key) {
			keys = append(keys, limit.key)
		}
	}
	if t.text("remote.storage.enable") == "false" && other.text("remote.storage.enable") == "true" {
		keys = append(keys, "remote.log.delete.on.disable")
	}
	return keys
}

// overrides returns a value for every key that the cluster knows. The value is Set if the topic overrides the key, or, if withDefaults is
// true, has Kafka's default for it.
func (t topicConfigs) overrides(withDefaults bool) map[string]reconcile.Value {
	all := map[string]reconcile.Value{}
	for key, c := range t {
		switch {
		case c.IsSensitive:
		case c.Value != nil && (c.Source == kmsg.ConfigSourceDynamicTopicConfig || withDefaults && c.Source == kmsg.ConfigSourceDefaultConfig):
			all[key] = reconcile.Value{Set: true, Text: copyrules.NearestValue(key, *c.Value)}
		default:
			all[key] = reconcile.Value{}
		}
	}
	return all
}

// initial returns the overrides with which a remote topic is created. known has the keys that the target cluster supports. Kafka before 3.6
// has one key for both timestamp limits, and accepts records that the defaults of later brokers refuse.
func (t topicConfigs) initial(withDefaults bool, known topicConfigs) map[string]reconcile.Value {
	all := t.overrides(withDefaults)
	for _, key := range copyrules.TimestampSuccessors(t.text) {
		if t[key].Name == "" && known[key].Name != "" {
			all[key] = reconcile.Value{Set: true, Text: t.text(copyrules.OldTimestampKey)}
		}
	}
	return all
}

// copiedKeys returns a function that reports whether the flow replicates a topic configuration key. Each cluster has its own deletion
// protection, because the target may not know the setting, and does not describe it until it is set. Each has its own
// contracts too: the mirror produces its copies, so a contract would refuse the records that are older than it.
func (f Flow) copiedKeys() (func(key string) bool, error) {
	chosen, err := newFilter([]string{".*"}, keyPropsExclude.Get(f.config))
	own := []string{topicpolicy.DeletionProtection, contract.ModeKey, contract.SubjectKey}
	return func(key string) bool {
		return copyrules.Portable(key) && !slices.Contains(own, key) && chosen.has(key)
	}, err
}

func (f Flow) copiesDefaults() bool { return keyUseDefaultsFrom.Get(f.config) == "source" }

// syncConfigs replicates the configurations of topics.
func (s *session) syncConfigs(ctx context.Context, store *syncStateStore) (differences, error) {
	copiesKey, err := s.copiedKeys()
	if err != nil {
		return nil, err
	}
	source, err := s.selectedTopics(ctx)
	if err != nil {
		return nil, err
	}
	target, err := s.target.list(ctx)
	if err != nil {
		return nil, err
	}
	byRemote, merged := kadm.TopicDetails{}, map[string]bool{}
	for _, t := range slices.Backward(source.topics.Sorted()) { // if several topics share a remote topic, the first one counts
		merged[s.remote(t.Topic)] = byRemote.Has(s.remote(t.Topic))
		byRemote[s.remote(t.Topic)] = t
	}
	originals, copies := map[string]topicConfigs{}, map[string]topicConfigs{}
	kind := settingsKind{write: s.alterConfigs,
		source: configsSide(byRemote, s.copiesDefaults(), originals),
		target: configsSide(target.topics, s.copiesDefaults() && s.provenance, copies)}
	authority := s.authority(true)
	if !s.provenance { // no flow leads back from the remote topics, so their source owns them, as in MirrorMaker 2
		kind.source.kind, authority = "configs for "+s.Target, reconcile.Owner
	}
	internal, _ := describeConfigs(ctx, s.target.client, []string{settingsSyncTopic, s.indexTopic()}) // these show the broker's defaults
	defaults := sync.OnceValue(func() topicConfigs { return brokerDefaults(internal, copies) })
	kind.unsafe = func(topic string, _ []reconcile.Difference) map[string]string {
		return s.unsafeDefaults(originals[topic], copies[topic], defaults(), originals[topic].overrides(s.copiesDefaults()))
	}
	kind.rule = func(topic string, from, to map[string]reconcile.Value) reconcile.Rule {
		shortens, keep := originals[topic].shorterThan(copies[topic]), s.targetIsPrimary() || merged[topic]
		return reconcile.Rule{Authority: authority, Source: s.Source, Shortens: shortens, KeepRetention: keep, Covers: func(key string) bool {
			_, there := from[key]
			_, here := to[key]
			leftByLink := s.isLinkFailback() && !from[key].Set && copyrules.PortabilityOf(key) == copyrules.Operational
			return there && here && copiesKey(key) && !leftByLink
		}}
	}
	found, err := s.reconcileSettings(ctx, store, kind, slices.Sorted(maps.Keys(byRemote)))
	if err == nil && store.name == s.String() { // only the periodic job keeps its sync state store
		s.logKeptRetention(found, store.kept, originals, copies)
		store.kept = found
	}
	return found, err
}

// brokerDefaults returns the values that a cluster gives to a topic without overrides, as far as the given topics reveal them.
func brokerDefaults(topics ...map[string]topicConfigs) topicConfigs {
	defaults := topicConfigs{"cleanup.policy": {Value: new("delete")}}
	for _, some := range topics {
		for _, configs := range some {
			for key, c := range configs {
				if c.Source != kmsg.ConfigSourceDynamicTopicConfig {
					defaults[key] = c
				}
			}
		}
	}
	return defaults
}

// unsafeDefaults finds the overrides that a remote topic must keep although its source topic lacks them, because the target's default would
// delete records that both topics now retain. It returns the reason for each key. own is the remote topic's configuration.
func (s *session) unsafeDefaults(original, own, defaults topicConfigs, overrides map[string]reconcile.Value) map[string]string {
	after := maps.Clone(own)
	for key, c := range defaults {
		if !overrides[key].Set {
			after[key] = c
		}
	}
	reasons := map[string]string{}
	for _, key := range []string{"retention.ms", "retention.bytes"} {
		if _, known := defaults[key]; !known && !overrides[key].Set { // as in the first sync pass, before the internal topics exist
			reasons[key] = fmt.Sprintf("the default of %s is unknown", s.Target)
		}
	}
	for _, key := range after.shorterThan(own) {
		if slices.Contains(after.shorterThan(original), key) && !overrides[key].Set {
			reasons[key] = fmt.Sprintf("%s has the default %s", s.Target, after.text(key))
		}
	}
	return reasons
}

// logKeptRetention logs each new difference that is not replicated because the source's value would delete records in the target.
func (s *session) logKeptRetention(found, logged differences, originals, copies map[string]topicConfigs) {
	for topic, all := range found {
		for _, d := range all {
			shortens := slices.Contains(originals[topic].shorterThan(copies[topic]), d.Key)
			if shortens && d.Outcome == reconcile.Conflict && !slices.Contains(logged[topic], d) {
				// Verdict: stops: The copy is withheld or paused, and the status says so.
				s.log.Warn("a topic's retention setting is not replicated, because the source's shorter retention could delete records "+
					"that only the target cluster (in) still has. The target keeps its current value (kept). Change that value yourself "+
					"only if those records may be deleted",
					"in", s.Target, "topic", topic, "key", d.Key, "kept", copies[topic].text(d.Key), "source", originals[topic].text(d.Key))
			}
		}
	}
}

// configsSide returns the reader of one cluster's topic overrides. Each read also stores the topics' effective configurations in seen.
func configsSide(topics kadm.TopicDetails, withDefaults bool, seen map[string]topicConfigs) settingsSide {
	side := settingsSide{kind: "configs", topics: topics}
	side.read = func(ctx context.Context, from kmsg.Requestor, wanted []string) (settingValues, error) {
		described, err := describeConfigs(ctx, from, side.ownNames(wanted))
		all := settingValues{}
		for _, name := range wanted {
			// A restore sets unlimited retention until it ends. If that were replicated, the backup's value would afterwards count as a
			// change, and shorten the remote topic's retention.
			if configs, exists := described[topics[name].Topic]; exists && !configs.restoring() {
				all[name], seen[name] = configs.overrides(withDefaults), configs
			}
		}
		return all, err
	}
	return side
}

// bothConfigs describes the source's topics and their remote topics. Both results are keyed by remote topic name. If several topics share a
// remote topic, the first one counts.
func (s *session) bothConfigs(ctx context.Context, source *clusterMetadata) (originals, copies map[string]topicConfigs, err error) {
	described, err := describeConfigs(ctx, s.source.client, source.topics.Names())
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", s.Source, err)
	}
	originals = map[string]topicConfigs{}
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(described))) {
		originals[s.remote(name)] = described[name]
	}
	if copies, err = describeConfigs(ctx, s.target.client, slices.Collect(maps.Keys(originals))); err != nil {
		err = fmt.Errorf("%s: %w", s.Target, err)
	}
	return originals, copies, err
}

// alterConfigs gives a topic of the target the source's values, and logs each change.
func (s *session) alterConfigs(ctx context.Context, topic string, due []reconcile.Difference) error {
	var changes []kadm.AlterConfig
	for _, d := range due {
		change := kadm.AlterConfig{Op: kadm.DeleteConfig, Name: d.Key}
		if d.Source.Set {
			change.Op, change.Value = kadm.SetConfig, &d.Source.Text
		}
		changes = append(changes, change)
	}
	results, err := s.target.admin.AlterTopicConfigs(ctx, changes, topic)
	if err == nil && len(results) > 0 {
		err = withReason(results[0].Err, results[0].ErrMessage)
	}
	if err != nil {
		return fmt.Errorf("changing the settings of the topic %s in %s: %w", topic, s.Target, err)
	}
	for _, d := range due {
		// Verdict: harmless.
		s.log.Warn("changed a topic's configuration in the target cluster to match the source",
			"in", s.Target, "topic", topic, "key", d.Key, "old", valueText(d.Target), "new", valueText(d.Source))
	}
	return nil
}

func valueText(v reconcile.Value) string {
	if v.Set {
		return v.Text
	}
	return "(default)"
}
