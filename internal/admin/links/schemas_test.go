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
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestAPromotionThatCannotCompareSchemaIDsIsRefused(t *testing.T) {
	write := func(t *testing.T, c *kafkatest.Cluster, key string) {
		c.CreateTopic("team-registry", 1, "cleanup.policy", "compact")
		noError(t, c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "team-registry", Key: []byte(key)}).FirstErr())
	}
	hide := func(t *testing.T, c *kafkatest.Cluster) {
		only := kadm.NewACLs().Allow("User:registry").Operations(kadm.OpAll).Topics(copyrules.SchemasTopic)
		_, err := kadm.NewClient(c.Client()).CreateACLs(t.Context(), only.ResourcePatternType(kadm.ACLPatternLiteral))
		noError(t, err)
	}
	for name, c := range map[string]struct {
		prepare func(t *testing.T, source, here *kafkatest.Cluster)
		refusal string
	}{
		"a registry with another topic": {func(t *testing.T, _, here *kafkatest.Cluster) {
			write(t, here, `{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}`)
		}, "team-registry may belong to a schema registry"},
		"only such a name": {func(t *testing.T, _, here *kafkatest.Cluster) { write(t, here, "device-7") }, ""},
		"hidden here":      {func(t *testing.T, _, here *kafkatest.Cluster) { hide(t, here) }, "needs DESCRIBE_CONFIGS and READ on _schemas here"},
		"hidden at the source": {func(t *testing.T, source, here *kafkatest.Cluster) {
			register(t, here, "prices-value", `"long"`)
			hide(t, source)
		}, "a permission to compare the schemas is missing"},
	} {
		t.Run(name, func(t *testing.T) {
			testrun.NeedsWhole(t)
			t.Parallel()
			source, here := startWith(t, "orders", withACLs...), kafkatest.Start(t, withACLs...)
			l := linkOrders(t, source, here, true, "")
			c.prepare(t, source, here)
			testrun.Await(t, time.Minute, "the refusal", func() bool {
				plan, err := l.Plan(t.Context(), links.Choice{})
				return err == nil && plan.Ready == (c.refusal == "") && strings.Contains(fmt.Sprint(plan.Findings), c.refusal) &&
					(links.KindsWith(plan.Kinds, links.NotChecked) == "schemas") != plan.Ready
			})
			plan, err := l.Plan(t.Context(), links.Choice{IgnoreSchemas: true})
			if err != nil || !plan.Ready {
				t.Errorf("with --ignore-schemas: %+v, %v", plan, err)
			}
			_, err = l.Promote(t.Context(), links.Choice{Force: true}, 0, nil)
			noError(t, err)
		})
	}
}
