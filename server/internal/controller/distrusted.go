package controller

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// A broker that has crashed may return on a snapshot so recent that the stamps do not reveal it (restored_dirs.go). This file marks such
// a broker, and witness.go has the elections that follow. There are two marks:
//
//   - The controller marks a broker as crashed after any unclean shutdown. That only delays elections until a second replica has
//     reported, and costs no replica its place in the ISR.
//   - A broker that has crashed with unclean.shutdown.trust.enable=false registers as distrusted. Its replicas also leave the ISR before
//     they follow a leader, and enter the ELR if the ISR is then below its minimum.
//
// With either mark the replicas stay eligible, because only the ISR and the ELR say which logs had all committed records. The logs
// themselves cannot say that. A leader commits the records of earlier epochs without writing one of its own, so the uncommitted tail of a
// deposed leader can have a later epoch than the last committed record (figure 8 of the Raft paper).
//
// A mark ends once each of the broker's replicas is in the ISR of a running leader, or is no longer eligible.

// evaluateShutdown reports whether a new incarnation of a broker is distrusted, and returns its registration with the previous broker epoch
// that then applies. A clean restart does not end the distrust.
func evaluateShutdown(old *metadata.Broker, r wire.BrokerRegistrationRequest) (_ *wire.BrokerRegistrationRequest, distrusted bool) {
	if r.Distrusted {
		r.PreviousBrokerEpoch = -1 // a broker of 0.10.0 sends replication.UntrustedBrokerEpoch with the mark
	}
	return &r, old != nil && (r.Distrusted || old.Distrusted)
}

// marksAsCrashed reports whether a new incarnation of a broker gets the mark Crashed. A clean restart does not end it. A broker whose
// partitions have all gone on without it needs none, and one of 0.10.0 would never report its logs.
func (v *view) marksAsCrashed(old *metadata.Broker, r *wire.BrokerRegistrationRequest) bool {
	if old == nil || !old.Crashed && r.PreviousBrokerEpoch == old.Epoch || registeredLevel(r) < metadata.WitnessLevel {
		return false
	}
	for tp := range v.index.partitions(old.ID) {
		if p := v.image.Partition(tp.TopicID, tp.Partition); electable(p, old.ID) && v.comparesByDefault(tp.TopicID, p) {
			return true
		}
	}
	return false
}

// appliedOffset returns the offset of the metadata that the sender of a heartbeat has applied.
func appliedOffset(r *wire.BrokerHeartbeatRequest) int64 {
	if r.Distrusted { // only a broker of 0.10.0 sets it
		return r.DistrustedOffset
	}
	return r.CurrentMetadataOffset
}

// delaysUnfencing reports whether a distrusted broker stays fenced, because the controller has yet to hear or fence another broker. After
// a power failure that broker may be dead, although it still leads. A distrusted replica would then lose its eligibility to it. The
// default must not delay a broker: its partitions that compare no logs would elect a worse replica meanwhile, even an unclean one.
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

// emptyStoppedISR empties the wanted ISR if a member waits for a witness, and no other member runs. All members then enter the ELR
// together. If they left one by one, the first would lose their eligibility, and could not serve for the comparison. Two crashed members
// that have returned need no other, so they keep the ISR.
func (v *view) emptyStoppedISR(c *partitionChange) {
	fenced := func(id int32) bool { return v.image.Broker(id) != nil && v.image.Broker(id).Fenced }
	waits := func(id int32) bool { return c.waitsInISR(id) || c.isDistrusted(id) && fenced(id) }
	runs := func(id int32) bool { return !waits(id) && v.sessions.valid(id, v.now, v.sessionTimeout) }
	if !slices.ContainsFunc(c.isr, waits) || slices.ContainsFunc(c.isr, runs) {
		return
	}
	returned := slices.DeleteFunc(slices.Clone(c.isr), func(id int32) bool { return !waits(id) && !fenced(id) })
	if len(returned) > 1 && !slices.ContainsFunc(c.isr, c.isDistrusted) {
		return
	}
	stopped, mayLead := slices.DeleteFunc(slices.Clone(c.isr), waits), c.mayLead
	c.isr = []int32{}
	c.mayLead = func(id int32) bool { return !slices.Contains(stopped, id) && mayLead(id) }
}

// endDistrust returns the record that trusts a running broker again, if none of its replicas still needs a comparison.
func (v *view) endDistrust(b *metadata.Broker) []record {
	if !b.Distrusted && !b.Crashed || b.Fenced {
		return nil
	}
	for tp := range v.index.partitions(b.ID) {
		p := v.image.Partition(tp.TopicID, tp.Partition)
		unchecked := electable(p, b.ID) && (!v.hasRunningLeader(p) || !slices.Contains(p.ISR, b.ID))
		if unchecked && (b.Distrusted || v.comparesByDefault(tp.TopicID, p)) {
			return nil
		}
	}
	r := &wire.BrokerRegistrationChangeRecord{}
	r.SetDefaults()
	r.BrokerID, r.BrokerEpoch, r.Trusted = b.ID, b.Epoch, true
	return []record{{r, v.registrationChangeVersion()}}
}
