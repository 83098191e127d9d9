package links_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/kafkatest"
)

// register gives a cluster a registry's topic with the schema id 1.
func register(t *testing.T, c *kafkatest.Cluster, subject, schema string) {
	c.CreateTopic(copyrules.SchemasTopic, 1)
	record := &kgo.Record{Topic: copyrules.SchemasTopic,
		Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, subject),
		Value: fmt.Appendf(nil, `{"subject":%q,"version":1,"id":1,"schema":%q}`, subject, schema)}
	noError(t, c.Client().ProduceSync(t.Context(), record).FirstErr())
}

func TestASwapIsRefusedForWhatWouldStopThePromotion(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	old, successor := startWith(t, "orders"), kafkatest.Start(t)
	linkOrders(t, old, successor, true, "")
	back, err := links.Create(t.Context(), old.Client(), "far", map[string]string{"bootstrap.servers": successor.Addrs()[0]}, false)
	noError(t, err)
	var plan []links.Return
	testrun.Await(t, time.Minute, "the plan", func() bool {
		plan, err = back.PlanBack(t.Context(), []string{"orders"})
		return err == nil
	})
	if warnings := back.SwapWarnings(t.Context(), plan); len(warnings) > 0 {
		t.Errorf("a pair without groups and registries has the warnings %q", warnings)
	}

	register(t, old, "orders-value", `"string"`)
	register(t, successor, "prices-value", `"long"`)
	consumer := old.Client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))
	noError(t, consumer.CommitRecords(t.Context(), consumer.PollFetches(t.Context()).Records()...))
	_, err = back.Back(t.Context(), []string{"orders"}, 0)
	warnings := fmt.Sprint(err)
	for _, want := range []string{"the groups billing have members", "lacks the offsets of the groups billing", "orders: this cluster's registry"} {
		if !strings.Contains(warnings, want) {
			t.Errorf("no warning says %q:\n%s", want, warnings)
		}
	}
	noError(t, old.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	back.Force = true
	_, err = back.Back(t.Context(), []string{"orders"}, 0)
	noError(t, err)
}

func TestASwapIsRefusedForWhatOnlyTheOtherClusterKnows(t *testing.T) {
	testrun.NeedsWhole(t)
	const sharedID, denied = "is in use here in orders, and in the other cluster in own", "does not say what its link far can check"
	for _, want := range []string{sharedID, denied} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			old, successor := startWith(t, "orders", withACLs...), startWith(t, "own", withACLs...)
			_, err := links.Create(t.Context(), successor.Client(), "far",
				map[string]string{"bootstrap.servers": old.Addrs()[0], "link.topics": "orders"}, false)
			noError(t, err)
			back, err := links.Create(t.Context(), old.Client(), "far", map[string]string{"bootstrap.servers": successor.Addrs()[0]}, false)
			noError(t, err)
			if want == denied {
				hideLinks(t, successor)
			}
			testrun.Await(t, time.Minute, "the warning", func() bool {
				plan, err := back.PlanBack(t.Context(), []string{"orders"})
				return err == nil && strings.Contains(fmt.Sprint(back.SwapWarnings(t.Context(), plan)), want)
			})
			if _, err := back.Back(t.Context(), []string{"orders"}, 0); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v", err)
			}
		})
	}
}
