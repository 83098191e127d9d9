package replica

import (
	"slices"
	"sync"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// A replica whose log is corrupt or has lost records is rebuilt from its leader. While it is in the ISR or the ELR, it could be
// elected or count towards the high watermark, so the order is:
//
//  1. The replica reports to the controller that its directory is lost (AssignReplicasToDirs with Kafka's LOST). That moves its
//     leadership away and takes it out of the ISR and the ELR, unless no other replica is in them.
//  2. When the metadata shows that, and the partition has a leader, the log becomes a stray log, and an empty log takes its place.
//  3. The new log fetches everything, reports its directory, and joins the ISR. Then the old log is deleted (stray_logs.go).
//
// The last replica in the ISR and the ELR is not removed, because no other has its records. If part of its log is readable, it serves
// that part and refuses the rest. Otherwise the partition has no leader until the operator restores the files, accepts the loss, or
// requests an unclean election.

// corruptReplicas is the set of corrupt replicas on this node. Apply checks with each metadata image whether their repair can
// proceed.
type corruptReplicas struct {
	mu sync.Mutex
	// reportedEpochs has, for each replica, the partition epoch in which it was last reported to the controller, or -1. Guarded by
	// mu.
	reportedEpochs map[*Partition]int32
}

// pending reports whether any replica is waiting for its repair.
func (h *corruptReplicas) pending() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.reportedEpochs) > 0
}

// add adds a corrupt replica to the set, and reports whether it is new there.
func (h *corruptReplicas) add(p *Partition) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, known := h.reportedEpochs[p]; known {
		return false
	}
	if h.reportedEpochs == nil {
		h.reportedEpochs = map[*Partition]int32{}
	}
	h.reportedEpochs[p] = -1
	return true
}

// repairIfCorrupt begins the repair of a replica whose log is known to be corrupt. It is also called after operations that succeed,
// because a log can discover missing records whenever it opens its files, without failing the call that opened them.
func (p *Partition) repairIfCorrupt() {
	if !p.isCorrupt() || p.dir.Offline() || p.currentRole().removed {
		return
	}
	m := p.dir.manager
	if m.corrupt.add(p) && p.disk.Usable() { // an unusable log was already counted by ReportDamage
		p.dir.CountDamage()
	}
	m.markCorrupt(p)
}

// repairStep is the next step in the repair of a corrupt replica.
type repairStep uint8

const (
	repairWait    repairStep = iota // wait for the next metadata image
	repairReport                    // report to the controller that the log is lost
	repairServe                     // serve the intact part, because no other replica can, and report the log's real directory
	repairRebuild                   // replace the log by an empty one, and re-replicate it from the leader
)

// nextRepairStep decides from the partition's metadata what this node, whose id is self, does next about its corrupt replica.
// partlyReadable says that a part of the log can still be read.
func nextRepairStep(part *metadata.Partition, self int32, partlyReadable bool) repairStep {
	dir, _ := part.Directory(self)
	electable := slices.Contains(part.ISR, self) || slices.Contains(part.ELR, self)
	others := len(part.ISR) > 1 || len(part.ISR) == 1 && part.ISR[0] != self
	switch {
	case len(part.Replicas) < 2:
		return repairWait
	case dir != kafka.LostDirectory:
		if others || !partlyReadable {
			return repairReport
		}
	case electable && partlyReadable:
		return repairServe
	case !electable && part.Leader != kafka.NoNode && part.Leader != self:
		return repairRebuild
	}
	return repairWait
}

// markCorrupt records that a replica has lost records, and reports that to the controller if nextRepairStep says so.
func (m *Manager) markCorrupt(p *Partition) {
	m.corrupt.add(p)
	if part := m.image.Load().TopicByID(p.topic.id).Partition(p.index); part != nil && part.HasReplica(m.nodeID) {
		m.reportCorrupt(p, part, p.disk.Usable())
	}
}

// yieldTo is called when corruption in this leader's log has made it refuse a follower's fetch. If that follower is in the ELR, the
// leader gives up its leadership: the follower has all committed records, and could never rejoin the ISR by fetching from this log. A
// follower whose fetches succeed catches up first, which preserves the records that were written with acks=1.
func (p *Partition) yieldTo(follower replication.ISRMember) {
	m := p.dir.manager
	part := m.image.Load().TopicByID(p.topic.id).Partition(p.index)
	if part != nil && part.Leader == m.nodeID && slices.Contains(part.ELR, follower.Node) && p.mayJoinISR(follower) {
		m.reportCorrupt(p, part, false)
	}
}

// reportCorrupt returns the next repair step of a corrupt replica. If that step involves a report to the controller, it sends the
// report, at most once in each partition epoch.
func (m *Manager) reportCorrupt(p *Partition, part *metadata.Partition, partlyReadable bool) repairStep {
	do := nextRepairStep(part, m.nodeID, partlyReadable)
	if do != repairReport && do != repairServe || m.cluster == nil || p.dir.Offline() {
		return do
	}
	m.corrupt.mu.Lock()
	last, known := m.corrupt.reportedEpochs[p]
	if known {
		m.corrupt.reportedEpochs[p] = part.PartitionEpoch
	}
	m.corrupt.mu.Unlock()
	if !known || last == part.PartitionEpoch {
		return do
	}
	if do == repairReport {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		m.log.Warn("a corrupt replica leaves the ISR, to be re-replicated from its leader; check the disk",
			"partition", p.tp(), "dir", p.dir.Path)
		p.reportLost(part.PartitionEpoch)
	} else {
		m.cluster.AssignDirectory(p.key(), p.dir.ID)
	}
	return do
}

// repairAll takes the next repair step that a metadata image allows for each corrupt replica, and queues the cleanup of stray logs.
// The caller holds replicaSetMu.
func (m *Manager) repairAll(image *metadata.Image, wake *wakeList) {
	m.queueStrayCleanup(image)
	h := &m.corrupt
	h.mu.Lock()
	var all []*Partition
	for p := range h.reportedEpochs {
		all = append(all, p)
	}
	h.mu.Unlock()
	slices.SortFunc(all, comparePartitions)
	for _, p := range all {
		meta := image.TopicByID(p.topic.id)
		part := meta.Partition(p.index)
		if p.currentRole().removed || part == nil || !part.HasReplica(m.nodeID) {
			m.forgetCorrupt(p)
		} else if m.reportCorrupt(p, part, p.disk.Usable()) == repairRebuild && !p.dir.Offline() && !p.dir.Full() {
			m.rebuild(p, meta, wake)
		}
	}
}

func (m *Manager) forgetCorrupt(p *Partition) {
	m.corrupt.mu.Lock()
	defer m.corrupt.mu.Unlock()
	delete(m.corrupt.reportedEpochs, p)
}

// rebuild renames a corrupt log to a stray directory (stray_logs.go), and replaces the replica by one with an empty log.
func (m *Manager) rebuild(p *Partition, meta *metadata.Topic, wake *wakeList) {
	m.forgetCorrupt(p)
	m.retire(p, wake)
	m.removeLog(p, func() { p.dir.quarantineCorruptLog(p) })
	m.addReplicasAsync([]*Partition{newPartition(p.topic, p.index)}, meta)
}
