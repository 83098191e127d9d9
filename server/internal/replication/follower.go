package replication

import (
	"math"

	"github.com/millrace-io/millrace/kafka"
)

// EpochEnd says where a leader epoch ended: Offset is the first offset after it. Both are -1 if that is unknown.
type EpochEnd struct {
	Epoch  int32
	Offset int64
}

// LogBounds is the part of the follower's log that the rules read.
type LogBounds interface {
	StartOffset() int64
	EndOffset() int64
	LastEpoch() int32
	// EndOffsetForEpoch returns the largest epoch known that is not above the one asked for, and where it ended; -1 and -1 when
	// none is known.
	EndOffsetForEpoch(epoch int32) (found int32, end int64)
}

// Membership is what the controller may do with a replica.
type Membership uint8

// The standings. The controller may elect an Eligible or InSync replica at any moment, so these keep every committed record.
const (
	Unelectable Membership = iota
	Eligible               // in the ELR
	InSync
)

// Follower has all that decides whether a replica may keep its log. Its State follows from these facts, so a crash or a new leader
// cannot leave a stale one:
//
//	a new leader epoch ──► VerifyingBasis ──► VerifyingBoundary ──► Fetching ◄──► StepTruncate
//	                             │                  │               │
//	                             └──────────────────┴───────────────┴──► StepRestart ──► Fetching
//
// A verification is skipped when there is nothing to verify. Until both have passed, the leader does not count the follower's position.
type Follower struct {
	Log LogBounds
	// Epoch is the leader epoch.
	Epoch      int32
	Membership Membership
	// Committed is the offset below which the follower knows that no leader may lack a record: its high watermark. It is 0 in a linked
	// partition, whose leader may cut committed records on an operator's word.
	Committed int64
	Basis     CompactionBasis
	// BasisDue is true until the leader of this epoch has confirmed the basis, or has sent records.
	BasisDue bool
	// OpenTransaction is true if the log waits for the marker of a transaction. It may, although all its records are deleted.
	OpenTransaction bool
	// BoundaryDue is true if the log may end with a batch from the source of a link or from another history of the metadata, which
	// was not compared in this epoch.
	BoundaryDue bool
}

// FollowState says what a follower asks its leader.
type FollowState uint8

// The states.
const (
	// Fetching asks for records, and the leader compares the epochs (KIP-101).
	Fetching FollowState = iota
	// VerifyingBasis asks whether a later leader has the records that a partial copy of a compacted log relies on. The copy lacks
	// values in their favour. If an unclean election has dropped them before the copy got that far, no epoch diverges.
	VerifyingBasis
	// VerifyingBoundary asks for the follower's last batch. A source that was restored from a backup writes other records at the same
	// offsets in the same epoch. The leader waits for its ISR before it copies (LeaderState.ISRWithinLog), so only other replicas ask.
	// A broker that has started without its metadata asks too, since restored controllers give out leader epochs again.
	VerifyingBoundary
)

// State returns what the follower has to do first.
func (f *Follower) State() FollowState {
	switch {
	case f.Membership == Unelectable && f.BasisDue && f.Basis.Epoch < f.Epoch && f.Log.EndOffset() < f.Basis.Offset:
		return VerifyingBasis
	case f.Membership != InSync && f.BoundaryDue:
		return VerifyingBoundary
	}
	return Fetching
}

// FetchRequest is what a fetch says about a log.
type FetchRequest struct {
	LastEpoch  int32
	Start, End int64
}

// A verification travels as a value that no log has, so that leaders of all releases answer it safely.
const (
	// ProbeOffset lies beyond every log. The leader answers that the logs diverge, and does not count it as a position.
	ProbeOffset = math.MaxInt64
	// boundaryProbeStart takes the place of the log start. A leader that lacks the batch, or does not know the value, answers as usual.
	boundaryProbeStart = -2
)

// NextRequest returns the question of the follower's state.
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

