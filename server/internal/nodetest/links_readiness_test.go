package nodetest_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/copyrules/copycases"
	"github.com/millrace-io/millrace/kafkatest"
)

func (s *site) addACL(e acl.Entry) {
	s.t.Helper()
	s.succeeds(nil, access.AddRules(s.t.Context(), s.client, []access.Rule{access.RuleOf(e)}))
}

// restrictedSource returns a cluster with the topic orders, in which everyone may do all that the test does not deny.
func restrictedSource(t *testing.T) *site {
	t.Parallel()
	s := newSite(t, 1, kafkatest.Property("allow.everyone.if.no.acl.found", "true"),
		kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))
	s.CreateTopic("orders", 1)
	return s
}

func TestAStandbyComparesTheTopicsThatItsSourceHides(t *testing.T) {
	primary, standby := restrictedSource(t), newSite(t, 1)
	primary.CreateTopic("payments", 1)
	primary.addACL(copycases.Allow("User:pay", acl.Write, "payments"))
	standby.link(primary, "link.standby=true", "link.topics=.*")
	standby.assesses(links.Passive, false, "payments: the source hides it")
	standby.must(kafka.ResourceLink, "far", "link.left.payments=true")
	standby.assesses(links.Passive, true, "")

	onCluster := copycases.Allow("User:*", acl.All, "kafka-cluster")
	onCluster.ResourceType = acl.Cluster
	primary.addACL(onCluster)
	onCluster.Permission, onCluster.Operation = acl.Deny, acl.Describe
	primary.addACL(onCluster)
	standby.assesses(links.Passive, false, "the source may hide topics")
	if status, err := standby.open().Assess(t.Context()); err != nil || !status.Standby.Unknown {
		t.Errorf("got %+v, %v", status, err)
	}
}

func TestALinkReportsSchemasThatItMayNotRead(t *testing.T) {
	source, here := restrictedSource(t), newSite(t, 1)
	source.addACL(copycases.Allow("User:registry", acl.All, "_schemas"))
	here.CreateTopic("_schemas", 1)
	here.link(source, "link.topics=orders")
	here.until("the doubt", "true", func() string {
		status, err := here.open().Refresh(t.Context())
		return fmt.Sprint(err == nil && strings.Contains(fmt.Sprint(status.Unverified), "needs READ on _schemas"))
	})
}

func TestAStandbyIsNotReadyWithOtherAccessUnlessThatIsDeclared(t *testing.T) {
	primary, standby := standbyPair(t)
	standby.CreateTopic("own", 1)
	standby.addACL(copycases.Allow("User:tenant", acl.Read, "own"))
	standby.addACL(copycases.Allow("User:reports", acl.Read, "*"))
	standby.assesses(links.Passive, false, "does not: allow User:reports READ on topic *; remove")
	standby.must(kafka.ResourceLink, "far", "link.local.principals=User:reports")
	standby.succeeds(standby.admin.DeleteTopic(t.Context(), "own"))
	standby.commitOnceMore()
	standby.assesses(links.Passive, true, "not at the source: allow User:reports")

	addUser := func(s *site, name string) {
		user := kadm.UpsertSCRAM{User: name, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}
		s.succeeds(s.admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{user}))
	}
	addUser(primary, "without-acls")
	addUser(primary, "leaver")
	standby.assesses(links.Passive, false, "cannot authenticate in the standby: leaver;")
	addUser(standby, "leaver")
	standby.assesses(links.Passive, true, "passwords are neither copied nor compared")

	addUser(standby, "reports")
	primary.succeeds(primary.admin.AlterUserSCRAMs(t.Context(), []kadm.DeleteSCRAM{{User: "leaver", Mechanism: kadm.ScramSha256}}, nil))
	standby.assesses(links.Passive, true, "can authenticate only in the standby: leaver;")
}

func TestAStandbyStopsASwapBeforeAnythingIsClosed(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for text, harm := range map[string]func(primary, standby *site){
		"deleted here: scratch": func(primary, standby *site) {
			primary.CreateTopic("scratch", 1)
			standby.catchesUp(primary, "scratch")
			primary.succeeds(primary.admin.DeleteTopic(primary.t.Context(), "scratch"))
		},
		"offsets of the groups other": func(primary, standby *site) {
			standby.must(kafka.ResourceLink, "far", "link.refresh.ms=3600000")
			time.Sleep(2 * time.Second) // the change causes a last round, which would copy the group, and no event shows its end
			standby.commitOnceMore()
			primary.commit("other", "orders", 1, 0)
		},
		"these ACLs give access": func(_, standby *site) {
			standby.CreateTopic("own", 1)
			standby.addACL(copycases.Allow("User:revoked", acl.Read, "*"))
			standby.assesses(links.Passive, false, "User:revoked")
		},
	} {
		t.Run(text, func(t *testing.T) {
			primary, standby := standbyPair(t)
			harm(primary, standby)
			primary.refusesSwap(text)
		})
	}
}

func TestAGroupThatOnlyTheStandbyExcludesStopsASwap(t *testing.T) {
	testrun.NeedsWhole(t)
	primary, standby := standbyPair(t)
	standby.must(kafka.ResourceLink, "far", "link.groups=app")
	standby.commitOnceMore()
	primary.commit("other", "orders", 1, 0)
	primary.refusesSwap("offsets of the groups other;")
	link := primary.open()
	link.Force = true
	primary.succeeds(link.Back(t.Context(), nil, 0))
}

func TestAStandbyContinuesAfterACancelledSwap(t *testing.T) {
	primary, standby := standbyPair(t)
	primary.succeeds(primary.open().Back(t.Context(), nil, 0))
	primary.succeeds(primary.open().Promote(t.Context(), links.Choice{Force: true}, 0, nil))
	primary.write("orders", 0, "c")
	standby.reads("orders", 0, "0=a 1=b 3=c")
	primary.hasCommitted("app", "orders", 0, "1m")
	standby.assesses(links.Passive, true, "")
}

