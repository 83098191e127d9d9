package replica

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/logthrottle"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// isrMemberChange describes, for logging, a follower that leaves the ISR. If the reason for the removal is replication.NotRemoved,
// the follower joins the ISR instead.
type isrMemberChange struct {
	follower int32
	removal  replication.RemovalReason
	// belowMin says that the new ISR is smaller than min.insync.replicas.
	belowMin bool
}

var removalReasons = [...]string{
	replication.RemovedSilent:   "the follower has stopped fetching, or its fetches do not arrive",
	replication.RemovedDiskFull: "the follower's disk is full",
	replication.RemovedLagging:  "the follower has not caught up within replica.lag.time.max.ms",
}

// isrMemberChanges returns the followers that a proposed ISR adds to the committed one or removes from it. The caller holds mu.
func (p *Partition) isrMemberChanges(isr []replication.ISRMember, now time.Duration) (moves []isrMemberChange) {
	r := p.role.Load()
	for _, member := range isr {
		if !slices.Contains(r.isr, member.Node) {
			moves = append(moves, isrMemberChange{follower: member.Node})
		}
	}
	for _, node := range r.isr {
		if departure := p.leaderState.RemovalReason(node, now, p.dir.manager.lagLimits()); departure != replication.NotRemoved {
			moves = append(moves, isrMemberChange{node, departure, len(isr) < r.minISR(p.topic.settings.Load())})
		}
	}
	return moves
}

// logISRChanges logs the changes of one AlterPartition request that the controller has accepted, and the resignations that it has
// finally refused. Partitions with the same follower and the same reason share one line.
func (m *Manager) logISRChanges(changes []isrChange, errs []error) {
	var moves logthrottle.Summary[isrMemberChange]
	var resignations logthrottle.Summary[int32]
	var refusals logthrottle.Summary[kafka.ErrorCode]
	for i, c := range changes {
		switch h := c.handover; {
		case errs[i] == nil:
			for _, move := range c.memberChanges {
				moves.Add(move, c.partition.tp())
			}
		case h != nil && h.isResignation && kafka.CodeOf(errs[i]) == kafka.NewLeaderElected:
			resignations.Add(h.successor, c.partition.tp())
		case h != nil && h.isResignation && !h.delaysAcks.Load():
			refusals.Add(kafka.CodeOf(errs[i]), c.partition.tp())
		}
	}
	for move, partitions := range moves.All() {
		log, reason := m.log.With("leader", m.nodeID, "follower", move.follower), removalReasons[move.removal]
		switch {
		case move.removal == replication.NotRemoved:
			log.Info("expanded the ISR", "reason", "the follower has caught up", partitions)
		case move.belowMin:
			// Verdict: harmless.
			log.Warn("shrank the ISR below min.insync.replicas, so writes with acks=all are refused; check the follower",
				"reason", reason, partitions)
		default:
			log.Info("shrank the ISR", "reason", reason, partitions)
		}
	}
	for successor, partitions := range resignations.All() {
		// Verdict: harmless.
		m.log.Warn("resigned as the leader of partitions, because no follower reaches this broker although they are running; check "+
			"its inter-broker listener and firewall", "broker", m.nodeID, "successor", successor, partitions)
	}
	for code, partitions := range refusals.All() {
		// Verdict: harmless.
		m.log.Warn("no follower reaches this broker, but the controller has refused its resignation, so the ISR will shrink; check "+
			"that the followers are running, and this broker's inter-broker listener and firewall", "broker", m.nodeID, "err", code, partitions)
	}
}
