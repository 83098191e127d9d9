package metadata

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

// A link copies topics from another cluster, its source. With the setting link.sync it also copies ACLs and quotas, which this file
// calls rules. The link applies the changes at its source, but preserves what a user has created, changed or deleted in this cluster.
// To tell these apart, it stores a mark for each rule among its own settings:
//
//	link.rule.KIND.DIGEST = "copy VALUE"   the link created the local rule, and keeps it equal to the source's
//	link.rule.KIND.DIGEST = "own VALUE"    the local rule, or its absence, is a user's decision
//
// KIND is acls or quotas. DIGEST identifies the rule (Rule.markKey). VALUE is the last value at the source; for an ACL it is 1.
//
// A link in standby mode also reverts the changes of users, unless the clients of topics that the link does not copy may depend on
// them.
//
// A topic that a link copies is read-only, and is called a copy. A promotion ends the copying, and makes the topic writable. The
// link setting kafka.LinkLeft+topic excludes a topic from the copying.

// LinkRuleMark is the prefix of the settings in which a link marks the ACLs and quotas that it has seen. Users can
// neither read nor set these settings.
const LinkRuleMark = "link.rule."

// LinkDeletedMark, followed by a topic name, is the key of a link setting. It records that the topic was promoted (made writable) and
// later deleted. The clients of that topic still use this cluster.
const LinkDeletedMark = LinkRuleMark + "promoted."

// Kafka's codes in an ACL.
const (
	ACLTopic, ACLGroup, ACLTransactionalID = 2, 3, 5 // resource types

	aclFirstOperation, aclLastOperation = 2, 15
)

// Entry returns the ACL without its id.
func (a ACL) Entry() acl.Entry {
	return acl.Entry{ResourceType: a.ResourceType, ResourceName: a.ResourceName, PatternType: a.PatternType, Principal: a.Principal,
		Host: a.Host, Operation: a.Operation, Permission: a.Permission, Inactive: a.Inactive}
}

// Covers reports whether the resource pattern of an ACL matches any of names, which must be sorted.
func (a ACL) Covers(names []string) bool { return copyrules.CoversAny(a.Entry(), names) }

// IsForClientResource reports whether an ACL is about topics, groups or transactional ids. The other ACLs grant permissions to
// administer a cluster.
func (a ACL) IsForClientResource() bool {
	return a.ResourceType == ACLTopic || a.ResourceType == ACLGroup || a.ResourceType == ACLTransactionalID
}

// Rule is an ACL or, if it has an Entity, one quota.
type Rule struct {
	ACL    ACL
	Entity []QuotaEntity
	Key    string
	// Value is the value of the quota, or 1 for an ACL. 0 means that the rule does not exist.
	Value float64
}

// Kind returns the entry of the setting link.sync that makes a link copy this rule: acls or quotas.
func (r Rule) Kind() string {
	if r.Entity != nil {
		return linkproto.SyncQuotas
	}
	return linkproto.SyncACLs
}

// markKey returns the key of the rule's mark among the link's settings. The key identifies the rule, and depends neither on its value
// nor on the id of its ACL. Keys are stored in the metadata, so their format must not change.
func (r Rule) markKey() string {
	a := r.ACL
	text := fmt.Appendf(nil, "%d %d %d %d %x %x %x %x %x", a.ResourceType, a.PatternType, a.Operation, a.Permission,
		a.ResourceName, a.Principal, a.Host, QuotaKey(r.Entity), r.Key)
	digest := sha256.Sum256(text)
	return fmt.Sprintf("%s%s.%x", LinkRuleMark, r.Kind(), digest[:16])
}

// Rules is a set of ACLs and quotas, indexed by Rule.markKey.
type Rules map[string]Rule

func (all Rules) add(r Rule) { all[r.markKey()] = r }

func (all Rules) entries() (entries []acl.Entry) {
	for _, r := range all {
		if r.Entity == nil {
			entries = append(entries, r.ACL.Entry())
		}
	}
	return entries
}

