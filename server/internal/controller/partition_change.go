package controller

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// The leader recovery states (KIP-704). recovering means that the leader was elected uncleanly, and has not finished its recovery.
const (
	recovered  int8 = 0
	recovering int8 = 1
)

// noLeaderChange is the value of PartitionChangeRecord.Leader that leaves the leader unchanged.
const noLeaderChange int32 = -2

// electionPolicy determines which replicas an election may choose, and which it prefers.
type electionPolicy int8

const (
	electOnline    electionPolicy = iota // keep the leader if it can lead; otherwise elect the first replica in the ISR or ELR
	electPreferred                       // elect the preferred replica if it is in sync; otherwise like electOnline
	electUnclean                         // like electOnline, but fall back to any live replica, which may lose records
	electSuccessor                       // after a handover, elect the successor if it is in sync; otherwise like electOnline
)

// replicaLoss says how much of its log a replica may have lost. After any loss, the replica leaves both the ISR and the ELR.
type replicaLoss int8

const (
	lostNothing replicaLoss = iota
	// lostUnsyncedTail means that a crash may have lost records that were not fsynced. The replica can still be the last known leader.
	lostUnsyncedTail
	// lostSinceBackup means that the log was restored from an older copy, and lacks everything that was written after that copy.
	lostSinceBackup
	// lostWholeLog means that the whole log is damaged, or that its directory is missing. A missing directory may only be unmounted.
	lostWholeLog
)

// partitionChange builds the PartitionChangeRecord that brings a partition from its current state to a wanted one. It chooses the
// leader, maintains the ISR and the eligible leader replicas (ELR, KIP-966), and sets only the fields that change.
//
// The leader is chosen in this order:
//
//  1. The current leader, if it is in the wanted ISR and may lead.
//  2. The first replica in the ISR.
//  3. The first replica in the ELR, which then becomes the only member of the ISR.
//  4. The last known leader if the ISR and ELR are empty, or with electUnclean any live replica. Both begin an unclean recovery.
//
// In steps 2 and 3, a replica whose broker has crashed may have to wait for a witness (witness.go).
//
// A replica that a reassignment is adding may have copied almost nothing, and its election would delete the records of the others. So
// it is elected uncleanly only if mayElectAdding is set.
type partitionChange struct {
	*metadata.Partition
	topic     kafka.TopicID
	partition int32

	election  electionPolicy
	successor int32 // the replica that electSuccessor prefers
	// mayElectAdding lets electUnclean choose a replica that a reassignment is adding, if no other replica is alive.
	mayElectAdding bool
	// leaderHandsOver is true if a leader that a reassignment removes will itself request the leader change, once its followers have
	// caught up (handover.go).
	leaderHandsOver bool
	// mayLead reports whether a replica can lead: its broker is active, and its log directory is online.
	mayLead func(broker int32) bool
	// lastResort ranks the brokers that should lead only if no other can, such as demoted ones; see view.lastResortRank.
	lastResort func(broker int32) resortRank
	// witness says what the election of a replica needs, if its broker has crashed; see view.requiredWitness.
	witness    func(c *partitionChange, broker int32) witnessRule
	minISR     int
	elrEnabled bool
	version    int16
	// The field lost lists the brokers whose replicas have lost records, and loss says which part of the log they have lost.
	lost []int32
	loss replicaLoss
	// longestLogReplica holds the one replica with the longest log, which an unclean election prefers. It is empty if the log ends
	// of the replicas are unknown.
	longestLogReplica []int32
	// bumpEpoch requests a new leader epoch even if the leader does not change.
	bumpEpoch bool

	// The following fields are the wanted state. A nil value keeps the current one.
	isr         []int32
	directories []kafka.DirectoryID
	recovery    int8 // -1 keeps the current leader recovery state
	assignment  *assignment
	// directoryFor chooses the log directory of a new replica on a broker.
	directoryFor func(broker int32) kafka.DirectoryID
}

// markLost records that the replica on a broker has lost records, and which part of its log.
func (c *partitionChange) markLost(broker int32, what replicaLoss) {
	c.lost, c.loss = []int32{broker}, what
}

// losesLastKnown reports whether a replica has lost more than its unsynced tail, so that it no longer counts as the
// last known leader.
func (c *partitionChange) losesLastKnown(broker int32) bool {
	return c.loss > lostUnsyncedTail && slices.Contains(c.lost, broker)
}

