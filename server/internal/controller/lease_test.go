package controller

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// voters is a quorum of three, in which the test says when the leader heard from the two others.
type voters struct {
	*fakeLog
	k     *cluster
	heard [2]time.Time
}

func (q *voters) Describe() quorum.Status {
	s := quorum.Status{Leader: q.k.node, Epoch: q.epoch, Voters: []quorum.Replica{{LastFetchMs: q.k.now.UnixMilli()}}}
	for _, at := range q.heard {
		s.Voters = append(s.Voters, quorum.Replica{LastFetchMs: max(-1, at.UnixMilli())})
	}
	return s
}

func TestALeaseCountsFromWhenAMajorityFollowed(t *testing.T) {
	k := newCluster(t, 1, nil)
	k.join(1, 1, "")
	q := &voters{fakeLog: &k.log, k: k}
	k.c.quorum = q
	want := func(what string, ms int32) {
		t.Helper()
		if r := k.beat(1, false, false); !r.Leases || r.LeaseMs != ms || r.IsFenced {
			t.Errorf("%s: %+v, want a lease of %d ms", what, r, ms)
		}
	}
	pass := func(d time.Duration) {
		for end := k.now.Add(d); k.now.Before(end); k.c.Tick(k.now) {
			k.now = k.now.Add(100 * time.Millisecond)
		}
	}
	want("no other voter was ever heard", 0)
	q.heard[0] = k.now
	want("one of two others is a majority", 2000)
	pass(1500 * time.Millisecond)
	want("cut off from both", 500)

	k.now = k.now.Add(1400 * time.Millisecond) // the process is paused, and then reads what has waited in its sockets
	k.c.active.sessions.extendAfterPause(time.Second)
	q.heard[1] = k.now
	want("after a pause, before the loop has run", 0)
	pass(100 * time.Millisecond)
	q.heard[1] = k.now
	want("right after a pause", 0)
	pass(300 * time.Millisecond)
	q.heard[1] = k.now
	want("followed again", 2000)

	if r := k.beat(1, true, false); r.LeaseMs != 0 {
		t.Errorf("a fenced broker has a lease of %d ms", r.LeaseMs)
	}
}

func TestALeaseDoesNotWaitForUncommittedRecords(t *testing.T) {
	k := newCluster(t, 1, nil)
	k.join(1, 1, "")
	if _, _, _, err := k.c.submit(Caller{}, createRequest("t", 1, 1), 7); err != nil {
		t.Fatal(err)
	}
	committed := k.log.committed
	_, offset, _, err := k.c.submit(Caller{}, &wire.BrokerHeartbeatRequest{BrokerID: 1, BrokerEpoch: committed.Broker(1).Epoch, CurrentMetadataOffset: committed.Offset()}, 2)
	if err != nil || offset != committed.Offset() {
		t.Errorf("the response rests on offset %d, and %d is committed: %v", offset, committed.Offset(), err)
	}
}

// With a fetch timeout above the session, a controller stays in office through an outage of its network.
func TestSessionsStandStillWhileNoMajorityIsHeard(t *testing.T) {
	t.Run("a punctual loop", func(t *testing.T) { sessionsStandStill(t, 30*time.Millisecond) })
	t.Run("a late loop", func(t *testing.T) { sessionsStandStill(t, 400*time.Millisecond) })
}

func sessionsStandStill(t *testing.T, tick time.Duration) {
	k := newCluster(t, 1, nil)
	k.join(1, 1, "")
	k.join(2, 1, "")
	q := &voters{fakeLog: &k.log, k: k, heard: [2]time.Time{k.now}}
	k.c.quorum = q
	for end := k.now.Add(5 * time.Second); k.now.Before(end); k.c.Tick(k.now) {
		k.now = k.now.Add(tick)
	}
	if fenced := k.c.expiredSessions.Load(); fenced != 0 {
		t.Fatalf("a controller that hears nobody has fenced %d brokers", fenced)
	}
	for end := k.now.Add(2100 * time.Millisecond); k.now.Before(end); k.c.Tick(k.now) {
		k.now = k.now.Add(100 * time.Millisecond)
		q.heard[0] = k.now
		k.beat(1, false, false)
	}
	if image := k.c.active.image; image.Broker(1).Fenced || !image.Broker(2).Fenced {
		t.Errorf("a session later, only broker 2 should be fenced: %+v, %+v", image.Broker(1), image.Broker(2))
	}
}
