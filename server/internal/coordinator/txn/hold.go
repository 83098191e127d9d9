package txn

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/backupproto"
	"github.com/millrace-io/millrace/server/internal/coordinator"
)

// hold delays transaction commits while a backup reads the end offsets of partitions and the offsets of groups. Writes and aborts continue.
// The backup checks the consistency of those offsets itself, so a hold may end at any time.
type hold struct {
	timer atomic.Pointer[time.Timer] // ends the hold in force; nil without one. It changes under mu.

	mu      sync.Mutex
	waiting []func()
	granted [backupproto.MaxHolds]time.Time // the last holds, oldest first
}

// errHeld is the decision about a commit that must wait. No client gets it.
var errHeld = errors.New("a backup has briefly paused transaction commits")

// drainPoll is the time between two looks for commits that are under way.
const drainPoll = time.Millisecond

func (h *hold) inForce() bool { return h.timer.Load() != nil }

func (h *hold) begin(now time.Time, limit time.Duration) (granted bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if limit == 0 || h.inForce() || now.Sub(h.granted[0]) < backupproto.HoldsWindow {
		return false
	}
	h.granted[copy(h.granted[:], h.granted[1:])] = now
	h.timer.Store(time.AfterFunc(limit, func() { h.end() }))
	return true
}

// end lets the waiting commits go on, and reports whether a hold was in force.
func (h *hold) end() bool {
	h.mu.Lock()
	timer, waiting := h.timer.Swap(nil), h.waiting
	h.waiting = nil
	if timer != nil {
		timer.Stop()
	}
	h.mu.Unlock()
	for _, commit := range waiting {
		commit()
	}
	return timer != nil
}

// after calls commit when no hold is in force.
func (h *hold) after(commit func()) {
	h.mu.Lock()
	waits := h.inForce()
	if waits {
		h.waiting = append(h.waiting, commit)
	}
	h.mu.Unlock()
	if !waits {
		commit()
	}
}

// HoldCommits delays new commits until ReleaseCommits, for at most Config.MaxHold. It calls done when all earlier commits have
// their markers, or when the hold has ended.
func (c *Coordinator) HoldCommits(done func(backupproto.Outcome)) {
	if !c.hold.begin(c.o.Now(), c.o.Config.MaxHold) {
		done(backupproto.Limited)
		return
	}
	c.drain(done)
}

func (c *Coordinator) drain(done func(backupproto.Outcome)) {
	coordinator.Peek(runtimeOf(c), (*Shard).committing, func(ids []string, err error) {
		switch {
		case !c.hold.inForce():
			done(backupproto.Expired)
		case len(ids) == 0 || err != nil: // the list that follows reports the error
			done(backupproto.Held)
		default:
			time.AfterFunc(drainPoll, func() { c.drain(done) })
		}
	})
}

// committing returns the transactional ids whose commit markers are being written.
func (s *Shard) committing(time.Time) (ids []string) {
	for id := range s.deliveries {
		if t := s.find(id); t != nil && t.state == PrepareCommit {
			ids = append(ids, id)
		}
	}
	return ids
}

// ReleaseCommits ends the hold.
func (c *Coordinator) ReleaseCommits() backupproto.Outcome {
	if c.hold.end() {
		return backupproto.Held
	}
	return backupproto.Expired
}
