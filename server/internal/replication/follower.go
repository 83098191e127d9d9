package replication

import (
	"math"

	"github.com/millrace-io/millrace/internal/kafka"
)

// EpochEnd says where a leader epoch ended: Offset is the first offset after it. Both are -1 if that is unknown.
type EpochEnd struct {
	Epoch  int32
	Offset int64
}

// LogBounds is what the rules read of a follower's log: its start and end offsets, and its leader epochs.
type LogBounds interface {
	StartOffset() int64
	EndOffset() int64
	LastEpoch() int32
	// EndOffsetForEpoch returns the largest known epoch that is not above the given one, and its end offset. It returns -1 and -1 if
	// there is no such epoch.
	EndOffsetForEpoch(epoch int32) (found int32, end int64, err error)
}

// Membership says whether a replica is in the ISR, among the eligible leader replicas (ELR, KIP-966), or in neither.
type Membership uint8

// The values of Membership. The controller may elect an Eligible or InSync replica at any moment, so such a replica must keep every
// committed record. An Unelectable replica may give up its log.
const (
	Unelectable Membership = iota
	Eligible               // in the ELR
	InSync
)

// Follower has all the facts that decide whether a follower may keep its log. State is computed from these facts and is not stored,
// so neither a crash nor a new leader can leave a stale state:
//
//	a new leader epoch ──► VerifyingBasis ──► VerifyingBoundary ──► Fetching ◄──► StepTruncate
//	                             │                  │               │
//	                             └────────────────────┴─────────────────┴──► StepRestart ──► Fetching
//
// The two verifications find differences that leader epochs do not show. One checks the compaction basis, which records what
// compaction has removed. The other checks the boundary batch, which is the last batch of the follower's log. Each is skipped when
// there is nothing to verify. Until both have passed, the leader does not count the follower's position.
type Follower struct {
	Log LogBounds
	// Epoch is the leader epoch.
	Epoch      int32
	Membership Membership
	// Committed is the follower's high watermark: no leader may lack a record below it. It is 0 in a linked partition (a copy of a
	// partition in another cluster), whose leader may truncate committed records when an operator requests it.
	Committed int64
	// Basis records what compaction has removed from the follower's log.
	Basis CompactionBasis
	// BasisCheckPending is true while the follower does not know whether the leader has the newer records, below Basis.Offset, for
	// the values that compaction has removed. It becomes false when the leader of this epoch confirms that, or sends records.
	BasisCheckPending bool
	// OpenTransaction is true if the log waits for the marker of a transaction. That is possible even if all its records are deleted.
	OpenTransaction bool
	// BoundaryCheckPending is true if the last batch of the log must be compared with the leader's, and was not compared in this epoch.
	// That applies to a batch that may come from the source of a link, or from a different history of the cluster metadata.
	BoundaryCheckPending bool
}

// FollowState says what a follower requests from its leader with the next fetch.
type FollowState uint8

// The values of FollowState.
const (
	// Fetching requests records. The leader detects divergence by comparing leader epochs (KIP-101).
	Fetching FollowState = iota
	// VerifyingBasis checks that a later leader has the records that a partly replicated, compacted log relies on. Compaction has
	// removed older values in favour of those records. If an unclean election has dropped the records before the follower got that
	// far, the follower lacks values although no epoch diverges.
	VerifyingBasis
	// VerifyingBoundary requests the leader's version of the follower's last batch. Leader epochs are not enough in two cases. The
	// source of a link, if restored from a backup, writes other records at the same offsets in the same epoch. And restored
	// controllers assign leader epochs a second time, which affects a broker that has started without its metadata. Only replicas
	// outside the ISR verify, because the leader of a linked partition waits for its ISR before it copies (LeaderState.ISRWithinLog).
	VerifyingBoundary
)

// State returns the first check of its log that the follower must still pass before it fetches records, or Fetching if there is none.
func (f *Follower) State() FollowState {
	switch {
	case f.Membership == Unelectable && f.BasisCheckPending && f.Basis.Epoch < f.Epoch && f.Log.EndOffset() < f.Basis.Offset:
		return VerifyingBasis
	case f.Membership != InSync && f.BoundaryCheckPending:
		return VerifyingBoundary
	}
	return Fetching
}

