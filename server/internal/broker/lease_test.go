package broker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// withLink runs a test in a bubble.
func withLink(t *testing.T, test func(t *testing.T, l *link)) {
	synctest.Test(t, func(t *testing.T) { test(t, newLink(t)) })
}

// currentAfter lets time pass, and checks the lease.
func (l *link) currentAfter(d time.Duration, want bool, what string) {
	l.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	if l.b.Current() != want {
		l.t.Errorf("%s: current is %v", what, !want)
	}
}

func silence(ctx context.Context, _ wire.Message, _ func()) error {
	<-ctx.Done()
	return kafka.NetworkException
}

func TestALeaseEndsWithTheSession(t *testing.T) {
	if b, _, _ := newTestBroker(t); b.Current() {
		t.Error("a broker that has just started has a lease")
	}
	withLink(t, func(t *testing.T, l *link) {
		l.currentAfter(0, true, "when the broker is ready")
		l.currentAfter(time.Minute, true, "while heartbeats are answered")
		l.disturb(silence)
		l.currentAfter(1700*time.Millisecond, true, "within the session")
		l.currentAfter(300*time.Millisecond, false, "after the session")
		l.disturb(nil)
		l.currentAfter(2*time.Second, true, "heard again")

		l.disturb(notController)
		l.currentAfter(suspectTerm, false, "when heartbeats fail, as they do when the controller sees a connection close")
		l.disturb(nil)
		l.currentAfter(2*time.Second, true, "heard again")

		l.disturb(silence)
		go l.b.Leave(t.Context())
		l.currentAfter(0, false, "when the broker asks to hand over")
	})
}

func notController(context.Context, wire.Message, func()) error { return kafka.NotController }

func TestAnElectionCostsNoLease(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		for range 3 {
			l.disturb(notController)
			l.currentAfter(260*time.Millisecond-time.Since(l.lastSent()), true, "a heartbeat has failed")
			l.epoch.Add(1)
			for range 140 {
				l.currentAfter(10*time.Millisecond, true, "during the election")
			}
			l.disturb(nil)
			for range 100 {
				l.currentAfter(10*time.Millisecond, true, "after the election")
			}
		}
		l.disturb(notController)
		l.epoch.Add(1)
		l.currentAfter(2*time.Second, false, "an election that takes longer than a session")
	})
}

// The broker hears of an election, and is cut off. The new controller sees its connection close.
func TestALeaseDoesNotOutliveItsFencingByTheNextController(t *testing.T) {
	for _, heard := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := newLink(t)
			l.currentAfter(time.Second, true, "before the election")
			l.disturb(func(_ context.Context, _ wire.Message, deliver func()) error {
				if heard { // only the response is lost
					deliver()
				}
				return kafka.NotController
			})
			l.deafen(true)
			l.epoch.Store(2)
			l.c.LeaderChanged(100, 2)
			l.c.Tick(time.Now())
			time.Sleep(300 * time.Millisecond)
			l.disturb(notController)
			l.c.Disconnected(1)
			for begun := time.Now(); !l.loader.Image().Broker(1).Fenced; {
				if time.Since(begun) > 2*time.Second {
					t.Fatalf("heard %t: the broker is not fenced after a session", heard)
				}
				time.Sleep(10 * time.Millisecond)
				l.c.Tick(time.Now())
				synctest.Wait()
			}
			if l.b.Current() {
				t.Errorf("heard %t: the broker is fenced, and has a lease", heard)
			}
		})
	}
}

// After a closed connection, the controller waits for two heartbeats at the pace that it has seen, and not at the configured one.
func TestALeaseDoesNotOutliveItsFencingAtAnyHeartbeatInterval(t *testing.T) {
	for _, interval := range []time.Duration{250 * time.Millisecond, 2 * time.Second, 4 * time.Second, 9 * time.Second, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			l := newLinkWith(t, interval, map[string]string{"broker.session.timeout.ms": "18000"})
			l.currentAfter(time.Minute, true, "while heartbeats are answered")
			l.disturb(notController)
			l.deafen(true)
			l.c.Disconnected(1)
			for begun := time.Now(); !l.loader.Image().Broker(1).Fenced; {
				if time.Since(begun) > 18*time.Second {
					t.Fatalf("interval %v: the broker is not fenced after a session", interval)
				}
				time.Sleep(10 * time.Millisecond)
				l.c.Tick(time.Now())
				synctest.Wait()
			}
			if l.b.Current() {
				t.Errorf("interval %v: the broker is fenced, and has a lease", interval)
			}
		})
	}
}

func (l *link) lastSent() time.Time {
	synctest.Wait()
	l.b.mu.Lock()
	defer l.b.mu.Unlock()
	return l.b.lease.lastSent
}

// The controller may have fenced the broker for its closed connection before the election began.
func TestALateElectionRevivesNoLease(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		l.disturb(notController)
		l.currentAfter(suspectTerm, false, "heartbeats fail")
		l.epoch.Add(1)
		l.currentAfter(300*time.Millisecond, false, "the broker hears of an election")
		l.deafen(true)
		l.recreate()
		l.disturb(nil)
		l.currentAfter(300*time.Millisecond, false, "a heartbeat is answered, and its metadata has not come")
		l.deafen(false)
		l.currentAfter(0, true, "the metadata is there")
	})
}

func TestALeaseIsNotRenewedWhileMetadataIsBehind(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		l.deafen(true)
		l.recreate()
		l.currentAfter(2*time.Second, false, "heartbeats are answered, and no metadata comes")
		l.deafen(false)
		l.currentAfter(0, true, "the metadata is there")
	})
}

// The process is paused after the controller has answered, and reads the response when the session is over.
func TestALeaseCountsFromTheRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLink(t)
		l.disturb(silence)
		sent := time.Now()
		time.Sleep(5 * time.Second)
		l.b.afterHeartbeat(&wire.BrokerHeartbeatRequest{}, sent, &wire.BrokerHeartbeatResponse{Leases: true, LeaseMs: 2000}, 0, nil)
		l.currentAfter(0, false, "after an old response")
	})
}

func TestAShorterGrantKeepsTheLongestTerm(t *testing.T) {
	b, _, _ := newTestBroker(t)
	for _, ms := range []int32{2000, 18_000, 0} {
		b.afterHeartbeat(&wire.BrokerHeartbeatRequest{}, time.Now(), &wire.BrokerHeartbeatResponse{Leases: true, LeaseMs: ms}, 0, nil)
	}
	if got := b.LongestTerm(); got != 18*time.Second {
		t.Errorf("the longest term is %v", got)
	}
}
