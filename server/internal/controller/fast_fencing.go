package controller

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// A closed or refused connection shows that a broker has failed long before its session expires. This file uses these events to
// shorten the session, so that failover is faster.

// Disconnected tells the controller that the connection to a broker was closed. Unless a heartbeat arrives, the
// broker is then fenced after half a second instead of a whole session. A broker that sends heartbeats less often is
// given two heartbeat intervals.
//
// A lease is a controller's promise that a broker will not be fenced for missing heartbeats during a given time (lease.go). After a
// controller election, a broker keeps the lease of the previous controller although its heartbeats fail. So a new controller does not
// fence it for a closed connection before that lease has ended.
func (c *Controller) Disconnected(broker int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.active == nil || c.active.sessions[broker] == nil {
		return
	}
	leaseRemaining := c.active.sessions[broker].inheritedAt.Add(c.sessionTimeout).Sub(c.clock())
	c.shortenSession(broker, max(c.disconnectTimeout, leaseRemaining))
}

// Refused tells the controller that a broker's host refuses connections. The broker's process has then exited, so the broker is
// fenced at once. If this node becomes the active controller later, it fences the broker at that time, unless Connected has been
// called or the broker has registered again or was unfenced.
func (c *Controller) Refused(broker int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refusedConnections[broker] = true
	c.shortenSession(broker, 0)
}

// Connected tells the controller that a connection to a broker succeeded, which cancels an earlier Refused.
func (c *Controller) Connected(broker int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.refusedConnections, broker)
}

// forgetRefusals drops the refused connections of brokers that have registered again or were unfenced in a new image. Otherwise
// this could happen: a broker restarts, this node has not connected to its new address yet, and this node then becomes the active
// controller and fences the running broker. The caller holds c.mu.
func (c *Controller) forgetRefusals(image *metadata.Image) {
	for id := range c.refusedConnections {
		before, after := c.committed.Broker(id), image.Broker(id)
		if before == nil || after == nil || after.Epoch != before.Epoch || (before.Fenced && !after.Fenced) {
			delete(c.refusedConnections, id)
		}
	}
}

// shortenSession makes a broker's session expire after the given delay, unless a heartbeat arrives first. A delay above 0 is
// extended to cover two heartbeat intervals since the last heartbeat. The caller holds c.mu.
func (c *Controller) shortenSession(broker int32, delay time.Duration) {
	if c.active == nil {
		return
	}
	s := c.active.sessions[broker]
	if s == nil || s.colocated {
		return
	}
	at := c.clock().Add(delay)
	if due := s.lastContact.Add(2 * s.heartbeatInterval); delay > 0 && due.After(at) {
		at = due
	}
	if s.earlyDeadline.IsZero() || at.Before(s.earlyDeadline) {
		s.earlyDeadline = at
		c.wakeTick()
	}
}

// logFencing logs why the session of a broker has expired. The caller holds c.mu.
func (c *Controller) logFencing(broker int32, s *session, now time.Time) {
	switch silent := now.Sub(s.lastContact); {
	case s.newProcessWaiting || !s.hadHeartbeat && c.formerLeader == kafka.NoNode: // normal after a restart of the whole cluster, so no warning is logged
		c.log.Info("fencing a broker whose previous process has ended", "broker", broker)
	case c.refusedConnections[broker]:
		// Verdict: harmless.
		c.log.Warn("fencing a broker whose port refuses connections; check whether its process is running", "broker", broker)
	case silent >= c.sessionTimeout:
		// Verdict: harmless.
		c.log.Warn("fencing a broker that was silent for too long: no heartbeat reached this controller within the session timeout; "+
			"check its process and its network", "broker", broker, "timeout", c.sessionTimeout)
	case !s.hadHeartbeat && broker == c.formerLeader:
		// Verdict: harmless.
		c.log.Warn("fencing a broker that stopped responding together with the previous active controller, which ran on the same node; "+
			"check that node", "broker", broker)
	default:
		// Verdict: harmless.
		c.log.Warn("fencing a broker that has sent no heartbeat since its connection closed; check its process and its network",
			"broker", broker, "silent", silent.Round(time.Millisecond))
	}
}
