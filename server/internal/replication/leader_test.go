package replication

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
)

var tenSecondLags = LagLimits{MaxLag: 10 * time.Second, MaxSilence: 10 * time.Second}

// leadOfThree returns the leader 1 of three replicas. Its log ends at offset 10.
func leadOfThree(isr ...int32) *LeaderState {
	l := NewLeaderState(1, 0, []int32{1, 2, 3}, 0, 0)
	l.ApplyState(&PartitionState{PartitionEpoch: 1, Replicas: []int32{1, 2, 3}, ISR: isr, MinISR: 1}, 0)
	l.SetEpochStart(0)
	l.SetLocalOffset(10)
	return l
}

func mustFetch(t *testing.T, l *LeaderState, p FollowerPosition, now time.Duration) {
	t.Helper()
	if err := l.Fetched(p, 10, now); err != nil {
		t.Fatal(err)
	}
}

func proposedISR(l *LeaderState, now time.Duration) (nodes []int32) {
	members, _ := l.ProposeISR(now, tenSecondLags, func(ISRMember) bool { return true })
	for _, m := range members {
		nodes = append(nodes, m.Node)
	}
	return nodes
}

func TestALeaderKnowsWhereItsFollowersAre(t *testing.T) {
	l := leadOfThree(1, 2, 3)
	mustFetch(t, l, FollowerPosition{Node: 2, Appended: 4}, 0)
	mustFetch(t, l, FollowerPosition{Node: 3, Appended: 8, LogStart: 2}, 0)
	if got := l.AwaitedFollowers(10); !slices.Equal(got, []int32{2}) {
		t.Errorf("the high watermark waits for %v", got)
	}
	if got := l.LogStarts(); !slices.Equal(got, []int64{2}) {
		t.Errorf("the log start offsets are %v", got)
	}
	for offset, want := range map[int64]int32{1: 2, 3: 3, 9: kafka.NoNode} {
		if got := l.FurthestFollower(offset, func(int32) bool { return true }); got != want {
			t.Errorf("offset %d is read from %d, want %d", offset, got, want)
		}
	}
}

func TestOneChangeOfTheISRIsInFlightAtATime(t *testing.T) {
	l := leadOfThree(1)
	mustFetch(t, l, FollowerPosition{Node: 2, Appended: 10}, 0)
	if got := proposedISR(l, 0); !slices.Equal(got, []int32{1, 2}) {
		t.Fatalf("proposed %v", got)
	}
	l.HandleProposalResponse(0, kafka.IneligibleReplica, 0) // the answer to an earlier partition epoch
	if got := proposedISR(l, time.Second); got != nil {
		t.Errorf("proposed %v before the answer", got)
	}
}

func TestAnUnchangedISRSettlesAProposalWithoutAnAnswer(t *testing.T) {
	l := leadOfThree(1)
	mustFetch(t, l, FollowerPosition{Node: 2, Appended: 10}, 0)
	proposedISR(l, 0)
	l.HandleProposalResponse(1, kafka.RequestTimedOut, 0)
	l.SetLocalOffset(20)
	if l.HighWatermark() != 10 {
		t.Fatalf("the high watermark is %d, although follower 2 may be in the ISR", l.HighWatermark())
	}
	l.ProposeISR(time.Second, tenSecondLags, func(ISRMember) bool { return false })
	l.HandleProposalResponse(1, nil, time.Second)
	if l.HighWatermark() != 20 {
		t.Errorf("the high watermark stays at %d", l.HighWatermark())
	}
}

func TestANewMemberOfTheISRGetsTheWholeLagTime(t *testing.T) {
	l := leadOfThree(1)
	l.ApplyState(&PartitionState{PartitionEpoch: 2, Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2}}, time.Minute)
	if got := proposedISR(l, time.Minute+time.Second); got != nil {
		t.Errorf("proposed %v", got)
	}
}

func TestARecoveringLeaderProposesOnlyItself(t *testing.T) {
	l := leadOfThree(1, 2)
	l.ApplyState(&PartitionState{PartitionEpoch: 2, Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2}, Recovering: true}, 0)
	if got := proposedISR(l, 0); !slices.Equal(got, []int32{1}) {
		t.Errorf("proposed %v", got)
	}
}

type fixedSession struct {
	at   time.Duration
	idle bool
}

func (s *fixedSession) LastFetch() (time.Duration, bool) { return s.at, s.idle }

func TestAFollowerIsIdleFromTheEndOfTheLogUntilAnAppend(t *testing.T) {
	l := leadOfThree(1, 2)
	session := &fixedSession{at: time.Minute, idle: true}
	atEnd := FollowerPosition{Node: 2, Appended: 10}
	if l.MarkIdle(atEnd, 10, session) {
		t.Fatal("the follower is idle before its first fetch")
	}
	mustFetch(t, l, atEnd, 0)
	if !l.MarkIdle(atEnd, 10, session) || !l.Quiescent(time.Minute, tenSecondLags) {
		t.Fatal("the partition is not idle")
	}
	session.idle = false
	if l.Quiescent(time.Minute, tenSecondLags) {
		t.Error("the partition is still idle after an append")
	}
	session.at = time.Hour
	if got := proposedISR(l, time.Hour); !slices.Equal(got, []int32{1}) {
		t.Errorf("proposed %v, although the follower has not fetched the partition for an hour", got)
	}
}
