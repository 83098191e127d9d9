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

// noChange is the leader of a PartitionChangeRecord that leaves the leader alone.
const noChange int32 = -2

// election says how far the choice of a leader may go.
type election int8

const (
	electOnline    election = iota // keep the leader while it can lead; else the first replica that is in sync or eligible
	electPreferred                 // the first replica, when it is in sync; else as electOnline
	electUnclean                   // as electOnline; if no replica is in sync, any live one: data may be lost
	electSuccessor                 // the leader has handed over: the successor, when it is in sync; else as electOnline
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

	election  election
	successor int32 // of electSuccessor
	// arriving lets electUnclean take a replica that is being added, if no other is alive.
	arriving bool
	// handsOver says that the leader will hand over by itself if a reassignment removes it.
	handsOver bool
	// mayLead judges a replica: its broker is active, and its directory is online.
	mayLead func(broker int32) bool
	minISR  int
	elr     bool
	version int16
	// lost are brokers that may have lost the tail of this partition; they are neither in sync nor eligible.
	lost []int32
	// emptied says that the replicas in lost are gone with their directories. Their successors are empty, and do not count as the last known
	// leader either.
	emptied bool
	// bump asks for a new leader epoch even when the leader stays.
	bump bool

	// the wanted state; nil leaves the old one
	isr         []int32
	directories []kafka.DirectoryID
	recovery    int8 // -1 leaves the old one
	assignment  *assignment
	// place is where a replica goes that has no directory yet.
	place func(broker int32) kafka.DirectoryID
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
	if to.isComplete(isr) && !c.awaitsLeader(to, isr) {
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
	bump := c.bump || slices.ContainsFunc(c.Replicas, func(r int32) bool { return !slices.Contains(to.replicas, r) })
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
		isr = to.keep(c.ISR) // without ELR the last members stay, as the record of which replicas may lead
	}
	recovery := c.RecoveryState
	if c.recovery >= 0 {
		recovery = c.recovery
	}
	if unclean {
		recovery = recovering
	}
	if recovery != c.RecoveryState {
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
		// The last known leader is kept from the day the ISR became empty until there is a leader again.
		switch {
		case c.lastKnown() == nil && leader == kafka.NoNode && len(c.LastKnownELR) > 0:
			change.LastKnownElr = []int32{}
			empty = false
		case len(isr) == 0 && c.Leader != kafka.NoNode && leader == kafka.NoNode && slices.Contains(to.replicas, c.Leader) && !(c.emptied && slices.Contains(c.lost, c.Leader)):
			if !slices.Equal(c.LastKnownELR, []int32{c.Leader}) {
				change.LastKnownElr = []int32{c.Leader}
				empty = false
			}
		case leader != kafka.NoNode && len(c.LastKnownELR) > 0:
			change.LastKnownElr = []int32{}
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
	for _, r := range replicas {
		if good(r) {
			return r, true, false
		}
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
	if c.election == electUnclean && (c.arriving || !c.awaitsOnlyCopy(to)) {
		candidates := to.original()
		if c.arriving {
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
	latest := to.keep(slices.Concat(c.ISR, c.ELR, c.LastKnownELR))
	if c.emptied {
		latest = without(latest, c.lost...)
	}
	return to.moving() && len(to.original()) == 1 && len(to.target()) == 1 && len(latest) > 0
}

// lastKnown is the last known leader, unless it has lost its log.
func (c *partitionChange) lastKnown() []int32 {
	if c.emptied && slices.ContainsFunc(c.LastKnownELR, func(r int32) bool { return slices.Contains(c.lost, r) }) {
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
