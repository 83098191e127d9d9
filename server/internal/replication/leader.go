package replication

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/planted"
	"github.com/millrace-io/millrace/kafka"
)

// LeaderState is what the leader of a partition knows of the other replicas, in one leader epoch: how far they are, which of them are in
// sync, and how far the records are committed. It outlives every change of the ISR. It is a pure state machine: times are
// arguments, and the caller sends what ProposeISR returns.
//
// A record is committed when every member of the maximal ISR has it (KIP-497). That is the union of the ISR that the controller has
// committed and every ISR that this leader has proposed and that may have been accepted. So whichever of them the next leader is elected
// from, it has all committed records.
type LeaderState struct {
	self  int32
	epoch int32
	// epochStart is where the leader epoch begins in the log, -1 until the log says so: nothing is committed before.
	epochStart int64
	// highWatermark is the high watermark. Invariant: it falls only by Truncated, and does not rise while the committed ISR is below minISR.
	highWatermark int64
	// localOffset is how far the leader's own log counts.
	localOffset int64
	// shutdownOffset is where the log ended when the broker began its controlled shutdown; 0 until then.
	shutdownOffset int64
	// minLogStart is the log start that a replica needs to join the ISR (log_start.go).
	minLogStart int64
	// backlogEnd is where the leader's log ended when the ISR fell below minISR, and 0 while it is not below. A replica needs it to join.
	// Without it: 1. the watermark stops, 2. a follower that receives no records joins there, 3. it leaves again, and so on.
	backlogEnd int64
	// silenceNoticedAt is when the leader noticed that all followers are falling silent, or 0 (resign.go).
	silenceNoticedAt time.Duration

	isr            []int32 // as committed by the controller
	partitionEpoch int32
	minISR         int
	countsFlushed  bool // flushed positions count, not appended ones
	diskFull       bool // the leader's disk refuses writes (disk_full.go)
	committedOnly  bool // see PlantCommittedOnly
	recovering     bool // elected uncleanly, and the controller has not yet recorded the recovery (KIP-704)

	followers []followerState

	// pendingISR is the pending proposal. doubted are the members of proposals with an unknown outcome, which may be in the ISR. Both belong to
	// partitionEpoch, and end with it.
	pendingISR     []ISRMember
	unconfirmedISR []int32
	// backoffUntil is the time before which nothing is proposed: after a failure, or while waiting for the image that shows the outcome.
	backoffUntil time.Duration
}

// followerState is what the leader knows of another replica. It belongs to one registration of the follower's broker: one that comes
// back begins anew.
type followerState struct {
	node        int32
	brokerEpoch int64
	position    FollowerPosition
	// lastFetchAt is when the last fetch came, end where the log ended then. lastCaughtUpAt is when the follower last had all that
	// there was at the fetch before.
	lastFetchAt, lastCaughtUpAt time.Duration
	leaderEndAtFetch            int64
	join                        joinProgress
	// reportedEnd is the last end that it has reported, or -1, and advanced when that changed. Unlike position, they outlast images.
	reportedEnd    int64
	lastAdvancedAt time.Duration
	// repeatedFetches counts the fetches since then that had records to get.
	repeatedFetches int
	delay           delaySample
	// session is set while fetched and lastCaughtUpAt follow the requests of a fetch session (idle_sessions.go).
	session IdleSession
}

// PartitionState is what the controller has committed about a partition, with the topic's settings.
type PartitionState struct {
	PartitionEpoch int32
	Replicas, ISR  []int32
	// Recovering is true if the leader was elected uncleanly and has not confirmed its recovery yet (KIP-704).
	Recovering bool
	MinISR     int
	// Durable makes flushed positions count instead of appended ones.
	Durable bool
}

// FollowerPosition is how far a follower says it is.
type FollowerPosition struct {
	Node        int32
	BrokerEpoch int64
	Appended    int64
	Flushed     int64
	LogStart    int64 // of its log, as far as it is saved
	// MustFlush makes the flushed position count in any class: the follower is in class disk, or has reached its flush.messages.
	MustFlush bool
	// DiskFull says that the follower's disk refuses writes (disk_full.go).
	DiskFull bool
}

// ISRMember is a replica that the leader wants in the ISR, in the registration of its broker that the leader has seen.
type ISRMember struct {
	Node        int32
	BrokerEpoch int64 // -1: not known
}

// LagLimits say when a member leaves the ISR.
type LagLimits struct {
	// MaxLag is how long a member may take to catch up, and MaxSilence how long it may go without fetching.
	MaxLag, MaxSilence time.Duration
}

