package replication

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/planted"
)

// LeaderState is what the leader of a partition knows about the other replicas during one leader epoch: their positions, which of
// them are in sync, and the high watermark. It lasts through all changes of the ISR. It is a pure state machine: the caller passes
// the time, and sends the AlterPartition request for what ProposeISR returns.
//
// A record is committed when every member of the maximal ISR has it (KIP-497). The maximal ISR is the union of the ISR that the
// controller has committed, and of every ISR that this leader has proposed and that the controller may have accepted. So the next
// leader has all committed records, whichever of these sets it is elected from.
type LeaderState struct {
	self  int32
	epoch int32
	// epochStart is the offset at which this leader epoch begins, or -1 until SetEpochStart is called. The high watermark does not
	// advance by replication before that call.
	epochStart int64
	// highWatermark decreases only when the leader truncates its own log (see Truncated). Replication does not advance the high
	// watermark while the committed ISR is smaller than minISR.
	highWatermark int64
	// localOffset is how far the leader's own log counts towards the high watermark: its flushed offset or its log end offset,
	// depending on the topic's durability.
	localOffset int64
	// shutdownOffset is the log end offset at which the broker began its controlled shutdown, or 0. A replica must reach
	// it to join the ISR.
	shutdownOffset int64
	// minLogStart is the log start offset that a replica must have saved to join the ISR (log_start.go).
	minLogStart int64
	// joinOffsetBelowMinISR is localOffset at the time when the ISR fell below minISR, and 0 while the ISR is not below it. A replica
	// must reach this offset to join. The high watermark stands still meanwhile, so otherwise a follower that receives no records would
	// join at the high watermark, drop out again, and so on.
	joinOffsetBelowMinISR int64
	// silenceNoticedAt is when the leader noticed that all followers in the ISR have stopped fetching, or 0 (resign.go).
	silenceNoticedAt time.Duration

	isr                       []int32 // as committed by the controller
	partitionEpoch            int32
	minISR                    int
	countsFlushed             bool // flushed offsets count towards the high watermark, not appended ones
	diskFull                  bool // the leader's disk refuses writes (disk_full.go)
	plantedIgnoresProposedISR bool // a bug that only the simulator plants (PlantCommittedOnly)
	recovering                bool // elected uncleanly, and the controller has not yet recorded the recovery (KIP-704)

	followers []followerState

	// pendingISR is the proposal that awaits the controller's response. unconfirmedISR has the members of earlier proposals whose
	// outcome the metadata does not show yet, so they may be in the ISR. Both are cleared when partitionEpoch changes.
	pendingISR     []ISRMember
	unconfirmedISR []int32
	// backoffUntil is the time before which the leader proposes nothing: after a failed proposal, or while it waits for the metadata
	// image that shows the outcome.
	backoffUntil time.Duration
}

// followerState is what the leader knows about another replica. It describes one registration of the follower's broker, so tracking
// starts over when that broker registers again.
type followerState struct {
	node        int32
	brokerEpoch int64
	position    FollowerPosition
	// lastFetchAt is when the last fetch arrived, and leaderEndAtFetch is the leader's log end offset at that time. lastCaughtUpAt is
	// the latest time for which the follower is known to have all records that the leader had then.
	lastFetchAt, lastCaughtUpAt time.Duration
	leaderEndAtFetch            int64
	join                        joinProgress
	// reportedEnd is the last log end offset that the follower has reported, or -1. lastAdvancedAt is when that offset last changed.
	// Unlike position, they are not reset by ApplyState.
	reportedEnd    int64
	lastAdvancedAt time.Duration
	// repeatedFetches counts the fetches since lastAdvancedAt for which the leader had records to send.
	repeatedFetches int
	delay           delaySample
	// session is set while the partition is idle, and the requests of this fetch session update lastFetchAt and lastCaughtUpAt
	// (idle_sessions.go).
	session IdleSession
}

// PartitionState is what the controller has committed about a partition, together with the topic's settings.
type PartitionState struct {
	PartitionEpoch int32
	Replicas, ISR  []int32
	// Recovering is true if the leader was elected uncleanly and has not confirmed its recovery yet (KIP-704).
	Recovering bool
	MinISR     int
	// Durable makes flushed offsets count towards the high watermark instead of appended ones (durability=disk).
	Durable bool
}