// Rules returns the ACLs and quotas of this cluster.
func (i *Image) Rules() Rules {
	all := make(Rules)
	for a := range i.ACLs() {
		all.add(Rule{ACL: *a, Value: 1})
	}
	for q := range i.Quotas() {
		for key, value := range q.Values {
			all.add(Rule{Entity: q.Entity, Key: key, Value: value})
		}
	}
	return all
}

// SourceRules returns the ACLs and quotas that a link has read at its source.
func SourceRules(source *wire.CreateAclsRequestLink) Rules {
	all := make(Rules)
	for _, a := range source.Acls {
		r := Rule{Value: 1, ACL: ACL{ResourceType: a.ResourceType, ResourceName: a.ResourceName, PatternType: a.PatternType,
			Principal: a.Principal, Host: a.Host, Operation: a.Operation, Permission: a.PermissionType}}
		r.ACL.Inactive = r.ACL.Entry().NeedsActivation() && !a.Active
		all.add(r)
	}
	for _, q := range source.Quotas {
		r := Rule{Entity: []QuotaEntity{}, Key: q.Key, Value: q.Value}
		for _, part := range q.Entity {
			r.Entity = append(r.Entity, QuotaEntity{Type: part.EntityType, Name: part.EntityName})
		}
		if r.Value > 0 {
			all.add(r)
		}
	}
	return all
}

// RuleChange is what a link has to change for one ACL or quota: the local rule and its mark, or only the mark.
type RuleChange struct {
	// Rule has the value at the source. If it is an ACL that exists in this cluster, it has the local id.
	Rule
	// Apply is true if the local rule is set to that value. Otherwise only the mark changes.
	Apply   bool
	MarkKey string
	// followsSource is true if the new mark is "copy", so that the link keeps the local rule equal to the source's.
	followsSource bool
}

// Mark returns the new value of the link setting that tracks the rule, "copy VALUE" or "own VALUE". It returns nil if the source
// lacks the rule.
func (c RuleChange) Mark() *string {
	if c.Value == 0 {
		return nil
	}
	return new(ruleMark(c.followsSource, c.Value))
}

// Refused returns the change for a rule that this cluster has rejected. It only marks the rule as "own", so that the link does not
// retry it.
func (c RuleChange) Refused() RuleChange {
	c.Apply, c.followsSource = false, false
	return c
}

func ruleMark(follows bool, value float64) string {
	text := strconv.FormatFloat(value, 'g', -1, 64)
	if follows {
		return "copy " + text
	}
	return "own " + text
}

// RuleChanges returns those changes from RuleDifferences that are safe to apply together. They are ordered so that it is also safe
// for the link to stop after any of them.
func (i *Image) RuleChanges(source *wire.CreateAclsRequestLink) (changes []RuleChange) {
	var wanted []copyrules.ACLChange
	byEntry := make(map[acl.Entry]RuleChange)
	for _, c := range i.RuleDifferences(source) {
		if !c.Apply || c.Entity != nil {
			changes = append(changes, c)
			continue
		}
		wanted = append(wanted, copyrules.ACLChange{Entry: c.ACL.Entry(), Remove: c.Value == 0})
		byEntry[c.ACL.Entry()] = c
	}
	if len(wanted) == 0 {
		return changes
	}
	safe, _ := copyrules.SafeACLChanges(SourceRules(source).entries(), i.Rules().entries(), wanted)
	for _, c := range safe {
		changes = append(changes, byEntry[c.Entry])
	}
	return changes
}

// RuleDifferences compares the ACLs and quotas that a link has read at its source with the link's marks, and with the rules of this
// cluster. It returns what the link should change.
func (i *Image) RuleDifferences(source *wire.CreateAclsRequestLink) []RuleChange {
	return i.ruleDifferences(source, i.Link(source.Name), nil)
}

// LocalRulesReplaced returns the local ACLs and quotas that a link would delete or overwrite if it had the given settings, and also copied
// the topics in newCopies.
func (i *Image) LocalRulesReplaced(source *wire.CreateAclsRequestLink, settings map[string]string, newCopies []string) (replaced []Rule) {
	ours := i.Rules()
	for _, c := range i.ruleDifferences(source, settings, newCopies) {
		if r, exists := ours[c.MarkKey]; exists && c.Apply {
			replaced = append(replaced, r)
		}
	}
	return replaced
}