// proposalBackoff is the pause after a failed proposal. imageTimeout is how long to wait for the image that shows its outcome.
const (
	proposalBackoff = 500 * time.Millisecond
	imageTimeout    = 5 * time.Second
)

// NewLeaderState begins a leader epoch. high is what this replica knew to be committed before. For the members of the ISR, Lags count from now.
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

// ApplyState adopts what the controller has committed.
func (l *LeaderState) ApplyState(r *PartitionState, now time.Duration) {
	l.setReplicas(r.Replicas, now)
	if r.PartitionEpoch > l.partitionEpoch {
		l.pendingISR, l.unconfirmedISR, l.backoffUntil = nil, nil, 0 // what was asked for in an older epoch is decided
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
		l.backlogEnd = 0
	} else if len(l.isr) >= l.minISR {
		l.backlogEnd = l.localOffset
	}
	l.isr, l.partitionEpoch, l.recovering = r.ISR, r.PartitionEpoch, r.Recovering
	l.minISR, l.countsFlushed = r.MinISR, r.Durable
	l.advanceHighWatermark()
}

// SetEpochStart says where the leader epoch begins in the log.
func (l *LeaderState) SetEpochStart(start int64) {
	l.epochStart = start
	l.advanceHighWatermark()
}

// BeginShutdown says that the broker is about to stop, and has acknowledged records up to an offset. A replica that joins from now on may be the
// next leader, so it needs all of them.
func (l *LeaderState) BeginShutdown(end int64) { l.shutdownOffset = end }

// HasEpochStart reports whether SetEpochStart was called.
func (l *LeaderState) HasEpochStart() bool { return l.epochStart >= 0 }

// Truncated says that the leader of a linked partition has removed records, and that its log ends at an offset now. What the followers have
// reported no longer counts.
func (l *LeaderState) Truncated(end int64) {
	l.epochStart, l.highWatermark, l.localOffset = min(l.epochStart, end), min(l.highWatermark, end), min(l.localOffset, end)
	l.shutdownOffset, l.minLogStart = min(l.shutdownOffset, end), 0
	l.backlogEnd = min(l.backlogEnd, end)
	for i := range l.followers {
		l.followers[i].position.Appended, l.followers[i].position.Flushed = -1, -1
	}
}

// ISRWithinLog reports whether every member of the maximal ISR has reported a position within the leader's log, which ends at an offset. None of
// them has records that the leader lacks then.
func (l *LeaderState) ISRWithinLog(end int64) bool {
	return !slices.ContainsFunc(l.followers, func(p followerState) bool {
		return l.InMaximalISR(p.node) && (p.position.Appended < 0 || p.position.Appended > end)
	})
}

// SetLocalOffset says how far the leader's own log counts.
func (l *LeaderState) SetLocalOffset(position int64) {
	l.localOffset = position
	l.advanceHighWatermark()
}

// Fetched records a follower's position. end is where the leader's log ends now. It returns NOT_LEADER_OR_FOLLOWER for a node that is not a
// replica, or that has registered again since.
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

// Stuck reports whether a follower outside the ISR keeps fetching from the same offset, although records follow it.
func (l *LeaderState) Stuck(node int32) bool {
	const timeout = 5 * time.Second
	p := l.follower(node)
	return p != nil && p.reportedEnd < p.leaderEndAtFetch && p.lastFetchAt-p.lastAdvancedAt > timeout && !slices.Contains(l.isr, node)
}

// Starved returns the followers that the ISR needs to reach its minimum, and that have asked for the same records several times.
func (l *LeaderState) Starved() (nodes []int32) {
	const minRepeats = 3
	for i := range l.followers {
		if p := &l.followers[i]; len(l.isr) < l.minISR && p.repeatedFetches >= minRepeats && !p.position.DiskFull && l.Stuck(p.node) {
			nodes = append(nodes, p.node)
		}
	}
	return nodes
}

// WaiveBacklog lets replicas join at the high watermark. A damaged leader may be unable to send its later records, and needs a successor.
func (l *LeaderState) WaiveBacklog() { l.backlogEnd = 0 }

// HighWatermark is the high watermark.
func (l *LeaderState) HighWatermark() int64 { return l.highWatermark }

// MarkCommitted raises the high watermark to an offset that is known to be committed, since object storage has the records before it.
func (l *LeaderState) MarkCommitted(offset int64) { l.highWatermark = max(l.highWatermark, offset) }

// Proposing reports whether a proposal awaits its answer.
func (l *LeaderState) Proposing() bool { return l.pendingISR != nil }