// FollowerPosition is what a follower reports about its log in a fetch.
type FollowerPosition struct {
	Node        int32
	BrokerEpoch int64
	Appended    int64
	Flushed     int64
	LogStart    int64 // the log start offset that the follower has saved to its disk
	// MustFlush makes Flushed count instead of Appended, whatever durability the leader applies. The follower sets it if it applies
	// durability=disk itself, or has reached its flush.messages.
	MustFlush bool
	// DiskFull is true if the follower's disk refuses writes (disk_full.go).
	DiskFull bool
}

// ISRMember is a replica in a proposed ISR, with the broker epoch that the leader has seen in its fetches (KIP-903).
type ISRMember struct {
	Node        int32
	BrokerEpoch int64 // -1: not known
}

// LagLimits are the timeouts after which the leader removes a follower from the ISR.
type LagLimits struct {
	// MaxLag is how long a follower may take to catch up, and MaxSilence is how long it may go without fetching.
	MaxLag, MaxSilence time.Duration
}

// proposalBackoff is the pause after a failed ISR proposal. imageTimeout is how long the leader waits for the metadata image that
// shows the outcome of a proposal, before it proposes again.
const (
	proposalBackoff = 500 * time.Millisecond
	imageTimeout    = 5 * time.Second
)

// NewLeaderState begins a leader epoch. high is the high watermark that this replica knew before. For the members of the ISR, the
// LagLimits count from now.
func NewLeaderState(self, epoch int32, replicas []int32, high int64, now time.Duration) *LeaderState {
	l := &LeaderState{self: self, epoch: epoch, epochStart: -1, highWatermark: high, localOffset: -1}
	l.setReplicas(replicas, now)
	return l
}

func (l *LeaderState) setReplicas(replicas []int32, now time.Duration) {
	l.followers = slices.DeleteFunc(l.followers, func(p followerState) bool { return !slices.Contains(replicas, p.node) })
	for _, node := range replicas {
		if node != l.self && l.follower(node) == nil {
			l.followers = append(l.followers, followerState{
				node: node, brokerEpoch: -1, position: FollowerPosition{Node: node, Appended: -1, Flushed: -1},
				lastFetchAt: now, lastCaughtUpAt: now, leaderEndAtFetch: -1, reportedEnd: -1,
			})
		}
	}
}

// ApplyState adopts the partition state that the controller has committed.
func (l *LeaderState) ApplyState(r *PartitionState, now time.Duration) {
	l.setReplicas(r.Replicas, now)
	if r.PartitionEpoch > l.partitionEpoch {
		l.pendingISR, l.unconfirmedISR, l.backoffUntil = nil, nil, 0 // the proposals of an older partition epoch are decided
		for i := range l.followers {
			// A replica outside the ISR may have restarted empty, after damage or a reassignment. Its next fetch reports its position.
			if p := &l.followers[i]; !slices.Contains(r.ISR, p.node) {
				p.position.Appended, p.position.Flushed, p.position.LogStart = -1, -1, 0
			}
		}
	}
	for i := range l.followers {
		if p := &l.followers[i]; slices.Contains(r.ISR, p.node) && !slices.Contains(l.isr, p.node) {
			p.lastFetchAt, p.lastCaughtUpAt = max(p.lastFetchAt, now), max(p.lastCaughtUpAt, now)
		}
	}
	if len(r.ISR) >= r.MinISR {
		l.joinOffsetBelowMinISR = 0
	} else if len(l.isr) >= l.minISR {
		l.joinOffsetBelowMinISR = l.localOffset
	}
	l.isr, l.partitionEpoch, l.recovering = r.ISR, r.PartitionEpoch, r.Recovering
	l.minISR, l.countsFlushed = r.MinISR, r.Durable
	l.advanceHighWatermark()
}

// SetEpochStart records the offset at which the leader epoch begins in the log.
func (l *LeaderState) SetEpochStart(start int64) {
	l.epochStart = start
	l.advanceHighWatermark()
}

// BeginShutdown records that the broker is about to stop, and has acknowledged the records before the given offset. A replica that
// joins the ISR from now on may be the next leader, so it must have all of them.
func (l *LeaderState) BeginShutdown(end int64) { l.shutdownOffset = end }

// HasEpochStart reports whether SetEpochStart was called.
func (l *LeaderState) HasEpochStart() bool { return l.epochStart >= 0 }

