package replica

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/fetcher"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/logdir/cleaner"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replication"
	"github.com/millrace-io/millrace/server/internal/tiering"
)

// Partition is one replica on this node. There may be a hundred thousand, nearly all of them idle: no maps, no
// channels, no timers here, and what only a busy partition needs lies behind a pointer.
type Partition struct {
	topic *topic
	dir   *logDir
	disk  *logdir.Log
	// log is disk.Records(). It is nil when the partition could not be opened; it then answers KAFKA_STORAGE_ERROR.
	log   *commitlog.Log
	index int32
	// createdAt is when the replica came to this node, in seconds of the manager's clock. written and served count the bytes of producers and of
	// consumers since the meter last read them (traffic.go).
	createdAt       int32
	written, served atomic.Int64

	// role names the leader, and is never nil. It changes under mu, which guards memory only, so a change of role never waits for a disk.
	// commitlog.Log.SetWriter keeps appends of a past epoch out of the log.
	mu   sync.Mutex
	role atomic.Pointer[role]
	// leaderState is what this replica knows of others while it leads them, else nil. Guarded by mu.
	leaderState *replication.LeaderState
	following   fetcher.Slot
	// handover is set while this replica prepares to give its leadership away (handover.go). It changes under mu.
	handover atomic.Pointer[handover]
	// ackedAlone is the end of the last records that this leader has taken with acks=0, or acknowledged above the high watermark.
	// nextResignation is guarded by mu (resign.go).
	ackedAlone      atomic.Int64
	nextResignation time.Duration
	// deletions wait for followers to save a log start (delete_records.go). It changes under mu, and is nil while there are none.
	deletions atomic.Pointer[[]*pendingDeletion]
	// linkLeader is set while this replica leads a linked partition (link_leader.go).
	linkLeader atomic.Pointer[linkLeader]
	// generation is that of the copy in the log, or 0 (link_generation.go). Guarded by Manager.replicaSetMu.
	generation int64
	// boundaryDue is the first leader epoch in which this follower has yet to compare its last batch (boundary_batch.go).
	boundaryDue atomic.Int32
	// uncompared is true for a log that the start has found, until it has agreed with a leader's or was emptied (restored_history.go).
	uncompared atomic.Bool
	// basisDue is as boundaryDue, for the basis of a partial copy (compaction_basis.go).
	basisDue atomic.Int32
	// leaderAwaitsFlush is true if the last answer of a leader said that it waits for the flushes of this follower.
	leaderAwaitsFlush atomic.Bool
	// unverified is true from the start of the node until this replica is known to have all committed records. doubt is set if it is
	// elected before that (unverified_leader.go). Both change under mu.
	unverified       atomic.Bool
	unverifiedLeader atomic.Pointer[unverifiedLeadership]
	// tiering is set while this replica leads a tiered partition. It changes under mu.
	tiering atomic.Pointer[tiering.Partition]
	// restoring is above 0 while an empty log is being moved behind object storage (tier_restore.go).
	restoring atomic.Int32

	// epochInLog is the last leader epoch that was recorded in the log. That is put off until the first append or question about epochs,
	// since a start must not touch every log. Guarded by epochMu.
	epochMu    sync.Mutex
	epochInLog atomic.Int32

	// highWatermark is the high watermark. Invariant: it only rises while this replica leads, and start <= high <= end. It changes under mu.
	highWatermark atomic.Int64

	// changes counts the calls of changed. Without it: 1. a fetch finds no news, 2. a record is appended, 3. the fetch makes the
	// partition idle, and its session misses the record.
	changes atomic.Uint32
	// lagQueued is true while the next check of lag includes the partition (lag_check.go).
	lagQueued atomic.Bool

	// waitMu guards waiting. hasWaiters is true exactly while waiting is not nil.
	waitMu     sync.Mutex
	hasWaiters atomic.Bool
	waiting    *waitLists

	cleaning cleaner.Slot

	// tailSearch is where readableEnd continues; nil unless a search was too long for one question.
	tailSearch atomic.Pointer[tailSearch]

	// comparedAt is when a comparison last began to scrub the log, by the manager's clock; 0 for never. scrubbed is true if one has done
	// so since the scrubber came by (verify_scrub.go).
	comparedAt atomic.Int64
	scrubbed   atomic.Bool
	// recopying is set while the replica leaves the ISR to be copied anew (recopy.go). acks=1 then waits for the watermark.
	recopying atomic.Bool
	// leavesBefore is the partition epoch after the one in which it has last asked the controller for that, or 0.
	leavesBefore atomic.Int32
	// lostBefore is the partition epoch after that of the last reportLost, or 0 if the replica has withdrawn the report.
	lostBefore atomic.Int32
}

// Durable implements logdir.Owner.
func (p *Partition) Durable() bool { return p.topic.settings.Load().Durability == DurabilityDisk }

// HighWatermark implements logdir.Owner.
func (p *Partition) HighWatermark() int64 { return p.highWatermark.Load() }

// LogConfig implements logdir.Owner.
func (p *Partition) LogConfig() *commitlog.Config { return &p.topic.settings.Load().log }

// newPartition makes a replica that has no role yet.
func newPartition(t *topic, index int32) *Partition {
	p := &Partition{topic: t, index: index}
	p.role.Store(new(role))
	p.epochInLog.Store(-1)
	return p
}

