package backlog

import (
	"testing"
	"time"
)

const mib = 1 << 20

func granted(r Reservation) bool {
	select {
	case <-r.Granted():
		return true
	default:
		return r.Granted() == nil
	}
}

func TestLargeWritesWaitForTheNextFsyncAndSmallOnesDoNot(t *testing.T) {
	requests := 0
	b := New(time.Second, func() { requests++ })
	b.Reserve(Producer, 9*mib).Release(9 * mib)
	first, second, third := b.Reserve(Producer, minLimit), b.Reserve(Producer, mib), b.Reserve(Producer, mib)
	if granted(first) || requests == 0 || !granted(b.Reserve(Producer, SmallWrite)) {
		t.Fatalf("a large write is granted: %t, after %d requests for an fsync", granted(first), requests)
	}
	if bytes := b.SyncBegan(); bytes != 9*mib || !granted(first) || granted(second) {
		t.Fatalf("an fsync of %d bytes grants the first: %t, and the second: %t", bytes, granted(first), granted(second))
	}
	if b.SyncBegan(); granted(second) {
		t.Fatal("an fsync frees bytes that are not appended yet")
	}
	second.Release(0) // it gives up
	first.Release(0)  // it was a duplicate
	if !granted(third) || b.large.reserved != mib {
		t.Errorf("an idle disk has %d bytes reserved", b.large.reserved)
	}
}

func TestManySmallWritesAreBoundedToo(t *testing.T) {
	b := New(time.Second, func() {})
	for range minLimit / SmallWrite {
		b.Reserve(Producer, SmallWrite).Release(SmallWrite)
	}
	if granted(b.Reserve(Producer, 1)) {
		t.Error("a small write exceeds the limit")
	}
	if !granted(b.Reserve(InSyncFollower, 1)) {
		t.Error("an in-sync follower has the limit of a producer")
	}
}

func TestFollowersAndProducersTakeTurns(t *testing.T) {
	b := New(time.Second, func() {})
	current := b.Reserve(Producer, followerLimits*minLimit)
	waiting := map[Reservation]string{}
	for writer, name := range []string{Producer: "p", InSyncFollower: "f"} {
		for range 4 {
			waiting[b.Reserve(Writer(writer), followerLimits*minLimit)] = name
		}
	}
	order := ""
	for range len(waiting) {
		current.Release(0)
		for r, name := range waiting {
			if granted(r) {
				current, order = r, order+name
				delete(waiting, r)
			}
		}
	}
	if order != "ffpffppp" {
		t.Errorf("the order is %s", order)
	}
}

func TestTheLimitFollowsTheDisk(t *testing.T) {
	b := New(time.Second, func() {})
	for _, step := range []struct {
		bytes int64
		took  time.Duration
		limit int64
	}{
		{100, 0, minLimit},
		{8 * mib, time.Millisecond, 16 * mib},
		{mib, time.Millisecond, 16 * mib},
		{200 * mib, 100 * time.Millisecond, maxLimit},
		{200 * mib, 4 * time.Second, 50 * mib},
		{mib, 2 * time.Second, minLimit},
	} {
		if b.Observe(step.bytes, step.took); b.limit != step.limit {
			t.Errorf("%+v: the limit is %d", step, b.limit)
		}
	}
}
