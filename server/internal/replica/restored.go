package replica

import (
	"maps"
	"sync"
	"sync/atomic"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// A broker may start on an older copy of a log directory, such as a backup or a volume snapshot. If the controller elected such a
// replica as complete, the others would truncate committed records. This file collects what the broker's heartbeats report to prevent
// that:
//
//   - the stamp of each log directory, a rising timestamp by which the controller recognizes an older copy,
//   - the log end offsets of partitions without a trusted electable replica, so that the controller can compare the logs
//     (witness_logs.go has those that a controller of 0.10.0 must not see),
//   - objections of followers to a leader that lacks records which may be committed.
//
// controller/restored_dirs.go has the controller's side.

// heartbeatReports has the replicas that the broker's heartbeats report on. mu guards the maps. It is never held during I/O, and no
// other lock is taken under it.
type heartbeatReports struct {
	mu sync.Mutex
	// leaderless are the replicas of partitions that have no leader.
	leaderless map[kafka.TopicIDPartition]*Partition
	// objections has the objections of this node's replicas to the current leader epochs of their partitions.
	objections map[kafka.TopicIDPartition]objection
	// refusedStarts are the leaderless replicas that have refused, in their current role, to advance their log start offset
	// (restored_start.go).
	refusedStarts map[*Partition]bool
	// unsent are the leaderless replicas that the current series of pages has yet to report (witness_logs.go).
	unsent []kafka.TopicIDPartition
}

// objection asks the controller to end a leader epoch. It comes either from a follower whose leader lacks records that may be
// committed, or from an elected leader whose own log already has a later epoch.
type objection struct {
	epoch     int32
	lastEpoch int32 // the later epoch in the leader's log, or 0 for a follower's objection
}

// maxEpochsAhead bounds how many leader epochs a log can be ahead of restored metadata. A higher epoch is taken for a flipped bit,
// because the checksum of a batch does not cover its leader epoch.
const maxEpochsAhead = 1 << 16

// logAheadOfEpoch reports whether this replica was elected in an earlier leader epoch than its log already has. That happens when the
// controllers have started on older copies of their disks. Its records would then count as corrupt, so the replica leads only after
// the controller has raised the epoch.
func (p *Partition) logAheadOfEpoch(r *role) bool {
	if !r.leading || r.linked() || p.log == nil || p.dir.manager.cluster == nil {
		return false
	}
	ahead := int64(p.log.LastEpoch()) - int64(r.epoch)
	return 0 < ahead && ahead <= maxEpochsAhead
}

// noteRole updates the reports for the new role of a replica.
func (s *heartbeatReports) noteRole(p *Partition, r *role) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := p.key()
	delete(s.refusedStarts, p)
	switch self := p.dir.manager.nodeID; {
	case r.laterLogEpoch > 0 && !r.removed:
		s.objections[key] = objection{r.epoch, r.laterLogEpoch}
	case s.objections[key].epoch != r.epoch || r.removed || !r.electable(self):
		delete(s.objections, key)
	}
	switch {
	case !r.removed && r.leader == kafka.NoNode:
		s.leaderless[key] = p
	case s.leaderless[key] == p:
		delete(s.leaderless, key)
	}
}

// raiseObjection makes the heartbeats report that the leader of an epoch would have this follower truncate records that may be
// committed.
func (p *Partition) raiseObjection(epoch int32, divergesAt int64) {
	s := &p.dir.manager.reports
	s.mu.Lock()
	known, repeated := s.objections[p.key()]
	s.objections[p.key()] = objection{epoch: epoch}
	s.mu.Unlock()
	if !repeated || known.epoch != epoch {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		p.dir.log.Warn("the leader lacks records that may be committed, as after a rollback of its disk; this follower does not "+
			"truncate them, and asks the controller to elect another leader. Check the leader's disk",
			"partition", p.tp(), "leader", p.currentRole().leader, "epoch", epoch, "diverges_at", divergesAt, "committed", p.highWatermark.Load())
	}
}

