package controller

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// This file implements unclean.shutdown.trust.enable=false. A broker that has crashed with that setting registers as distrusted: its
// disk may have been replaced by a snapshot so recent that the stamps do not reveal it (restored_dirs.go).
//
// The broker's replicas stay eligible, because only the ISR and the ELR say which logs had all committed records. The logs themselves
// cannot say that. A leader commits the records of earlier epochs without writing one of its own, so the uncommitted tail of a deposed
// leader can have a later epoch than the last committed record (figure 8 of the Raft paper).
//
//  1. A distrusted replica leaves the ISR before its broker is unfenced, and enters the ELR if the ISR is then below its minimum. So a
//     running member of the ISR can always be trusted.
//  2. A distrusted member of the ELR is elected only after a comparison: with a second eligible replica, since at most one disk is
//     restored at a time, or else with all replicas (compareLogs). The wait has no bound, but an unclean election ends it.
//  3. The broker is trusted again once each of its replicas has rejoined the ISR or is no longer eligible.
//
// Every election here is clean: the other replicas stay eligible, so they can still object to the leader's log.

// isDistrusted reports whether a broker's eligible replicas may have been restored from a snapshot.
func (v *view) isDistrusted(id int32) bool {
	b := v.image.Broker(id)
	return b != nil && b.Distrusted
}

// evaluateShutdown reports whether a new incarnation of a broker is distrusted, and returns its registration with the previous broker epoch
// that then applies. A clean restart does not end the distrust.
func evaluateShutdown(old *metadata.Broker, r wire.BrokerRegistrationRequest) (_ *wire.BrokerRegistrationRequest, distrusted bool) {
	if r.Distrusted {
		r.PreviousBrokerEpoch = -1 // a broker of 0.10.0 sends replication.UntrustedBrokerEpoch with the mark
	}
	return &r, old != nil && (r.Distrusted || old.Distrusted)
}

// appliedOffset returns the offset of the metadata that the sender of a heartbeat has applied.
func appliedOffset(r *wire.BrokerHeartbeatRequest) int64 {
	if r.Distrusted { // only a broker of 0.10.0 sets it
		return r.DistrustedOffset
	}
	return r.CurrentMetadataOffset
}

// delaysUnfencing reports whether a distrusted broker stays fenced, because the controller has yet to hear or fence another broker. After
// a power failure that broker may be dead. If the distrusted replicas left the ISR first, only the dead ones would remain eligible.
func (v *view) delaysUnfencing(b *metadata.Broker) bool {
	if !b.Distrusted {
		return false
	}
	for other := range v.image.Brokers() {
		if s := v.sessions[other.ID]; !other.Fenced && s != nil && !s.hadHeartbeat {
			return true
		}
	}
	return false
}

// emptyStoppedISR empties the wanted ISR if it has a distrusted member that is still fenced, and no member that runs. All members then
// enter the ELR together. If they left one by one, the first would lose their eligibility, and could not serve for the comparison.
func (v *view) emptyStoppedISR(c *partitionChange) {
	waits := func(id int32) bool { return v.isDistrusted(id) && v.image.Broker(id).Fenced }
	runs := func(id int32) bool { return !waits(id) && v.sessions.valid(id, v.now, v.sessionTimeout) }
	if !slices.ContainsFunc(c.isr, waits) || slices.ContainsFunc(c.isr, runs) {
		return
	}
	stopped, mayLead := c.isr, c.mayLead
	c.isr = []int32{}
	c.mayLead = func(id int32) bool { return !slices.Contains(stopped, id) && mayLead(id) }
}

// needsComparison reports whether an eligible replica may be elected only after its log has been compared with others.
func (c *partitionChange) needsComparison(id int32) bool {
	return len(c.Replicas) > 1 && c.distrusted(id)
}

// trust lets this change elect a replica although it is distrusted.
func (c *partitionChange) trust(id int32) {
	distrusted := c.distrusted
	c.distrusted = func(other int32) bool { return other != id && distrusted(other) }
}

// compareLogs returns the best of some reported logs, of which at least one is eligible. complete says whether all registered
// brokers of the partition have reported. certain is false if the winner may lack committed records.
func compareLogs(p *metadata.Partition, logs []logEnd, complete bool) (winner logEnd, certain bool) {
	eligible := slices.DeleteFunc(slices.Clone(logs), func(e logEnd) bool { return !electable(p, e.broker) })
	own := longestLog(eligible)
	if len(eligible) > 1 {
		return own, true
	}
	// The only eligible log may be restored. An ineligible log replaces it only if it provably has all of its records.
	candidates, certain := []logEnd{own}, complete && len(p.ISR)+len(p.ELR) == 1 // an unregistered broker may have had more
	for _, e := range logs {
		switch {
		case e.offset <= own.offset:
		case e.lastEpoch == own.lastEpoch || e.lastEpoch == kafka.NoEpoch || own.lastEpoch == kafka.NoEpoch:
			candidates = append(candidates, e)
		case e.lastEpoch > own.lastEpoch:
			certain = false // it continues a restored log, or it is a deposed leader's and lacks committed records
		}
	}
	return longestLog(candidates), certain
}

func hasEligibleLog(p *metadata.Partition, logs []logEnd) bool {
	return slices.ContainsFunc(logs, func(e logEnd) bool { return electable(p, e.broker) })
}

// electComparedLogs elects a leader for each partition in a heartbeat that has waited for a comparison, and now has the reports for it.
func (v *view) electComparedLogs(r *wire.BrokerHeartbeatRequest, response *wire.BrokerHeartbeatResponse) (records []record) {
	elected := 0
	for _, l := range r.LogEnds {
		at := kafka.TopicIDPartition{TopicID: l.TopicID, Partition: l.PartitionIndex}
		p := v.image.Partition(at.TopicID, at.Partition)
		if p == nil || p.Leader != kafka.NoNode || len(p.ISR)+len(p.ELR) == 0 {
			continue
		}
		logs, unreported := v.reportedLogs(at, p)
		if !hasEligibleLog(p, logs) {
			continue
		}
		winner, certain := compareLogs(p, logs, len(unreported) == 0)
		c := v.newPartitionChange(at, p)
		if !certain || !c.mayLead(winner.broker) || requestLogStart(at, winner, logs, r.BrokerID, response) {
			continue
		}
		c.isr = []int32{winner.broker}
		c.trust(winner.broker)
		elected++
		if change, changed := c.record(); changed {
			records = append(records, change)
		}
	}
	if elected > 0 {
		v.log.Info("elected leaders after comparing the logs of brokers that have crashed with unclean.shutdown.trust.enable=false",
			"partitions", elected)
	}
	return records
}

// endDistrust returns the record that trusts a running broker again, if none of its replicas still needs a comparison.
func (v *view) endDistrust(b *metadata.Broker) []record {
	if !b.Distrusted || b.Fenced {
		return nil
	}
	for tp := range v.index.partitions(b.ID) {
		p := v.image.Partition(tp.TopicID, tp.Partition)
		if electable(p, b.ID) && (p.Leader == kafka.NoNode || !slices.Contains(p.ISR, b.ID)) {
			return nil
		}
	}
	r := &wire.BrokerRegistrationChangeRecord{}
	r.SetDefaults()
	r.BrokerID, r.BrokerEpoch, r.Trusted = b.ID, b.Epoch, true
	return []record{{r, v.registrationChangeVersion()}}
}