// electable reports whether a replica is in the ISR or the ELR. Such a replica has all committed records, and can be elected cleanly.
func electable(p *metadata.Partition, broker int32) bool {
	return slices.Contains(p.ISR, broker) || slices.Contains(p.ELR, broker)
}

// record returns the PartitionChangeRecord for this change, and false if nothing changes.
func (c *partitionChange) record() (record, bool) {
	isr := slices.Clone(c.ISR)
	if c.isr != nil {
		isr = slices.Clone(c.isr)
	}
	isr = without(isr, c.lost...)
	var withDistrusted []int32
	if c.Leader == kafka.NoNode && slices.ContainsFunc(isr, c.isDistrusted) {
		// No leader has checked these members, so they must not share the ISR with the next one.
		withDistrusted = slices.Clone(isr)
		isr = slices.DeleteFunc(isr, c.isDistrusted)
	}
	to := c.assignment
	if to == nil {
		to = assignmentOf(c.Partition)
	}
	if to.isComplete(isr) && !c.awaitsHandover(to, isr) {
		isr = without(isr, to.removing...)
		to = &assignment{replicas: to.target()}
	}
	var elr []int32
	// As on the leader, replicas that a reassignment is adding do not raise the effective min ISR.
	effectiveMinISR := min(c.minISR, len(to.replicas)-len(to.adding))
	if c.elrEnabled && len(isr) < effectiveMinISR {
		// Replicas that leave the ISR while it is below the minimum stay eligible. The high watermark does not advance in that
		// state, so they lack no committed record.
		for _, r := range to.replicas {
			if (slices.Contains(c.ELR, r) || slices.Contains(c.ISR, r)) && !slices.Contains(isr, r) && !slices.Contains(c.lost, r) {
				elr = append(elr, r)
			}
		}
	}

	leader, fromISR, unclean := c.elect(to, isr, elr)
	change := &wire.PartitionChangeRecord{}
	change.SetDefaults()
	change.PartitionID, change.TopicID = c.partition, c.topic
	empty := true
	// Removing a replica bumps the leader epoch, so that the removed replica notices that the epoch it follows has ended.
	bump := c.bumpEpoch || slices.ContainsFunc(c.Replicas, func(r int32) bool { return !slices.Contains(to.replicas, r) })
	if leader != c.Leader || bump && leader != kafka.NoNode {
		change.Leader = leader
		empty = false
	}
	if leader != kafka.NoNode && !fromISR {
		if c.elrEnabled && !unclean { // a replica that was in sync has all committed records, and stays eligible
			elr = slices.DeleteFunc(slices.Clone(to.replicas), func(r int32) bool { return !slices.Contains(isr, r) && !slices.Contains(elr, r) })
		}
		isr = []int32{leader}
		if c.elrEnabled {
			elr = without(elr, leader)
			if len(isr) >= effectiveMinISR || unclean { // consumers may read records of an unclean leader that no eligible replica has
				elr = nil
			}
		}
	}
	if leader == kafka.NoNode && !c.elrEnabled && withDistrusted != nil {
		isr = to.filterAssigned(withDistrusted) // without ELR, only the ISR can keep them eligible until the election
	}
	if len(isr) == 0 && !c.elrEnabled {
		isr = to.filterAssigned(c.ISR) // without ELR the last members stay in the ISR, to record which replicas may be elected
		if len(to.replicas) > 1 {
			isr = slices.DeleteFunc(isr, c.losesLastKnown)
		}
	}
	lastKnown := c.nextLastKnown(to, leader, isr)
	recovery := c.RecoveryState
	if c.recovery >= 0 {
		recovery = c.recovery
	}
	// If no electable replica is left, the replica with the longest log will be elected (restored_dirs.go). That does not apply after
	// lostWholeLog, because the last replica may still return with its directory.
	electsLongestLog := leader == kafka.NoNode && len(isr)+len(elr)+len(lastKnown) == 0 && (c.loss == lostUnsyncedTail || c.loss == lostSinceBackup)
	if unclean || electsLongestLog {
		recovery = recovering
	}
	if recovery != c.RecoveryState || unclean {
		change.LeaderRecoveryState = recovery
		empty = false
	}
	if !slices.Equal(isr, c.ISR) {
		change.Isr = notNil(isr)
		empty = false
	}
	if c.elrEnabled {
		if !slices.Equal(elr, c.ELR) {
			change.EligibleLeaderReplicas = notNil(elr)
			empty = false
		}
		if !slices.Equal(lastKnown, c.LastKnownELR) {
			change.LastKnownElr = notNil(lastKnown)
			empty = false
		}
	}
	if c.directories != nil && !slices.Equal(c.directories, c.Directories) {
		change.Directories = c.directories
		empty = false
	}
	if c.assign(to, change) {
		empty = false
	}
	return record{change, c.version}, !empty
}