// FetchRequest is what a fetch tells the leader about the fetcher's log: its last leader epoch, its log start offset, and its log end
// offset, which is the fetch offset.
type FetchRequest struct {
	LastEpoch  int32
	Start, End int64
}

// A follower requests a check of its log (see FollowState) with a Fetch request that has an offset that no log has, so that leaders
// of all releases respond to it safely.
const (
	// ProbeOffset is the fetch offset of VerifyingBasis. It lies beyond the end of every log, so the leader responds with a diverging
	// epoch, and does not count the offset as the follower's position.
	ProbeOffset = math.MaxInt64
	// boundaryProbeStart replaces the log start offset in VerifyingBoundary. A leader that lacks the batch, or does not know this
	// value, responds as to an ordinary fetch.
	boundaryProbeStart = -2
)

// NextRequest returns the fetch that the follower sends in its current state.
func (f *Follower) NextRequest() FetchRequest {
	q := FetchRequest{LastEpoch: f.Log.LastEpoch(), Start: f.Log.StartOffset(), End: f.Log.EndOffset()}
	switch f.State() {
	case VerifyingBasis:
		q.LastEpoch, q.End = f.Basis.Epoch, ProbeOffset
	case VerifyingBoundary:
		q.Start = boundaryProbeStart
	}
	return q
}

// State returns the state of the follower that has sent the request.
func (q FetchRequest) State() FollowState {
	switch {
	case q.End == ProbeOffset:
		return VerifyingBasis
	case q.Start == boundaryProbeStart:
		return VerifyingBoundary
	}
	return Fetching
}

// FetchResponse is a leader's response to a follower for one partition, reduced to what the rules need.
type FetchResponse struct {
	// Offset is the fetch offset of the request (FetchRequest.End).
	Offset int64
	Err    kafka.ErrorCode
	// Diverging says where the follower's last fetched epoch ends in the leader's log, if the logs diverge. Otherwise its epoch is
	// negative.
	Diverging EpochEnd
	// Hint accompanies Diverging, and says how far the follower can trust the leader's log.
	Hint DivergenceHint
	// Start is the leader's log start offset, or -1 if the response has none.
	Start int64
	// HasRecords is true if the response contains records.
	HasRecords bool
	// Boundary is the result of comparing the first batch of the response with the follower's last batch, which begins at
	// BoundaryOffset.
	Boundary       BoundaryResult
	BoundaryOffset int64
	// Basis says what compaction has removed from the leader's log. The leader sends it with the records.
	Basis CompactionBasis
}

// BoundaryResult is the result of comparing the last batch of a follower's log with the leader's batch at the same offset.
type BoundaryResult uint8

// The values of BoundaryResult, which compares the last batch of a follower with the leader's.
const (
	NoBoundary       BoundaryResult = iota // the response has no records, or this log needs no comparison
	BoundaryAbsent                         // the records begin after the follower's last batch
	BoundaryMatches                        // the batches match, or cannot be compared
	BoundaryOverlaps                       // they match, but the leader's extends past the log's end, so the next fetch gets it again
	BoundaryDiffers
)

// FollowerStep is what a follower does next with its log.
type FollowerStep uint8

// The actions of a follower after a fetch response. "To" is the offset in FollowerAction.To.
const (
	StepFetch            FollowerStep = iota // change nothing, and fetch again
	StepAppend                               // append the records
	StepTruncate                             // truncate the log so that it ends at To
	StepRestart                              // give up the whole log, and re-replicate from To
	StepWait                                 // fetch again later: the leader or this broker needs newer metadata
	StepRequestNewLeader                     // keep the records from To on, which may be committed, and request another leader
)

// TruncationCause is the reason why a follower gives up some or all of its records.
type TruncationCause uint8

// The reasons for which a follower truncates or re-replicates its log.
const (
	NoCause          TruncationCause = iota
	Diverged                         // the leader lacks the records
	OutOfRange                       // the two logs have no offset in common
	CorruptEpoch                     // a batch has an epoch that no leader has had
	LostBasis                        // compaction has removed values in favour of records that the leader lacks
	MissedTombstones                 // the leader may lack tombstones or markers for records of this log
	BoundaryMismatch                 // the follower's last batch differs from the leader's
	Requested                        // an operator has requested re-replication
	Incomparable                     // the leader has compacted away the records that would show whether the logs agree
)

