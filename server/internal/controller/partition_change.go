package controller

import (
	"slices"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// recovering says that a partition's leader was elected uncleanly and has not yet cleaned up (KIP-704).
const (
	recovered  int8 = 0
	recovering int8 = 1
)

// noLeaderChange is the leader of a PartitionChangeRecord that leaves the leader alone.
const noLeaderChange int32 = -2

// electionPolicy says how far the choice of a leader may go.
type electionPolicy int8

const (
	electOnline    electionPolicy = iota // keep the leader while it can lead; else the first replica that is in sync or eligible
	electPreferred                       // the first replica, when it is in sync; else as electOnline
	electUnclean                         // as electOnline; if no replica is in sync, any live one: data may be lost
	electSuccessor                       // the leader has handed over: the successor, when it is in sync; else as electOnline
)

// replicaLoss says what a replica has lost. With any loss it is neither in sync nor eligible.
type replicaLoss int8

const (
	lostNothing replicaLoss = iota
	// lostTail is what a crash takes from the page cache. The replica still counts as the last known leader.
	lostTail
	// lostRecent is all that came after an earlier moment, whose copy the replica has now.
	lostRecent
	// lostLog is the whole log: it is damaged, or gone with its directory. A directory may only be unmounted.
	lostLog
)

// partitionChange makes the record that brings a partition from its state to a wanted one: it chooses the
// leader, keeps ISR and ELR true (KIP-966), and says nothing that does not change.
//
// The leader is, in this order: the current one, while it is in the wanted ISR and may lead; the first replica in the ISR; the first eligible
// one (ELR), which then is the only member of the ISR. If ISR and ELR are empty it is the last known leader, or with electUnclean any live
// replica: these two begin an unclean recovery. A replica that a reassignment adds may have copied next to nothing, and its
// election would delete the records of the others, so it is elected uncleanly only with arriving.
type partitionChange struct {
	*metadata.Partition
	topic     kafka.TopicID
	partition int32

	election  electionPolicy
	successor int32 // of electSuccessor
	// mayElectAdding lets electUnclean take a replica that is being added, if no other is alive.
	mayElectAdding bool
	// handsOver says that the leader will hand over by itself if a reassignment removes it.
	handsOver bool
	// mayLead judges a replica: its broker is active, and its directory is online.
	mayLead func(broker int32) bool
	// lastResort is view.lastResort.
	lastResort func(broker int32) resortRank
	minISR     int
	elr        bool
	version    int16
	// lost are the brokers whose replicas have had the loss.
	lost []int32
	loss replicaLoss
	// longest is the replica that an unclean election prefers, or empty.
	longest []int32
	// bumpEpoch asks for a new leader epoch even when the leader stays.
	bumpEpoch bool

	// the wanted state; nil leaves the old one
	isr         []int32
	directories []kafka.DirectoryID
	recovery    int8 // -1 leaves the old one
	assignment  *assignment
	// directoryFor is where a replica goes that has no directory yet.
	directoryFor func(broker int32) kafka.DirectoryID
}

// markLost says that the replica of a broker has lost records.
func (c *partitionChange) markLost(broker int32, what replicaLoss) {
	c.lost, c.loss = []int32{broker}, what
}

// losesLastKnown reports whether a replica has lost so much that it does not count as the last known leader.
func (c *partitionChange) losesLastKnown(broker int32) bool {
	return c.loss > lostTail && slices.Contains(c.lost, broker)
}

// electable reports whether a replica may be elected as one that has all committed records.
func electable(p *metadata.Partition, broker int32) bool {
	return slices.Contains(p.ISR, broker) || slices.Contains(p.ELR, broker)
}

// record returns the record, false when nothing changes.
func (c *partitionChange) record() (record, bool) {
	isr := slices.Clone(c.ISR)
	if c.isr != nil {
		isr = slices.Clone(c.isr)
	}
	isr = without(isr, c.lost...)
	to := c.assignment
	if to == nil {
		to = assignmentOf(c.Partition)
	}
	if to.isComplete(isr) && !c.awaitsHandover(to, isr) {
		isr = without(isr, to.removing...)
		to = &assignment{replicas: to.target()}
	}
	var elr []int32
	least := min(c.minISR, len(to.replicas)-len(to.adding)) // as the leader counts it: replicas that are being added do not raise it
	if c.elr && len(isr) < least {
		// Replicas that drop out while the ISR is below the minimum stay eligible: the watermark does not advance without them, so they miss nothing
		// that was acknowledged.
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
	// One that is a replica no more must find out: it follows a leader epoch that is over.
	bump := c.bumpEpoch || slices.ContainsFunc(c.Replicas, func(r int32) bool { return !slices.Contains(to.replicas, r) })
	if leader != c.Leader || bump && leader != kafka.NoNode {
		change.Leader = leader
		empty = false
	}
	if leader != kafka.NoNode && !fromISR {
		if c.elr && !unclean { // a replica that was in sync has all committed records, and stays eligible
			elr = slices.DeleteFunc(slices.Clone(to.replicas), func(r int32) bool { return !slices.Contains(isr, r) && !slices.Contains(elr, r) })
		}
		isr = []int32{leader}
		if c.elr {
			elr = without(elr, leader)
			if len(isr) >= least || unclean { // consumers may read records of an unclean leader that no eligible replica has
				elr = nil
			}
		}
	}
	if len(isr) == 0 && !c.elr {
		isr = to.filterAssigned(c.ISR) // without ELR the last members stay, as the record of which replicas may lead
		if len(to.replicas) > 1 {
			isr = slices.DeleteFunc(isr, c.losesLastKnown)
		}
	}
	lastKnown := c.nextLastKnown(to, leader, isr)
	recovery := c.RecoveryState
	if c.recovery >= 0 {
		recovery = c.recovery
	}
	// No replica is left that could be elected. The logs are compared (restored_dirs.go), unless the last one may return with its directory.
	compares := leader == kafka.NoNode && len(isr)+len(elr)+len(lastKnown) == 0 && (c.loss == lostTail || c.loss == lostRecent)
	if unclean || compares {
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
	if c.elr {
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

// nextLastKnown returns the last known leader after the change. It is kept from the day the ISR became empty until there is a leader again.
func (c *partitionChange) nextLastKnown(to *assignment, leader int32, isr []int32) []int32 {
	switch {
	case !c.elr || leader != kafka.NoNode:
		return nil
	case len(isr) == 0 && slices.Contains(to.replicas, c.Leader) && !c.losesLastKnown(c.Leader):
		return []int32{c.Leader}
	}
	return c.lastKnown()
}

// elect chooses the leader.
func (c *partitionChange) elect(to *assignment, isr, elr []int32) (leader int32, fromISR, unclean bool) {
	replicas := to.replicas
	good := func(r int32) bool { return slices.Contains(isr, r) && c.mayLead(r) }
	if c.election == electPreferred && len(replicas) > 0 && good(replicas[0]) {
		return replicas[0], true, false
	}
	if c.election == electSuccessor && good(c.successor) {
		return c.successor, true, false
	}
	if c.Leader != kafka.NoNode && good(c.Leader) {
		return c.Leader, true, false
	}
	if r := firstChoice(replicas, good, c.lastResort); r != kafka.NoNode {
		return r, true, false
	}
	if c.elr {
		for _, r := range replicas {
			if slices.Contains(elr, r) && c.mayLead(r) {
				return r, false, false
			}
		}
		if last := c.lastKnown(); len(isr) == 0 && len(elr) == 0 && len(last) == 1 && slices.Contains(replicas, last[0]) && c.mayLead(last[0]) {
			return last[0], false, true
		}
	}
	if c.election == electUnclean && (c.mayElectAdding || !c.awaitsOnlyCopy(to)) {
		candidates := slices.Concat(c.longest, to.original())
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

// awaitsOnlyCopy reports whether a partition with one replica is moving, and the replica that led last may return. Without the move the
// partition would wait for that replica, too, so the copy that the move has left behind is no reason to lose records.
func (c *partitionChange) awaitsOnlyCopy(to *assignment) bool {
	latest := slices.DeleteFunc(to.filterAssigned(slices.Concat(c.ISR, c.ELR, c.LastKnownELR)), c.losesLastKnown)
	return to.isReassigning() && len(to.original()) == 1 && len(to.target()) == 1 && len(latest) > 0
}

// lastKnown is the last known leader, unless it has lost its log.
func (c *partitionChange) lastKnown() []int32 {
	if slices.ContainsFunc(c.LastKnownELR, c.losesLastKnown) {
		return nil
	}
	return c.LastKnownELR
}

// without returns the list less some members, in place.
func without(list []int32, members ...int32) []int32 {
	return slices.DeleteFunc(list, func(r int32) bool { return slices.Contains(members, r) })
}

// notNil keeps an empty list apart from "no change".
func notNil(list []int32) []int32 {
	if list == nil {
		return []int32{}
	}
	return list
}
