package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

// explainRights adds the permissions that a restore needs to an authorization error. It returns other errors unchanged.
func explainRights(err error) error {
	_, denied := errors.AsType[*kadm.AuthError](err)
	for _, code := range []error{kerr.ClusterAuthorizationFailed, kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed} {
		denied = denied || errors.Is(err, code)
	}
	if !denied {
		return err
	}
	return fmt.Errorf("restore as a super user: a restore creates a link, which needs ALTER and ALTER_CONFIGS on the cluster; "+
		"it also needs CREATE and ALTER_CONFIGS on the topics, and READ on the groups: %w", err)
}

// savedRules returns the ACLs of the point.
func (r *Restore) savedRules() (rules []access.Rule) {
	for _, a := range r.settings.ACLs {
		on := access.Resource{Kind: kmsg.ACLResourceType(a.ResourceType), Name: a.ResourceName,
			Pattern: kmsg.ACLResourcePatternType(a.PatternType)}
		rule := access.Rule{Resource: on, Principal: a.Principal, Host: a.Host,
			Operation: kmsg.ACLOperation(a.Operation), Permission: kmsg.ACLPermissionType(a.Permission)}
		rule.Inactive = rule.Entry().NeedsActivation() && !a.Active
		rules = append(rules, rule)
	}
	return rules
}

// covering is applying for a topic: it returns the ACLs whose resource pattern matches that topic.
func covering(rules []access.Rule, topic string) []access.Rule {
	return applying(rules, kmsg.ACLResourceTypeTopic, topic)
}

// applying returns the ACLs whose resource pattern matches the resource with this type and name.
func applying(rules []access.Rule, kind kmsg.ACLResourceType, name string) (found []access.Rule) {
	for _, rule := range rules {
		if rule.Kind == kind && copyrules.Covers(rule.Entry(), name) {
			found = append(found, rule)
		}
	}
	return found
}

// unmatched returns the ACLs in rules that have the given permission type (allow or deny) and that no ACL in others implies. The comparison
// considers principals, hosts and operations, and ignores the resource patterns.
func unmatched(rules, others []access.Rule, permission kmsg.ACLPermissionType) (left []access.Rule) {
	for _, rule := range rules {
		implies := func(o access.Rule) bool {
			o.Resource = rule.Resource
			return copyrules.Implies(o.Entry(), rule.Entry())
		}
		if rule.Permission == permission && !slices.ContainsFunc(others, implies) {
			left = append(left, rule)
		}
	}
	return left
}

// ruleSet collects ACLs, and the topics that they concern.
type ruleSet struct {
	rules  map[string]bool
	topics []string
}

func (s *ruleSet) add(topic string, rules []access.Rule) {
	if len(rules) == 0 {
		return
	}
	if s.rules == nil {
		s.rules = map[string]bool{}
	}
	for _, rule := range rules {
		s.rules[rule.String()] = true
	}
	s.topics = append(s.topics, topic)
}

func (s *ruleSet) texts() (topics, rules string) {
	return kafka.SomeOf(s.topics), kafka.SomeOf(slices.Sorted(maps.Keys(s.rules)))
}

// checkTopicRights compares the rules that the restored topics get with those that their originals had. A restore of some topics
// brings no ACLs, so it refuses to give records to a user who was denied them.
func (r *Restore) checkTopicRights(ctx context.Context, c *cluster) error {
	if r.o.has(ACLs) || len(r.topics) == 0 {
		return nil
	}
	saved, waived := r.savedRules(), slices.Contains(r.o.Without, ACLs)
	protest := func(text string, args ...any) {
		if waived {
			r.Plan.note(text, args...)
		} else {
			r.Plan.refuse(text+"; --without acls restores nevertheless", args...)
		}
	}
	allowed := saved // what counts as access that the originals gave
	present, err := access.Rules(ctx, r.o.Client, nil)
	switch {
	case errors.Is(err, kerr.SecurityDisabled) && len(saved) > 0:
		protest("the backup has ACLs, and this cluster has no authorizer, so every client can read the topics")
		return nil
	case errors.Is(err, kerr.SecurityDisabled):
		return nil
	case err != nil:
		return err
	case r.o.renames(): // the original may have got rules since the point, also in a cluster that was restored from this backup
		saved = slices.Concat(saved, present)
		if c.id == r.o.Backup.ClusterID {
			allowed = saved
		}
	}
	var undenied, lifted, lost, gained, bare ruleSet
	for _, t := range r.topics {
		had, gets := covering(saved, t.original), covering(present, t.Name)
		if denials := unmatched(had, gets, kmsg.ACLPermissionTypeDeny); c.id == r.o.Backup.ClusterID && t.Name == t.original {
			lifted.add(t.Name, denials) // by an administrator of this very cluster
		} else {
			undenied.add(t.Name, denials)
		}
		lost.add(t.Name, unmatched(had, gets, kmsg.ACLPermissionTypeAllow))
		gained.add(t.Name, unmatched(gets, covering(allowed, t.original), kmsg.ACLPermissionTypeAllow))
		if len(gets) == 0 {
			bare.add(t.Name, had)
		}
	}
	if topics, rules := undenied.texts(); topics != "" {
		protest("these ACLs protect the originals, and do not cover %s: %s; add such rules first", topics, rules)
	}
	if topics, rules := lifted.texts(); topics != "" {
		r.Plan.note("these ACLs covered %s at the point, and were removed since: %s", topics, rules)
	}
	if topics, rules := lost.texts(); topics != "" {
		r.Plan.note("these ACLs gave access at the point, and do not cover %s now: %s", topics, rules)
	}
	r.noteGainedAccess(gained)
	if topics, _ := bare.texts(); topics != "" {
		const key = "allow.everyone.if.no.acl.found"
		broker, err := configs.Query{Kind: configs.Broker}.Of(ctx, r.o.Client, strconv.Itoa(int(c.broker)))
		if slices.ContainsFunc(broker, func(e configs.Entry) bool { return e.Name == key }) { // brokers do not give out its value
			protest("no ACL covers %s, and the brokers set %s, which may open them to every user; add rules first", topics, key)
		}
		return err
	}
	return nil
}

func (r *Restore) noteGainedAccess(gained ruleSet) {
	if topics, rules := gained.texts(); topics != "" {
		r.Plan.note("these ACLs give access to %s, and did not cover the originals: %s", topics, rules)
	}
}