// IsPrecaution reports whether a log is replaced although the leader is not known to lack any of its records.
func (c TruncationCause) IsPrecaution() bool {
	return c == MissedTombstones || c == Incomparable
}

func (c TruncationCause) String() string {
	return [...]string{
		NoCause:          "",
		Diverged:         "the leader has other records",
		OutOfRange:       "the leader's log does not reach this one",
		CorruptEpoch:     "a batch has a damaged leader epoch",
		LostBasis:        "compaction has removed values in favour of records that the leader lacks",
		MissedTombstones: "compaction has removed tombstones or markers that this replica may need",
		BoundaryMismatch: "the leader has another batch at the same offset and leader epoch",
		Requested:        "an operator has asked for a new copy",
		Incomparable:     "the leader has compacted the offsets at which this replica ends, so the logs cannot be compared",
	}[c]
}

// FollowerAction is what a follower does after a fetch response.
type FollowerAction struct {
	Step FollowerStep
	// To is the offset to which the log is truncated (StepTruncate), at which it restarts empty (StepRestart), or from which the
	// leader lacks its records (StepRequestNewLeader). Cause is the reason for a truncation or a restart.
	To    int64
	Cause TruncationCause
	// Verified is the verification that the response has completed for this leader epoch, or Fetching if there is none.
	Verified FollowState
	// IsPrefixOfLeader is true if the follower's log is a prefix of the leader's. The leader's high watermark and log start offset
	// then apply to it.
	IsPrefixOfLeader bool
	// Err is the error of a log whose epochs could not be read. The step is then StepWait.
	Err error
}

func truncate(to int64, c TruncationCause) FollowerAction {
	return FollowerAction{Step: StepTruncate, To: to, Cause: c}
}
func restart(at int64, c TruncationCause) FollowerAction {
	return FollowerAction{Step: StepRestart, To: at, Cause: c}
}

// HandleResponse decides what a follower does after a fetch response.
func (f *Follower) HandleResponse(a *FetchResponse) FollowerAction {
	switch {
	case a.Offset == ProbeOffset:
		return f.handleBasis(a)
	case a.Boundary > BoundaryAbsent:
		return f.handleBoundary(a)
	case a.Err == kafka.OffsetOutOfRange:
		return f.handleOutOfRange(a)
	case a.Err != kafka.None:
		return FollowerAction{Step: StepWait}
	case a.Diverging.Epoch >= 0:
		return f.handleDiverging(a)
	case !a.HasRecords:
		return FollowerAction{Step: StepFetch, IsPrefixOfLeader: true}
	case (f.Log.StartOffset() < f.Log.EndOffset() || f.OpenTransaction) && !f.Basis.canContinueFrom(f.Log.EndOffset(), a.Basis):
		// Even if this replica is electable, its log cannot be complete, because the leader compacts only committed records.
		return restart(a.Start, MissedTombstones)
	}
	do := FollowerAction{Step: StepAppend, IsPrefixOfLeader: true}
	if a.Boundary == BoundaryAbsent {
		do.Verified = VerifyingBoundary
	}
	return do
}

// handleBasis handles the response in the state VerifyingBasis. Compaction has removed old values from the follower's partly
// replicated log, because records below Basis.Offset have the same keys. The follower keeps its log if the leader has those newer
// records. A leader that has no record of that epoch may have other records in their place, so the follower re-replicates in that
// case too.
func (f *Follower) handleBasis(a *FetchResponse) FollowerAction {
	switch {
	case f.State() != VerifyingBasis: // the replica's membership has changed since the request
		return FollowerAction{Step: StepFetch}
	case a.Err == kafka.None && a.Diverging.Epoch == f.Basis.Epoch && a.Diverging.Offset >= f.Basis.Offset:
		return FollowerAction{Step: StepFetch, Verified: VerifyingBasis}
	case a.Start >= 0 && (a.Err == kafka.OffsetOutOfRange || a.Err == kafka.None && a.Diverging.Epoch >= 0):
		return restart(a.Start, LostBasis)
	}
	return FollowerAction{Step: StepWait}
}

