package replication

import (
	"testing"
	"time"
)

func TestALeaderInDoubtWaitsForAFollowerWithMoreRecords(t *testing.T) {
	const now = time.Minute
	var y LeaderYield
	if got := y.Offer(2, now); got != LeaderYields {
		t.Fatalf("the first answer is %v", got)
	}
	if y.MayAckWithoutFollowers(now + time.Second) {
		t.Error("the leader acknowledges a record while a follower may take over")
	}
	if got := y.Offer(2, now+yieldTimeout); got != LeaderMayLack || !y.MayAckWithoutFollowers(now+yieldTimeout) {
		t.Errorf("after its timeout the leader answers %v, or still waits", got)
	}
}

func TestADisputeForgetsAFollowerThatHasStoppedFetching(t *testing.T) {
	const lease = 2 * time.Second
	var d LeaderDispute
	d.Raise(2, 0, lease)
	d.Raise(3, time.Minute, lease)
	if !d.IsOpen(time.Minute, lease) {
		t.Error("the dispute with follower 3 is not open")
	}
	d.Agreed(3)
	if d.IsOpen(time.Minute, lease) {
		t.Error("the expired dispute with follower 2 is open again")
	}
}
