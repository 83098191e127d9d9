package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// This file compares the ACLs of a flow's source and target, to tell whether a failover is safe. Each difference becomes a finding with a
// severity: a note, a warning, or a blocker, which refuses the failover. A difference is a blocker if the target would give more access
// than the source.

// acls compares the ACLs of both clusters in both directions, including those that the flow does not replicate.
func (c *comparison) acls(ctx context.Context) error {
	sourceACLs, err := access.Rules(ctx, c.source.client, nil)
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("reading the ACLs of %s: %w", c.Source, err)
	}
	targetACLs, err := access.Rules(ctx, c.target.client, nil)
	if errors.Is(err, kerr.SecurityDisabled) && len(sourceACLs) == 0 {
		return nil
	}
	if err != nil {
		return fmt.Errorf("reading the ACLs of %s: %w", c.Target, err)
	}
	target := entriesOf(targetACLs)
	err = c.settings(ctx, c.syncACLs, keySyncACLs, func(topic string, d reconcile.Difference) (string, severity) {
		rule, _ := aclOf(topic, d.Key) // aclKey has made the key from a real ACL, so it parses
		lacks, only := fmt.Sprintf("%s lacks %q", c.Target, rule), fmt.Sprintf("only %s has %q", c.Target, rule)
		switch deny := rule.Permission == kmsg.ACLPermissionTypeDeny; {
		case d.Source.Set && c.targetIsPrimary() && d.Outcome == reconcile.Conflict: // the ACL was created in the standby region only
			return lacks, note
		case d.Source.Set && (deny || len(copyrules.OnTopic(target, topic, topic)) == 0): // a topic without ACLs may be open to everyone
			return lacks, blocker
		case d.Source.Set:
			return lacks, warning
		case c.isLinkFailback() && slices.Contains(sourceACLs, rule): // a failback: the cluster link had copied the ACL to the source
			return "", note
		case deny && c.provenance:
			return only, warning
		case !deny && (d.Outcome == reconcile.Due || c.targetIsPrimary()): // the source has revoked it
			return only, blocker
		}
		return only, note
	})
	c.reportExposures(entriesOf(sourceACLs), target)
	c.reportInactiveCopies(sourceACLs, targetACLs)
	err = errors.Join(err, c.reportIgnoredDenies(ctx, sourceACLs, targetACLs))
	if c.partial {
		return err
	}
	if c.meantForFailover() && len(targetACLs) > 0 {
		c.compareSCRAMUsers(ctx, targetACLs)
	}
	for _, rule := range rulesNotIn(sourceACLs, targetACLs) {
		if c.neededButNotCopied(rule) {
			c.add(note, "%s lacks %q, which the mirror does not replicate", c.Target, rule)
		}
	}
	for _, rule := range rulesNotIn(targetACLs, sourceACLs) {
		if c.meantForFailover() && (!namesOneTopic(rule) || c.awaitsTopic(rule)) {
			c.add(note, "only %s has %q, which the mirror does not replicate", c.Target, rule)
		}
	}
	return err
}

func rulesNotIn(rules, others []access.Rule) []access.Rule {
	has := map[access.Rule]bool{}
	for _, rule := range others {
		has[rule] = true
	}
	return slices.DeleteFunc(slices.Clone(rules), func(r access.Rule) bool { return has[r] })
}

// reportInactiveCopies reports the ACLs that apply in the source, and whose copies are inactive. The mirror does not activate them, because
// the upgrade of the target must not widen access to it.
func (c *comparison) reportInactiveCopies(source, target []access.Rule) {
	for _, rule := range source {
		if !namesOneTopic(rule) || rule.Inactive || !rule.Entry().NeedsActivation() {
			continue
		}
		inactive, copied := c.copiedACL(rule)
		inactive.Inactive = true
		if copied && slices.Contains(target, inactive) {
			c.add(warning, "%q is inactive in %s; create it again there", inactive, c.Target)
		}
	}
}

// reportIgnoredDenies reports the copies of denies for a network that the target stores, but does not apply.
func (c *comparison) reportIgnoredDenies(ctx context.Context, source, target []access.Rule) error {
	var copies []access.Rule
	for _, rule := range source {
		if namesOneTopic(rule) {
			rule, _ = c.copiedACL(rule)
		}
		if acl.IsNetwork(rule.Host) && slices.Contains(target, rule) {
			copies = append(copies, rule)
		}
	}
	ignored, err := access.IgnoredDenies(ctx, c.source.client, c.target.client, copies)
	for _, rule := range ignored {
		c.add(blocker, "%q has no effect in %s, which ignores networks in ACLs; upgrade that cluster, or deny single addresses instead", rule, c.Target)
	}
	return err
}

// reportExposures reports the remote topics on which the target allows what the source denies by a prefixed or wildcard ACL. It ignores a
// deny of Write, because an operator may have added that to fence the source's producers for the failover.
func (c *comparison) reportExposures(source, target []acl.Entry) {
	denies := slices.DeleteFunc(source, func(e acl.Entry) bool {
		return e.Permission != acl.Deny || e.Operation == acl.Write || namesOneTopic(access.RuleOf(e))
	})
	level := blocker
	if !keySyncACLs.Get(c.config) || c.targetIsPrimary() {
		level = note
	}
	for _, topic := range c.sourceMetadata.topics.Names() {
		remote := c.remote(topic)
		denied := copyrules.OnTopic(denies, topic, remote)
		if len(denied) == 0 {
			continue
		}
		var granted []copyrules.ACLChange
		present := copyrules.OnTopic(target, remote, remote)
		for _, e := range present {
			granted = append(granted, copyrules.ACLChange{Entry: e})
		}
		if _, unsafe := copyrules.SafeACLChanges(denied, present, granted); len(unsafe) > 0 {
			c.add(level, "%q applies in %s, and %s", access.RuleOf(unsafe[0].Entry), c.Target, c.whyUnsafe(unsafe[0]))
		}
	}
}

// awaitsTopic reports whether an ACL names a selected topic that the source does not have yet. Provenance mode replicates such an ACL only
// once the topic exists.
func (c *comparison) awaitsTopic(r access.Rule) bool {
	return c.provenance && !c.sourceMetadata.topics.Has(r.Name) && c.Flow.selectsTopic(r.Name, false)
}

// neededButNotCopied reports whether an ACL of the source may matter after a failover although the flow leaves it out.
func (c *comparison) neededButNotCopied(r access.Rule) bool {
	switch {
	case namesOneTopic(r):
		copied, ok := c.copiedACL(r)
		return c.awaitsTopic(r) || c.sourceMetadata.topics.Has(r.Name) && (!ok || copied.Operation != r.Operation)
	case c.meantForFailover() || c.policy.identity: // a prefixed ACL may match a topic that is created later
		return true
	case r.Kind != kmsg.ACLResourceTypeTopic:
		return r.Kind == kmsg.ACLResourceTypeGroup || r.Kind == kmsg.ACLResourceTypeTransactionalId
	}
	return copyrules.CoversAny(r.Entry(), c.sourceMetadata.topics.Names())
}
