package restore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/kafka"
)

// The checks in this file concern a target that is in use, and has its own topics, ACLs, quotas or group settings.

// ownTopics returns the target's topics that this restore has not created, sorted. A cluster that has only its audit log counts as empty.
func (r *Restore) ownTopics(c *cluster) []string {
	own := slices.DeleteFunc(slices.Sorted(maps.Keys(c.topics)), func(name string) bool { return r.created(name, c.topics[name]) })
	if slices.Equal(own, []string{r.auditTopic}) {
		return nil
	}
	return own
}

// ownGroups returns the groups that the point lacks, if the target has topics of its own.
func (r *Restore) ownGroups(ctx context.Context, c *cluster) []string {
	if len(r.ownTopics(c)) == 0 {
		return nil
	}
	listed, err := kadm.NewClient(r.o.Client).ListGroups(ctx)
	if err != nil {
		r.Plan.note("it is unknown whether the backup's ACLs apply to this cluster's own groups: %v", err)
	}
	for _, g := range r.point.Groups {
		delete(listed, g.Name)
	}
	return listed.Groups()
}

// ownTransactionalIDs returns all that the target knows, if it has topics of its own. A restore creates none.
func (r *Restore) ownTransactionalIDs(ctx context.Context, c *cluster) []string {
	if len(r.ownTopics(c)) == 0 {
		return nil
	}
	listed, err := kadm.NewClient(r.o.Client).ListTransactions(ctx, nil, nil)
	if err != nil {
		r.Plan.note("it is unknown whether the backup's ACLs apply to this cluster's own transactional ids: %v", err)
	}
	return listed.TransactionalIDs()
}

// checkMergedACLs refuses ACLs that would change who may use the target's own topics, groups or transactional ids. It also names
// the target's ACLs that give additional access to the restored topics.
func (r *Restore) checkMergedACLs(ctx context.Context, c *cluster, present []access.Rule) {
	saved := r.savedRules()
	added := func(rules, existing []access.Rule) []access.Rule {
		return slices.Concat(unmatched(rules, existing, kmsg.ACLPermissionTypeAllow), unmatched(rules, existing, kmsg.ACLPermissionTypeDeny))
	}
	administrators := added(administering(saved), administering(present))
	var imposed, gained ruleSet
	for _, name := range r.ownTopics(c) {
		if !r.restores(name) { // otherwise checkNames refuses it
			imposed.add(name, slices.Concat(added(covering(saved, name), covering(present, name)), administrators))
		}
	}
	for _, name := range r.ownGroups(ctx, c) {
		const group = kmsg.ACLResourceTypeGroup
		imposed.add("group "+name, added(applying(saved, group, name), applying(present, group, name)))
	}
	for _, name := range r.ownTransactionalIDs(ctx, c) {
		const id = kmsg.ACLResourceTypeTransactionalId
		imposed.add("transactional id "+name, added(applying(saved, id, name), applying(present, id, name)))
	}
	for _, t := range r.topics {
		gained.add(t.Name, unmatched(covering(present, t.Name), covering(saved, t.Name), kmsg.ACLPermissionTypeAllow))
	}
	if len(imposed.topics) > 0 {
		r.Plan.refuse("these ACLs of the backup would change the access to this cluster's own %s: %s; "+
			"to accept that, add them with `millrace acl` first. --without acls restores no ACL",
			kafka.SomeOf(imposed.topics), strings.Join(slices.Sorted(maps.Keys(imposed.rules)), ", "))
	}
	r.noteGainedAccess(gained)
}

// administering returns the rules about changing ACLs. A user who may do that can get access to any topic.
func administering(rules []access.Rule) []access.Rule {
	return slices.DeleteFunc(slices.Clone(rules), func(rule access.Rule) bool {
		return rule.Kind != kmsg.ACLResourceTypeCluster || rule.Operation != kmsg.ACLOperationAlter && rule.Operation != kmsg.ACLOperationAll
	})
}

// restores reports whether the restore creates a topic of this name.
func (r *Restore) restores(name string) bool {
	return slices.ContainsFunc(r.topics, func(t *topic) bool { return t.Name == name })
}

// chooseQuotas selects the quotas of the backup for which the target has no value of its own.
func (r *Restore) chooseQuotas(ctx context.Context, c *cluster) error {
	present, err := access.Quotas(ctx, r.o.Client)
	if err != nil {
		return err
	}
	own := map[string]kadm.ClientQuotaValues{}
	for _, q := range present {
		slices.SortFunc(q.Entity, func(a, b kadm.ClientQuotaEntityComponent) int { return strings.Compare(a.Type, b.Type) })
		own[q.Entity.String()] = q.Values
	}
	var kept, added []string
	for _, q := range r.settings.Quotas {
		entity := entityOf(q).String()
		q.Values = maps.Clone(q.Values)
		for _, v := range own[entity] {
			if saved, has := q.Values[v.Key]; has && saved != v.Value {
				kept = append(kept, v.Key+" of "+entity)
				delete(q.Values, v.Key)
			}
		}
		if len(q.Values) > 0 {
			r.quotas = append(r.quotas, q)
			added = append(added, entity)
		}
	}
	if len(kept) > 0 {
		r.Plan.note("these quotas differ from the backup's, and keep their values: %s", kafka.SomeOf(kept))
	}
	if len(added) > 0 && len(r.ownTopics(c)) > 0 {
		r.Plan.note("the restored quotas also limit the matching clients of this cluster's own topics: %s", kafka.SomeOf(added))
	}
	return nil
}

// keepGroupSettings removes from the settings of a group those that have another value in the target.
func (r *Restore) keepGroupSettings(ctx context.Context, group string, settings map[string]string) error {
	present, err := configs.Query{Kind: configs.Group}.Of(ctx, r.o.Client, group)
	for _, e := range present {
		if saved, has := settings[e.Name]; has && e.Source == kmsg.ConfigSourceGroupConfig && e.Value != nil && *e.Value != saved {
			r.Plan.note("the group %s keeps %s=%s; the backup has %s", group, e.Name, *e.Value, saved)
			delete(settings, e.Name)
		}
	}
	return err
}

// noteGroupSettings names the settings that groups lack after a restore of some topics into another cluster. They decide, for example,
// whether a share group delivers aborted records, and whether it has a dead-letter queue.
func (r *Restore) noteGroupSettings(c *cluster) {
	if r.o.Whole() || c.id == r.o.Backup.ClusterID {
		return
	}
	for _, g := range r.changedGroups() {
		var settings []string
		for key, value := range r.settings.Groups[g.Name] {
			settings = append(settings, fmt.Sprintf("%s=%s", key, value))
		}
		slices.Sort(settings)
		if len(settings) > 0 {
			r.Plan.note("the settings of the group %s are not restored; it had %s", g.Name, strings.Join(settings, ", "))
		}
	}
}