// withdrawObjection withdraws this follower's request for another leader (raiseObjection). It precedes a truncation, after which the
// follower has nothing that its leader lacks.
func (p *Partition) withdrawObjection() {
	s := &p.dir.manager.reports
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.objections[p.key()].lastEpoch == 0 {
		delete(s.objections, p.key())
	}
}

// Stamps returns the stamp of each online log directory. A stamp is a rising timestamp that distinguishes a directory from its older
// copies.
func (m *Manager) Stamps() (stamps []metadata.DirectoryStamp) {
	for _, d := range m.dirs {
		if !d.Offline() {
			stamps = append(stamps, metadata.DirectoryStamp{Directory: d.ID, Stamp: d.LastUsedTimestamp()})
		}
	}
	return stamps
}

// FillHeartbeat adds to a heartbeat the stamps (rising timestamps) of the log directories, whether this broker is unreachable for its
// followers, the objections of replicas to their leader epochs, and the log ends of leaderless replicas. It reads memory only.
func (m *Manager) FillHeartbeat(r *wire.BrokerHeartbeatRequest) {
	r.Stamps = metadata.ConvertStamps[wire.BrokerHeartbeatRequestStamps](m.Stamps())
	r.Unreachable = len(m.UnreachableFrom()) > 0
	s := &m.reports
	s.mu.Lock()
	for _, key := range sortedKeys(s.objections) {
		o := s.objections[key]
		r.Objections = append(r.Objections, wire.BrokerHeartbeatRequestObjections{
			TopicID: key.TopicID, PartitionIndex: key.Partition, LeaderEpoch: o.epoch, LastEpoch: o.lastEpoch,
		})
	}
	leaderless := maps.Clone(s.leaderless)
	s.mu.Unlock()
	image := m.image.Load()
	maps.DeleteFunc(leaderless, func(_ kafka.TopicIDPartition, p *Partition) bool { return !p.reportsLogEnd(image) })
	for _, key := range sortedKeys(leaderless) {
		p := leaderless[key]
		r.LogEnds = append(r.LogEnds, wire.BrokerHeartbeatRequestLogEnds{
			TopicID: p.topic.id, PartitionIndex: p.index, LeaderEpoch: p.currentRole().epoch,
			LastEpoch: p.log.LastEpoch(), StartOffset: p.log.SavedStart(), EndOffset: p.log.EndOffset(), TakesStart: s.acceptsStart(p),
		})
	}
	r.WitnessLogs = s.nextWitnessLogs(image, leaderless)
}

// reportsLogEnd reports whether the controller needs the log end of this replica, whose partition has no leader, and can rely on it.
func (p *Partition) reportsLogEnd(image *metadata.Image) bool {
	if p.isCorrupt() { // the end offset of a corrupt log says nothing about what it can serve
		return false
	}
	if r := p.currentRole(); len(r.isr)+len(r.elr) == 0 {
		return true
	}
	part := image.Partition(p.topic.id, p.index)
	return part != nil && image.AwaitsComparison(part) && p.hasDurableEnd()
}

// hasDurableEnd reports whether the log may take part in a comparison. The election after it is clean, so a crash must not shorten the
// log that has won it.
func (p *Partition) hasDurableEnd() bool {
	return !p.flushAwaited() || p.log.Flushed() >= p.log.EndOffset()
}

// raiseStamps begins to write a new stamp, the timestamp by which the controller recognizes an older copy, in each log directory, so
// that the last heartbeat before a shutdown reports stamps that no earlier copy of the directories has. The returned function reports
// whether the writes have finished.
func (m *Manager) raiseStamps() (raised func() bool) {
	var writing atomic.Int32
	for _, d := range m.dirs {
		writing.Add(1)
		begun := d.Go(func() {
			d.AdvanceLastUsedTimestamp()
			writing.Add(-1)
		})
		if !begun {
			writing.Add(-1)
		}
	}
	return func() bool { return writing.Load() == 0 }
}
