package linklead

import (
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/amount"
	"github.com/millrace-io/millrace/internal/linkproto"
	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// fetchState is the part of the state that ends with a turn.
type fetchState struct {
	active bool // a fetcher has the partition
	// offset is where the next fetch begins, and start where the source's log does.
	offset, start int64
	// boundary is the last batch of the log until the source has sent the same. Nothing is changed before.
	boundary *record.Header
	watching bool
	// truncating is the number of records in a StepTruncate or StepSave.
	truncating int64
}

// SourceLog is what the source says about its log.
type SourceLog struct {
	// Epoch is the leader epoch there, or -1.
	Epoch       int32
	Start, High int64
	// Common is how far the logs can agree. Compared is true if the source has said where an epoch ended.
	Common   int64
	Compared bool
	// Ahead is true in a planned swap, while the source is still a copy of this partition.
	Ahead bool
}

// Tail describes the end of a log that has records.
type Tail struct {
	// Last is the header of the last batch, or nil if compaction has removed that.
	Last *record.Header
	// Written is the time of the last append. A replica that has just been moved has just been written.
	Written time.Time
}

// Found acts on what the source has said.
func (l *Leader) Found(attempt Attempt, f SourceLog, log Log, tail Tail, now time.Time) Action {
	if attempt != l.attempt {
		return Action{}
	}
	if !f.Compared {
		f.Common = min(f.Common, f.High)
	}
	g := &l.progress
	l.beginProgress(&log, tail, now)
	inHole := g.holeEnd == f.High && f.High > log.End
	if !inHole {
		g.holeEnd = 0
	}
	g.updateCompleteAt(log.High)
	g.differs = f.Common < log.End && !f.Ahead
	g.recordSourceEnd(f.High, log.High, now)
	switch {
	case l.config.Compact && log.empty() && log.End < l.config.Stored.CompleteEnd && !l.ledWholeGeneration: // after an unclean election
		return l.handleMissedTombstones(&log)
	case f.Ahead && (f.Common < log.End || f.Start > log.End): // the other side may have records of its own that it has yet to cut
		return l.stopAt(WaitsFor("%s %s; a planned swap deletes none", linkproto.Ahead, amount.Of(log.End-f.Common, "record")))
	case f.Start > log.End: // the source has deleted all of these records, and the ones that would come next
		return l.shorten(Action{Step: StepSkip, From: log.End, Offset: f.Start})
	case f.Common < log.End && l.sourceLeaderMayBeStale(f.Epoch, log.LastEpoch, now):
		return l.stopAt(WaitsFor("the source names a leader of epoch %d, and the copy has records of epoch %d", f.Epoch, log.LastEpoch))
	case f.Common < log.End:
		return l.handleDivergence(f.Common, "the source lacks", &log)
	case f.Epoch/linkproto.PromotedEpoch > l.role.Epoch/linkproto.PromotedEpoch:
		// A promotion here must jump beyond the source's range of epochs, of which no record may be left.
		return l.raiseTo(f.Epoch)
	case inHole: // a fetch would return at once, and empty
		return l.stopAt(Stop{})
	}
	l.staleLeaderDeadline, l.fetch = time.Time{}, fetchState{active: true, offset: log.End, start: f.Start}
	if f.Start < log.End && tail.Last != nil {
		l.fetch.boundary, l.fetch.offset = tail.Last, log.End-1
	}
	if !l.byFetch {
		l.stop = Stop{}
	}
	return l.stampAction(Action{Step: StepFollow, Offset: l.fetch.offset})
}

func (l *Leader) raiseTo(epoch int32) Action {
	l.raise = epoch
	return l.stopBy(l.fetch.active, WaitsFor("the controller has yet to raise the leader epoch to the source's, %d", epoch))
}

// staleLeaderTimeout is how long a source may name a leader that has been replaced.
const staleLeaderTimeout = 10 * time.Second

// sourceLeaderMayBeStale reports whether the source's leader may have been replaced without knowing it, and lacks records for that reason alone.
func (l *Leader) sourceLeaderMayBeStale(theirs, ours int32, now time.Time) bool {
	if theirs < 0 || theirs >= ours {
		return false
	}
	if l.staleLeaderDeadline.IsZero() {
		l.staleLeaderDeadline = now.Add(staleLeaderTimeout)
	}
	return now.Before(l.staleLeaderDeadline)
}

// handleDivergence handles a log that agrees with the source's only below an offset. A copy may have the last records that exist, so it cuts no more
// than link.cut allows. A compacted log is emptied: the cleaner of any replica may have removed an earlier value of a key because of a
// record that goes now.
//
// The controller empties a log, by a new generation: after a crash, nothing else would tell a replica that is down. Only if the controller
// is of an earlier release, and has merely raised the epoch, does the leader cut all records itself.
//
// A tiered copy is never cut: this leader or a former one may be storing the records in its generation's objects.
func (l *Leader) handleDivergence(common int64, how string, log *Log) Action {
	from := max(common, log.Start)
	n := max(1, log.ClientEnd-from)
	if l.config.Tiered {
		n = max(1, log.ClientEnd-common)
		reason := fmt.Sprintf("%s %d records that are here, and a tiered copy cannot be cut: `millrace link restart` copies it anew", how, n)
		return l.stopBy(l.fetch.active, Stop{Cause: Diverged, RequiredLimit: n, Reason: reason})
	}
	if from < log.End && log.ClientEnd <= from { // nothing was written after a promotion, so only its opened record goes
		n = 0
	}
	if n > l.config.TruncateLimit {
		reason := fmt.Sprintf("%s %d records that are here: `millrace link resume --cut %d` deletes them", how, n, n)
		return l.stopBy(l.fetch.active, Stop{Cause: Diverged, RequiredLimit: n, Reason: reason})
	}
	a := Action{Step: StepTruncate, From: common, Offset: common}
	if l.fetch.truncating = n; l.config.Compact && common < log.ClientEnd {
		a.Offset = 0
	}
	if a.Offset <= log.Start && !l.needsNewGeneration {
		a.Step = StepSave
	}
	return l.shorten(a)
}

// FetchResponse is a response of the source without an error.
type FetchResponse struct {
	replication.ValidatedBatches
	// Start and High are those of the source's log. A leader in doubt names no High: it is -1 then.
	Start, High int64
}

// Fetched decides what an answer means for the log.
func (l *Leader) Fetched(attempt Attempt, got FetchResponse, log Log, now time.Time) Action {
	if attempt != l.attempt {
		return Action{}
	}
	if got.High >= 0 {
		l.progress.recordSourceEnd(max(got.High, got.Next), log.High, now)
	}
	if got.Epoch > l.role.Epoch { // clients that have read an epoch ignore a leader with a lower one
		return l.raiseTo(got.Epoch)
	}
	f, a := &l.fetch, Action{Step: StepStore, Offset: -1, Batches: got.Batches}
	if len(got.Batches) > 0 && (f.boundary != nil || got.First.BaseOffset < log.End) {
		switch _, _, err := record.SplitChecked(got.Batches); {
		case err != nil:
			return l.stopBy(true, Damaged(err))
		case got.First.NextOffset() <= f.offset:
			return l.stopBy(true, Damaged(fmt.Errorf("received a batch at offset %d, but expected %d", got.First.BaseOffset, f.offset)))
		case f.boundary != nil:
			rest, agrees := replication.CompareBoundary(f.boundary, &got.ValidatedBatches)
			if !agrees {
				return l.handleDivergence(0, "the last batch differs from the source's, so the source may lack all", &log)
			}
			a.Batches, f.boundary = rest, nil
		case !log.empty():
			return l.handleDivergence(0, "a batch of the source spans the end of the log, so the source may lack all", &log)
		default: // DeleteRecords has put the source's start inside this batch
			a.Offset, l.progress.holeEnd = got.First.BaseOffset, 0
		}
	}
	switch {
	case f.boundary != nil: // compaction may have removed that batch, and then no other answer comes until the next write
		if l.stop.Cause == Waiting {
			l.stop, l.byFetch = Stop{}, false
		}
		return l.watch(&log)
	case len(a.Batches) > 0 && got.Gaps && l.missesTombstones(&log, now):
		return l.handleMissedTombstones(&log)
	}
	f.start = max(f.start, got.Start)
	a.Start = f.start
	return l.stampAction(a)
}

// missesTombstones reports whether the source may have removed a tombstone that was never copied, given that it has compacted records after
// the log's end. The key's old value would stay here for ever. It remembers a gap that it accepts, since the settings here may be
// older than the source's.
func (l *Leader) missesTombstones(log *Log, now time.Time) bool {
	if log.empty() && l.ledWholeGeneration {
		return false
	}
	lag := now.Sub(l.progress.completeAt)
	if l.config.outlastsTombstones(lag) {
		return true
	}
	l.progress.gapLag, l.progress.gapAt = max(l.progress.recentGapLag(), lag), now
	return false
}

// outlastsTombstones reports whether a copy with that lag can miss a tombstone. One lasts for delete.retention.ms after its first
// compaction.
func (c *Config) outlastsTombstones(lag time.Duration) bool {
	return c.Compact && lag.Milliseconds() > c.TombstoneMs
}

// handleMissedTombstones handles tombstones that may be missing. An empty log needs none. But a replica outside the ISR may have uncommitted records of an
// earlier leader, and would keep them, since their epochs are the source's. A new generation removes them.
func (l *Leader) handleMissedTombstones(log *Log) Action {
	if !log.empty() {
		return l.stopBy(true, staleStop)
	}
	l.truncatedInEpoch, l.needsNewGeneration, l.ledWholeGeneration = l.role.Epoch, true, true
	return l.stopAt(WaitsFor("the copy is empty, and begins anew on all replicas"))
}

// watchInterval is the pause of StepWatch.
const watchInterval = 200 * time.Millisecond

// watch returns StepWatch if something is left that no answer of the source will prompt: a log start that waits for the watermark, or
// offsets at the source's end from which compaction may have removed all records.
func (l *Leader) watch(log *Log) Action {
	a := Action{Step: StepWatch, After: watchInterval, Offset: log.End, Hole: l.config.Compact && l.progress.sourceEnd > log.End}
	if l.fetch.boundary == nil {
		a.Start = l.fetch.start
	}
	if l.fetch.watching || !a.Hole && a.Start <= log.Start {
		return Action{}
	}
	l.fetch.watching = true
	return l.stampAction(a)
}

// Watched reports the end of a StepWatch. holeEnd is the source's high watermark if it has no record from a.Offset on, and otherwise 0.
func (l *Leader) Watched(a Action, holeEnd int64, log Log, now time.Time) Action {
	if a.Attempt != l.attempt {
		return Action{}
	}
	switch l.fetch.watching = false; {
	case holeEnd == 0 || log.End != a.Offset:
		return l.watch(&log)
	case l.missesTombstones(&log, now):
		return l.handleMissedTombstones(&log)
	}
	l.progress.holeFrom, l.progress.holeEnd = a.Offset, holeEnd
	return l.stopAt(Stop{})
}
