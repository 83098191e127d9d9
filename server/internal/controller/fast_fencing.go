package controller

import (
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Disconnected says that the connection to a broker was closed. That makes it a suspect: it is fenced after half a second of
// silence instead of a whole session, unless it is heard of again. One that sends its heartbeats less often has the time of two of them.
//
// A broker that hears of an election keeps the lease of the previous controller although its heartbeats fail. So a new controller
// fences no broker for a closed connection before that lease has ended.
func (c *Controller) Disconnected(broker int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.active == nil || c.active.sessions[broker] == nil {
		return
	}
	leased := c.active.sessions[broker].inheritedAt.Add(c.sessionTimeout).Sub(c.clock())
	c.shortenSession(broker, max(c.suspectTimeout, leased))
}

// Refused says that the host of a broker refuses connections: its process is gone, and it is fenced at once. A controller that
// takes over later does so, too, unless Connected has been called since, or the broker has returned.
func (c *Controller) Refused(broker int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refused[broker] = true
	c.shortenSession(broker, 0)
}

// Connected says that there is a connection to a broker.
func (c *Controller) Connected(broker int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.refused, broker)
}

// forgetRefusals drops the refusals of the brokers that register or are unfenced in a new image. Without it: 1. a broker restarts, 2. this
// node has not reached its new address yet, 3. it becomes the active controller, and fences the running broker. The lock is held.
func (c *Controller) forgetRefusals(image *metadata.Image) {
	for id := range c.refused {
		before, after := c.committed.Broker(id), image.Broker(id)
		if before == nil || after == nil || after.Epoch != before.Epoch || (before.Fenced && !after.Fenced) {
			delete(c.refused, id)
		}
	}
}

// shortenSession ends a broker's session after a while, unless it is heard of again. The lock is held.
func (c *Controller) shortenSession(broker int32, after time.Duration) {
	if c.active == nil {
		return
	}
	s := c.active.sessions[broker]
	if s == nil || s.colocated {
		return
	}
	at := c.clock().Add(after)
	if due := s.lastContact.Add(2 * s.heartbeatInterval); after > 0 && due.After(at) {
		at = due
	}
	if s.earlyDeadline.IsZero() || at.Before(s.earlyDeadline) {
		s.earlyDeadline = at
		c.wakeTick()
	}
}

// logFencing logs why the session of a broker has ended. The lock is held.
func (c *Controller) logFencing(broker int32, s *session, now time.Time) {
	switch silent := now.Sub(s.lastContact); {
	case s.replaced || !s.heard && c.formerLeader == kafka.NoNode: // as after a stop of the whole cluster: nothing to warn of
		c.log.Info("fencing a broker whose previous process has ended", "broker", broker)
	case c.refused[broker]:
		c.log.Warn("fencing a broker whose port refuses connections; check whether its process is running", "broker", broker)
	case silent >= c.sessionTimeout:
		c.log.Warn("fencing a broker that was silent for too long: no heartbeat reached this controller within the session timeout; "+
			"check its process and its network", "broker", broker, "timeout", c.sessionTimeout)
	case !s.heard && broker == c.formerLeader:
		c.log.Warn("fencing a broker that stopped responding together with the previous active controller, which ran on the same node; "+
			"check that node", "broker", broker)
	default:
		c.log.Warn("fencing a broker that has sent no heartbeat since its connection closed; check its process and its network",
			"broker", broker, "silent", silent.Round(time.Millisecond))
	}
}
