package controller

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Broker 3 leads a moving partition with one replica, and broker 1 has a stale copy. The record that ends the leadership elects it only if
// the log of broker 3 is gone. A broker that restarts fast registers before it is fenced.
func TestTheEndOfALeadershipElectsNoStaleCopyOfAMove(t *testing.T) {
	for name, c := range map[string]struct {
		change partitionChange
		leader int32
	}{
		"it is fenced":                    {partitionChange{isr: []int32{}}, kafka.NoNode},
		"it registers again":              {partitionChange{}, kafka.NoNode},
		"it registers without its tail":   {partitionChange{lost: []int32{3}}, kafka.NoNode},
		"it registers with an empty disk": {partitionChange{lost: []int32{3}, loss: lostWholeLog}, 1},
	} {
		for _, elr := range []bool{true, false} {
			change := c.change
			change.Partition = &metadata.Partition{Replicas: []int32{2, 1, 3}, ISR: []int32{3}, Leader: 3,
				ReassignmentAndELR: &metadata.ReassignmentAndELR{Adding: []int32{2, 3}, Removing: []int32{1, 3}}}
			change.minISR, change.elrEnabled, change.recovery, change.election = 1, elr, -1, electUnclean
			change.mayLead, change.witness = func(id int32) bool { return id == 1 }, needsNoWitness
			r, _ := change.record()
			if leader := r.message.(*wire.PartitionChangeRecord).Leader; leader != c.leader {
				t.Errorf("%s, ELR %t: the leader is %d, want %d", name, elr, leader, c.leader)
			}
		}
	}
}
