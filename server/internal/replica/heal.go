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
//  3. That one fetches everything, reports its directory, and joins the ISR. Then the old log is deleted (aside.go).
//
// The last such replica is not removed, because no other has its records. If part of its log is readable it serves that part and refuses the
// rest. Otherwise the partition has no leader until the operator restores the files, accepts the loss, or asks for an unclean election.

// healer knows the replicas that are damaged. Apply looks at them with each image.
type healer struct {
	mu sync.Mutex
	// damaged has the partition epoch in which each was last reported to the controller, or -1.
	damaged map[*Partition]int32
}

// pending reports whether a replica is damaged.
func (h *healer) pending() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.damaged) > 0
}

// add records a damaged replica, and reports whether it was unknown.
func (h *healer) add(p *Partition) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, known := h.damaged[p]; known {
		return false
	}
	if h.damaged == nil {
		h.damaged = map[*Partition]int32{}
	}
	h.damaged[p] = -1
	return true
}

// healIfFlawed begins the repair of a replica whose log is known to be damaged. A log can find a hole whenever it opens its files, and the
// call that opened them may succeed all the same.
func (p *Partition) healIfFlawed() {
	if !p.flawed() || p.dir.Offline() || p.currentRole().gone {
		return
	}
	m := p.dir.manager
	if m.heal.add(p) && p.disk.Usable() { // ReportDamage has counted a log that is not usable
		p.dir.CountDamage()
	}
	m.damaged(p)
}

// cure is what is to be done about a damaged replica.
type cure uint8

const (
	cureWait    cure = iota // for another image
	cureReport              // report to the controller that the log is lost
	cureServe               // serve the intact part, since no other replica can, and report where the log is
	cureRebuild             // from the leader
)

// cureOf decides what a node does about its damaged replica. serves says that a part of the log can be read.
func cureOf(part *metadata.Partition, self int32, serves bool) cure {
	dir, _ := part.Directory(self)
	seat := slices.Contains(part.ISR, self) || slices.Contains(part.ELR, self)
	others := len(part.ISR) > 1 || len(part.ISR) == 1 && part.ISR[0] != self
	switch {
	case len(part.Replicas) < 2:
		return cureWait
	case dir != kafka.LostDirectory:
		if others || !serves {
			return cureReport
		}
	case seat && serves:
		return cureServe
	case !seat && part.Leader != kafka.NoNode && part.Leader != self:
		return cureRebuild
	}
	return cureWait
}

// damaged records that a replica has lost records, and reports that to the controller if it helps.
func (m *Manager) damaged(p *Partition) {
	m.heal.add(p)
	if part := m.image.Load().TopicByID(p.topic.id).Partition(p.index); part != nil && part.HasReplica(m.nodeID) {
		m.reportDamaged(p, part, p.disk.Usable())
	}
}

// yieldTo gives up the leadership of a damaged replica that has had to refuse a follower's fetch, if that follower is in the ELR. It has
// all committed records, and could never rejoin the ISR. A follower that can catch up does so first, which keeps the records of acks=1.
func (p *Partition) yieldTo(follower replication.ISRMember) {
	m := p.dir.manager
	part := m.image.Load().TopicByID(p.topic.id).Partition(p.index)
	if part != nil && part.Leader == m.nodeID && slices.Contains(part.ELR, follower.Node) && p.mayJoin(follower) {
		m.reportDamaged(p, part, false)
	}
}

// reportDamaged reports a damaged replica to the controller, once in each partition epoch, and returns what is left to do.
func (m *Manager) reportDamaged(p *Partition, part *metadata.Partition, serves bool) cure {
	do := cureOf(part, m.nodeID, serves)
	if do != cureReport && do != cureServe || m.cluster == nil || p.dir.Offline() {
		return do
	}
	m.heal.mu.Lock()
	last, known := m.heal.damaged[p]
	if known {
		m.heal.damaged[p] = part.PartitionEpoch
	}
	m.heal.mu.Unlock()
	if !known || last == part.PartitionEpoch {
		return do
	}
	if do == cureReport {
		m.log.Warn("a corrupt replica leaves the ISR, to be re-replicated from its leader; check the disk",
			"partition", p.tp(), "dir", p.dir.Path)
		p.reportLost(part.PartitionEpoch)
	} else {
		m.cluster.AssignDirectory(p.key(), p.dir.ID)
	}
	return do
}

// cureAll does what an image allows for the damaged replicas. The caller holds shape.
func (m *Manager) cureAll(image *metadata.Image, wake *wakes) {
	m.lookAside(image)
	h := &m.heal
	h.mu.Lock()
	var all []*Partition
	for p := range h.damaged {
		all = append(all, p)
	}
	h.mu.Unlock()
	slices.SortFunc(all, comparePartitions)
	for _, p := range all {
		now := image.TopicByID(p.topic.id)
		part := now.Partition(p.index)
		if p.currentRole().gone || part == nil || !part.HasReplica(m.nodeID) {
			m.healed(p)
		} else if m.reportDamaged(p, part, p.disk.Usable()) == cureRebuild && !p.dir.Offline() && !p.dir.Full() {
			m.rebuild(p, now, wake)
		}
	}
}

func (m *Manager) healed(p *Partition) {
	m.heal.mu.Lock()
	defer m.heal.mu.Unlock()
	delete(m.heal.damaged, p)
}

// rebuild sets a damaged log aside and begins an empty one.
func (m *Manager) rebuild(p *Partition, now *metadata.Topic, wake *wakes) {
	m.healed(p)
	m.retire(p, wake)
	m.removeLog(p, func() { p.dir.setDamagedAside(p) })
	m.hostLater([]*Partition{newPartition(p.topic, p.index)}, now)
}