// Truncated records that the leader has truncated its own log to the given log end offset. Only the leader of a linked partition does
// that, since its log is a copy of a partition in another cluster. The positions that the followers have reported no longer count.
func (l *LeaderState) Truncated(end int64) {
	l.epochStart, l.highWatermark, l.localOffset = min(l.epochStart, end), min(l.highWatermark, end), min(l.localOffset, end)
	l.shutdownOffset, l.minLogStart = min(l.shutdownOffset, end), 0
	l.joinOffsetBelowMinISR = min(l.joinOffsetBelowMinISR, end)
	for i := range l.followers {
		l.followers[i].position.Appended, l.followers[i].position.Flushed = -1, -1
	}
}

// ISRWithinLog reports whether every follower in the maximal ISR has reported a position at or below end, the leader's log end
// offset. If so, none of them has records that the leader lacks.
func (l *LeaderState) ISRWithinLog(end int64) bool {
	return !slices.ContainsFunc(l.followers, func(p followerState) bool {
		return l.InMaximalISR(p.node) && (p.position.Appended < 0 || p.position.Appended > end)
	})
}

// SetLocalOffset records how far the leader's own log counts towards the high watermark: its flushed offset or its log end offset,
// depending on the topic's durability.
func (l *LeaderState) SetLocalOffset(position int64) {
	l.localOffset = position
	l.advanceHighWatermark()
}

// Fetched records a follower's position. The argument end is the leader's current log end offset. The method returns
// NOT_LEADER_OR_FOLLOWER for a node that is not a replica, or that has registered again since.
func (l *LeaderState) Fetched(f FollowerPosition, end int64, now time.Duration) error {
	p := l.follower(f.Node)
	switch {
	case p == nil:
		return kafka.NotLeaderOrFollower.Errorf("node %d is not a replica of the partition", f.Node)
	case f.BrokerEpoch >= 0 && f.BrokerEpoch < p.brokerEpoch:
		return kafka.NotLeaderOrFollower.Errorf("node %d has registered again: its broker epoch is %d, not %d",
			f.Node, p.brokerEpoch, f.BrokerEpoch)
	case f.BrokerEpoch > p.brokerEpoch:
		p.leaderEndAtFetch = -1
	}
	p.refreshFromSession()
	p.session = nil
	switch {
	case f.Appended >= end:
		p.lastCaughtUpAt = now
	case p.leaderEndAtFetch >= 0 && f.Appended >= p.leaderEndAtFetch:
		p.lastCaughtUpAt = max(p.lastCaughtUpAt, p.lastFetchAt)
	}
	if f.Appended != p.reportedEnd {
		p.reportedEnd, p.lastAdvancedAt = f.Appended, now
		p.repeatedFetches = 0
	} else if f.Appended < end {
		p.repeatedFetches++
	}
	p.brokerEpoch, p.position, p.lastFetchAt, p.leaderEndAtFetch = f.BrokerEpoch, f, now, end
	p.delay.confirm(l.countedOffset(p), now)
	l.advanceHighWatermark()
	return nil
}

// IsFollowerStuck reports whether a follower outside the ISR keeps fetching from the same offset, although records follow it.
func (l *LeaderState) IsFollowerStuck(node int32) bool {
	const timeout = 5 * time.Second
	p := l.follower(node)
	return p != nil && p.reportedEnd < p.leaderEndAtFetch && p.lastFetchAt-p.lastAdvancedAt > timeout && !slices.Contains(l.isr, node)
}

// StuckFollowersBelowMinISR returns the followers that have requested the same records several times without advancing, although their
// disks are not full. It returns none unless the ISR is below min.insync.replicas, and so needs them.
func (l *LeaderState) StuckFollowersBelowMinISR() (nodes []int32) {
	const minRepeats = 3
	for i := range l.followers {
		if p := &l.followers[i]; len(l.isr) < l.minISR && p.repeatedFetches >= minRepeats && !p.position.DiskFull && l.IsFollowerStuck(p.node) {
			nodes = append(nodes, p.node)
		}
	}
	return nodes
}

// AllowJoinAtHighWatermark lets replicas join the ISR at the high watermark, without the uncommitted records that the leader had when
// the ISR fell below min.insync.replicas (joinOffsetBelowMinISR). A leader with a corrupt log may be unable to send its later records,
// and needs a successor.
func (l *LeaderState) AllowJoinAtHighWatermark() { l.joinOffsetBelowMinISR = 0 }

// HighWatermark returns the offset below which all records are committed.
func (l *LeaderState) HighWatermark() int64 { return l.highWatermark }

