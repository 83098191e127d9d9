package links_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func startWith(t *testing.T, topic string, options ...kafkatest.Option) *kafkatest.Cluster {
	c := kafkatest.Start(t, options...)
	c.CreateTopic(topic, 1)
	if err := c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return c
}

// linkOrders returns a link whose plan has a finding with a text, and is ready or not.
func linkOrders(t *testing.T, source, here *kafkatest.Cluster, ready bool, text string) *links.Link {
	settings := map[string]string{"bootstrap.servers": source.Addrs()[0], "link.topics": "orders"}
	l, err := links.Create(t.Context(), here.Client(), "far", settings, false)
	if err != nil {
		t.Fatal(err)
	}
	testrun.Await(t, time.Minute, text, func() bool {
		plan, err := l.Plan(t.Context(), links.Choice{})
		return err == nil && plan.Ready == ready && strings.Contains(fmt.Sprint(plan.Findings), text)
	})
	return l
}

func TestAProducerIDThatBothClustersHaveGivenStopsAPromotion(t *testing.T) {
	t.Parallel()
	const text = "is in use at the source, and here in own"
	l := linkOrders(t, startWith(t, "orders"), startWith(t, "own"), false, text)
	status, err := l.Assess(t.Context())
	if err != nil || !strings.Contains(fmt.Sprint(status.Unverified), text) {
		t.Errorf("got %+v, %v", status, err)
	}
	if _, err := l.Promote(t.Context(), links.Choice{}, time.Minute, nil); !strings.Contains(fmt.Sprint(err), "restart one of the two") {
		t.Errorf("got %v", err)
	}
	_, err = l.Promote(t.Context(), links.Choice{IgnoreProducerIDs: true}, time.Minute, nil)
	noError(t, err)
}

func TestTheProducerIDsOfConnectAndTheRegistryStopNoPromotion(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"connect-configs", "_schemas"} {
		linkOrders(t, startWith(t, "orders"), startWith(t, store), true, "")
	}
}

func TestAForcedPromotionNamesASharedProducerIDOfALostSource(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source := startWith(t, "orders")
	l := linkOrders(t, source, startWith(t, "own"), false, "is in use at the source")
	source.StopNode(1)
	done, err := l.Promote(t.Context(), links.Choice{Force: true}, time.Minute, nil)
	noError(t, err)
	if said := fmt.Sprint(done.Findings); !strings.Contains(said, "is in use at the source, and here in own") ||
		!strings.Contains(said, "not checked: records, topics") {
		t.Fatalf("got %+v, %v", done, err)
	}
}

var withACLs = []kafkatest.Option{
	kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
	kafkatest.Property("allow.everyone.if.no.acl.found", "true"),
}

// hideLinks denies DescribeConfigs on a cluster, which the manual does not require of a link's user.
func hideLinks(t *testing.T, c *kafkatest.Cluster) {
	admin := kadm.NewClient(c.Client())
	for _, acl := range []*kadm.ACLBuilder{
		kadm.NewACLs().Allow("User:*").Operations(kadm.OpAll),
		kadm.NewACLs().Deny("User:*").Operations(kadm.OpDescribeConfigs),
	} {
		if _, err := admin.CreateACLs(t.Context(), acl.Clusters().ResourcePatternType(kadm.ACLPatternLiteral)); err != nil {
			t.Fatal(err)
		}
	}
	testrun.Await(t, time.Minute, "the denial", func() bool {
		configs, err := admin.DescribeBrokerConfigs(t.Context(), 1)
		return err != nil || configs[0].Err != nil
	})
}

func TestACopyOfACopyIsRefusedWithoutAPermissionOnTheSourceCluster(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	middle := kafkatest.Start(t, withACLs...)
	linkOrders(t, startWith(t, "orders"), middle, true, "")
	hideLinks(t, middle)
	l := linkOrders(t, middle, kafkatest.Start(t), false, "third cluster")
	if _, err := l.Promote(t.Context(), links.Choice{}, time.Minute, nil); !strings.Contains(fmt.Sprint(err), "third cluster") {
		t.Fatalf("got %v", err)
	}
}

func TestASwapThatMayBeAChainNeedsAConfirmation(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for _, outcome := range []string{"completed", "cancelled"} {
		t.Run(outcome, func(t *testing.T) {
			t.Parallel()
			old, next := startWith(t, "orders", withACLs...), kafkatest.Start(t, withACLs...)
			forward := linkOrders(t, old, next, true, "")
			back, err := links.Create(t.Context(), old.Client(), "back", map[string]string{"bootstrap.servers": next.Addrs()[0]}, false)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := back.Back(t.Context(), []string{"orders"}, 0); err != nil {
				t.Fatal(err)
			}
			l, source := forward, old
			if outcome == "cancelled" {
				l, source = back, next
			}
			hideLinks(t, source)
			if _, err := l.Promote(t.Context(), links.Choice{}, time.Minute, nil); !strings.Contains(fmt.Sprint(err), "--ignore-unchecked") {
				t.Fatalf("got %v", err)
			}
			done, err := l.Promote(t.Context(), links.Choice{IgnoreUnchecked: true}, time.Minute, nil)
			if err != nil || !strings.Contains(fmt.Sprint(done.Findings), "unless this is a planned swap") {
				t.Fatalf("got %+v, %v", done, err)
			}
		})
	}
}

func TestACopyOfACopyIsPromotedAfterItsSource(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	middle := kafkatest.Start(t)
	first := linkOrders(t, startWith(t, "orders"), middle, true, "")
	second := linkOrders(t, middle, kafkatest.Start(t), false, "third cluster")
	if _, err := second.Promote(t.Context(), links.Choice{}, time.Minute, nil); err == nil || !strings.Contains(err.Error(), "third cluster") {
		t.Fatalf("before its source: %v", err)
	}
	for _, l := range []*links.Link{first, second} {
		if _, err := l.Promote(t.Context(), links.Choice{}, time.Minute, nil); err != nil {
			t.Fatal(err)
		}
	}
}

func TestVerifyNamesTheThirdClusterOfACopyOfACopy(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	middle := kafkatest.Start(t)
	linkOrders(t, startWith(t, "orders"), middle, true, "")
	l := linkOrders(t, middle, kafkatest.Start(t), false, "third cluster")
	verify := func() {
		t.Helper()
		found, err := l.Verify(t.Context(), []string{"orders"}, func(links.Verified) {}, nil)
		if err != nil || !strings.Contains(fmt.Sprint(found), "at the source too") {
			t.Errorf("got %v, %v", found, err)
		}
	}
	verify()
	_, err := l.Promote(t.Context(), links.Choice{Force: true}, 0, nil)
	noError(t, err)
	verify()
}