// State returns the state of the follower that has asked.
func (q FetchRequest) State() FollowState {
	switch {
	case q.End == ProbeOffset:
		return VerifyingBasis
	case q.Start == boundaryProbeStart:
		return VerifyingBoundary
	}
	return Fetching
}

// FetchResponse is what a leader has answered to a follower about one partition.
type FetchResponse struct {
	// Offset is the End of the question.
	Offset int64
	Err    kafka.ErrorCode
	// Diverging says where the epoch that the follower fetched last ends at the leader, when the follower has more of it.
	Diverging EpochEnd
	// Hint comes with Diverging.
	Hint DivergenceHint
	// Start is where the leader's log begins; -1 when not said.
	Start int64
	// HasRecords is whether there are any.
	HasRecords bool
	// Boundary compares the first of them with the follower's last batch, which begins at BoundaryOffset.
	Boundary       BoundaryResult
	BoundaryOffset int64
	// Basis is that of the records.
	Basis CompactionBasis
}

// BoundaryResult is the result of comparing the last batch of a copy with the leader's.
type BoundaryResult uint8

// The verdicts.
const (
	NoBoundary       BoundaryResult = iota // there are no records, or the log is no copy
	BoundaryAbsent                         // the records begin behind the log's end
	BoundaryMatches                        // or the batches cannot be compared
	BoundaryOverlaps                       // it agrees and reaches beyond the log's end, so the next fetch gets it again
	BoundaryDiffers
)

// FollowerStep is what a follower does next with its log.
type FollowerStep uint8

// The steps.
const (
	StepFetch    FollowerStep = iota // nothing; ask again
	StepAppend                       // append the records
	StepTruncate                     // cut the log so that it ends at To
	StepRestart                      // drop everything, and continue at To
	StepWait                         // the leader or this broker needs newer metadata: ask again later
	StepObject                       // the leader lacks records from To on that may be committed: keep them, and ask the controller for another leader
)

// TruncationCause is why a follower gives up records.
type TruncationCause uint8

// The causes.
const (
	NoCause          TruncationCause = iota
	Diverged                         // the leader lacks them
	OutOfRange                       // the leader's log does not reach this one
	CorruptEpoch                     // a batch has an epoch that no leader has had
	LostBasis                        // the log lacks values in favour of records that the leader lacks
	MissedTombstones                 // the leader may lack tombstones or markers for records of this log
	BoundaryMismatch                 // the last batch is not the leader's
	Requested                        // an operator has asked for a new copy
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

// FollowerAction is what a follower does with an answer.
type FollowerAction struct {
	Step FollowerStep
	// To and Cause belong to StepTruncate and StepRestart.
	To    int64
	Cause TruncationCause
	// Verified is the verification that has passed, for this leader epoch; Fetching for none.
	Verified FollowState
	// Agrees says that the log is a beginning of the leader's, so that the leader's watermark and start apply to it.
	Agrees bool
}

func truncate(to int64, c TruncationCause) FollowerAction {
	return FollowerAction{Step: StepTruncate, To: to, Cause: c}
}
func restart(at int64, c TruncationCause) FollowerAction {
	return FollowerAction{Step: StepRestart, To: at, Cause: c}
}

// HandleResponse decides what a follower does with an answer.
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
		return FollowerAction{Step: StepFetch, Agrees: true}
	case (f.Log.StartOffset() < f.Log.EndOffset() || f.OpenTransaction) && !f.Basis.canContinueFrom(f.Log.EndOffset(), a.Basis):
		// Whatever its standing says, this replica is not complete: compaction stays below what is committed.
		return restart(a.Start, MissedTombstones)
	}
	do := FollowerAction{Step: StepAppend, Agrees: true}
	if a.Boundary == BoundaryAbsent {
		do.Verified = VerifyingBoundary
	}
	return do
}

