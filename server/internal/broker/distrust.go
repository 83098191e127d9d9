package broker

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// The replicas of a distrusted broker stay eligible until their logs are compared (controller/distrusted.go). A controller of 0.9.0 does
// not know that mark, and would elect them unchecked. If one takes over during a rolling restart, the broker therefore has itself fenced,
// and registers again in the way that such a controller understands: as a new incarnation whose logs count as restored.

// noteDistrust takes a heartbeat and the response that the lifecycle has just accepted. It reports whether the broker now registers again.
func (l *lifecycle) noteDistrust(heartbeat *wire.BrokerHeartbeatRequest, r *wire.BrokerHeartbeatResponse, now time.Time) bool {
	if r.ErrorCode != kafka.None || l.leaving || l.state == Gone || !l.givesUpEligibility && (!heartbeat.Distrusted || r.KnowsDistrust) {
		return false
	}
	l.givesUpEligibility, l.due = true, now
	if !heartbeat.WantFence || !r.IsFenced {
		return false
	}
	l.givesUpEligibility, l.state, l.epoch = false, Starting, -1
	l.registration.IncarnationID = kafka.NewUUID()
	l.registration.PreviousBrokerEpoch, l.registration.Distrusted = replication.UntrustedBrokerEpoch, false
	return true
}

// noteDistrust is lifecycle.noteDistrust with the lock and a log line.
func (b *Broker) noteDistrust(heartbeat *wire.BrokerHeartbeatRequest, r *wire.BrokerHeartbeatResponse) {
	b.mu.Lock()
	again := b.lifecycle.noteDistrust(heartbeat, r, time.Now())
	b.mu.Unlock()
	if again {
		b.log.Info("registering again with logs that count as restored, because this broker has crashed with " +
			"unclean.shutdown.trust.enable=false, and the active controller runs a release that would elect its replicas unchecked")
	}
}
