package registry_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/registry"
)

func TestSchemasOutliveTheirTopic(t *testing.T) {
	for _, schemas := range []int{0, 20} {
		t.Run(fmt.Sprint(schemas), func(t *testing.T) {
			t.Parallel()
			c := kafkatest.Start(t, kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
			first := start(t, c, nil)
			for n := range schemas {
				first.registered(t, fmt.Sprint("s", n), body(n))
			}
			if _, err := kadm.NewClient(c.Client()).DeleteTopic(t.Context(), "_schemas"); err != nil {
				t.Fatal(err)
			}
			c.CreateTopic("_schemas", 1, "cleanup.policy", "compact", "max.message.bytes", "600") // less than all schemas together
			if id := first.registered(t, "new", body(schemas)); id != schemas+1 {
				t.Errorf("the next schema has the id %d", id)
			}
			first.stop()

			next := start(t, c, func(cfg *registry.Config) { cfg.Follower = true })
			for n := range schemas + 1 {
				if _, answer := next.do(t, "GET", fmt.Sprint("/schemas/ids/", n+1), ""); !strings.Contains(answer, fmt.Sprintf(`F%d\"`, n)) {
					t.Errorf("after a restart the id %d is %s", n+1, answer)
				}
			}
		})
	}
}