// handleBasis keeps a partial copy if the leader has the records below its basis. A leader that has no record of that epoch may have
// others in their place, so the follower begins again then, too.
func (f *Follower) handleBasis(a *FetchResponse) FollowerAction {
	switch {
	case f.State() != VerifyingBasis: // its standing has changed since it asked
		return FollowerAction{Step: StepFetch}
	case a.Err == kafka.None && a.Diverging.Epoch == f.Basis.Epoch && a.Diverging.Offset >= f.Basis.Offset:
		return FollowerAction{Step: StepFetch, Verified: VerifyingBasis}
	case a.Start >= 0 && (a.Err == kafka.OffsetOutOfRange || a.Err == kafka.None && a.Diverging.Epoch >= 0):
		return restart(a.Start, LostBasis)
	}
	return FollowerAction{Step: StepWait}
}

// handleBoundary has a log that differs copied anew. A replica that may be elected gives up one batch at a time.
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
		// The leader of this epoch has answered, so no later epoch exists. A bit has flipped in the epoch of a batch, which no checksum
		// covers. The records from there on are fetched again.
		_, to := log.EndOffsetForEpoch(f.Epoch)
		return truncate(max(to, log.StartOffset()), CorruptEpoch)
	case a.Start > log.EndOffset(): // the leader has deleted what would come next
		return restart(a.Start, OutOfRange)
	case f.Membership != Unelectable && 0 <= a.Start && a.Start < f.Committed && log.StartOffset() == log.EndOffset():
		return FollowerAction{Step: StepObject, To: a.Start} // as in handleDiverging, with a log that has no epoch left
	case a.Start >= 0 && log.StartOffset() == log.EndOffset(): // an unclean election: the leader's log ends before this one begins
		return restart(a.Start, OutOfRange)
	}
	return FollowerAction{Step: StepWait}
}

// handleDiverging truncates what the leader does not have. A follower never truncates at its own high watermark, which may lag behind the
// previous leader's (KIP-101). The leader says where the last fetched epoch ends in its log, and the logs can agree at most up to the
// lower of the two ends. The next fetch checks whether they do.
func (f *Follower) handleDiverging(a *FetchResponse) FollowerAction {
	to, start := a.Diverging.Offset, f.Log.StartOffset()
	found, end := f.Log.EndOffsetForEpoch(a.Diverging.Epoch)
	if found >= 0 {
		to = min(to, end)
	}
	switch {
	case f.Membership != Unelectable && max(to, a.Start) < f.Committed:
		// The leader has started on an older copy of its disk. A replica that is Behind proves nothing: its watermark may be from
		// before an unclean election, which empties the ISR and the ELR.
		return FollowerAction{Step: StepObject, To: to}
	case f.Membership != Unelectable && a.Hint == LeaderYields && found == a.Diverging.Epoch && to == a.Diverging.Offset && to < f.Log.EndOffset():
		// This log continues the leader's, whose disk may be such a copy (unverified_leader.go).
		return FollowerAction{Step: StepObject, To: to}
	case f.Membership == Unelectable && a.Start >= 0 && a.Hint == CannotCompare:
		return restart(a.Start, Incomparable)
	case f.Membership == Unelectable && a.Start >= 0 && to < f.Basis.Offset:
		// An unclean election has dropped records for which the cleaner may have removed earlier values that the leader has.
		return restart(a.Start, LostBasis)
	case to < start && a.Start < 0:
		return restart(to, Diverged)
	case to < start, f.Membership == Unelectable && to == start && 0 <= a.Start && a.Start < to:
		// The logs may part anywhere below this one's start. In a tiered topic, object storage has the old records from there on,
		// which only the leader's local ones replace.
		return restart(a.Start, Diverged)
	case f.Membership == Unelectable && to == start && a.Start == to && to < f.Log.EndOffset(): // nothing would be left
		return restart(a.Start, Diverged)
	case to <= a.Start && a.Start > start:
		// The leader knows no epochs before its start, so the logs may part earlier. A transaction among those records would stay
		// open here for ever.
		return restart(a.Start, Diverged)
	}
	return truncate(to, Diverged)
}
