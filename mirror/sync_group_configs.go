package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// This file replicates the dynamic configurations of groups, such as share.auto.offset.reset, so that applications behave the same after a
// failover. It uses the same procedure as for topic configurations, which never overwrites an operator's change in the target. A key that
// the target has never set gets the source's value, and a group with members in the target is left alone.

// groupConfigsKind marks the entries of the sync state topic that have a group's configuration. They have the group's name as their topic.
const groupConfigsKind = "group configs"

// groupConfigSync is one synchronization of the configurations of groups.
type groupConfigSync struct {
	*session
	sourceGroups []*groups.Group
	overrides    settingValues    // the keys that each group sets in the source
	unreadable   map[string]error // why a group's configuration could not be read; the other groups are still replicated
}

// syncGroupConfigs replicates the configurations of groups.
func (s *session) syncGroupConfigs(ctx context.Context, store *syncStateStore) (differences, error) {
	g := s.groupConfigSync()
	found, err := g.run(ctx, store)
	if names := slices.Sorted(maps.Keys(g.unreadable)); len(names) > 0 {
		err = errors.Join(err, g.unreadable[names[0]])
	}
	return found, err
}

func (s *session) groupConfigSync() *groupConfigSync {
	return &groupConfigSync{session: s, unreadable: map[string]error{}}
}

func (g *groupConfigSync) run(ctx context.Context, store *syncStateStore) (differences, error) {
	names, err := g.configured(ctx, store)
	if err != nil || len(names) == 0 {
		return nil, err
	}
	rule := reconcile.Rule{Authority: reconcile.WinsIfUnset, Covers: func(string) bool { return true }}
	if g.targetIsPrimary() {
		rule.Authority = reconcile.Standby
	}
	side := func(alias string) settingsSide {
		return settingsSide{kind: groupConfigsKind, read: func(ctx context.Context, from kmsg.Requestor, names []string) (settingValues, error) {
			return g.describe(ctx, from, alias, names)
		}}
	}
	return g.reconcileSettings(ctx, store, settingsKind{source: side(g.Source), target: side(g.Target), write: g.alter,
		rule: func(string, map[string]reconcile.Value, map[string]reconcile.Value) reconcile.Rule { return rule }}, names)
}

// configured returns the chosen groups that have, or have had, overrides in the source, except the unrelated ones, and those that have
// members or are a separate application in the target.
func (g *groupConfigSync) configured(ctx context.Context, store *syncStateStore) ([]string, error) {
	chosen, err := g.groupFilter()
	if err != nil {
		return nil, err
	}
	var names []string
	var complete bool
	var listErr, unloaded error
	concurrently(
		func() { g.sourceGroups, listErr = groups.List(ctx, g.source.client, nil, nil) },
		func() { names, complete = groupsWithConfigs(ctx, g.source.client) },
		func() { unloaded = store.load(ctx, store.source, store.target) },
	)
	if err := cmp.Or(listErr, unloaded); err != nil {
		return nil, err
	}
	for _, group := range g.sourceGroups {
		if !complete && group.Type != groups.Classic { // no configuration applies to a classic group
			names = append(names, group.Name)
		}
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !chosen.has(name) })
	if g.overrides, err = g.describe(ctx, g.source.client, g.Source, names); err != nil {
		return nil, err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return len(g.overrides[name]) == 0 })
	names = append(names, store.topicsOf(groupConfigsKind, chosen.has)...)
	for _, name := range g.unrelated(ctx, slices.AppendSeq(slices.Clone(names), maps.Keys(g.unreadable))) {
		names = slices.DeleteFunc(names, func(other string) bool { return other == name })
		delete(g.overrides, name)
		delete(g.unreadable, name)
	}
	if len(names) == 0 {
		return nil, nil
	}
	inTarget, err := g.target.admin.ListGroups(ctx)
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	names = slices.DeleteFunc(slices.Compact(names), func(name string) bool { return hasMembers(inTarget[name]) })
	separate, err := g.separateGroups(ctx, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return inTarget[name].Group == "" }))
	for _, name := range separate {
		delete(g.overrides, name)
	}
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(separate, name) }), err
}

// unrelated returns those of the named groups that have offsets in the source, but only in topics that the flow does not replicate. A
// group whose offsets are missing or unreadable may yet read a replicated topic, so it is not among them.
func (g *groupConfigSync) unrelated(ctx context.Context, names []string) (found []string) {
	var existing []string
	share := map[string]bool{}
	for _, group := range g.sourceGroups {
		if slices.Contains(names, group.Name) {
			existing = append(existing, group.Name)
			share[group.Name] = group.Type == groups.Share
		}
	}
	replicated := func(topic string) bool { return g.topicInTarget(topic) != "" }
	for name, offsets := range fetchOffsets(ctx, g.source.groupClient.Client(), existing, func(name string) bool { return share[name] }) {
		if topics := slices.Collect(maps.Keys(offsets.Fetched)); offsets.Err == nil && len(topics) > 0 && !slices.ContainsFunc(topics, replicated) {
			found = append(found, name)
		}
	}
	return found
}

