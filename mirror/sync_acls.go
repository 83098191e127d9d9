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

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// This file replicates the ACLs that name a single topic from a flow's source to its target. Several ACLs cannot be changed atomically, so
// it orders the changes such that the target never gives access that neither cluster gives.

// aclKey encodes an ACL as a string that is unique within its topic. aclOf decodes it.
func aclKey(r access.Rule) string {
	return fmt.Sprintf("%d %d %q %q", r.Permission, r.Operation, r.Principal, r.Host)
}

func aclOf(topic, key string) (access.Rule, error) {
	r := access.Rule{Resource: access.Resource{Kind: kmsg.ACLResourceTypeTopic, Name: topic, Pattern: kmsg.ACLResourcePatternTypeLiteral}}
	_, err := fmt.Sscanf(key, "%d %d %q %q", &r.Permission, &r.Operation, &r.Principal, &r.Host)
	return r, err
}

// topicACLs returns all ACLs on topics.
func topicACLs(ctx context.Context, from kmsg.Requestor) ([]access.Rule, error) {
	onTopics := access.On(nil)
	onTopics.ResourceType = kmsg.ACLResourceTypeTopic
	return access.Matching(ctx, from, onTopics)
}

func isLiteral(r access.Rule) bool { return r.Pattern == kmsg.ACLResourcePatternTypeLiteral }

func namesOneTopic(r access.Rule) bool {
	return r.Kind == kmsg.ACLResourceTypeTopic && isLiteral(r) && r.Name != acl.Wildcard
}

func entriesOf(rules []access.Rule) (entries []acl.Entry) {
	for _, r := range rules {
		entries = append(entries, r.Entry())
	}
	return entries
}

// copiedACL returns what an ACL on a topic becomes in the target. In provenance mode, clients write in every region, so the ACL is
// unchanged. Otherwise the mirror should be the only writer of a remote topic, so, as in MirrorMaker 2, Write is left out and All becomes
// Read.
func (f Flow) copiedACL(r access.Rule) (_ access.Rule, copied bool) {
	if f.provenance {
		return r, true
	}
	allow := r.Permission == kmsg.ACLPermissionTypeAllow
	if !f.selectsTopic(r.Name, keyCopyHeartbeats.Get(f.config)) || allow && r.Operation == kmsg.ACLOperationWrite {
		return r, false
	}
	r.Name = f.remote(r.Name)
	if allow && r.Operation == kmsg.ACLOperationAll {
		if f.isLinkFailback() { // the target has All already, and an added Read would outlast its revocation
			return r, false
		}
		r.Operation = kmsg.ACLOperationRead
	}
	return r, true
}

// aclsSide returns the reader of one cluster's literal ACLs on topics. project converts each ACL to its form in the target. Each read also
// stores all of the cluster's ACLs on topics in seen.
func aclsSide(seen *[]acl.Entry, project func(access.Rule) (access.Rule, bool)) settingsSide {
	return settingsSide{kind: "ACLs", read: func(ctx context.Context, from kmsg.Requestor, topics []string) (settingValues, error) {
		rules, err := topicACLs(ctx, from)
		if err != nil {
			return nil, err
		}
		*seen = entriesOf(rules)
		all := settingValues{}
		for _, topic := range topics {
			all[topic] = map[string]reconcile.Value{}
		}
		for _, rule := range rules {
			if rule, copied := project(rule); copied && isLiteral(rule) && all[rule.Name] != nil {
				all[rule.Name][aclKey(rule)] = reconcile.Value{Set: true}
			}
		}
		return all, nil
	}}
}

// syncACLs replicates the grants and revocations of ACLs that name a topic.
func (s *session) syncACLs(ctx context.Context, store *syncStateStore) (differences, error) {
	rules, err := topicACLs(ctx, s.source.client)
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading the ACLs of %s: %w", s.Source, err)
	}
	rules = slices.DeleteFunc(rules, func(r access.Rule) bool { return !isLiteral(r) })
	source, err := s.selectedTopics(ctx)
	if err != nil {
		return nil, err
	}
	target, err := s.target.list(ctx)
	if err != nil {
		return nil, err
	}
	var sourceACLs, targetACLs []acl.Entry
	originals := map[string][]string{} // the source topics of each remote topic
	kind := settingsKind{
		source: aclsSide(&sourceACLs, s.copiedACL),
		target: aclsSide(&targetACLs, func(r access.Rule) (access.Rule, bool) { return r, true }),
		write:  s.alterACLs,
		unsafe: func(topic string, due []reconcile.Difference) map[string]string {
			return s.unsafeACLs(sourceACLs, targetACLs, originals[topic], topic, due)
		},
		rule: func(topic string, _, _ map[string]reconcile.Value) reconcile.Rule {
			return reconcile.Rule{Authority: s.authority(target.topics.Has(topic)), KeepInitial: true, Covers: func(string) bool { return true }}
		},
	}
	var topics []string
	for name := range source.topics {
		originals[s.remote(name)] = append(originals[s.remote(name)], name)
	}
	if !s.provenance { // MirrorMaker 2 also copies the ACLs of topics that do not exist
		kind.source.kind = "ACLs for " + s.Target
		for _, rule := range rules {
			if copied, ok := s.copiedACL(rule); ok && source.excluded[rule.Name] == "" && originals[copied.Name] == nil {
				originals[copied.Name] = []string{rule.Name}
			}
		}
		if err := store.load(ctx, store.source, store.target); err != nil {
			return nil, err
		}
		topics = append(topics, store.topicsOf(kind.source.kind, func(topic string) bool { return !target.topics.Has(topic) })...)
	}
	topics = slices.AppendSeq(topics, maps.Keys(originals))
	slices.Sort(topics)
	found, err := s.reconcileSettings(ctx, store, kind, slices.Compact(topics))
	if errors.Is(err, kerr.SecurityDisabled) && len(rules) == 0 {
		return nil, nil
	}
	return found, err
}

