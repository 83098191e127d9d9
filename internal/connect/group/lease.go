package group

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/system/retry"
)

// ErrLost is the error of a lease whose membership has ended.
var ErrLost = errors.New("the worker has lost its membership of the group, so the task may run on another worker")

// Lease is the time in which the coordinator cannot have expired one membership, so that the worker's tasks have no other owner.
type Lease struct {
	mu      sync.Mutex
	until   time.Time
	lost    bool
	changed chan struct{} // nil unless a call of Await waits
}

// Await returns nil at once while the lease is valid. Otherwise it waits for the coordinator's next answer.
func (l *Lease) Await(ctx context.Context) error {
	for {
		l.mu.Lock()
		now := time.Now()
		lost, valid := l.lost, now.Before(l.until) && now.Round(0).Before(l.until) // the monotonic clock stops while a machine is suspended
		if !lost && !valid && l.changed == nil {
			l.changed = make(chan struct{})
		}
		changed := l.changed
		l.mu.Unlock()
		if lost {
			return ErrLost
		} else if valid {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (l *Lease) set(until time.Time, lost bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lost = l.lost || lost; until.After(l.until) {
		l.until = until
	}
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

// Lease returns the lease of the current membership. A later membership does not renew it.
func (m *Member) Lease() *Lease {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lease == nil {
		m.lease = &Lease{}
	}
	return m.lease
}

// renew counts from when a request was sent, because the worker may have been paused before it read the answer.
func (m *Member) renew(l *Lease, sent time.Time) { l.set(sent.Add(m.Session), false) }

// sendHeartbeat sends a heartbeat, and renews the lease if the coordinator knows the member.
func (m *Member) sendHeartbeat(l *Lease, id string, generation int32) error {
	r := kmsg.NewPtrHeartbeatRequest()
	r.Group, r.MemberID, r.Generation = m.Group, id, generation
	ctx, cancel := context.WithTimeout(m.ctx, m.Session)
	defer cancel()
	sent := time.Now()
	resp, err := r.RequestWith(ctx, m.Client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err == nil || errors.Is(err, kerr.RebalanceInProgress) {
		m.renew(l, sent)
	}
	return err
}

// keepLease sends heartbeats until stop is called. A rebalance can take longer than a session, and tasks run and commit meanwhile.
func (m *Member) keepLease(s membership) (stop func()) {
	ctx, stop := context.WithCancel(m.ctx)
	lease := m.Lease()
	m.beats.Go(func() {
		for s.id != "" && retry.Sleep(ctx, m.Heartbeat) == nil {
			_ = m.sendHeartbeat(lease, s.id, s.generation) // the answers of the rebalance decide on the membership
		}
	})
	return stop
}

func (m *Member) endLease() {
	m.Lease().set(time.Time{}, true)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lease = nil
}
