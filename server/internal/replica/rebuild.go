package replica

import (
	"slices"
	"sync"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// A replica whose log has lost records is rebuilt from its leader. While it is in the ISR or the ELR it could be elected, or count for what
// is committed, so the order is:
//
//  1. The replica reports to the controller that its directory is lost (AssignReplicasToDirs with Kafka's LOST). That moves its
//     leadership away and takes it out of the ISR and the ELR, unless no other replica is in them.
//  2. When the image says so, and there is a leader, the log is set aside, and an empty one is created in its place.
//  3. That one fetches everything, reports its directory, and joins the ISR. Then the old log is deleted (stray_logs.go).
//
// The last such replica is not removed, because no other has its records. If part of its log is readable it serves that part and refuses the
// rest. Otherwise the partition has no leader until the operator restores the files, accepts the loss, or asks for an unclean election.

// corruptReplicas knows the replicas that are damaged. Apply looks at them with each image.
type corruptReplicas struct {
	mu sync.Mutex
	// reportedEpochs has the partition epoch in which each was last reported to the controller, or -1.
	reportedEpochs map[*Partition]int32
}

// pending reports whether a replica is damaged.
func (h *corruptReplicas) pending() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.reportedEpochs) > 0
}

// add records a damaged replica, and reports whether it was unknown.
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

// repairIfCorrupt begins the repair of a replica whose log is known to be damaged. A log can find a hole whenever it opens its files, and the
// call that opened them may succeed all the same.
func (p *Partition) repairIfCorrupt() {
	if !p.isCorrupt() || p.dir.Offline() || p.currentRole().removed {
		return
	}
	m := p.dir.manager
	if m.corrupt.add(p) && p.disk.Usable() { // ReportDamage has counted a log that is not usable
		p.dir.CountDamage()
	}
	m.markCorrupt(p)
}

// repairStep is what is to be done about a damaged replica.
type repairStep uint8

const (
	repairWait    repairStep = iota // for another image
	repairReport                    // report to the controller that the log is lost
	repairServe                     // serve the intact part, since no other replica can, and report where the log is
	repairRebuild                   // from the leader
)

// nextRepairStep decides what a node does about its damaged replica. serves says that a part of the log can be read.
func nextRepairStep(part *metadata.Partition, self int32, serves bool) repairStep {
	dir, _ := part.Directory(self)
	electable := slices.Contains(part.ISR, self) || slices.Contains(part.ELR, self)
	others := len(part.ISR) > 1 || len(part.ISR) == 1 && part.ISR[0] != self
	switch {
	case len(part.Replicas) < 2:
		return repairWait
	case dir != kafka.LostDirectory:
		if others || !serves {
			return repairReport
		}
	case electable && serves:
		return repairServe
	case !electable && part.Leader != kafka.NoNode && part.Leader != self:
		return repairRebuild
	}
	return repairWait
}

// markCorrupt records that a replica has lost records, and reports that to the controller if it helps.
func (m *Manager) markCorrupt(p *Partition) {
	m.corrupt.add(p)
	if part := m.image.Load().TopicByID(p.topic.id).Partition(p.index); part != nil && part.HasReplica(m.nodeID) {
		m.reportCorrupt(p, part, p.disk.Usable())
	}
}

// yieldTo gives up the leadership of a damaged replica that has had to refuse a follower's fetch, if that follower is in the ELR. It has
// all committed records, and could never rejoin the ISR. A follower that can catch up does so first, which keeps the records of acks=1.
func (p *Partition) yieldTo(follower replication.ISRMember) {
	m := p.dir.manager
	part := m.image.Load().TopicByID(p.topic.id).Partition(p.index)
	if part != nil && part.Leader == m.nodeID && slices.Contains(part.ELR, follower.Node) && p.mayJoinISR(follower) {
		m.reportCorrupt(p, part, false)
	}
}

// reportCorrupt reports a damaged replica to the controller, once in each partition epoch, and returns what is left to do.
func (m *Manager) reportCorrupt(p *Partition, part *metadata.Partition, serves bool) repairStep {
	do := nextRepairStep(part, m.nodeID, serves)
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
		m.log.Warn("a corrupt replica leaves the ISR, to be re-replicated from its leader; check the disk",
			"partition", p.tp(), "dir", p.dir.Path)
		p.reportLost(part.PartitionEpoch)
	} else {
		m.cluster.AssignDirectory(p.key(), p.dir.ID)
	}
	return do
}

// repairAll does what an image allows for the damaged replicas. The caller holds shape.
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

// rebuild sets a damaged log aside and begins an empty one.
func (m *Manager) rebuild(p *Partition, meta *metadata.Topic, wake *wakeList) {
	m.forgetCorrupt(p)
	m.retire(p, wake)
	m.removeLog(p, func() { p.dir.quarantineCorruptLog(p) })
	m.addReplicasAsync([]*Partition{newPartition(p.topic, p.index)}, meta)
}