// aclChanges returns the additions and removals that make a topic's ACLs in the target equal to the source's. aclKey has made the keys of
// the differences from real ACLs, so they parse.
func aclChanges(topic string, due []reconcile.Difference) (changes []copyrules.ACLChange) {
	for _, d := range due {
		rule, _ := aclOf(topic, d.Key)
		changes = append(changes, copyrules.ACLChange{Entry: rule.Entry(), Remove: !d.Source.Set})
	}
	return changes
}

// unsafeACLs finds the due changes to a remote topic's ACLs that would give access which neither cluster gives. It returns the reason for
// each, by ACL key.
func (f Flow) unsafeACLs(source, target []acl.Entry, originals []string, topic string, due []reconcile.Difference) map[string]string {
	applying := source // for the wildcard, which connector mode copies if topics keep their names
	if topic != acl.Wildcard {
		applying = nil
		for _, name := range originals {
			applying = append(applying, copyrules.OnTopic(source, name, topic)...)
		}
	}
	reasons := map[string]string{}
	var changes []copyrules.ACLChange
	for _, c := range aclChanges(topic, due) {
		implies := func(e acl.Entry) bool { return copyrules.Implies(e, c.Entry) }
		if !c.Remove && c.NeedsActivation() && !slices.ContainsFunc(applying, implies) { // creating it would activate it
			reasons[aclKey(access.RuleOf(c.Entry))] = fmt.Sprintf("it is inactive in %s; create it again there, or remove it", f.Source)
		} else {
			changes = append(changes, c)
		}
	}
	_, withheld := copyrules.SafeACLChanges(applying, target, changes)
	for _, w := range withheld {
		reasons[aclKey(access.RuleOf(w.Entry))] = f.whyUnsafe(w)
	}
	return reasons
}

func (f Flow) whyUnsafe(w copyrules.Withheld) string {
	if w.Because.Permission == acl.Deny {
		return fmt.Sprintf("%q applies only in %s; create that deny in %s", access.RuleOf(w.Because), f.Source, f.Target)
	}
	return fmt.Sprintf("it restricts %q, which only %s has", access.RuleOf(w.Because), f.Target)
}

// alterACLs applies the changes in the safe order that ACLChange.Rank gives, with one request for each rank. After a failure it sends no
// later rank.
func (s *session) alterACLs(ctx context.Context, topic string, due []reconcile.Difference) error {
	byRank := map[int][]copyrules.ACLChange{}
	for _, change := range aclChanges(topic, due) {
		byRank[change.Rank()] = append(byRank[change.Rank()], change)
	}
	for _, rank := range slices.Sorted(maps.Keys(byRank)) {
		if err := s.changeACLs(ctx, byRank[rank]); err != nil {
			return fmt.Errorf("writing ACLs to %s: %w", s.Target, err)
		}
	}
	return nil
}

// changeACLs writes changes that are all additions, or all removals.
func (s *session) changeACLs(ctx context.Context, changes []copyrules.ACLChange) (err error) {
	var rules []access.Rule
	for _, change := range changes {
		rules = append(rules, access.RuleOf(change.Entry))
	}
	done := "added an ACL"
	if changes[0].Remove {
		done = "removed an ACL"
		rules, err = access.RemoveRules(ctx, s.target.client, rules)
	} else if err := access.AddRules(ctx, s.target.client, rules); err != nil {
		return err
	}
	for _, rule := range rules {
		// Verdict: harmless.
		s.log.Warn(done, "in", s.Target, "acl", rule.String())
	}
	return err
}

// witnesses distinguishes a revoked ACL from one that a cluster has lost with its disks. Each recorded set of ACLs names a witness, which
// is a topic that existed then. If that topic is gone, the cluster may have lost its data. See reconcile.Settings.Witness.
type witnesses struct {
	exist    map[string]bool   // the ids of all topics
	own      string            // the id of one of the mirror's topics, which users do not delete
	named    map[string]string // the ids by the topics' names in the target
	fallback string            // the id of any topic
}

func (s *session) witnesses(ctx context.Context, cluster *clusterClients) (*witnesses, error) {
	metadata, err := cluster.list(ctx)
	if err != nil {
		return nil, err
	}
	w := &witnesses{exist: map[string]bool{}, named: map[string]string{}}
	w.own = cmp.Or(offsetmap.IDText(metadata.topics[settingsSyncTopic].ID), offsetmap.IDText(metadata.topics[s.policy.offsetSyncs(s.Target)].ID))
	for _, t := range metadata.topics.Sorted() {
		name, id := t.Topic, offsetmap.IDText(t.ID)
		if cluster == s.source {
			name = s.remote(name)
		}
		w.exist[id], w.named[name], w.fallback = true, id, cmp.Or(w.fallback, id)
	}
	return w, nil
}

// confirm returns the stored entry of a topic's ACLs, with a witness that exists now. If the entry's witness is gone, the entry is reset,
// so that the next observation counts as the first.
func (w *witnesses) confirm(entry reconcile.Settings, topic string) reconcile.Settings {
	if entry.Witness != "" && !w.exist[entry.Witness] {
		entry = reconcile.Settings{}
	}
	entry.Witness = cmp.Or(w.own, w.named[topic], entry.Witness, w.fallback)
	return entry
}
