package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/mirror/internal/readiness"
)

// Before a failover, an operator must know how the target differs from the source. This file runs the checks that find out, one for each
// kind of state, such as topics, ACLs or group offsets. It runs them concurrently, and merges their findings.

// compareAll is compare with the additional checks of groups and applications.
func (s *session) compareAll(ctx context.Context, covered scope) (findings, error) {
	ctx, cancel := context.WithTimeout(ctx, keyAdminTimeout.Get(s.config))
	defer cancel()
	more := []check{func(ctx context.Context, c *comparison) {
		c.check(ctx, copyrules.KindConsumerGroups, c.groups)
		c.examined(copyrules.KindShareGroups)
	}}
	if len(covered.topics) == 0 {
		more = append(more, applicationChecks...)
	}
	all, err := s.compare(ctx, covered, more...)
	return all, s.withQuotaCause(err)
}

// scope says what a comparison covers.
type scope struct {
	topics    []string                // the topics' names in the source; empty means all
	ignores   func(topic string) bool // reports the topics to leave out; may be nil
	promoting bool                    // a failover is in progress, and has just replicated everything once more
	verdict   bool                    // the findings decide whether clients could fail over, whatever the flow is meant for
}

// comparison collects the findings of a flow.
type comparison struct {
	*session
	findings
	sourceMetadata *clusterMetadata // the source's topics that the flow copies
	remotes        map[string]bool  // the names of those topics in the target
	partial        bool             // only the topics that the caller has named are compared
	promoting      bool             // a failover is in progress, and has just replicated everything once more
	verdict        bool             // see scope.verdict
	kind           copyrules.Kind   // the kind of state that is being checked

	sourceConfigs, targetConfigs map[string]topicConfigs // the topic configurations in the source and the target, by remote topic name
}

func (s *session) newComparison(kind copyrules.Kind) *comparison {
	return &comparison{session: s, kind: kind}
}

// check is a part of a comparison that runs concurrently with the other parts. Each gets its own copy of the comparison.
type check func(context.Context, *comparison)

// check runs the comparison of one kind of state, and turns its error into a finding.
func (c *comparison) check(ctx context.Context, kind copyrules.Kind, compare func(context.Context) error) {
	c.kind = kind
	c.examined(kind)
	switch err := c.withQuotaCause(compare(ctx)); {
	case err == nil:
	case errors.Is(err, kerr.SecurityDisabled), isRefusal(err) && kind == copyrules.KindACLs && !keySyncACLs.Get(c.config):
		c.add(unknown, "not compared: %v", err) // the target has no ACLs to compare, or the user has excluded them
	case isRefusal(err) || !slices.Contains(topicKinds, kind):
		c.add(unchecked, "not compared: %v", err)
	default:
		c.add(failedCheck, "not compared: %v", err)
	}
}

// topicKinds are the kinds of state whose failed comparison also fails `mirror verify` and a forced failover.
var topicKinds = []copyrules.Kind{
	copyrules.KindRecords, copyrules.KindTopics, copyrules.KindTopicConfigs, copyrules.KindSchemas, copyrules.KindACLs,
}

// compare checks topics, records, configurations, ACLs and schemas. It runs the checks in more concurrently with those.
func (s *session) compare(ctx context.Context, covered scope, more ...check) (findings, error) {
	whole, err := s.selectedTopics(ctx)
	if err != nil {
		return findings{}, err
	}
	s.dropHeartbeats(ctx, whole)
	if covered.ignores != nil {
		maps.DeleteFunc(whole.topics, func(name string, _ kadm.TopicDetail) bool { return covered.ignores(name) })
	}
	c := comparison{session: s, sourceMetadata: new(*whole), remotes: map[string]bool{}, partial: len(covered.topics) > 0,
		promoting: covered.promoting, verdict: covered.verdict}
	c.sourceMetadata.topics = kadm.TopicDetails{}
	for name, t := range whole.topics {
		if !c.partial || slices.Contains(covered.topics, name) {
			c.sourceMetadata.topics[name], c.remotes[s.remote(name)] = t, true
		}
	}
	checks := []check{func(ctx context.Context, c *comparison) {
		c.sourceMetadata = whole
		c.check(ctx, copyrules.KindSchemas, c.schemas)
	}}
	if !c.partial {
		checks = append(checks, checkHidden)
	}
	if !s.provenance {
		checks = append(checks, func(ctx context.Context, c *comparison) { c.check(ctx, copyrules.KindRecords, c.undoneValues) })
	}
	var all findings
	if s.rerouted {
		for _, kind := range []copyrules.Kind{copyrules.KindTopicConfigs, copyrules.KindACLs, copyrules.KindUsers} {
			all.results[kind] = readiness.Result{State: readiness.NotApplicable, Reason: "a transform chooses the topics of the copies"}
		}
	} else {
		checks = append(checks, checkPartitions, checkRetention, checkOriginals, checkAccess)
	}
	checks = append(checks, more...)
	branches := slices.Repeat([]comparison{c}, len(checks))
	parallel.Do(len(checks), len(checks), func(i int) { checks[i](ctx, &branches[i]) })
	for _, branch := range branches {
		all.merge(branch.findings)
	}
	return all, nil
}

func checkHidden(ctx context.Context, c *comparison) {
	c.check(ctx, copyrules.KindTopics, c.unauthorizedTopics)
	c.kind = copyrules.KindConsumerGroups // this check does not read offsets, so it does not mark the kind as examined
	if err := c.withQuotaCause(c.unauthorizedGroups(ctx)); err != nil {
		c.add(unchecked, "not compared: %v", err)
	}
}

func checkPartitions(ctx context.Context, c *comparison) {
	c.check(ctx, copyrules.KindTopics, c.partitions)
}

// checkRetention compares the configurations of topics, and then the records that they retain.
func checkRetention(ctx context.Context, c *comparison) {
	c.check(ctx, copyrules.KindTopicConfigs, c.configs)
	c.check(ctx, copyrules.KindRecords, c.expiredInTarget)
	if c.isLinkFailback() {
		c.check(ctx, copyrules.KindRecords, c.foreignWrites)
	}
}

// checkOriginals looks for records that a region has lost after they were copied.
func checkOriginals(ctx context.Context, c *comparison) {
	if c.provenance {
		c.check(ctx, copyrules.KindRecords, c.lostOriginals)
	} else {
		c.check(ctx, copyrules.KindRecords, c.rewoundSource)
	}
}

// checkAccess compares the ACLs, and the SCRAM credentials of the users that the ACLs name.
func checkAccess(ctx context.Context, c *comparison) {
	c.check(ctx, copyrules.KindACLs, c.acls)
	c.examined(copyrules.KindUsers)
}