// FurthestFollower returns the follower in the ISR that has the most records among those that have an offset and are wanted, or NoNode.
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
func (l *LeaderState) PlantCommittedOnly() { l.committedOnly = true }

// HighWatermarkKnown reports whether the watermark has reached the start of the leader epoch. Until then, more records may be committed than this leader
// knows.
func (l *LeaderState) HighWatermarkKnown() bool {
	return l.epochStart >= 0 && l.highWatermark >= l.epochStart
}

// advanceHighWatermark moves the watermark to the least position in the maximal ISR, and of the replicas that it waits for (isr_expansion.go).
func (l *LeaderState) advanceHighWatermark() {
	if l.epochStart < 0 || len(l.isr) < l.minISR {
		return
	}
	reached := l.localOffset
	for i := range l.followers {
		if p := &l.followers[i]; l.awaits(p) {
			reached = min(reached, l.countedOffset(p))
		}
	}
	l.highWatermark = max(l.highWatermark, reached)
}

// Awaits reports whether the watermark waits for a follower.
func (l *LeaderState) Awaits(node int32) bool {
	return slices.ContainsFunc(l.followers, func(p followerState) bool { return p.node == node && l.awaits(&p) })
}

func (l *LeaderState) awaits(p *followerState) bool { return l.InMaximalISR(p.node) || p.join.awaited }

// InMaximalISR reports whether a replica is in the maximal ISR.
func (l *LeaderState) InMaximalISR(node int32) bool {
	if planted.Enabled && l.committedOnly {
		return slices.Contains(l.isr, node)
	}
	return slices.Contains(l.isr, node) || slices.Contains(l.unconfirmedISR, node) ||
		slices.ContainsFunc(l.pendingISR, func(m ISRMember) bool { return m.Node == node })
}

// countedOffset is how far a follower counts.
func (l *LeaderState) countedOffset(p *followerState) int64 {
	if l.countsFlushed || p.position.MustFlush {
		return p.position.Flushed
	}
	return p.position.Appended
}

// ProposeISR returns the ISR to ask the controller for. It returns false if the ISR is right, or while it waits for an answer or an image.
//
// A replica joins when it has all that is committed, and all that was there when this leader epoch began. A member leaves when it
// has been silent, or behind, for too long, or when its disk is full.
//
// current reports whether the newest image has a broker unfenced, in the epoch that its
// fetches name (KIP-841, KIP-903): the controller refuses a whole ISR for one that is not.
func (l *LeaderState) ProposeISR(now time.Duration, lags LagLimits, current func(ISRMember) bool) (isr []ISRMember, ok bool) {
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
		// A replica that may have joined is proposed again even if it is silent. Only a new partition epoch guarantees that an older
		// request, delayed in the network, is refused.
		heard := now-p.lastFetchAt <= lags.MaxSilence || slices.Contains(l.unconfirmedISR, p.node)
		joins := !in && !l.recovering && heard && l.countedOffset(p) >= max(l.highWatermark, l.epochStart, l.shutdownOffset, l.backlogEnd) &&
			p.position.LogStart >= l.minLogStart && !l.staysOutAsFull(p) && current(m)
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

// RemovalReason is the reason why a member leaves the ISR.
type RemovalReason uint8

// The reasons, by precedence.
const (
	NotRemoved RemovalReason = iota
	RemovedSilent
	RemovedDiskFull
	RemovedLagging
)

// RemovalReason returns why ProposeISR leaves a member of the ISR out.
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
	case l.leavesAsFull(p):
		return RemovedDiskFull
	case now-p.lastCaughtUpAt > lags.MaxLag:
		return RemovedLagging
	}
	return NotRemoved
}

func (l *LeaderState) mayPropose(now time.Duration) bool {
	return l.epochStart >= 0 && l.pendingISR == nil && now >= l.backoffUntil
}

// HandleProposalResponse handles the controller's answer to the proposal made in a partition epoch. nil means that it was accepted; an image will show
// that.
func (l *LeaderState) HandleProposalResponse(partitionEpoch int32, err error, now time.Duration) {
	if l.pendingISR == nil || partitionEpoch != l.partitionEpoch {
		return // an image has arrived before the answer
	}
	proposed := l.pendingISR
	l.pendingISR = nil
	switch kafka.CodeOf(err) {
	case kafka.None:
		if !l.recovering && l.isCommitted(proposed) { // nothing has changed, so nothing else was taken before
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
		return // it was refused, and no member is in doubt because of it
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