// MarkCommitted raises the high watermark to an offset that is known to be committed without the followers' reports, for example
// because object storage has the records before it.
func (l *LeaderState) MarkCommitted(offset int64) { l.highWatermark = max(l.highWatermark, offset) }

// HasPendingISRChange reports whether an ISR proposal awaits the controller's response.
func (l *LeaderState) HasPendingISRChange() bool { return l.pendingISR != nil }

// FurthestFollower returns the follower with the highest log end offset among those that are in the ISR, can serve a fetch at the
// given offset, and pass the filter function wanted. It returns kafka.NoNode if there is none.
func (l *LeaderState) FurthestFollower(offset int64, wanted func(node int32) bool) int32 {
	best, has := kafka.NoNode, offset
	for i := range l.followers {
		if f := &l.followers[i]; f.position.Appended >= has && f.position.LogStart <= offset && slices.Contains(l.isr, f.node) && wanted(f.node) {
			best, has = f.node, f.position.Appended
		}
	}
	return best
}

// PlantCommittedOnly plants a bug for the simulator: the high watermark ignores replicas that were only proposed (KIP-497).
func (l *LeaderState) PlantCommittedOnly() { l.plantedIgnoresProposedISR = true }

// HighWatermarkKnown reports whether the high watermark has reached the start of the leader epoch. Until then, an earlier leader may
// have committed more records than this leader knows (KIP-207).
func (l *LeaderState) HighWatermarkKnown() bool {
	return l.epochStart >= 0 && l.highWatermark >= l.epochStart
}

// advanceHighWatermark raises the high watermark to the lowest position among the members of the maximal ISR and the replicas that
// are about to join (isr_expansion.go).
func (l *LeaderState) advanceHighWatermark() {
	if l.epochStart < 0 || len(l.isr) < l.minISR {
		return
	}
	reached := l.localOffset
	for i := range l.followers {
		if p := &l.followers[i]; l.highWatermarkWaitsFor(p) {
			reached = min(reached, l.countedOffset(p))
		}
	}
	l.highWatermark = max(l.highWatermark, reached)
}

// HighWatermarkWaitsFor reports whether the high watermark waits for a follower.
func (l *LeaderState) HighWatermarkWaitsFor(node int32) bool {
	return slices.ContainsFunc(l.followers, func(p followerState) bool { return p.node == node && l.highWatermarkWaitsFor(&p) })
}

func (l *LeaderState) highWatermarkWaitsFor(p *followerState) bool {
	return l.InMaximalISR(p.node) || p.join.awaited
}

// InMaximalISR reports whether a replica is in the committed ISR, or in a proposed ISR that the controller may have accepted
// (KIP-497).
func (l *LeaderState) InMaximalISR(node int32) bool {
	if planted.Enabled && l.plantedIgnoresProposedISR {
		return slices.Contains(l.isr, node)
	}
	return slices.Contains(l.isr, node) || slices.Contains(l.unconfirmedISR, node) ||
		slices.ContainsFunc(l.pendingISR, func(m ISRMember) bool { return m.Node == node })
}

// countedOffset returns how far a follower counts towards the high watermark: its flushed offset or its appended offset.
func (l *LeaderState) countedOffset(p *followerState) int64 {
	if l.countsFlushed || p.position.MustFlush {
		return p.position.Flushed
	}
	return p.position.Appended
}

