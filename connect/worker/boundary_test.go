package worker_test

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestASourceThatEndsNoTransactionIsNotLeftToEndThem(t *testing.T) {
	own := connect.Source{Class: "com.example.Own"}
	classes, err := plugin.NewSet(append(worker.Builtin(nil), own)...)
	if err != nil {
		t.Fatal(err)
	}
	for _, source := range classes.Sources {
		for _, c := range []struct {
			boundary             string
			exactlyOnce, refused bool
		}{{"Connector", true, source.Class != own.Class}, {"connector", false, false}, {"interval", true, false}} {
			props := map[string]string{"connector.class": source.Class, "transaction.boundary": c.boundary} // no name, so no probe
			infos, err := classes.Validate(t.Context(), props, plugin.Rules{ExactlyOnce: c.exactlyOnce})
			refused := slices.ContainsFunc(infos.Configs, func(i plugin.Info) bool {
				return i.Value.Name == "transaction.boundary" && len(i.Value.Errors) > 0
			})
			if err != nil || refused != c.refused {
				t.Errorf("%s, %+v: refused is %t; %v", source.Class, c, refused, err)
			}
		}
	}
}

func TestTheTimeoutOfTransactionsActs(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	var count counter
	n, admin := start(t, c, shared("exactly.once.source.support", "enabled", "group.id", "g"), count.class()), kadm.NewClient(c.Client())
	n.put("usual", map[string]string{"connector.class": "Counter", "limit": "1"})
	n.put("long", map[string]string{"connector.class": "Counter", "limit": "1", "producer.override.transaction.timeout.ms": "300000"})
	for id, want := range map[string]int32{"g-usual-0": 60_000, "g-long-0": 300_000} {
		await(t, "the timeout of "+id, func() bool {
			described, _ := admin.DescribeTransactions(t.Context(), id)
			return described[id].TimeoutMillis == want
		})
	}
}
