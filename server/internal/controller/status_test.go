package controller

import (
	"testing"

	"github.com/millrace-io/millrace/internal/rules/balance"
)

func TestTheStandingNamesAMoveThatNeedsAnOperator(t *testing.T) {
	passing := balance.Wait{Index: -1, Why: balance.Why{Reason: balance.BrokerAway}}
	lasting := balance.Wait{Index: -1, Why: balance.Why{Reason: balance.NoBroker}}
	for _, waits := range [][]balance.Wait{{passing}, {passing, lasting}} {
		c := New(Options{})
		c.active = &activeState{}
		c.active.balancer.lastOutcome = newOutcome(&balancerRound{clusterSnapshot: &clusterSnapshot{}, decision: balance.Decision{Waits: waits}}, &balance.Cluster{})
		last := waits[len(waits)-1]
		if b := c.Status().Balancer; b.Blocked != len(waits) || b.First != last.Why.String() || b.Passing != (last == passing) {
			t.Errorf("with %d waits: %+v", len(waits), b)
		}
	}
}