// handleBoundary acts on the comparison of the follower's last batch with the leader's. If they differ, the follower re-replicates.
// An electable follower instead truncates one batch at a time, as long as it has an earlier one.
func (f *Follower) handleBoundary(a *FetchResponse) FollowerAction {
	switch {
	case a.Boundary == BoundaryMatches:
		return FollowerAction{Step: StepFetch, Verified: VerifyingBoundary}
	case a.Boundary == BoundaryOverlaps:
		return FollowerAction{Step: StepWait, Verified: VerifyingBoundary}
	case f.Membership != Unelectable && a.BoundaryOffset > f.Log.StartOffset():
		return truncate(a.BoundaryOffset, BoundaryMismatch)
	}
	return restart(a.Start, BoundaryMismatch)
}

func (f *Follower) handleOutOfRange(a *FetchResponse) FollowerAction {
	log := f.Log
	switch {
	case log.LastEpoch() > f.Epoch:
		// The leader of this epoch has responded, so no later epoch exists. A bit has flipped in the epoch of a batch, which no
		// checksum covers. The records from there on are fetched again.
		_, to, err := log.EndOffsetForEpoch(f.Epoch)
		if err != nil {
			return FollowerAction{Step: StepWait, Err: err}
		}
		return truncate(max(to, log.StartOffset()), CorruptEpoch)
	case a.Start > log.EndOffset(): // the leader has deleted what would come next
		return restart(a.Start, OutOfRange)
	case f.Membership != Unelectable && 0 <= a.Start && a.Start < f.Committed && log.StartOffset() == log.EndOffset():
		return FollowerAction{Step: StepRequestNewLeader, To: a.Start} // the leader may lack committed records
	case a.Start >= 0 && log.StartOffset() == log.EndOffset(): // an unclean election: the leader's log ends before this one begins
		return restart(a.Start, OutOfRange)
	}
	return FollowerAction{Step: StepWait}
}

// handleDiverging truncates the records that the leader does not have. A follower never truncates to its own high watermark, which
// may lag behind the previous leader's (KIP-101). Instead, the leader says where the last fetched epoch ends in its log, and the logs
// can match at most up to the lower of the two ends of that epoch. The next fetch checks whether they do.
func (f *Follower) handleDiverging(a *FetchResponse) FollowerAction {
	to, start := a.Diverging.Offset, f.Log.StartOffset()
	found, end, err := f.Log.EndOffsetForEpoch(a.Diverging.Epoch)
	if err != nil {
		return FollowerAction{Step: StepWait, Err: err}
	}
	if found >= 0 {
		to = min(to, end)
	}
	switch {
	case f.Membership != Unelectable && max(to, a.Start) < f.Committed:
		// The leader lacks committed records, so it has started on an older copy of its disk. An unelectable replica cannot conclude
		// that: its high watermark may date from before an unclean election, which empties the ISR and the ELR.
		return FollowerAction{Step: StepRequestNewLeader, To: to}
	case f.Membership != Unelectable && a.Hint == LeaderYields && found == a.Diverging.Epoch && to == a.Diverging.Offset && to < f.Log.EndOffset():
		// This log extends the leader's, and the leader may have started on an older copy of its disk (unverified_leader.go).
		return FollowerAction{Step: StepRequestNewLeader, To: to}
	case f.Membership == Unelectable && a.Start >= 0 && a.Hint == CannotCompare:
		return restart(a.Start, Incomparable)
	case f.Membership == Unelectable && a.Start >= 0 && to < f.Basis.Offset:
		// An unclean election has dropped records, and compaction may have removed the older values of their keys from this log. The
		// leader still has the older values.
		return restart(a.Start, LostBasis)
	case to < start && a.Start < 0:
		return restart(to, Diverged)
	case to < start, f.Membership == Unelectable && to == start && 0 <= a.Start && a.Start < to:
		// The logs may diverge anywhere below this log's start offset. In a tiered topic, object storage has the old records from the
		// point of divergence on, and only the leader's local records replace them.
		return restart(a.Start, Diverged)
	case f.Membership == Unelectable && to == start && a.Start == to && to < f.Log.EndOffset(): // nothing would be left
		return restart(a.Start, Diverged)
	case to <= a.Start && a.Start > start:
		// The leader knows no epochs before its log start offset, so the logs may diverge earlier. A transaction among those earlier
		// records would stay open in this log for ever.
		return restart(a.Start, Diverged)
	}
	return truncate(to, Diverged)
}