// nextLastKnown returns the last known leader after the change. It is stored from when the ISR becomes empty until a
// leader is elected.
func (c *partitionChange) nextLastKnown(to *assignment, leader int32, isr []int32) []int32 {
	switch {
	case !c.elrEnabled || leader != kafka.NoNode:
		return nil
	case len(isr) == 0 && slices.Contains(to.replicas, c.Leader) && !c.losesLastKnown(c.Leader):
		return []int32{c.Leader}
	}
	return c.lastKnown()
}

// elect chooses the leader in the order that partitionChange describes, or NoNode. fromISR says whether the leader is a member of
// isr, and unclean whether its election may lose committed records.
func (c *partitionChange) elect(to *assignment, isr, elr []int32) (leader int32, fromISR, unclean bool) {
	replicas := to.replicas
	good := func(r int32) bool { return slices.Contains(isr, r) && c.mayLead(r) && !c.waitsInISR(r) }
	if c.election == electPreferred && len(replicas) > 0 && good(replicas[0]) {
		return replicas[0], true, false
	}
	if c.election == electSuccessor && good(c.successor) {
		return c.successor, true, false
	}
	if c.Leader != kafka.NoNode && good(c.Leader) {
		return c.Leader, true, false
	}
	if r := c.crashedCandidate(isr, elr); r != kafka.NoNode {
		if c.needsComparison(r) {
			return kafka.NoNode, false, false
		}
		return r, slices.Contains(isr, r), false
	}
	if r := firstChoice(replicas, good, c.lastResort); r != kafka.NoNode {
		return r, true, false
	}
	if c.elrEnabled {
		for _, r := range replicas {
			if slices.Contains(elr, r) && c.mayLead(r) && !c.needsComparison(r) {
				return r, false, false
			}
		}
		if last := c.lastKnown(); len(isr) == 0 && len(elr) == 0 && len(last) == 1 && slices.Contains(replicas, last[0]) && c.mayLead(last[0]) {
			return last[0], false, true
		}
	}
	if c.election == electUnclean && (c.mayElectAdding || !c.awaitsSoleReplica(to)) {
		candidates := slices.Concat(c.longestLogReplica, elr, to.original()) // a live member of the ELR is distrusted here
		if c.mayElectAdding {
			candidates = append(candidates, to.adding...)
		}
		for _, r := range candidates {
			if c.mayLead(r) {
				return r, false, true
			}
		}
	}
	return kafka.NoNode, false, false
}

// awaitsSoleReplica reports whether a partition with replication factor 1 is being reassigned, and the replica that led last may still
// return. Without the reassignment the partition would wait for that replica too, so the stale second copy that the reassignment has
// left behind does not justify an unclean election.
func (c *partitionChange) awaitsSoleReplica(to *assignment) bool {
	latest := slices.DeleteFunc(to.filterAssigned(slices.Concat(c.ISR, c.ELR, c.LastKnownELR)), c.losesLastKnown)
	return to.isReassigning() && len(to.original()) == 1 && len(to.target()) == 1 && len(latest) > 0
}

// lastKnown returns the last known leader, or nil if that replica has lost more than its unsynced tail.
func (c *partitionChange) lastKnown() []int32 {
	if slices.ContainsFunc(c.LastKnownELR, c.losesLastKnown) {
		return nil
	}
	return c.LastKnownELR
}

// without removes the given members from a list in place, and returns the shortened list.
func without(list []int32, members ...int32) []int32 {
	return slices.DeleteFunc(list, func(r int32) bool { return slices.Contains(members, r) })
}

// notNil turns a nil list into an empty one. In a PartitionChangeRecord, nil means that the field does not change.
func notNil(list []int32) []int32 {
	if list == nil {
		return []int32{}
	}
	return list
}
