package nodetest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/copyrules/copycases"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestAPromotionStopsIfItsUserCannotSeeTheGroups(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, here := newSite(t, 1), newSite(t, 1, kafkatest.Property("allow.everyone.if.no.acl.found", "true"),
		kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))
	source.CreateTopic("orders", 1)
	here.link(source, "link.topics=orders")
	far, err := links.Open(t.Context(), here.Client(), "far")
	if err != nil {
		t.Fatal(err)
	}
	testrun.Await(t, time.Minute, "the copy", func() bool {
		_, err := far.Plan(t.Context(), links.Choice{})
		return err == nil
	})
	rights := kadm.NewACLs().Clusters().Operations(kadm.OpAlterConfigs, kadm.OpClusterAction).Allow("User:ANONYMOUS")
	if _, err := here.admin.CreateACLs(t.Context(), rights.ResourcePatternType(kadm.ACLPatternLiteral)); err != nil {
		t.Fatal(err)
	}
	for _, choice := range []links.Choice{{}, {IgnoreGroups: true}, {FromBackup: true}} {
		var found []links.Finding
		testrun.Await(t, time.Minute, "the finding about hidden groups", func() bool {
			if plan, err := far.Plan(t.Context(), choice); err == nil {
				found = slices.DeleteFunc(plan.Findings, func(f links.Finding) bool { return !strings.HasPrefix(f.Text, linkproto.GroupsHidden) })
			}
			return len(found) > 0
		})
		if accepted := choice.IgnoreGroups || choice.FromBackup; found[0].Blocks == accepted {
			t.Errorf("the plan for %+v has %+v", choice, found[0])
		}
	}
}

// watchedStandby returns the standby of a source. In both, everyone may do all that the test does not deny.
func watchedStandby(t *testing.T, source *site) *site {
	standby := newSite(t, 1, kafkatest.Property("allow.everyone.if.no.acl.found", "true"),
		kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))
	standby.link(source, "link.standby=true", "link.topics=.*")
	return standby
}

func TestAStatusNamesThePermissionThatItsCallerLacks(t *testing.T) {
	standby := watchedStandby(t, restrictedSource(t))
	standby.assesses(links.Passive, true, "")
	standby.addACL(copycases.Allow("User:ANONYMOUS", acl.DescribeConfigs, "orders"))
	standby.assesses(links.Passive, true, "you may not see 1 topic of the link")
}

func TestAStatusHidesTheSourcesTopicsFromACallerWhoMayNotDescribeTheCluster(t *testing.T) {
	source := restrictedSource(t)
	source.CreateTopic("payments", 1)
	source.addACL(copycases.Allow("User:pay", acl.Write, "payments"))
	standby := watchedStandby(t, source)
	standby.assesses(links.Passive, false, "payments: the source hides it")
	viewer := copycases.Allow("User:ANONYMOUS", acl.DescribeConfigs, "kafka-cluster")
	viewer.ResourceType = acl.Cluster
	standby.addACL(copycases.Allow("User:pay", acl.Read, "orders"))
	standby.addACL(viewer)
	standby.assesses(links.Passive, false, "topics whose names need DESCRIBE on this cluster")
	state := standby.state(wire.DescribeConfigsRequestLink{})
	if len(state.LinkedTopics) > 0 || strings.Contains(fmt.Sprint(state.Source.Notes), "payments") {
		t.Errorf("got %+v and %q", state.LinkedTopics, state.Source.Notes)
	}
}

func TestAViewOfTheSourceHasOnlyTheTopicsThatItsCallerMayDescribe(t *testing.T) {
	t.Run("permitted", func(t *testing.T) { expectViewedTopics(t, "User:ANONYMOUS", 1) })
	t.Run("denied", func(t *testing.T) { expectViewedTopics(t, "User:pay", 0) })
}

// expectViewedTopics lets only one user describe the linked topic, and counts the topics that a caller with DescribeConfigs sees.
func expectViewedTopics(t *testing.T, reader string, want int) {
	standby := watchedStandby(t, restrictedSource(t))
	standby.assesses(links.Passive, true, "")
	standby.addACL(copycases.Allow(reader, acl.Describe, "orders"))
	viewer := copycases.Allow("User:ANONYMOUS", acl.DescribeConfigs, "kafka-cluster")
	viewer.ResourceType = acl.Cluster
	standby.addACL(viewer)
	for _, topics := range [][]string{nil, {"orders", "other"}} {
		view := standby.state(wire.DescribeConfigsRequestLink{Source: true, Topics: topics}).Source
		if view == nil || len(view.SourceTopics) != want {
			t.Errorf("the view of %q is %+v, want %d topics", topics, view, want)
		}
	}
}
