package nodetest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/copyrules/copycases"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// standbyPair returns two clusters with links to each other. The group app has read one of the two records of orders.
func standbyPair(t *testing.T) (primary, standby *site) {
	t.Parallel()
	secured := []kafkatest.Option{kafkatest.Property("super.users", "User:ANONYMOUS"),
		kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")}
	settings := []string{"link.standby=true", "link.topics=.*", "link.groups=.*", "link.sync=acls,quotas"}
	primary, standby = newSite(t, 1, secured...), newSite(t, 1, secured...)
	primary.CreateTopic("orders", 1)
	primary.write("orders", 0, "a", "b")
	primary.commit("app", "orders", 1, 0)
	primary.allowOnly("User:leaver")
	standby.link(primary, settings...)
	standby.hasCommitted("app", "orders", 0, "1m")
	standby.assesses(links.Passive, true, "")
	primary.link(standby, settings...)
	primary.assesses(links.Active, true, "")
	return primary, standby
}

func (s *site) succeeds(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// allowOnly replaces all ACLs by one.
func (s *site) allowOnly(principal string) {
	ctx := s.t.Context()
	if old, _ := access.Rules(ctx, s.client, nil); len(old) > 0 {
		s.succeeds(access.RemoveRules(ctx, s.client, old))
	}
	s.succeeds(nil, access.AddRules(ctx, s.client, []access.Rule{access.RuleOf(copycases.Allow(principal, acl.Read, "orders"))}))
}

func (s *site) allowsOnly(principal string) {
	s.t.Helper()
	s.until("the ACLs", "[allow "+principal+" read topic:orders] <nil>", func() string {
		return fmt.Sprint(access.Rules(s.t.Context(), s.client, nil))
	})
}

func (s *site) assesses(role links.Role, ready bool, text string) {
	s.t.Helper()
	s.until("the readiness", text, func() string {
		status, err := s.open().Assess(s.t.Context())
		if err != nil {
			return err.Error()
		}
		if r := status.Standby; r.Role != role || r.Ready != ready || !strings.Contains(fmt.Sprint(r.Findings), text) {
			return fmt.Sprintf("%+v", r)
		}
		return text
	})
}

func (s *site) failsOverTo(other *site) {
	s.t.Helper()
	s.succeeds(s.open().Back(s.t.Context(), nil, 0))
	s.succeeds(other.open().Promote(s.t.Context(), links.Choice{}, time.Minute, nil))
}

func (s *site) refusesSwap(text string) {
	s.t.Helper()
	if _, err := s.open().Back(s.t.Context(), nil, 0); err == nil || !strings.Contains(err.Error(), text) {
		s.t.Fatalf("got %v, want %s", err, text)
	}
	s.write("orders", 0, "still writable")
}

func TestAStandbyFailsBackWithAllChanges(t *testing.T) {
	primary, standby := standbyPair(t)
	primary.failsOverTo(standby)
	standby.allowOnly("User:joiner")
	standby.CreateTopic("refunds", 1)
	standby.write("refunds", 0, "r")
	standby.commit("app", "orders", 0, 0)
	standby.failsOverTo(primary)
	primary.allowsOnly("User:joiner")
	primary.reads("refunds", 0, "0=r")
	primary.hasCommitted("app", "orders", 0, "0m")
	primary.allowOnly("User:third")
	standby.allowsOnly("User:third")
	standby.assesses(links.Passive, true, "")
}

func TestAStandbyUndoesADrill(t *testing.T) {
	primary, standby := standbyPair(t)
	standby.commit("app", "orders", 2, 0)
	standby.hasCommitted("app", "orders", 0, "1m")
	standby.promote("orders")
	standby.allowOnly("User:tester")
	standby.commit("app", "orders", 2, 0)
	primary.assesses(links.Active, false, "accepts writes here and in the other cluster")
	standby.succeeds(standby.open().Back(t.Context(), nil, 0))
	standby.allowsOnly("User:leaver")
	primary.allowsOnly("User:leaver")
}

func TestAStandbyDeletesOffsetsThatWouldSkipRecords(t *testing.T) {
	primary, standby := standbyPair(t)
	standby.must(kafka.ResourceLink, "far", "link.left.local=true")
	for _, s := range []*site{primary, standby} {
		s.CreateTopic("local", 1)
		s.commit("idle", "local", 0, 0)
	}
	primary.CreateTopic("retries", 2)
	standby.catchesUp(primary, "retries")
	primary.commit("partial", "retries", 0, 0)
	standby.commit("reader", "retries", 2, 1)
	for _, group := range []string{"app", "idle", "partial"} {
		standby.commit(group, "retries", 2, 1)
		standby.hasCommitted(group, "retries", 1, "none")
	}
	standby.assesses(links.Passive, true, "the group reader has offsets in retries here")
	standby.hasCommitted("reader", "retries", 1, "2m")
	standby.hasCommitted("app", "orders", 0, "1m")
	standby.hasCommitted("idle", "local", 0, "0m")
	standby.hasCommitted("partial", "retries", 0, "0m")
}

func TestAStandbyLeavesEachClusterItsCanary(t *testing.T) {
	primary, standby := standbyPair(t)
	const theirs, ours = "millrace-test-0123456789ab-plain", "millrace-test-ba9876543210-txn"
	primary.CreateTopic(theirs, 1)
	standby.CreateTopic(ours, 1)
	wildcard := access.RuleOf(copycases.Allow("User:tester", acl.Read, "*"))
	standby.succeeds(nil, access.AddRules(t.Context(), standby.client, []access.Rule{wildcard}))
	standby.commitOnceMore()
	standby.allowsOnly("User:leaver")
	primary.failsOverTo(standby)
	primary.commitOnceMore()
	if topics, err := primary.open().Topics(t.Context()); fmt.Sprint(topics) != "[orders]" {
		t.Fatalf("the copies are %v: %v", topics, err)
	}
}

func TestAStandbyListsTheRulesThatItWouldDelete(t *testing.T) {
	primary, standby := standbyPair(t)
	standby.must(kafka.ResourceLink, "far", "link.standby")
	standby.allowOnly("User:tester")
	replaces := func(set map[string]string, want string) {
		t.Helper()
		standby.until("the preview", want+" <nil>", func() string {
			return fmt.Sprint(links.RulesReplaced(t.Context(), standby.client, "far", set, nil))
		})
	}
	const doomed = "[allow User:tester READ on topic orders]"
	replaces(map[string]string{"link.standby": "true"}, doomed)
	standby.succeeds(standby.admin.DeleteTopic(t.Context(), "orders"))
	standby.succeeds(nil, standby.open().Delete(t.Context()))
	settings := map[string]string{kafka.LinkServers: primary.Addrs()[0], "link.standby": "true", "link.topics": ".*", "link.sync": "acls"}
	replaces(settings, doomed)
	settings["link.standby.active"] = "true"
	replaces(settings, "[]")
	standby.allowsOnly("User:tester")
}

func TestAStandbyCopiesAReusedNameAndNeverChangesThePrimary(t *testing.T) {
	primary, standby := standbyPair(t)
	standby.must(kafka.ResourceLink, "far", "link.left.audit=true")
	standby.CreateTopic("audit", 1)
	standby.CreateTopic("scratch", 1)
	standby.assesses(links.Passive, true, "would copy them to the other cluster: scratch")
	primary.succeeds(primary.admin.DeleteTopic(t.Context(), "orders"))
	standby.assesses(links.Passive, false, "millrace topic delete")
	primary.commitOnceMore()
	if topics, err := primary.open().Topics(t.Context()); err != nil || len(topics) > 0 {
		t.Fatalf("the primary has copied %v: %v", topics, err)
	}
	standby.succeeds(standby.admin.DeleteTopic(t.Context(), "orders"))
	primary.CreateTopic("orders", 1)
	primary.write("orders", 0, "new")
	standby.catchesUp(primary, "orders")
	standby.reads("orders", 0, "0=new")
}

func TestAStandbyThatIsPausedStopsASwap(t *testing.T) {
	testrun.NeedsWhole(t)
	primary, standby := standbyPair(t)
	standby.must(kafka.ResourceLink, "far", "link.paused=true")
	standby.assesses(links.Passive, false, "the link is paused")
	primary.refusesSwap("is not replicating orders")
}

func TestAStandbyThatLacksATopicStopsASwap(t *testing.T) {
	testrun.NeedsWhole(t)
	primary, standby := standbyPair(t)
	standby.CreateTopic("refunds", 1)
	primary.CreateTopic("refunds", 1)
	standby.assesses(links.Passive, false, "a topic of this name exists here")
	primary.refusesSwap("has no copy of refunds")
}

func TestAStandbyCutsTheMarkerOfAnOpenTransaction(t *testing.T) {
	primary, standby := standbyPair(t)
	producer := primary.begin("app", "orders", "open")
	standby.catchesUp(primary, "orders")
	standby.promote("orders")
	standby.write("orders", 0, "c")
	link := primary.open()
	if plan, err := link.PlanBack(t.Context(), nil); err != nil || plan[0].MaxTruncate != 1 {
		t.Fatalf("got %+v, %v; want a cut of the marker", plan, err)
	}
	closed := make(chan error, 1)
	go func() {
		_, err := link.Back(t.Context(), nil, 1)
		closed <- err
	}()
	primary.hasLink("orders", int64(metadata.LinkBecomingReadOnly), func(l *wire.DescribeLogDirsResponseLink) int64 { return int64(l.State) })
	primary.succeeds(nil, producer.EndTransaction(t.Context(), kgo.TryAbort))
	primary.succeeds(nil, <-closed)
	standby.failsOverTo(primary)
	primary.reads("orders", 0, "0=a 1=b 5=c")
}

func TestALinkComparesTheACLsThatItDoesNotCopy(t *testing.T) {
	source, here := standbyPair(t)
	here.must(kafka.ResourceLink, "far", "link.standby", "link.sync", "link.left.refunds=true")
	source.allowOnly("User:joiner")
	source.CreateTopic("refunds", 1)
	future := access.RuleOf(copycases.Allow("User:hr", acl.All, "payroll.*"))
	source.succeeds(nil, access.AddRules(t.Context(), source.client, []access.Rule{future}))
	for _, text := range []string{"exist here and not at the source: allow User:leaver", "payroll.*", "stay behind: refunds"} {
		here.plans(links.Choice{}, true, text)
	}
}

func TestAStandbyCopiesATieredTopicAnewAfterAFailover(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	store := t.TempDir()
	primary, standby := tieredSite(t, store), tieredSite(t, store)
	primary.CreateTopic("orders", 1, "remote.storage.enable", "true")
	primary.write("orders", 0, "a", "b")
	primary.hasLocalStart("orders", 2)
	standby.link(primary, "link.standby=true", "link.topics=.*", "link.tiered=true")
	primary.link(standby, "link.standby=true", "link.topics=.*", "link.tiered=true", "link.standby.active=true")
	for _, want := range []string{"0=a 1=b 3=c", "0=a 1=b 3=c 5=c"} {
		standby.catchesUp(primary, "orders")
		standby.promote("orders")
		standby.write("orders", 0, "c")
		primary.succeeds(primary.admin.DeleteTopic(t.Context(), "orders"))
		primary.commitOnceMore() // a round that has seen the topic would set the key again
		primary.must(kafka.ResourceLink, "far", "link.standby.active")
		primary.catchesUp(standby, "orders")
		primary.reads("orders", 0, want)
		primary, standby = standby, primary
	}
}
