package replication

import "testing"

func TestWhatFollowersHaveBeforeAHandover(t *testing.T) {
	replicas := []int32{1, 2, 3}
	l := NewLeaderState(1, 0, replicas, 0, 0)
	l.ApplyState(&PartitionState{PartitionEpoch: 1, Replicas: replicas, ISR: []int32{1, 2}, MinISR: 3}, 0)
	l.SetEpochStart(0)
	if err := l.Fetched(FollowerPosition{Node: 2, Appended: 10, Flushed: 4}, 12, 0); err != nil {
		t.Fatal(err)
	}
	if !l.ISRReached(10) || l.ISRReached(11) || l.HighWatermark() != 0 {
		t.Errorf("the ISR has 10 records, although it is too small to commit them: %t, %t, %d", l.ISRReached(10), l.ISRReached(11), l.HighWatermark())
	}
	if adding := []int32{2, 3}; !l.FlushedBy(adding, 4) || l.FlushedBy(adding, 5) {
		t.Error("the new replica in the ISR has 4 records on its disk")
	}
}
