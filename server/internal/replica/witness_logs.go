package replica

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// After a crash, the controller elects a replica only when a second one has reported its log (controller/witness.go). A broker reports
// every leaderless replica for that, whether or not it sees the mark of a crash: a metadata snapshot of 0.10.0 lacks the mark.

// maxWitnessLogs bounds the log ends in one heartbeat, which the controller handles under its lock.
const maxWitnessLogs = 10_000

// nextWitnessLogs returns the next page of the log ends of leaderless replicas, without those that the heartbeat has already. After the
// last page it begins again, because the controller may have changed.
func (s *heartbeatReports) nextWitnessLogs(image *metadata.Image,
	reported map[kafka.TopicIDPartition]*Partition) (logs []wire.BrokerHeartbeatRequestWitnessLogs) {
	for _, p := range s.nextPage(maxWitnessLogs) {
		r, part := p.currentRole(), image.Partition(p.topic.id, p.index)
		if reported[p.key()] != nil || part == nil || len(part.Replicas) < 2 || len(r.isr)+len(r.elr) == 0 || r.leader != kafka.NoNode ||
			!p.disk.Usable() || !p.hasDurableEnd() {
			continue
		}
		damaged := p.isCorrupt()
		logs = append(logs, wire.BrokerHeartbeatRequestWitnessLogs{
			TopicID: p.topic.id, PartitionIndex: p.index, LeaderEpoch: r.epoch, LastEpoch: p.log.LastEpoch(),
			StartOffset: p.log.SavedStart(), EndOffset: p.log.EndOffset(), TakesStart: !damaged && s.acceptsStart(p), Damaged: damaged,
		})
	}
	return logs
}

// nextPage returns up to size leaderless replicas. Successive calls go through all of them in turn.
func (s *heartbeatReports) nextPage(size int) (page []*Partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.unsent) == 0 {
		s.unsent = sortedKeys(s.leaderless)
	}
	for len(s.unsent) > 0 && len(page) < size {
		if p := s.leaderless[s.unsent[0]]; p != nil {
			page = append(page, p)
		}
		s.unsent = s.unsent[1:]
	}
	if len(s.unsent) == 0 {
		s.unsent = nil
	}
	return page
}

// PromptElections takes the log ends that a controller of 0.10.0 has ignored. Such a controller elects a replica when it unfences the
// broker, so it would overlook one that its predecessor has left waiting for a witness. It also elects when a replica reports its log
// directory, so each eligible replica repeats that report.
func (m *Manager) PromptElections(ignored []wire.BrokerHeartbeatRequestWitnessLogs) {
	image := m.image.Load()
	if b := image.Broker(m.nodeID); b == nil || b.Fenced || b.InControlledShutdown {
		return
	}
	for _, l := range ignored {
		p, err := m.find("", l.TopicID, l.PartitionIndex)
		part := image.Partition(l.TopicID, l.PartitionIndex)
		if err != nil || part == nil || l.Damaged || m.moves.moveOf(p) != nil { // these may have to report another directory
			continue
		}
		if dir, _ := part.Directory(m.nodeID); dir == p.dir.ID && slices.Contains(slices.Concat(part.ISR, part.ELR), m.nodeID) {
			m.cluster.AssignDirectory(p.key(), dir)
		}
	}
}