func TestARestartDuringASwapSaysWhatItWaitsFor(t *testing.T) {
	primary, standby := standbyPair(t)
	primary.succeeds(primary.open().Back(t.Context(), nil, 0))
	standby.catchesUp(primary, "orders")
	primary.until("the restart", "<nil>", func() string { return fmt.Sprint(primary.open().Restart(t.Context(), []string{"orders"})) })
	status, err := primary.open().Status(t.Context())
	if err != nil || !strings.Contains(status.Topics[0].Note, "until the other cluster is promoted") {
		t.Fatalf("got %+v, %v", status, err)
	}
	standby.promote("orders")
	primary.assesses(links.Passive, true, "")
	primary.reads("orders", 0, "0=a 1=b")
}

func TestAStandbyCutsOnlyTheRecordsOfADrill(t *testing.T) {
	primary, standby := standbyPair(t)
	standby.catchesUp(primary, "orders")
	standby.promote("orders")
	before, err := standby.open().PlanBack(t.Context(), nil)
	standby.succeeds(nil, err)
	primary.succeeds(primary.admin.DeleteRecords(t.Context(), kadm.Offsets{"orders": {0: {Topic: "orders", At: 2}}}))
	if plan, err := standby.open().PlanBack(t.Context(), nil); err != nil || plan[0].MaxTruncate != before[0].MaxTruncate || plan[0].Expired != 2 {
		t.Errorf("got %+v, %v; before the deletion %+v", plan, err, before)
	}
}

func TestALinkKeepsItsRulesIfTheSourceHasNoneOfItsTopics(t *testing.T) {
	source, here := standbyPair(t)
	here.must(kafka.ResourceLink, "far", "link.standby")
	source.succeeds(source.admin.DeleteTopic(t.Context(), "orders"))
	source.allowOnly("User:joiner")
	source.CreateTopic("fresh", 1)
	for range 2 {
		here.until("the trouble", "true", func() string {
			return fmt.Sprint(strings.Contains(here.state(wire.DescribeConfigsRequestLink{Commit: true}).Trouble, "keeps its ACLs"))
		})
	}
	here.allowsOnly("User:leaver")
}

func TestAStandbyIsVerifiedUnderLoad(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	cleans := kafkatest.Property("log.cleaner.backoff.ms", "20")
	primary, standby := newSite(t, 1, cleans), newSite(t, 1, cleans)
	primary.CreateTopic("orders", 1)
	primary.CreateTopic("totals", 1, "cleanup.policy", "compact", "segment.ms", "50", "min.cleanable.dirty.ratio", "0.01")
	standby.link(primary, "link.standby=true", "link.topics=.*")
	standby.assesses(links.Passive, true, "")
	producer, done := primary.Client(kgo.TransactionalID("app")), make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < 300 && err == nil; i++ {
			key := fmt.Append(nil, i%7)
			records := []*kgo.Record{{Topic: "orders", Value: key}, {Topic: "totals", Key: key, Value: key}}
			err = errors.Join(producer.BeginTransaction(), producer.ProduceSync(t.Context(), records...).FirstErr(),
				producer.EndTransaction(t.Context(), i%3 > 0))
		}
		done <- err
	}()
	for len(done) == 0 {
		found, err := standby.open().Verify(t.Context(), nil, func(v links.Verified) {
			if len(v.Differences) > 0 {
				t.Errorf("got %+v", v)
			}
		}, nil)
		if err != nil || slices.ContainsFunc(found, func(f links.Finding) bool { return f.Blocks }) {
			t.Fatalf("got %v, %v", found, err)
		}
	}
	primary.succeeds(nil, <-done)
}

func TestAStandbyCompletesASwapThatBeganWithOneTopic(t *testing.T) {
	testrun.NeedsWhole(t)
	primary, standby := standbyPair(t)
	primary.CreateTopic("refunds", 1)
	standby.catchesUp(primary, "refunds")
	primary.succeeds(primary.open().Back(t.Context(), []string{"refunds"}, 0))
	standby.promote("refunds")
	standby.commitOnceMore()
	primary.failsOverTo(standby)
	primary.assesses(links.Passive, true, "")
}

func TestALinkCopiesAnInactiveAllowAsInactive(t *testing.T) {
	primary := restrictedSource(t)
	active := copycases.From("10.0.0.0/8", copycases.Allow("User:ann", acl.Read, "orders"))
	inactive := copycases.From("10.0.0.0/8", copycases.Allow("User:bob", acl.Read, "orders"))
	inactive.Inactive = true
	for _, e := range []acl.Entry{copycases.Allow("User:ANONYMOUS", acl.All, "orders"), active, inactive} {
		primary.addACL(e)
	}
	standby := watchedStandby(t, primary)
	standby.must(kafka.ResourceLink, "far", "link.sync=acls")
	var copied []access.Rule
	testrun.Await(t, time.Minute, "the copies of the ACLs", func() bool {
		copied, _ = access.Rules(t.Context(), standby.client, nil)
		return len(copied) == 3
	})
	if !slices.Contains(copied, access.RuleOf(active)) || !slices.Contains(copied, access.RuleOf(inactive)) {
		t.Fatalf("the standby has %#v", copied)
	}
	standby.assesses(links.Passive, true, "")
	inactive.Inactive = false
	primary.addACL(inactive)
	standby.assesses(links.Passive, false, "are inactive here: allow User:bob")
	standby.addACL(inactive)
	standby.assesses(links.Passive, true, "")
}
