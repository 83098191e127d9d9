package replication

import (
	"testing"
	"time"
)

// The ISR is too small, so the watermark stays at 10 while acks=1 has acknowledged 50 records.
func TestALeavingLeaderAdmitsOnlyReplicasWithAllItsRecords(t *testing.T) {
	replicas := []int32{1, 2}
	l := NewLead(1, 0, replicas, 10, 0)
	l.Image(&State{Replicas: replicas, ISR: []int32{1}, MinISR: 2}, 0)
	l.Begin(0)
	l.Own(50)
	l.Leave(50)
	for _, at := range []int64{10, 49, 50} {
		if err := l.Fetched(Position{Node: 2, Appended: at, Flushed: at}, 50, 0); err != nil {
			t.Fatal(err)
		}
		if _, joins := l.Propose(0, Lags{time.Second, time.Second}, func(Member) bool { return true }); joins != (at == 50) {
			t.Errorf("a follower at offset %d joins: %t", at, joins)
		}
	}
}