// groupsWithConfigs lists the groups with overrides, including those that have never run (KIP-1142). It returns false for a cluster
// before Kafka 4.1, and without DescribeConfigs on the cluster.
func groupsWithConfigs(ctx context.Context, from kmsg.Requestor) (names []string, complete bool) {
	request := kmsg.NewPtrListConfigResourcesRequest()
	request.ResourceTypes = []int8{int8(kmsg.ConfigResourceTypeGroupConfig)}
	response, err := request.RequestWith(ctx, from)
	if err != nil || response.ErrorCode != 0 || response.Version == 0 { // version 0 lists only the subscriptions of client metrics
		return nil, false
	}
	for _, resource := range response.ConfigResources {
		names = append(names, resource.Name)
	}
	return names, true
}

// describe returns the overrides of groups. It leaves out those that the cluster refuses to describe, and notes them as unreadable.
func (g *groupConfigSync) describe(ctx context.Context, from kmsg.Requestor, alias string, names []string) (settingValues, error) {
	if len(names) == 0 {
		return nil, nil
	}
	request := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range names {
		request.Resources = append(request.Resources,
			kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: name})
	}
	response, err := request.RequestWith(ctx, from)
	if err != nil {
		return nil, err
	}
	all := settingValues{}
	for _, group := range response.Resources {
		if err := kerr.ErrorForCode(group.ErrorCode); err != nil {
			g.unreadable[group.ResourceName] = groupConfigsError("DescribeConfigs", group.ResourceName, alias, err)
			continue
		}
		all[group.ResourceName] = map[string]reconcile.Value{}
		for _, c := range group.Configs {
			if c.Source == kmsg.ConfigSourceGroupConfig && c.Value != nil {
				all[group.ResourceName][c.Name] = reconcile.Value{Set: true, Text: *c.Value}
			}
		}
	}
	return all, nil
}

// groupConfigsError explains a failed request, whose name is also that of the permission that it needs.
func groupConfigsError(operation, group, alias string, err error) error {
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return fmt.Errorf("the mirror's user needs %s on the group %q in %s to replicate its configuration; allow that, or set %s=false: %w",
			operation, group, alias, keyGroupConfigs.Info().Name, err)
	}
	return fmt.Errorf("%s of the group %q in %s: %w", operation, group, alias, err)
}

// alter writes the source's values in one request, because some keys limit others. If the target rejects that, as Apache Kafka does
// for a key that only Millrace has, it writes the keys one by one.
func (g *groupConfigSync) alter(ctx context.Context, group string, due []reconcile.Difference) error {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}
	for _, d := range due {
		change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: d.Key, Op: kmsg.IncrementalAlterConfigOpDelete}
		if d.Source.Set {
			change.Op, change.Value = kmsg.IncrementalAlterConfigOpSet, &d.Source.Text
		}
		resource.Configs = append(resource.Configs, change)
	}
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Resources = append(request.Resources, resource)
	response, err := request.RequestWith(ctx, g.target.client)
	if err == nil && len(response.Resources) > 0 {
		err = kafkaerr.Code(response.Resources[0].ErrorCode, response.Resources[0].ErrorMessage)
	}
	switch {
	case errors.Is(err, kerr.InvalidConfig) && len(due) > 1:
		var errs []error
		for one := range slices.Chunk(due, 1) {
			errs = append(errs, g.alter(ctx, group, one))
		}
		return errors.Join(errs...)
	case err != nil:
		return groupConfigsError("AlterConfigs", group, g.Target, err)
	}
	for _, d := range due {
		// Verdict: harmless.
		g.log.Warn("changed a group's configuration in the target cluster to match the source",
			"in", g.Target, "group", group, "key", d.Key, "old", valueText(d.Target), "new", valueText(d.Source))
	}
	return nil
}

// syncsGroupConfigs reports whether the running flow replicates the configurations of groups. Otherwise only a promotion may do so.
func (f Flow) syncsGroupConfigs() bool {
	return keySyncGroupOffsets.Get(f.config) && keyGroupConfigs.Get(f.config)
}

// maintainGroupConfigs replicates the configurations of groups until ctx ends, if the flow is configured to.
func (s *session) maintainGroupConfigs(ctx context.Context) {
	if !s.syncsGroupConfigs() {
		return
	}
	store := s.openSyncState(settingsSyncTopic, s.String(), keyCheckpointReplicas)
	defer store.Close()
	s.repeat(ctx, syncJob("configurations of groups", keyOffsetsEvery.Get(s.config), func(ctx context.Context) error {
		_, err := s.syncGroupConfigs(ctx, store)
		return err
	}))
}
