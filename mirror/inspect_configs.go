package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// This file compares the configurations of topics in a flow's source and target. It runs the job that replicates them as a dry run, and
// turns each difference into a finding. A difference prevents a failover if the target would delete records sooner than the source.

// settings runs a job that replicates configurations or ACLs as a dry run, and reports the differences that the job finds. describe returns
// the text of a difference, or "" to ignore it, and the severity that applies if the difference persists. That severity is blocker only if
// a failover would lose records or widen access.
func (c *comparison) settings(ctx context.Context, job settingsJob, enabled *connect.Key[bool],
	describe func(topic string, d reconcile.Difference) (string, severity)) error {
	found, err := job(ctx, c.openSyncState(settingsSyncTopic, readOnly, keySyncsReplicas))
	for _, topic := range slices.Sorted(maps.Keys(found)) {
		for _, d := range found[topic] {
			switch text, level := describe(topic, d); {
			case text == "" || !c.remotes[topic]:
			case !enabled.Get(c.config):
				c.add(note, "%s; %s is false", text, enabled.Info().Name)
			case d.Outcome == reconcile.Due && level == blocker:
				c.add(transientBlocker, "%s; the change is not replicated yet", text)
			case d.Outcome == reconcile.Due:
				c.add(pending, "%s; the change is not replicated yet", text)
			case d.Outcome == reconcile.Unsafe:
				c.add(max(level, warning), "%s; it is not replicated, because %s", text, d.Reason)
			case d.Outcome == reconcile.Newer:
				c.add(note, "%s; %s has the later change", text, c.Target)
			default:
				c.add(level, "%s; the mirror overwrites neither, so correct a region if that is not intended", text)
			}
		}
	}
	return err
}

// configs reports the topic configurations that differ. It keeps the configurations of both clusters in c for expiredInTarget.
func (c *comparison) configs(ctx context.Context) (err error) {
	if c.sourceConfigs, c.targetConfigs, err = c.bothConfigs(ctx, c.sourceMetadata); err != nil {
		return err
	}
	named := map[[2]string]bool{}
	describe := func(topic, key string) string {
		from, to := c.sourceConfigs[topic].text(key), c.targetConfigs[topic].text(key)
		known := c.sourceConfigs[topic][key].Name != "" && c.targetConfigs[topic][key].Name != ""
		if !known || copyrules.SameValue(from, to) || named[[2]string{topic, key}] {
			return ""
		}
		named[[2]string{topic, key}] = true
		return fmt.Sprintf("%s has %s=%s in %s and %s in %s", topic, key, from, c.Source, to, c.Target)
	}
	for _, topic := range slices.Sorted(maps.Keys(c.targetConfigs)) { // also if the flow does not replicate the key, or it is a broker default
		if c.meantForFailover() && !c.targetIsPrimary() && c.sourceConfigs[topic].text("cleanup.policy") == "compact" &&
			c.targetConfigs[topic].expires() {
			c.add(blocker, "%s, so keys expire that %s keeps", describe(topic, "cleanup.policy"), c.Source)
		}
	}
	err = c.settings(ctx, c.syncConfigs, keySyncTopicConfigs, func(topic string, d reconcile.Difference) (string, severity) {
		if slices.Contains(c.targetConfigs[topic].shorterThan(c.sourceConfigs[topic]), d.Key) &&
			!c.targetIsPrimary() { // a standby may be an archive
			return describe(topic, d.Key), blocker
		}
		return describe(topic, d.Key), note
	})
	for _, topic := range slices.Sorted(maps.Keys(c.targetConfigs)) {
		for _, key := range copyrules.SourceKeys() {
			if copyrules.PortabilityOf(key) != copyrules.Decisive {
				continue
			}
			if text := describe(topic, key); text != "" && c.targetConfigs[topic].limit(key) <= c.sourceConfigs[topic].limit(key) {
				c.add(note, "%s; broker defaults and excluded keys are not replicated", text)
			}
		}
	}
	return err
}
