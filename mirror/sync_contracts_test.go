package mirror_test

import (
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestACopyGetsAReportingContractOnlyIfAPolicyRequiresOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, map[string]string{"clusters": "A,B", "A->B.enabled": "true"})
		a, b := w.sites["A"], w.sites["B"]
		policy := kadm.AlterConfig{Name: "topic.policy.pay", Value: new("prefix=A.pay; contract.mode=report|reject")}
		results, err := b.admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{policy})
		w.must(err)
		w.must(results[0].Err)
		for _, topic := range []string{"payments", "orders"} {
			a.CreateTopic(topic, 1)
			a.write(topic, 2)
			a.configure(topic, "contract.mode", "reject")
			a.configure(topic, "contract.subject", "money")
		}
		w.run()
		defer w.stop()
		w.is("the copied records", len(b.records("A.payments")), "2")
		w.is("the contract under the policy", b.config("A.payments", "contract.mode")+" "+b.config("A.payments", "contract.subject"), "report money")
		w.is("the contract outside of it", b.config("A.orders", "contract.mode"), "")
	})
}
