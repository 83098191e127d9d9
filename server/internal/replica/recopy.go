package replica

import (
	"context"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
	"github.com/millrace-io/millrace/server/internal/compare"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// An operator can have a replica re-replicated from its leader, for example because it differs from the others. The replica first
// leaves the ISR in the same way as a corrupt one (rebuild.go), so the controller protects the last in-sync replica whatever this
// node believes. Its log then becomes a stray log, a renamed directory that the broker does not serve (truncated_records.go). Unless
// the partition is linked or tiered, the replica restores that log if an unclean election picks it before it is in sync again. The log
// is deleted a day after it is no longer needed for that. A leader first makes acks=1 wait for the high watermark and lets its
// followers catch up, as in a handover (handover.go), so that no acknowledged record is lost.

const (
	// recopyTimeout bounds a request until the old log has become a stray log. It is below the timeout of the clients.
	recopyTimeout      = 8 * time.Second
	recopyPollInterval = 20 * time.Millisecond
)

// Recopy begins to re-replicate this node's replica of a partition, and returns when the old log has become a stray log. After an
// error the replica keeps its log, and rejoins the ISR by itself. With Watch in the request, Recopy only reports the progress.
func (m *Manager) Recopy(ctx context.Context, id kafka.TopicID, partition int32, query verifyproto.RecopyRequest) (*verifyproto.Copy, error) {
	p, err := m.find("", id, partition)
	switch hosted := m.hostsReplica(m.image.Load(), kafka.TopicIDPartition{TopicID: id, Partition: partition}); {
	case err != nil && hosted && query.Watch: // the replica's new, empty log is being created
		return &verifyproto.Copy{}, nil
	case err != nil:
		return nil, verifyproto.Refuse(kafka.CodeOf(err), "node %d has no replica of the partition", m.nodeID)
	case !p.disk.Online():
		return nil, p.disk.OfflineError()
	case query.Watch:
		return &verifyproto.Copy{End: p.log.EndOffset(), InSync: follower{p}.InSync()}, nil
	}
	m.workMu.Lock()
	closed := m.closed
	if !closed {
		m.work.Add(1)
	}
	m.workMu.Unlock()
	if closed {
		return nil, verifyproto.Refuse(kafka.BrokerNotAvailable, "node %d is stopping", m.nodeID)
	}
	defer m.work.Done()
	ctx, cancel := context.WithTimeout(ctx, recopyTimeout)
	defer cancel()
	defer context.AfterFunc(m.ctx, cancel)()
	return p.recopy(ctx, query)
}

func (p *Partition) recopy(ctx context.Context, query verifyproto.RecopyRequest) (*verifyproto.Copy, error) {
	m := p.dir.manager
	// Set recopying before querying the other replicas. If two replicas are to be re-replicated at once, at least one then sees the
	// other.
	if !p.recopying.CompareAndSwap(false, true) {
		return nil, verifyproto.Refuse(kafka.ReassignmentInProgress, "another request is setting this replica aside")
	}
	defer p.releaseDelayedAcks()
	defer p.recopying.Store(false)
	if err := p.checkRecopy(ctx, query); err != nil {
		return nil, err
	}
	earlier := p.dir.strayLogs()
	err := p.leaveISR(ctx)
	if err == nil {
		do := replication.FollowerAction{Step: replication.StepRestart, Cause: replication.Requested}
		err = follower{p}.startReReplication(p.currentRole().epoch, do, p.log.StartOffset())
	}
	if !p.currentRole().removed {
		m.cluster.AssignDirectory(p.key(), p.dir.ID)
		p.reportedLostBeforeEpoch.Store(0)
		if err == nil {
			err = verifyproto.Refuse(kafka.FencedLeaderEpoch, "the leader has changed meanwhile; the replica keeps its log")
		}
	}
	if err != nil {
		return nil, err
	}
	begun := &verifyproto.Copy{}
	for _, a := range p.dir.strayLogs() {
		if a.key() == p.key() && !slices.ContainsFunc(earlier, func(e strayLog) bool { return e.Directory == a.Directory }) {
			begun.StrayDir = p.dir.File(a.Directory)
		}
	}
	return begun, nil
}

// checkRecopy asks the other in-sync replicas for their state, and returns an error if re-replicating this replica now would be
// unsafe.
func (p *Partition) checkRecopy(ctx context.Context, query verifyproto.RecopyRequest) error {
	m, r := p.dir.manager, p.currentRole()
	plan := compare.Recopy{RecopyRequest: query, Marked: m.differs(p.key()), InSync: slices.Contains(r.isr, m.nodeID)}
	plan.Leads = r.leader == m.nodeID
	plan.MinISR = r.minISR(p.topic.settings.Load())
	for _, node := range r.isr {
		if node == m.nodeID {
			continue
		}
		stateQuery := verifyproto.Request{Topic: p.topic.id, Partition: p.index, Epoch: r.epoch, State: &verifyproto.StateRequest{}}
		response, err := m.queryNode(ctx, node, stateQuery, ctx.Err)
		w := compare.Witness{Node: node, Leads: node == r.leader, Err: err}
		if response.State != nil {
			w.State = *response.State
		}
		plan.Others = append(plan.Others, w)
	}
	switch err := plan.Check(); {
	case err != nil:
		return err
	case p.isCorrupt():
		return verifyproto.Refuse(kafka.ReassignmentInProgress, "the replica is damaged, and is rebuilt by itself")
	case m.moves.moveOf(p) != nil:
		return verifyproto.Refuse(kafka.ReassignmentInProgress, "the replica is moving to another log directory")
	case !p.dir.hasFreeSpace(p.log.Size()): // the old log would be deleted before the new one is complete
		return verifyproto.Refuse(kafka.KafkaStorageError, "the old log and the new one would fill more than %.0f%% of the disk of %s",
			100*maxUsageForStrays, p.dir.Path)
	}
	return nil
}

// leaveISR asks the controller to remove this replica from the ISR. It returns when another replica leads and this one cannot be
// elected.
func (p *Partition) leaveISR(ctx context.Context) error {
	m, reported := p.dir.manager, int32(-1)
	acknowledged := p.log.EndOffset() // recopying is set, so any later append with acks=1 waits for the high watermark
	for {
		part, r := m.image.Load().TopicByID(p.topic.id).Partition(p.index), p.currentRole()
		if part == nil || r.removed || !part.HasReplica(m.nodeID) {
			return verifyproto.Refuse(kafka.NotLeaderOrFollower, "the replica has left node %d", m.nodeID)
		}
		switch nextRepairStep(part, m.nodeID, true) {
		case repairRebuild:
			if r.partitionEpoch == part.PartitionEpoch {
				return nil
			}
		case repairReport:
			if reported != part.PartitionEpoch && p.replicatedUpTo(acknowledged) {
				reported = part.PartitionEpoch
				p.mayLeaveISRBeforeEpoch.Store(reported + 1)
				p.reportLost(reported)
			}
		default:
			return verifyproto.Refuse(kafka.InvalidReplicaAssignment, "no other replica is in sync any more; this one keeps its log")
		}
		switch {
		case m.sleep(ctx, recopyPollInterval) == nil:
		case reported < 0 && r.leading:
			return verifyproto.Refuse(kafka.RequestTimedOut, "its followers did not fetch its last records in time; it keeps its log")
		default:
			return verifyproto.Refuse(kafka.RequestTimedOut, "the controller did not take the replica out of the ISR in time; it keeps its log")
		}
	}
}

// mayLeaveISR reports whether an operator's re-replication may end this replica's leadership, in which case acks=1 must wait for the
// high watermark. The controller may accept the request to leave the ISR even after that request has timed out on this broker, so the
// result stays true for the rest of the partition epoch in which it was sent. That does not apply while the ISR is below
// min.insync.replicas, because acks=1 would then wait forever.
func (p *Partition) mayLeaveISR(r *role) bool {
	return p.recopying.Load() || r.partitionEpoch < p.mayLeaveISRBeforeEpoch.Load() && !r.underMinISR(p.topic.settings.Load())
}

// replicatedUpTo reports whether the ISR has the records before an offset. It returns true if this replica does not lead any
// followers.
func (p *Partition) replicatedUpTo(offset int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leaderState == nil || p.isrHasRecordsBefore(offset)
}
