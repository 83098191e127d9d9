package replica

import (
	"sync"
	"sync/atomic"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// What a broker reports so that the controller elects no replica from an older copy of a log directory (controller/restored_dirs.go).

// heartbeatReports are the replicas that heartbeats name. Its lock guards memory only, and no other lock is taken under it.
type heartbeatReports struct {
	mu sync.Mutex
	// leaderless are the replicas of partitions that have neither a leader nor an electable replica.
	leaderless map[kafka.TopicIDPartition]*Partition
	// objections are those of replicas here to the present leader epochs.
	objections map[kafka.TopicIDPartition]objection
	// refusedStarts are the leaderless replicas that have refused a log start offset in their present roles.
	refusedStarts map[*Partition]bool
}

// objection says that the leader of an epoch lacks records of this follower that may be committed, or that this leader's log has a
// later epoch.
type objection struct {
	epoch     int32
	lastEpoch int32 // that later one, or 0
}

// maxEpochsAhead bounds how far a log can be ahead of restored metadata. A higher epoch is a flipped bit, which no checksum covers.
const maxEpochsAhead = 1 << 16

// logAheadOfEpoch reports whether this replica is to lead in an earlier epoch than its log has: the controllers have started on older copies.
// Its records would count as damage, so it leads only when the controller has raised the epoch.
func (p *Partition) logAheadOfEpoch(r *role) bool {
	if !r.leading || r.linked() || p.log == nil || p.dir.manager.cluster == nil {
		return false
	}
	ahead := int64(p.log.LastEpoch()) - int64(r.epoch)
	return 0 < ahead && ahead <= maxEpochsAhead
}

// noteRole notes the new role of a replica.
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
	case !r.removed && r.leader == kafka.NoNode && len(r.isr)+len(r.elr) == 0:
		s.leaderless[key] = p
	case s.leaderless[key] == p:
		delete(s.leaderless, key)
	}
}

// raiseObjection has heartbeats say that the leader of an epoch would have this follower cut records that may be committed.
func (p *Partition) raiseObjection(epoch int32, divergesAt int64) {
	s := &p.dir.manager.reports
	s.mu.Lock()
	known, repeated := s.objections[p.key()]
	s.objections[p.key()] = objection{epoch: epoch}
	s.mu.Unlock()
	if !repeated || known.epoch != epoch {
		p.dir.log.Warn("the leader lacks records that may be committed, as after a rollback of its disk; this follower does not "+
			"truncate them, and asks the controller to elect another leader. Check the leader's disk",
			"partition", p.tp(), "leader", p.currentRole().leader, "epoch", epoch, "diverges_at", divergesAt, "committed", p.highWatermark.Load())
	}
}

// withdrawObjection precedes a cut, after which this follower has nothing that its leader lacks.
func (p *Partition) withdrawObjection() {
	s := &p.dir.manager.reports
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.objections[p.key()].lastEpoch == 0 {
		delete(s.objections, p.key())
	}
}

// Stamps returns the stamps of the log directories that work.
func (m *Manager) Stamps() (stamps []metadata.DirectoryStamp) {
	for _, d := range m.dirs {
		if !d.Offline() {
			stamps = append(stamps, metadata.DirectoryStamp{Directory: d.ID, Stamp: d.Stamp()})
		}
	}
	return stamps
}

// FillHeartbeat adds the stamps, the log ends and the objections to a heartbeat. It reads memory only.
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
	var leaderless []*Partition
	for _, key := range sortedKeys(s.leaderless) {
		leaderless = append(leaderless, s.leaderless[key])
	}
	s.mu.Unlock()
	for _, p := range leaderless {
		if p.isCorrupt() { // its end says nothing of what it can serve
			continue
		}
		r.LogEnds = append(r.LogEnds, wire.BrokerHeartbeatRequestLogEnds{
			TopicID: p.topic.id, PartitionIndex: p.index, LeaderEpoch: p.currentRole().epoch,
			LastEpoch: p.log.LastEpoch(), StartOffset: p.log.SavedStart(), EndOffset: p.log.EndOffset(), TakesStart: s.acceptsStart(p),
		})
	}
}

// raiseStamps begins to write new stamps, so that the last heartbeat of a broker that stops has one that no earlier copy has. The
// function that it returns reports whether they are written.
func (m *Manager) raiseStamps() (raised func() bool) {
	var writing atomic.Int32
	for _, d := range m.dirs {
		writing.Add(1)
		begun := d.Go(func() {
			d.RaiseStamp()
			writing.Add(-1)
		})
		if !begun {
			writing.Add(-1)
		}
	}
	return func() bool { return writing.Load() == 0 }
}
