package balance

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// withRackless returns three brokers in racks of their own, and an empty fourth one without a rack.
func withRackless(state State) Cluster {
	c := layout{old: 3, brokers: 4, racks: 3, partitions: 12}.cluster(1)
	c.Brokers[3].Rack, c.Brokers[3].State = "", state
	return c
}

func TestABrokerWithoutARackIsHeld(t *testing.T) {
	even, drain := withRackless(Open), withRackless(Open)
	even.Mode, drain.Mode, drain.Brokers[1].State = Even, Off, Drain
	for name, c := range map[string]Cluster{"fill": withRackless(Fill), "even": even, "drain": drain} {
		plan, decision := Plan(c), new(Decider).Decide(c, time.Unix(0, 0))
		for _, move := range slices.Concat(plan.Moves, decision.Moves, decision.Queued) {
			if slices.Contains(move.Adding, 4) {
				t.Fatalf("%s: broker 4 gets a replica: %+v", name, move)
			}
		}
		explains := func(w Wait) bool { return strings.Contains(w.Why.String(), "broker 4 has no broker.rack") }
		if !slices.ContainsFunc(plan.Waits, explains) || name != "even" && !slices.ContainsFunc(decision.Waits, explains) {
			t.Errorf("%s: the plan says %v, the decision %v", name, plan.Waits, decision.Waits)
		}
	}
}

func TestOneNamedRackHoldsNoBroker(t *testing.T) {
	c := withRackless(Fill)
	c.Brokers[1].Rack, c.Brokers[2].Rack = "", ""
	if plan := Plan(c); len(plan.Moves) == 0 {
		t.Errorf("the new broker gets nothing: %v", plan.Waits)
	}
}

// A partition is in the racks a and b, and on a broker without a rack. The only broker that takes replicas is in a.
func TestAReplicaWithoutARackStandsInForNoRack(t *testing.T) {
	for drained, moves := range map[int]int{1: 0, 2: 1} {
		c := Cluster{
			Brokers:    []Broker{{ID: 1, Rack: "a"}, {ID: 2, Rack: "b"}, {ID: 3}, {ID: 4, Rack: "a"}, {ID: 5, Rack: "b", State: Hold}},
			Partitions: []Partition{{Replicas: []Replica{{Broker: 1}, {Broker: 2}, {Broker: 3}}, Leader: 1}},
		}
		c.Brokers[drained].State = Drain
		if plan := Plan(c); len(plan.Moves) != moves {
			t.Errorf("broker %d drains: moves %+v, waits %v", drained+1, plan.Moves, plan.Waits)
		}
	}
}
