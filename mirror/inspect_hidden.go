package mirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// Brokers silently omit the topics and groups that the mirror's principal is not authorized to describe, so a flow would skip them without
// an error. This file finds them, and the users that the target lacks, so that they are reported before a failover. It uses the log
// directories and the lists of groups and users, which are complete for a principal with Describe on the cluster.

// unauthorizedTopics reports the topics that the flow's settings select, but that ACLs hide from the mirror's principal.
func (c *comparison) unauthorizedTopics(ctx context.Context) error {
	dirs, err := c.source.admin.DescribeAllLogDirs(ctx, nil)
	unlisted, described := map[string]bool{}, false // selected topics that are in the log directories, but not in the metadata
	dirs.Each(func(dir kadm.DescribedLogDir) {
		described = true
		for topic := range dir.Topics {
			if !c.sourceMetadata.topics.Has(topic) && c.Flow.selectsTopic(topic, false) && topic != heartbeats {
				unlisted[topic] = true
			}
		}
	})
	if (err != nil || !described) && c.meantForFailover() && ctx.Err() == nil && c.source.hasAuthorizer(ctx) {
		c.add(unchecked, "%s may have topics and groups that the mirror cannot see; listing them needs Describe on its cluster: %v",
			c.Source, cmp.Or[error](err, kerr.ClusterAuthorizationFailed))
	}
	level := note // an operator may use the ACLs to choose the topics
	if c.meantForFailover() {
		level = blocker
	}
	hidden, err := c.hiddenTopics(ctx, slices.Collect(maps.Keys(unlisted)))
	if len(hidden) == 0 {
		return err
	}
	// Status.Hidden already lists the hidden topics that the flow has copied before, so they are not reported here again. Runner.Status
	// also reports an error of this read.
	stored, _ := c.progress(ctx, &clusterMetadata{clusterClients: c.source, clusterID: c.sourceMetadata.clusterID})
	for _, topic := range hidden {
		if !slices.Contains(stored.unlisted, topic) {
			c.add(level, "%s is not copied: the mirror's user may not describe it in %s; allow that, or add it to topics.exclude",
				topic, c.Source)
		}
	}
	return nil
}

func (c *clusterClients) hasAuthorizer(ctx context.Context) bool {
	_, err := topicACLs(ctx, c.client)
	return !errors.Is(err, kerr.SecurityDisabled)
}

// unauthorizedGroups reports the groups that the flow's settings select, but whose offsets the mirror's principal may not read.
func (c *comparison) unauthorizedGroups(ctx context.Context) error {
	if !c.failoverExpected() {
		return nil
	}
	chosen, err := c.groupFilter()
	if err != nil {
		return err
	}
	listed, err := c.source.admin.ListGroups(ctx)
	names := slices.DeleteFunc(listed.Groups(), func(group string) bool {
		return !chosen.has(group) || !hasOffsets(listed[group]) || group == electionGroup
	})
	coordinators := c.source.admin.FindGroupCoordinators(ctx, names...)
	names = slices.DeleteFunc(names, func(group string) bool { return !errors.Is(coordinators[group].Err, kerr.GroupAuthorizationFailed) })
	if len(names) > 0 {
		c.add(unchecked, "the mirror's user may not describe %s of %s, such as %q; allow that, or add the names to groups.exclude",
			amount.Of(int64(len(names)), "group"), c.Source, slices.Min(names))
	}
	return err
}

// compareSCRAMUsers reports the users who have an allow ACL in the target, but SCRAM credentials only in the source. Such a user
// is not necessarily locked out, because the target may authenticate users in another way.
func (c *comparison) compareSCRAMUsers(ctx context.Context, target []access.Rule) {
	sourceUsers, err := c.source.admin.DescribeUserSCRAMs(ctx)
	named := map[string]bool{}
	for _, rule := range target {
		user := strings.TrimPrefix(rule.Principal, "User:")
		if rule.Permission == kmsg.ACLPermissionTypeAllow && len(sourceUsers[user].CredInfos) > 0 {
			named[user] = true
		}
	}
	var targetUsers kadm.DescribedUserSCRAMs
	if len(named) > 0 {
		targetUsers, err = c.target.admin.DescribeUserSCRAMs(ctx)
	}
	if err != nil {
		c.add(unchecked, "the users were not compared: %v", err)
		return
	}
	for _, user := range slices.Sorted(maps.Keys(named)) {
		if len(targetUsers[user].CredInfos) == 0 {
			c.add(unknown, "ACLs name the user %s, who has SCRAM credentials in %s and none in %s", user, c.Source, c.Target)
		}
	}
}