func (i *Image) ruleDifferences(source *wire.CreateAclsRequestLink, settings map[string]string, newCopies []string) (changes []RuleChange) {
	scope := i.ruleScope(source.Name, settings)
	scope.copies = append(scope.copies, newCopies...)
	slices.Sort(scope.copies)
	if len(scope.copies) == 0 {
		return nil
	}
	standby := scope.standby
	sourceRules, localRules := SourceRules(source), i.Rules()
	keys := slices.Concat(slices.Collect(maps.Keys(sourceRules)), slices.Collect(maps.Keys(settings)))
	if standby {
		keys = slices.AppendSeq(keys, maps.Keys(localRules))
	}
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		rest, isRule := strings.CutPrefix(key, LinkRuleMark)
		if kind, _, _ := strings.Cut(rest, "."); !isRule || !slices.Contains(source.Kinds, kind) || !linkproto.Syncs(settings, kind) {
			continue
		}
		localRule, mark := localRules[key], settings[key]
		c := RuleChange{Rule: sourceRules[key], MarkKey: key}
		if localRule.Value != 0 {
			c.Rule, c.Value = localRule, sourceRules[key].Value
		}
		exists := c.Value != 0 || localRule.Value != 0
		if exists && mark == "" && !scope.accepts(c.Rule) {
			continue
		}
		if mark == "" && c.Value == 0 && scope.hasLocalPrincipal(c.Rule) {
			continue
		}
		unchangedHere := mark == "" && localRule.Value == 0 || mark == ruleMark(true, localRule.Value)
		shared := c.Value == localRule.Value || mark != "" && localRule.Value == 0
		c.followsSource = unchangedHere || standby && (shared || scope.servesOnlyCopies(c.Rule))
		c.Apply = c.followsSource && c.Value != localRule.Value
		switch {
		case exists && !standby && scope.concernsPromotedTopic(c.Rule):
		case c.Apply && c.Value == 0 && i.markedByAnother(source.Name, key):
		case c.Apply, *cmp.Or(c.Mark(), new("")) != mark:
			changes = append(changes, c)
		}
	}
	return changes
}

// SurplusAllows returns the local ALLOW ACLs that a link in standby mode keeps, although the source does not grant that access to the
// copied topics, to groups or to transactional ids. The link cannot tell whether such an ACL serves this cluster's own clients, or
// was revoked at the source while the link was unavailable.
func (i *Image) SurplusAllows(source *wire.CreateAclsRequestLink) (surplus []Rule) {
	scope, theirs := i.ruleScope(source.Name, i.Link(source.Name)), SourceRules(source)
	entries := theirs.entries()
	for key, r := range i.Rules() {
		switch a := r.ACL; {
		case theirs[key].Value != 0 && !theirs[key].ACL.Inactive, a.Permission != acl.Allow, a.Inactive:
		case !scope.accepts(r), scope.hasLocalPrincipal(r), i.markedByAnother(source.Name, key):
		case !slices.ContainsFunc(entries, func(e acl.Entry) bool { return copyrules.Implies(e, a.Entry()) }):
			surplus = append(surplus, r)
		}
	}
	return surplus
}

// InactiveCopies returns the ACLs that are inactive here, and active at the source of a link. A link never activates an existing ACL,
// because the upgrade of a cluster must not widen access to it.
func (i *Image) InactiveCopies(source *wire.CreateAclsRequestLink) (inactive []Rule) {
	local := i.InactiveACLs()
	if len(local) == 0 {
		return nil
	}
	theirs := SourceRules(source)
	for _, a := range local {
		if original, found := theirs[Rule{ACL: *a}.markKey()]; found && !original.ACL.Inactive {
			inactive = append(inactive, original)
		}
	}
	return inactive
}

func (s ruleScope) hasLocalPrincipal(r Rule) bool {
	return r.Entity == nil && s.localPrincipals.Match(r.ACL.Principal)
}

