package link

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/java/jaas"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// The checks in this file find what a failover would miss because the link does not copy it. They only report, and change nothing.

// storedTopics returns the topics of which the source's brokers have replicas. Unlike Metadata, DescribeLogDirs also lists those that
// the link may not describe. With an error, it returns the topics of the brokers that have answered.
func (s *source) storedTopics(ctx context.Context, brokers []int32) (map[string]bool, error) {
	responses, errs := make([]*wire.DescribeLogDirsResponse, len(brokers)), make([]error, len(brokers))
	each(len(brokers), func(i int) {
		responses[i], errs[i] = call[*wire.DescribeLogDirsResponse](ctx, s, brokers[i], roundLane, &wire.DescribeLogDirsRequest{})
	})
	stored := make(map[string]bool)
	for i, response := range responses {
		if errs[i] != nil {
			continue
		}
		if len(response.Results) == 0 { // older versions have no error code
			errs[i] = cmp.Or(response.ErrorCode, kafka.ClusterAuthorizationFailed)
		}
		for _, dir := range response.Results {
			for _, t := range dir.Topics {
				stored[t.Name] = true
			}
		}
	}
	return stored, cmp.Or(errs...)
}

// hiddenTopics returns the topics that a failover needs, and that the source hides from the link. It may return a partial list together with an
// error.
func (s *source) hiddenTopics(ctx context.Context, local *step) ([]string, error) {
	stored, unlisted := s.storedTopics(ctx, local.source.brokers)
	covered := local.coverage()
	maps.DeleteFunc(stored, func(name string, _ bool) bool { return local.source.topics[name] != nil || !covered(name) })
	if len(stored) == 0 {
		return nil, unlisted
	}
	named, err := s.listTopics(ctx, roundLane, slices.Sorted(maps.Keys(stored)), nil) // they may also be new, or deleted
	if err != nil {
		return nil, err
	}
	visible := func(name string) bool { return named.topics[name].code != kafka.TopicAuthorizationFailed }
	return slices.DeleteFunc(named.names(), visible), unlisted
}

// coverage returns a function that reports whether both clusters of a standby pair should have a topic.
func (s *step) coverage() func(topic string) bool {
	settings := s.image.Link(s.link)
	wanted := linkproto.PatternsOf(settings, kafka.LinkTopics)
	return func(topic string) bool {
		excluded := settings[kafka.LinkLeft+topic] != "" && !s.image.Promoted(s.link, topic)
		return wanted.Match(topic) && !excluded && !kafka.IsInternalTopic(topic) && !copyrules.OfCanary(topic)
	}
}

// checkInventory compares the topics of a standby pair, whatever the link's user may see. It adds to the notes of the topics.
func (r *runner) checkInventory(ctx context.Context, src *source, s *step, notes map[string]string, report *Report) {
	hidden, err := src.hiddenTopics(ctx, s)
	for _, name := range hidden {
		notes[name] = "the source hides it from the link, which needs READ and DESCRIBE_CONFIGS on it"
	}
	if err != nil {
		report.Unverified = append(report.Unverified, fmt.Sprintf("%s; the list of all needs DESCRIBE on its cluster: %v", linkproto.TopicsUnlisted, err))
		return
	}
	if s.role() != active {
		return
	}
	var uncopied []string
	covered := s.coverage()
	for t := range s.image.TopicsFrom("") {
		if covered(t.Name) && !s.hasOriginal(t) && !slices.Contains(hidden, t.Name) {
			uncopied = append(uncopied, t.Name)
		}
	}
	if len(uncopied) > 0 {
		report.Unready = append(report.Unready, "the other cluster has no copy of "+kafka.SomeOf(uncopied)+
			"; `millrace link status` there shows why")
	}
}

