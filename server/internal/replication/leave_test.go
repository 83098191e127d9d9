package replication

import (
	"testing"
	"time"
)

// The ISR is too small, so the watermark stays at 10 while acks=1 has acknowledged 50 records.
func TestALeavingLeaderAdmitsOnlyReplicasWithAllItsRecords(t *testing.T) {
	replicas := []int32{1, 2}
	l := NewLeaderState(1, 0, replicas, 10, 0)
	l.ApplyState(&PartitionState{Replicas: replicas, ISR: []int32{1}, MinISR: 2}, 0)
	l.SetEpochStart(0)
	l.SetLocalOffset(50)
	l.BeginShutdown(50)
	for _, at := range []int64{10, 49, 50} {
		if err := l.Fetched(FollowerPosition{Node: 2, Appended: at, Flushed: at}, 50, 0); err != nil {
			t.Fatal(err)
		}
		if _, joins := l.ProposeISR(0, LagLimits{time.Second, time.Second}, func(ISRMember) bool { return true }); joins != (at == 50) {
			t.Errorf("a follower at offset %d joins: %t", at, joins)
		}
	}
}