// markedByAnother reports whether the source of another link has the same rule. The rule must then not be deleted, because the other
// link did not create it and would not restore it.
func (i *Image) markedByAnother(link, markKey string) bool {
	for name := range i.ConfigResources(kafka.ResourceLink) {
		if name != link && i.Link(name)[markKey] != "" {
			return true
		}
	}
	return false
}

// MarksWithout returns the marks that otherLink needs once deletedLink is removed. Topics that deletedLink used to copy may have
// been promoted (made writable), and their clients depend on the ACLs and quotas that both sources had. So those rules are marked as
// "own", and no longer follow the source of otherLink.
func (i *Image) MarksWithout(deletedLink, otherLink string) map[string]string {
	marks, scope := make(map[string]string), i.ruleScope(deletedLink, i.Link(deletedLink))
	for key, r := range i.Rules() {
		if i.Link(deletedLink)[key] != "" && i.Link(otherLink)[key] == ruleMark(true, r.Value) && scope.concernsPromotedTopic(r) {
			marks[key] = ruleMark(false, r.Value)
		}
	}
	return marks
}

// ruleScope classifies the topics of this cluster for one link, to decide which ACLs and quotas the link copies. Each list is sorted.
type ruleScope struct {
	standby         bool
	patterns        linkproto.Patterns
	localPrincipals linkproto.Patterns // the principals whose local ACLs the link leaves alone
	copies          []string           // the topics that the link copies
	promoted        []string           // the promoted topics, and the copies that link.sync.hold matches
	notCopied       []string           // all topics of users that the link does not copy
	unrelated       []string           // notCopied, less the topics that match the patterns but are excluded by name (an audit log)
	// otherTopicUsers are the principals that an ACL allows to use a topic in notCopied, by its name or by a prefix.
	otherTopicUsers map[string]bool
}

func (i *Image) ruleScope(link string, settings map[string]string) (s ruleScope) {
	s.standby = linkproto.IsStandby(settings)
	s.patterns = linkproto.PatternsOf(settings, kafka.LinkTopics)
	s.localPrincipals = linkproto.PatternsOf(settings, linkproto.LocalKey)
	held := linkproto.PatternsOf(settings, linkproto.HoldKey)
	for t := range i.TopicsFrom("") {
		switch owner := i.LinkOf(t.Name); {
		case owner == link:
			s.copies = append(s.copies, t.Name)
			if held.Match(t.Name) {
				s.promoted = append(s.promoted, t.Name)
			}
		case s.standby && copyrules.OfCanary(t.Name): // a standby puts canary topics into none of the lists
		case !kafka.IsInternalTopic(t.Name):
			s.notCopied = append(s.notCopied, t.Name)
			if owner != "" || !s.patterns.Match(t.Name) || settings[kafka.LinkLeft+t.Name] == "" {
				s.unrelated = append(s.unrelated, t.Name)
			}
		}
	}
	s.otherTopicUsers = make(map[string]bool)
	for a := range i.ACLs() {
		if a.ResourceType == ACLTopic && a.Permission == acl.Allow && a.ResourceName != acl.Wildcard && a.Covers(s.notCopied) {
			s.otherTopicUsers[a.Principal] = true
		}
	}
	for key := range settings {
		if name, left := strings.CutPrefix(key, kafka.LinkLeft); left && i.Promoted(link, name) {
			s.promoted = append(s.promoted, name)
		}
	}
	slices.Sort(s.promoted)
	return s
}

// Promoted reports whether a link has stopped copying a topic because the topic was promoted, which made it writable. It returns
// false for the other topics that are excluded from the link, such as those that were deleted while they were copies.
func (i *Image) Promoted(link, topic string) bool {
	settings, p := i.Link(link), i.Topic(topic).Partition(0)
	return settings[kafka.LinkLeft+topic] != "" && i.LinkOf(topic) != link &&
		(p != nil && p.LeaderEpoch >= linkproto.PromotedEpoch || settings[LinkDeletedMark+topic] != "")
}

