package group

import (
	"strings"
	"testing"
)

// A group that may not be downgraded has only a classic member left, which must get the partitions of the one that is gone.
func TestAClassicMemberAloneTakesOver(t *testing.T) {
	for name, gone := range map[string][]string{
		"leave":            {"beat a g epoch=-1"},
		"silence":          {"advance 1m"},
		"leave and reload": {"beat a g epoch=-1", "reload"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, map[string]string{"group.consumer.migration.policy": "upgrade"})
			const join = "join b g session=30m"
			for _, c := range append([]string{"topic t", "beat a g", "advance 5s", join, join, "sync b g", "beat a g", "advance 5s"}, gone...) {
				w.run(c)
			}
			w.run("advance 20m")
			if got := w.run("heartbeat b g"); !strings.Contains(got, "REBALANCE_IN_PROGRESS") {
				t.Fatalf("%s%s", got, w.run("describeconsumers g"))
			}
			w.run(join)
			if got := w.run("sync b g") + w.run("heartbeat b g"); got != "b: assigned t[0] (v0)\nb: heartbeat: NONE\n" {
				t.Error(got)
			}
		})
	}
}
