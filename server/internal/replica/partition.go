package replica

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/fetcher"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/logdir/cleaner"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replication"
	"github.com/millrace-io/millrace/server/internal/tiering"
)

// Partition is one replica on this node. A node may have a hundred thousand, nearly all of them idle. So the struct has no maps,
// channels or timers, and the state that only a busy partition needs is behind pointers.
type Partition struct {
	topic *topic
	dir   *logDir
	disk  *logdir.Log
	// log is disk.Records(). It is nil if the log could not be opened, and requests then get KAFKA_STORAGE_ERROR.
	log   *commitlog.Log
	index int32
	// createdAt is when the replica was added to this node, in seconds of the manager's clock. bytesProduced and bytesConsumed count
	// the bytes from producers and to consumers since MeasureTraffic last read them (traffic.go).
	createdAt                    int32
	bytesProduced, bytesConsumed atomic.Int64

	// role is the partition's leader, epochs and ISR according to the metadata, and is never nil. It changes under mu. mu is never
	// held during I/O, so a change of role never waits for a disk. commitlog.Log.SetWriter keeps appends of a past epoch out of the
	// log.
	mu   sync.Mutex
	role atomic.Pointer[role]
	// leaderState tracks the followers while this replica is the leader and has any. Otherwise it is nil. Guarded by mu.
	leaderState *replication.LeaderState
	following   fetcher.Slot
	// handover is set while this replica prepares to pass its leadership to another one (handover.go). It changes under mu.
	handover atomic.Pointer[handover]
	// ackedWithoutISREnd is the end offset of the last records that this leader has accepted without waiting for its followers: with
	// acks=0, or acknowledged above the high watermark. A leader resigns, which means that it gives up its leadership, when no follower
	// can reach it. nextResignation is the earliest time at which the leader may resign again, and is guarded by mu (resign.go).
	ackedWithoutISREnd atomic.Int64
	nextResignation    time.Duration
	// deletions are the DeleteRecords requests that wait for followers to save the log start offset (delete_records.go). It changes
	// under mu, and is nil while there are none.
	deletions atomic.Pointer[[]*pendingDeletion]
	// linkLeader is set while this replica leads a linked partition, which replicates from another cluster (link_leader.go).
	linkLeader atomic.Pointer[linkLeader]
	// linkGeneration is the link generation of the log, a number that changes when a linked topic is re-replicated from scratch, or 0
	// (link_generation.go). Guarded by Manager.replicaSetMu.
	linkGeneration int64
	// boundaryCheckFromEpoch is the first leader epoch in which this follower has yet to compare its last batch with the leader's. That
	// comparison detects a divergence that leader epochs cannot show (boundary_batch.go).
	boundaryCheckFromEpoch atomic.Int32
	// lastBatchUnchecked is true for a log that had records at startup, until its last batch has matched a leader's or the log was emptied.
	// It matters only if the broker has started without its metadata, so that the records may be from a different history of the
	// cluster (restored_history.go).
	lastBatchUnchecked atomic.Bool
	// basisCheckFromEpoch is the first leader epoch in which this follower has yet to verify its compaction basis against the leader's. The
	// basis records what compaction has removed from the log (compaction_basis.go).
	basisCheckFromEpoch atomic.Int32
	// leaderAwaitsFlush is true if the last fetch response said that the leader waits for the fsyncs of this follower.
	leaderAwaitsFlush atomic.Bool
	// unverified is true from the start of the node until this replica is known to have all committed records, because the disk may
	// be an older copy. unverifiedLeader is set if the replica is elected before that (unverified_leader.go). Both change under mu.
	unverified       atomic.Bool
	unverifiedLeader atomic.Pointer[unverifiedLeadership]
	// tiering is set while this replica leads a tiered partition. It changes under mu.
	tiering atomic.Pointer[tiering.Partition]
	// restoring is above 0 while an empty log is being restarted at the offset where the records in object storage end
	// (tier_restore.go).
	restoring atomic.Int32

	// epochInLog is the last leader epoch that was recorded in the log, or -1. Recording an epoch can be deferred until the first
	// append or request about epochs, because the start of a node must not touch every log. ensureEpoch sets it under epochMu, and
	// resetLeaderState sets it back to -1 without that lock.
	epochMu    sync.Mutex
	epochInLog atomic.Int32

	// highWatermark changes under mu. Invariant: it lies between the log start offset and the log end offset, and it only rises while
	// this replica leads. The exception is the leader of a linked partition, which may truncate its log to agree with the source
	// cluster.
	highWatermark atomic.Int64

	// changes counts the changes that a fetch could see (see activateInFetchSessions), so that a fetch notices a concurrent change. That
	// prevents this sequence: 1. a fetch finds nothing new, 2. a record is appended, 3. the fetch makes the partition idle in its
	// session, which then misses the record.
	changes atomic.Uint32
	// lagQueued is true while the partition is queued for the next lag check (lag_check.go).
	lagQueued atomic.Bool

	// waitMu guards waiting. hasWaiters is true exactly while waiting is not nil.
	waitMu     sync.Mutex
	hasWaiters atomic.Bool
	waiting    *waitLists

	cleaning cleaner.Slot

	// tailSearch is where readableEnd continues its search. It is nil unless a search was too long for one request.
	tailSearch atomic.Pointer[tailSearch]

	// comparedAt is when a comparison of this replica with the others (verify.go) last began to scrub the log (to read it and verify
	// its checksums), by the manager's clock, or 0 for never. scrubbed is true if a comparison has done so since the scrubber's last
	// visit (verify_scrub.go).
	comparedAt atomic.Int64
	scrubbed   atomic.Bool
	// recopying is set while the replica leaves the ISR to be re-replicated at an operator's request (recopy.go). acks=1 then waits
	// for the high watermark.
	recopying atomic.Bool
	// mayLeaveISRBeforeEpoch is 0, or one more than the partition epoch in which an operator's re-replication (recopy.go) last asked the
	// controller to remove this replica from the ISR. In an earlier partition epoch than that, the controller may still accept the
	// request, so acks=1 waits for the high watermark (mayLeaveISR).
	mayLeaveISRBeforeEpoch atomic.Int32
	// reportedLostBeforeEpoch is one more than the partition epoch in which this replica last reported its log as lost (reportLost), or
	// 0 if it never has or has withdrawn the report. In an earlier partition epoch than that, the controller may have elected another
	// leader already (hasResigned).
	reportedLostBeforeEpoch atomic.Int32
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

// role is the state of a partition according to the metadata, as seen by this node's replica. It is immutable once stored.
type role struct {
	leading bool
	// laterLogEpoch is above 0 if this replica was elected, but its log or object storage already has a later leader epoch. leading
	// is then false until the controller has raised the leader epoch beyond laterLogEpoch (restored.go).
	laterLogEpoch int32
	// removed is true once the replica was deleted, or replaced by another Partition.
	removed bool
	// moved is true, together with removed, if the replica has only moved to another log directory of this node.
	moved          bool
	recovering     bool // the leader was elected uncleanly, and has not confirmed its recovery yet (KIP-704)
	link           metadata.LinkState
	leader         int32
	epoch          int32
	partitionEpoch int32
	// leaderSince is the first leader epoch of this replica's uninterrupted leadership. For a follower it equals epoch. No record
	// that the replica appended as the leader in that epoch or a later one has been truncated.
	leaderSince int32
	// leaderSinceTime is the time at which the replica began to lead in the epoch leaderSince.
	leaderSinceTime time.Time
	// newProducers are those whose ids were allocated after that time. Without it: 1. a replay meets a corrupt batch, 2. the first batch of
	// any producer could be a retry of that one, 3. a sole replica refuses every application that starts.
	newProducers commitlog.NewProducers
	replicas     []int32
	isr, elr     []int32
	// reassignment has the replicas that a reassignment adds and removes. It may be nil.
	reassignment *metadata.ReassignmentAndELR
	linkCopy     metadata.LinkCopy
}

// linked reports whether the partition refuses records from clients, because it replicates from another cluster or is about to.
func (r *role) linked() bool { return r.link != metadata.LinkNone }

// copiesSource reports whether the log is a copy of a link's source: its last leader epochs and its open transactions are those of
// another cluster.
func (r *role) copiesSource() bool { return r.linked() && r.link != metadata.LinkBecomingReadOnly }

// soleReplica reports whether the partition has no other replica.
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

// replicationFactor returns the number of replicas without those that a reassignment adds.
func (r *role) replicationFactor() int {
	if r.reassignment == nil {
		return len(r.replicas)
	}
	return len(r.replicas) - len(r.reassignment.Adding)
}

// underMinISR reports whether fewer replicas are in sync than min.insync.replicas requires. That setting is capped at the replication
// factor (KIP-966). Unlike in Kafka, replicas that a reassignment adds do not raise the cap, because a partition with one replica
// would then refuse writes for the whole reassignment. The controller counts in the same way.
func (r *role) underMinISR(s *settings) bool { return len(r.isr) < r.minISR(s) }

func (r *role) minISR(s *settings) int { return min(int(s.MinISR), r.replicationFactor()) }

// isCorrupt reports whether the log has lost records or cannot be used.
func (p *Partition) isCorrupt() bool { return !p.disk.Usable() || p.log.Damaged() }

// setRole switches the replica to a new role at once; an append in progress finishes in the old role. Appends that wait for an
// acknowledgement fail if the leadership has ended, and waiting fetches are checked again. The affected requests are added to w.
func (p *Partition) setRole(r role, w *wakeList) {
	if p.logAheadOfEpoch(&r) {
		r.leading, r.laterLogEpoch = false, p.log.LastEpoch()
	}
	if r.laterLogEpoch > 0 && !r.removed {
		// Verdict: harmless.
		p.dir.log.Warn("this replica cannot become leader: the controller assigned a leader epoch that is lower than the last epoch in "+
			"the replica's log, as after a restore of the controllers from a backup. The replica waits for the controller to raise the "+
			"epoch. If this persists, upgrade the controllers (a leader epoch was used before)",
			"partition", p.tp(), "epoch", r.epoch, "log_epoch", r.laterLogEpoch)
	}
	p.mu.Lock()
	old := p.role.Load()
	r.leaderSince, r.leaderSinceTime = r.epoch, p.dir.manager.wallTime()
	if old.leading && (r.leading || r.removed) {
		r.leaderSince, r.leaderSinceTime, r.newProducers = old.leaderSince, old.leaderSinceTime, old.newProducers
	} else if r.leading && p.log != nil {
		r.newProducers = commitlog.NewProducers{FirstID: p.dir.manager.Image().NextProducerID(), Since: p.log.EndOffset()}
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
	case !r.leading: // fail them before the replica follows a leader, which may replace the records that they wait for
		p.failWaiters(kafka.NotLeaderOrFollower, w)
	case r.epoch != old.epoch:
		p.wakeFetches(w)
	}
	if r.leading && !old.leading && p.log != nil {
		p.clampCompactionBasis()
	}
	p.dir.manager.reports.noteRole(p, &r)
	p.dir.manager.follow(p, &r)
	p.updateLinkLeader(&r)
	p.onLogAdvanced(w)
}

// ensureEpoch records the role's leader epoch in the log if that has not happened yet. It must precede the first append in that
// epoch, and the first request about epochs.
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