// accepts reports whether a link copies a rule that it sees for the first time. It copies the DENY ACLs of all topics, because they
// may be the exceptions to a copied ACL that allows a prefix. Only a link in standby mode copies the ACLs of topics that do not exist
// yet, because any other target cluster may use those names for its own topics.
func (s ruleScope) accepts(r Rule) bool {
	a := r.ACL
	switch {
	case r.Entity != nil:
		return true
	case !a.IsForClientResource() || a.Operation < aclFirstOperation || a.Operation > aclLastOperation:
		return false
	}
	return a.ResourceType != ACLTopic || a.Permission != acl.Allow || a.Covers(s.copies) || s.standby && s.coversFutureCopies(a)
}

// coversFutureCopies reports whether an ACL is about topics that do not exist here, and that the link would copy.
func (s ruleScope) coversFutureCopies(a ACL) bool {
	name := a.ResourceName
	if a.PatternType == acl.Prefixed {
		name += "x" // stands for any name with the prefix
	}
	return s.patterns.Match(name) && !a.Covers(s.notCopied)
}

// servesOnlyCopies reports whether an ACL or quota concerns only the topics that the link copies, so that no client of this cluster's
// own topics can depend on it.
func (s ruleScope) servesOnlyCopies(r Rule) bool {
	own := s.unrelated
	if s.concernsOtherTopicUser(r) {
		own = s.notCopied
	}
	switch a := r.ACL; {
	case a.ResourceType != ACLTopic:
		return len(own) == 0
	case a.Covers(s.copies):
		return !a.Covers(own)
	default:
		return s.coversFutureCopies(a)
	}
}

// concernsOtherTopicUser reports whether a rule can apply to a principal that uses topics which the link does not copy
// (ruleScope.otherTopicUsers). A quota that names no user applies to all principals.
func (s ruleScope) concernsOtherTopicUser(r Rule) bool {
	principal := cmp.Or(r.ACL.Principal, acl.AnyUser)
	for _, part := range r.Entity {
		if part.Type == "user" && part.Name != nil {
			principal = "User:" + *part.Name
		}
	}
	return s.otherTopicUsers[principal] || s.otherTopicUsers[acl.AnyUser] || principal == acl.AnyUser && len(s.otherTopicUsers) > 0
}

// concernsPromotedTopic reports whether an ACL or quota may concern the clients of a promoted topic, a former copy that was made
// writable. Those clients use this cluster now, and still need the rule even if it is removed at the source.
func (s ruleScope) concernsPromotedTopic(r Rule) bool {
	if r.ACL.ResourceType == ACLTopic {
		return r.ACL.Covers(s.promoted)
	}
	return len(s.promoted) > 0
}

var (
	aclPermissions = map[int8]string{2: "deny", acl.Allow: "allow"}
	aclResources   = map[int8]string{ACLTopic: "topic", ACLGroup: "group", 4: "cluster", ACLTransactionalID: "transactional id",
		6: "delegation token", 7: "user"}
	aclOperations = map[int8]string{2: "ALL", 3: "READ", 4: "WRITE", 5: "CREATE", 6: "DELETE", 7: "ALTER", 8: "DESCRIBE", 9: "CLUSTER_ACTION",
		10: "DESCRIBE_CONFIGS", 11: "ALTER_CONFIGS", 12: "IDEMPOTENT_WRITE", 13: "CREATE_TOKENS", 14: "DESCRIBE_TOKENS"}
)

func (r Rule) String() string {
	if r.Entity != nil {
		var words []string
		for _, e := range r.Entity {
			words = append(words, e.Type+" "+*cmp.Or(e.Name, new("<default>")))
		}
		slices.Sort(words)
		return fmt.Sprintf("%s=%s of %s", r.Key, strconv.FormatFloat(r.Value, 'f', -1, 64), strings.Join(words, " and "))
	}
	word := func(names map[int8]string, code int8) string { return cmp.Or(names[code], strconv.Itoa(int(code))) }
	a := r.ACL
	text := fmt.Sprintf("%s %s %s on %s %s", word(aclPermissions, a.Permission), a.Principal, word(aclOperations, a.Operation),
		word(aclResources, a.ResourceType), a.ResourceName)
	if a.PatternType == acl.Prefixed {
		text += "*"
	}
	if a.Host != "*" {
		text += " from " + a.Host
	}
	return text
}
