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

// FetchAnswer is what a leader has answered to a follower about one partition.
type FetchAnswer struct {
	Err kafka.ErrorCode
	// LeaderEpoch is the epoch in which the leader was asked.
	LeaderEpoch int32
	// Diverging says where the epoch that the follower fetched last ends at the leader, when the follower has more of it.
	Diverging EpochEnd
	// Start is where the leader's log begins, High its high watermark; -1 when not said.
	Start, High int64
	// Records is whether there are any.
	Records bool
	// CompactedTo is the follower's own: the offset below which its log may be compacted, 0 if the topic is not.
	CompactedTo int64
	// Behind is the follower's own, too: it is neither in sync nor eligible, so it need not keep the committed records.
	Behind bool
}

// Ends is the part of the follower's log that the rules read.
type Ends interface {
	StartOffset() int64
	EndOffset() int64
	LastEpoch() int32
	// EndOffsetForEpoch returns the largest epoch known that is not above the one asked for, and where it ended; -1 and -1 when
	// none is known.
	EndOffsetForEpoch(epoch int32) (found int32, end int64)
}

// Step is what a follower does next with its log.
type Step uint8

// The steps.
const (
	StepFetch    Step = iota // nothing; ask again
	StepAppend               // append the records
	StepTruncate             // cut the log so that it ends at To
	StepRestart              // drop everything, and continue at To
	StepWait                 // the leader or this broker needs newer metadata: ask again later
)

// Action is a step with its offset.
type Action struct {
	Step Step
	To   int64
}

// Follow decides what a follower does with an answer.
//
// A follower never truncates its log at its own high watermark, which may lag behind the previous leader's (KIP-101). It truncates what the
// leader does not have. The leader says where the last fetched epoch ends in its log, and the logs can agree at most up to the lower of the
// two ends. The next fetch checks whether they do.
func Follow(a FetchAnswer, log Ends) Action {
	switch a.Err {
	case kafka.None:
	case kafka.OffsetOutOfRange:
		if log.LastEpoch() > a.LeaderEpoch {
			// The leader of this epoch has answered, so no later epoch exists. A bit has flipped in the epoch of a batch, which no checksum
			// covers. The records from there on are fetched again.
			_, to := log.EndOffsetForEpoch(a.LeaderEpoch)
			return Action{StepTruncate, max(to, log.StartOffset())}
		}
		if a.Start > log.EndOffset() { // the leader has deleted what would come next
			return Action{StepRestart, a.Start}
		}
		if a.Start >= 0 && log.StartOffset() == log.EndOffset() { // an unclean election: the leader's log ends before this one begins
			return Action{StepRestart, a.Start}
		}
		return Action{Step: StepWait}
	default:
		return Action{Step: StepWait}
	}
	if a.Diverging.Epoch >= 0 {
		to := a.Diverging.Offset
		if found, end := log.EndOffsetForEpoch(a.Diverging.Epoch); found >= 0 {
			to = min(to, end)
		}
		switch {
		case a.Start >= 0 && to < a.CompactedTo:
			// An unclean election has dropped records for which the cleaner may have removed earlier values that the leader has.
			return Action{StepRestart, a.Start}
		case to < log.StartOffset(), a.Behind && to == log.StartOffset() && 0 <= a.Start && a.Start < to:
			// The logs may part anywhere below this one's start. In a tiered topic, object storage has the old records from there on,
			// which only the leader's local ones replace.
			if a.Start < 0 {
				return Action{StepRestart, to}
			}
			return Action{StepRestart, a.Start}
		case to <= a.Start && a.Start > log.StartOffset():
			// The leader knows no epochs before its start, so the logs may part earlier. A transaction among those records would stay
			// open here for ever.
			return Action{StepRestart, a.Start}
		}
		return Action{StepTruncate, to}
	}
	if a.Records {
		return Action{Step: StepAppend}
	}
	return Action{Step: StepFetch}
}

// ProbeOffset is the offset of a fetch that only asks where an epoch ends. It lies beyond every log, so the leader answers that
// the logs diverge, and does not count it as the follower's position.
const ProbeOffset = math.MaxInt64

// Confirm decides with the answer to such a fetch whether a follower keeps its partial copy of a compacted log. The copy relies
// on the records that the leader of basis.Epoch had below basis.Offset. A leader that has no record of that epoch may have others
// in their place, so the follower begins again then, too.
func Confirm(a FetchAnswer, basis EpochEnd) Action {
	switch {
	case a.Err == kafka.None && a.Diverging.Epoch == basis.Epoch && a.Diverging.Offset >= basis.Offset:
		return Action{Step: StepFetch}
	case a.Start >= 0 && (a.Err == kafka.OffsetOutOfRange || a.Err == kafka.None && a.Diverging.Epoch >= 0):
		return Action{StepRestart, a.Start}
	}
	return Action{Step: StepWait}
}
