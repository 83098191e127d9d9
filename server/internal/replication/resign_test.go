package replication

import (
	"slices"
	"testing"
	"time"
)

var defaultLags = LagLimits{MaxLag: 30 * time.Second, MaxSilence: 3 * time.Second}

// leadWithBacklog has committed 10 of its 12 records.
func leadWithBacklog() *LeaderState {
	all := []int32{1, 2, 3}
	l := NewLeaderState(1, 0, all, 10, 0)
	l.ApplyState(&PartitionState{Replicas: all, ISR: all, MinISR: 2}, 0)
	l.SetEpochStart(0)
	l.SetLocalOffset(12)
	return l
}

func TestAPausedLeaderDoesNotResignAtOnce(t *testing.T) {
	l := leadWithBacklog()
	for i, want := range []Resignation{ResignationPending, ResignationPending, ResignNow} {
		now := time.Minute + time.Duration(i)*3*time.Second
		if got, _ := l.Resignation(now, defaultLags, 5*time.Second, func(int32, time.Duration) bool { return true }); got != want {
			t.Errorf("at %v: got %v, want %v", now, got, want)
		}
	}
}

func TestBelowTheMinimumAFollowerNeedsTheBacklog(t *testing.T) {
	l := leadWithBacklog()
	l.ApplyState(&PartitionState{PartitionEpoch: 1, Replicas: []int32{1, 2, 3}, ISR: []int32{1}, MinISR: 2}, 0)
	l.SetLocalOffset(20) // writes with acks=1 must not keep the follower out
	var now time.Duration
	joins := func(offset int64) bool {
		now += 2 * time.Second
		if err := l.Fetched(FollowerPosition{Node: 2, Appended: offset}, 20, now); err != nil {
			t.Fatal(err)
		}
		_, ok := l.ProposeISR(now, defaultLags, func(ISRMember) bool { return true })
		return ok
	}
	for range 4 {
		if joins(10) {
			t.Fatal("a follower that receives nothing joins at the high watermark")
		}
	}
	if got := l.StuckFollowersBelowMinISR(); !slices.Equal(got, []int32{2}) {
		t.Errorf("starved are %v", got)
	}
	now += 2 * defaultLags.MaxSilence // as on a thin line, where each response takes that long
	if !joins(12) {
		t.Error("a follower with the backlog stays out")
	}
}