// ProposeISR returns the ISR to request from the controller. It returns false if the ISR needs no change, or while the leader waits
// for the response to an earlier proposal or for the metadata image that shows its outcome.
//
// A replica joins when it has all committed records, and all records from before this leader epoch. A member is removed when it has
// not fetched or not caught up for too long, or when its disk is full.
//
// isEligible reports whether the newest metadata shows a broker as unfenced, and with the broker epoch that its fetches name
// (KIP-841, KIP-903). The controller refuses the whole proposal if that is not true of a member.
func (l *LeaderState) ProposeISR(now time.Duration, lags LagLimits, isEligible func(ISRMember) bool) (isr []ISRMember, ok bool) {
	if !l.mayPropose(now) {
		return nil, false
	}
	isr = append(isr, ISRMember{l.self, -1})
	changed := l.recovering || len(l.unconfirmedISR) > 0
	for i := range l.followers {
		p := &l.followers[i]
		p.refreshFromSession()
		in := slices.Contains(l.isr, p.node)
		stays := in && l.removalReason(p, now, lags) == NotRemoved
		m := ISRMember{p.node, p.brokerEpoch}
		// A replica that may have joined is proposed again even if it has stopped fetching. Only a new partition epoch guarantees
		// that the controller refuses an older request that was delayed in the network.
		heard := now-p.lastFetchAt <= lags.MaxSilence || slices.Contains(l.unconfirmedISR, p.node)
		joins := !in && !l.recovering && heard && l.countedOffset(p) >= max(l.highWatermark, l.epochStart, l.shutdownOffset, l.joinOffsetBelowMinISR) &&
			p.position.LogStart >= l.minLogStart && !l.staysOutOfISRForFullDisk(p) && isEligible(m)
		if stays || joins {
			isr = append(isr, m)
		}
		changed = changed || joins || in && !stays
	}
	if l.recovering {
		isr = isr[:1] // the controller accepts no other member during recovery
	}
	if !changed {
		return nil, false
	}
	l.pendingISR = isr
	return isr, true
}

// RemovalReason is the reason why the leader removes a follower from the ISR.
type RemovalReason uint8

// The reasons for a removal from the ISR. If several apply, the first is reported. RemovedSilent means that the follower has stopped
// fetching.
const (
	NotRemoved RemovalReason = iota
	RemovedSilent
	RemovedDiskFull
	RemovedLagging
)

// RemovalReason returns why ProposeISR removes a follower from the ISR, or NotRemoved.
func (l *LeaderState) RemovalReason(node int32, now time.Duration, lags LagLimits) RemovalReason {
	if p := l.follower(node); p != nil {
		return l.removalReason(p, now, lags)
	}
	return NotRemoved
}

func (l *LeaderState) removalReason(p *followerState, now time.Duration, lags LagLimits) RemovalReason {
	switch {
	case now-p.lastFetchAt > lags.MaxSilence:
		return RemovedSilent
	case l.leavesISRForFullDisk(p):
		return RemovedDiskFull
	case now-p.lastCaughtUpAt > lags.MaxLag:
		return RemovedLagging
	}
	return NotRemoved
}

func (l *LeaderState) mayPropose(now time.Duration) bool {
	return l.epochStart >= 0 && l.pendingISR == nil && now >= l.backoffUntil
}

// HandleProposalResponse handles the controller's response to the ISR proposal that was made in a partition epoch. A nil err means
// that the proposal was accepted. The new ISR still takes effect only with the metadata image that shows it.
func (l *LeaderState) HandleProposalResponse(partitionEpoch int32, err error, now time.Duration) {
	if l.pendingISR == nil || partitionEpoch != l.partitionEpoch {
		return // the metadata image with the outcome has arrived before the response
	}
	proposed := l.pendingISR
	l.pendingISR = nil
	switch kafka.CodeOf(err) {
	case kafka.None:
		if !l.recovering && l.isCommitted(proposed) { // the ISR is unchanged, so no earlier proposal was accepted
			l.unconfirmedISR, l.backoffUntil = nil, 0
			l.advanceHighWatermark()
			return
		}
		l.backoffUntil = now + imageTimeout
	case kafka.InvalidUpdateVersion, kafka.FencedLeaderEpoch, kafka.NewLeaderElected, kafka.UnknownTopicID, kafka.UnknownTopicOrPartition:
		l.backoffUntil = now + imageTimeout // there is a newer state than the one that this leader knows
	case kafka.IneligibleReplica, kafka.InvalidRequest:
		l.backoffUntil = now + proposalBackoff
		l.advanceHighWatermark()
		return // the proposal was refused, so it has added no replica to the ISR
	default: // the outcome is unknown
		l.backoffUntil = now + proposalBackoff
	}
	for _, m := range proposed {
		if !slices.Contains(l.unconfirmedISR, m.Node) {
			l.unconfirmedISR = append(l.unconfirmedISR, m.Node)
		}
	}
}

// isCommitted reports whether the members are those of the committed ISR.
func (l *LeaderState) isCommitted(members []ISRMember) bool {
	return len(members) == len(l.isr) && !slices.ContainsFunc(members, func(m ISRMember) bool { return !slices.Contains(l.isr, m.Node) })
}

func (l *LeaderState) follower(node int32) *followerState {
	for i := range l.followers {
		if l.followers[i].node == node {
			return &l.followers[i]
		}
	}
	return nil
}