// checkAccess compares who has access in a standby with who has it at the source.
func (r *runner) checkAccess(ctx context.Context, src *source, node int32, rules *wire.CreateAclsRequestLink, report *Report) {
	image := r.m.o.Image()
	local := linkproto.PatternsOf(image.Link(r.name), linkproto.LocalKey)
	users, err := src.scramUsers(ctx, node, roundLane)
	if err == nil {
		report.Remarks = append(report.Remarks, userRemarks(users, image, local)...)
	}
	if !slices.Contains(rules.Kinds, linkproto.SyncACLs) {
		return
	}
	unready := func(text string, names []string, remedy string) {
		if len(names) > 0 {
			slices.Sort(names)
			report.Unready = append(report.Unready, fmt.Sprintf("%s: %s; %s, or declare their principals with "+
				"`millrace link alter %s --set %s=PATTERNS`", text, kafka.SomeOf(names), remedy, r.name, linkproto.LocalKey))
		}
	}
	var surplus []string
	for _, rule := range image.SurplusAllows(rules) {
		surplus = append(surplus, rule.String())
	}
	unready("these ACLs give access that the active cluster does not", surplus, "remove them")

	if err != nil {
		report.Unverified = append(report.Unverified, fmt.Sprintf("%s its SCRAM users: %v", linkproto.Unreported, err))
	}
	allowed := make(map[string]bool)
	for _, rule := range metadata.SourceRules(rules) {
		if rule.ACL.Permission == acl.Allow && rule.ACL.IsForClientResource() {
			allowed[rule.ACL.Principal] = true
		}
	}
	own := src.user()
	missing := slices.DeleteFunc(users.missingIn(image), func(user string) bool {
		return user == own || !allowed["User:"+user] || local.Match("User:"+user)
	})
	unready("these SCRAM users have ACLs, and cannot authenticate in the standby", missing, "add them with `millrace user add`")
}

// reportInactiveCopies reports the ACLs whose clients have access at the source, and would have none here.
func reportInactiveCopies(image *metadata.Image, rules *wire.CreateAclsRequestLink, report *Report) {
	var names []string
	for _, rule := range image.InactiveCopies(rules) {
		names = append(names, rule.String())
	}
	if len(names) > 0 {
		report.Unready = append(report.Unready, "these ACLs apply at the source, and are inactive here: "+kafka.SomeOf(names)+
			"; create them again here with `millrace acl allow`")
	}
}

// userRemarks names what a link cannot keep equal about users. A user that only the standby has may have been removed from the active
// cluster, or may be meant for the standby, like that of the other cluster's link. So it does not make the standby unready.
func userRemarks(users sourceUsers, image *metadata.Image, local linkproto.Patterns) (remarks []string) {
	shared, surplus := users.splitLocal(image)
	surplus = slices.DeleteFunc(surplus, func(user string) bool { return local.Match("User:" + user) })
	if len(surplus) > 0 {
		remarks = append(remarks, fmt.Sprintf("these SCRAM users can authenticate only in the standby: %s; "+
			"`millrace user remove` removes one that has left, and %s declares those that belong here", kafka.SomeOf(surplus), linkproto.LocalKey))
	}
	if len(shared) > 0 {
		remarks = append(remarks, "passwords are neither copied nor compared; change them in both clusters")
	}
	return remarks
}

// user returns the name with which the link authenticates, or "". Only the source needs that user.
func (s *source) user() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	module, _ := jaas.Parse(s.resolved[jaasKey]) // it is not set without SASL
	return module.Options["username"]
}

// unverified names what the checks of a promotion cannot decide, or what can still change after them.
func (s *source) unverified(ctx context.Context, local *step) []string {
	if !local.hasCopies() {
		return nil
	}
	unverified := s.chainNotes(ctx, local, s.o.ClusterID)
	image := local.image
	if image.LinkOf(copyrules.SchemasTopic) == local.link {
		return unverified
	}
	for t := range image.TopicsFrom("") {
		policy := image.Config(kafka.ResourceTopic, t.Name)["cleanup.policy"]
		if copyrules.MayBeOtherRegistry(t.Name, len(t.Partitions), policy) && image.LinkOf(t.Name) == "" && !image.Promoted(local.link, t.Name) {
			unverified = append(unverified, copyrules.OtherRegistryWarning(t.Name))
		}
	}
	if image.Topic(copyrules.SchemasTopic) == nil {
		return unverified
	}
	v, err := s.listTopics(ctx, roundLane, []string{copyrules.SchemasTopic}, nil)
	if err != nil {
		return append(unverified, fmt.Sprintf("%s whether it has a schema registry: %v", linkproto.Unreported, err))
	}
	switch theirs := v.topics[copyrules.SchemasTopic]; {
	case theirs != nil && theirs.code == kafka.TopicAuthorizationFailed:
		unverified = append(unverified, "this cluster's registry may decode copied records with the wrong schema; "+
			"to compare the schema ids, the link needs READ on "+copyrules.SchemasTopic+" at the source")
	case hasOwnSchemas(image, local.link, theirs):
		unverified = append(unverified, twoRegistries)
	}
	return unverified
}

// Notes returns Unready, Unverified and Remarks as a client gets them.
func (r *Report) Notes() (notes []string) {
	for _, text := range r.Unready {
		notes = append(notes, linkproto.Unready+text)
	}
	for _, text := range r.Unverified {
		notes = append(notes, linkproto.Unverified+text)
	}
	for _, text := range r.Remarks {
		notes = append(notes, linkproto.Remark+text)
	}
	return notes
}