// role is what the image says of a partition. It is not changed once stored.
type role struct {
	leading bool
	// laterLogEpoch is above 0 in place of leading while the epoch must be raised past that one (restored.go).
	laterLogEpoch int32
	// removed is true once the partition was deleted or moved away.
	removed bool
	// moved says that it has only gone to another log directory of this node.
	moved          bool
	recovering     bool // the leader was elected uncleanly, and has not confirmed its recovery yet (KIP-704)
	link           metadata.LinkState
	leader         int32
	epoch          int32
	partitionEpoch int32
	// leaderSince is the leader epoch in which this replica began to lead, where it has led in every epoch since then; else it is
	// epoch. No record that was appended as leader in this epoch or later has been truncated.
	leaderSince int32
	// leaderSinceTime is the time at which it began to lead in that epoch.
	leaderSinceTime time.Time
	replicas        []int32
	isr, elr        []int32
	// reassignment has the replicas that a reassignment adds.
	reassignment *metadata.ReassignmentAndELR
	linkCopy     metadata.LinkCopy
}

// linked reports whether the partition refuses records, since it is a copy or is about to become one.
func (r *role) linked() bool { return r.link != metadata.LinkNone }

// copiesSource reports whether the log is a copy: its last leader epochs and its open transactions are those of another cluster.
func (r *role) copiesSource() bool { return r.linked() && r.link != metadata.LinkClosing }

// soleReplica reports whether there is no other replica.
func (r *role) soleReplica() bool { return len(r.replicas) <= 1 }

// tp returns the name of the partition.
func (p *Partition) tp() kafka.TopicPartition {
	return kafka.TopicPartition{Topic: p.topic.name, Partition: p.index}
}

// currentRole returns the role as it is now.
func (p *Partition) currentRole() *role { return p.role.Load() }

// key names the partition by its topic's id.
func (p *Partition) key() kafka.TopicIDPartition {
	return kafka.TopicIDPartition{TopicID: p.topic.id, Partition: p.index}
}

// replicationFactor is the number of replicas without those that a reassignment adds.
func (r *role) replicationFactor() int {
	if r.reassignment == nil {
		return len(r.replicas)
	}
	return len(r.replicas) - len(r.reassignment.Adding)
}

// underMinISR reports whether fewer replicas are in sync than min.insync.replicas asks for, which counts as the replication factor where it is
// above that (KIP-966). Unlike in Kafka, replicas that are being added do not raise it: a partition with one replica would refuse writes
// for as long as it moves. The controller counts in the same way.
func (r *role) underMinISR(s *settings) bool { return len(r.isr) < r.minISR(s) }

func (r *role) minISR(s *settings) int { return min(int(s.MinISR), r.replicationFactor()) }

// isCorrupt reports whether the log lacks records that it had, or cannot be used.
func (p *Partition) isCorrupt() bool { return !p.disk.Usable() || p.log.Damaged() }

// setRole switches to a new role at once; an append in progress ends in the old one. Appends that wait in a leadership that has ended get an
// error, and parked fetches are checked again.
func (p *Partition) setRole(r role, w *wakeList) {
	if p.logAheadOfEpoch(&r) {
		r.leading, r.laterLogEpoch = false, p.log.LastEpoch()
	}
	if r.laterLogEpoch > 0 && !r.removed {
		p.dir.log.Warn("this replica cannot become leader: the controller assigned a leader epoch that is lower than the last epoch in "+
			"the replica's log, as after a restore of the controllers from a backup. The replica waits for the controller to raise the "+
			"epoch. If this persists, upgrade the controllers (a leader epoch was used before)",
			"partition", p.tp(), "epoch", r.epoch, "log_epoch", r.laterLogEpoch)
	}
	p.mu.Lock()
	old := p.role.Load()
	r.leaderSince, r.leaderSinceTime = r.epoch, p.dir.manager.wall()
	if old.leading && (r.leading || r.removed) {
		r.leaderSince, r.leaderSinceTime = old.leaderSince, old.leaderSinceTime
	}
	if mayHaveMissedUsage(old, &r) {
		p.topic.usage.Watch(time.Now())
	}
	p.updateVerification(old, &r)
	p.role.Store(&r)
	if p.log != nil {
		p.log.SetWriter(r.epoch, r.leading)
	}
	p.resetLeaderState(old, &r)
	p.completeDeletions()
	p.updateTiering(&r, !old.leading || old.epoch != r.epoch)
	p.mu.Unlock()
	switch {
	case r.removed:
		p.failWaiters(kafka.UnknownTopicOrPartition, w)
	case !r.leading: // before it follows, which may replace the records that appends wait for
		p.failWaiters(kafka.NotLeaderOrFollower, w)
	case r.epoch != old.epoch:
		p.wakeFetches(w)
	}
	if r.leading && !old.leading && p.log != nil {
		p.clampBasis()
	}
	p.dir.manager.reports.noteRole(p, &r)
	p.dir.manager.follow(p, &r)
	p.updateLinkLeader(&r)
	p.advance(w)
}

// ensureEpoch records the leader epoch in the log, before the first append or question in that epoch.
func (p *Partition) ensureEpoch(r *role) error {
	epoch := r.epoch
	if p.epochInLog.Load() == epoch {
		return nil
	}
	p.epochMu.Lock()
	defer p.epochMu.Unlock()
	if p.epochInLog.Load() >= epoch {
		return nil
	}
	if p.log.LastEpoch() < epoch || !r.soleReplica() {
		if err := p.beginEpoch(r); err != nil {
			return err
		}
	}
	p.epochInLog.Store(epoch)
	return nil
}
