package group

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestALeaseLastsOneSessionAndEndsWithItsMembership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &Member{Config: Config{Session: 10 * time.Second}}
		lease := m.Lease()
		expect := func(when string, want error) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := lease.Await(ctx); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", when, err, want)
			}
		}
		sent := time.Now()
		m.renew(lease, sent)
		expect("within the session", nil)
		time.Sleep(m.Session)
		expect("after a pause", context.DeadlineExceeded)
		m.renew(lease, sent)
		expect("after an answer from before the pause", context.DeadlineExceeded)
		time.AfterFunc(time.Millisecond, func() { m.renew(lease, time.Now()) })
		expect("at the next heartbeat", nil)
		m.endLease()
		m.renew(lease, time.Now())
		expect("in the next membership", ErrLost)
	})
}

// CheckLeaseInARebalance needs a cluster, as CheckRollingUpgrade does.
func CheckLeaseInARebalance(t *testing.T, client func(...kgo.Opt) *kgo.Client) {
	start := func() (*Member, chan herder.Event) {
		events := make(chan herder.Event, 10)
		m := Start(Config{Client: client(), Group: "g", Protocol: sessioned, Session: 30 * time.Second, Heartbeat: 10 * time.Millisecond,
			Rebalance: time.Hour, Log: slog.New(slog.DiscardHandler), Lacks: func() []MissingPlugin { return nil },
			Post: func(e herder.Event) { events <- e },
			Assign: func(bool, int32, int32, int64, map[string][]herder.Unit, herder.Lacking) (map[string]herder.Share, int64, bool) {
				return nil, 0, true
			}})
		t.Cleanup(m.Close)
		m.Join(herder.Join{})
		return m, events
	}
	slow, slowEvents := start()
	<-slowEvents // Joined
	m, events := start()
	<-slowEvents // Called
	slow.Join(herder.Join{})
	<-slowEvents // Joined
	<-events     // Joined
	m.Join(herder.Join{Offset: 1})
	<-slowEvents // Called, but it does not join
	begun, lease := time.Now(), m.Lease()
	testrun.Await(t, time.Minute, "a renewal of the lease", func() bool {
		lease.mu.Lock()
		defer lease.mu.Unlock()
		return lease.until.After(begun.Add(m.Session))
	})
	if len(events) > 0 {
		t.Errorf("the rebalance has ended: %+v", <-events)
	}
}
