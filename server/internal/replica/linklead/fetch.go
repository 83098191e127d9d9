package linklead

import (
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// This file has the events of a linked partition that replicates from its source cluster. It compares the local log with the
// source's, decides what to do where they diverge, and checks each fetch response before its records are stored.

// fetchState is the part of a Leader's state that is reset with each new attempt.
type fetchState struct {
	active bool // a fetcher is fetching the partition
	// offset is where the next fetch begins, and start is the source's log start offset.
	offset, start int64
	// boundary is the header of the log's last batch, until the source has sent the same batch. The log is not changed before then.
	boundary *record.Header
	watching bool
	// truncating is the number of records that the current StepTruncate or StepSaveRecords removes.
	truncating int64
}

// SourceLog is what a lookup has found out about the source's log of the partition.
type SourceLog struct {
	// Epoch is the partition's leader epoch at the source, or -1. Start and High are its log start offset and high watermark.
	Epoch       int32
	Start, High int64
	// CommonEnd is the offset up to which the two logs can agree. Compared is true if the source has said where a leader epoch ended.
	CommonEnd int64
	Compared  bool
	// SourceIsStillCopy is true during a planned swap of the two clusters' roles, while the source is still a linked copy of this
	// partition.
	SourceIsStillCopy bool
}

// Tail describes the end of the local log, if that has records.
type Tail struct {
	// Last is the header of the last batch, or nil if compaction has removed that.
	Last *record.Header
	// Written is the time of the last append. For a replica that was moved recently, that is the time of the move.
	Written time.Time
}

// Found takes the result of StepLookup. It compares the local log with the source's, and decides whether to fetch, truncate, skip
// ahead or stop.
func (l *Leader) Found(attempt Attempt, f SourceLog, log Log, tail Tail, now time.Time) Action {
	if attempt != l.attempt {
		return Action{}
	}
	if !f.Compared {
		f.CommonEnd = min(f.CommonEnd, f.High)
	}
	g := &l.progress
	l.beginProgress(&log, tail, now)
	inHole := g.holeEnd == f.High && f.High > log.End
	if !inHole {
		g.holeEnd = 0
	}
	g.updateCompleteAt(log.High)
	g.differs = f.CommonEnd < log.End && !f.SourceIsStillCopy
	g.recordSourceEnd(f.High, log.High, now)
	switch {
	case l.config.Compact && log.empty() && log.End < l.config.Stored.CompleteEnd && !l.ledWholeGeneration:
		// This empty log ends before the progress that an earlier leader has stored, as after an unclean election.
		return l.handleMissedTombstones(&log)
	case f.SourceIsStillCopy && (f.CommonEnd < log.End || f.Start > log.End):
		// The two clusters are swapping their roles. The other one may have records of its own that it has yet to truncate, so
		// nothing is deleted here.
		return l.stopAndRetry(WaitsFor("%s %s; a planned swap deletes none", linkproto.Ahead, amount.Of(log.End-f.CommonEnd, "record")))
	case f.Start > log.End: // the source has deleted all records of this log, and also the ones that would come next
		return l.shorten(Action{Step: StepSkip, From: log.End, Offset: f.Start})
	case f.CommonEnd < log.End && l.sourceLeaderMayBeStale(f.Epoch, log.LastEpoch, now):
		return l.stopAndRetry(WaitsFor("the source names a leader of epoch %d, and the copy has records of epoch %d", f.Epoch, log.LastEpoch))
	case f.CommonEnd < log.End:
		return l.handleDivergence(f.CommonEnd, "the source lacks", &log)
	case f.Epoch/linkproto.PromotedEpoch > l.role.Epoch/linkproto.PromotedEpoch:
		// A later promotion here must choose a leader epoch above the source's range of epochs, even if no record of that range is
		// left.
		return l.requestEpoch(f.Epoch)
	case inHole: // the source has no records in the remaining offsets, so a fetch would return at once, and empty
		return l.stopAndRetry(Stop{})
	}
	l.staleLeaderDeadline, l.fetch = time.Time{}, fetchState{active: true, offset: log.End, start: f.Start}
	if f.Start < log.End && tail.Last != nil {
		l.fetch.boundary, l.fetch.offset = tail.Last, log.End-1
	}
	if !l.stoppedByFetch {
		l.stop = Stop{}
	}
	return l.withAttempt(Action{Step: StepFollow, Offset: l.fetch.offset})
}

// requestEpoch ends the attempt, so that the next one asks the controller to raise the partition's leader epoch to the source's.
func (l *Leader) requestEpoch(epoch int32) Action {
	l.epochToRequest = epoch
	return l.recordStop(l.fetch.active, WaitsFor("the controller has yet to raise the leader epoch to the source's, %d", epoch))
}

// staleLeaderTimeout is how long the source's metadata is expected to name a leader that has been replaced.
const staleLeaderTimeout = 10 * time.Second

// sourceLeaderMayBeStale reports whether the source's leader may have been replaced without knowing it, and lacks records only for
// that reason. That is assumed for up to staleLeaderTimeout if sourceEpoch, that leader's epoch, is below localEpoch, the last epoch
// in the local log.
func (l *Leader) sourceLeaderMayBeStale(sourceEpoch, localEpoch int32, now time.Time) bool {
	if sourceEpoch < 0 || sourceEpoch >= localEpoch {
		return false
	}
	if l.staleLeaderDeadline.IsZero() {
		l.staleLeaderDeadline = now.Add(staleLeaderTimeout)
	}
	return now.Before(l.staleLeaderDeadline)
}

// handleDivergence handles a log that agrees with the source's only below the offset common. This log may have the last copy of the
// later records, so no more are truncated than the topic setting link.cut allows. A compacted log is emptied completely, because the
// cleaner of any replica may have removed an earlier value of a key in favor of a record that is now truncated.
//
// To empty a log, the leader asks the controller for a new link generation, a number in the metadata that marks all existing logs of
// the partition as outdated. After a crash, nothing else would inform a replica that is down.
//
// A tiered partition is never truncated, because this leader or a former one may be uploading the records to object storage under the
// current generation.
func (l *Leader) handleDivergence(common int64, how string, log *Log) Action {
	from := max(common, log.Start)
	n := max(1, log.ClientEnd-from)
	if l.config.Tiered {
		n = max(1, log.ClientEnd-common)
		reason := fmt.Sprintf("%s %d records that are here, and a tiered copy cannot be cut: `millrace link restart` copies it anew", how, n)
		return l.recordStop(l.fetch.active, Stop{Cause: Diverged, RequiredLimit: n, Reason: reason})
	}
	if from < log.End && log.ClientEnd <= from { // nothing was written after a promotion, so only its control record is removed
		n = 0
	}
	if n > l.config.TruncateLimit {
		reason := fmt.Sprintf("%s %d records that are here: `millrace link resume --cut %d` deletes them", how, n, n)
		return l.recordStop(l.fetch.active, Stop{Cause: Diverged, RequiredLimit: n, Reason: reason})
	}
	a := Action{Step: StepTruncate, From: common, Offset: common}
	if l.fetch.truncating = n; l.config.Compact && common < log.ClientEnd {
		a.Offset = 0
	}
	if a.Offset <= log.Start {
		a.Step = StepSaveRecords
	}
	return l.shorten(a)
}

// FetchResponse is the source's fetch response for the partition, after its batches were validated. It has no error.
type FetchResponse struct {
	replication.ValidatedBatches
	// Start and High are the source's log start offset and high watermark. High is -1 if the source's leader cannot confirm that it
	// still leads.
	Start, High int64
}

// Fetched takes a fetch response of the source, and decides whether to store its batches, or to stop because the logs diverge.
func (l *Leader) Fetched(attempt Attempt, got FetchResponse, log Log, now time.Time) Action {
	if attempt != l.attempt {
		return Action{}
	}
	if got.High >= 0 {
		l.progress.recordSourceEnd(max(got.High, got.Next), log.High, now)
	}
	if got.Epoch > l.role.Epoch { // clients that have read an epoch ignore a leader with a lower one
		return l.requestEpoch(got.Epoch)
	}
	f, a := &l.fetch, Action{Step: StepStore, Offset: -1, Batches: got.Batches}
	if len(got.Batches) > 0 && (f.boundary != nil || got.First.BaseOffset < log.End) {
		switch _, _, err := record.SplitChecked(got.Batches); {
		case err != nil:
			return l.recordStop(true, Damaged(err))
		case got.First.NextOffset() <= f.offset:
			return l.recordStop(true, Damaged(fmt.Errorf("received a batch at offset %d, but expected %d", got.First.BaseOffset, f.offset)))
		case f.boundary != nil:
			rest, agrees := replication.CompareBoundary(f.boundary, &got.ValidatedBatches)
			if !agrees {
				return l.handleDivergence(0, "the last batch differs from the source's, so the source may lack all", &log)
			}
			a.Batches, f.boundary = rest, nil
		case !log.empty():
			return l.handleDivergence(0, "a batch of the source spans the end of the log, so the source may lack all", &log)
		default: // DeleteRecords has put the source's log start offset inside this batch
			a.Offset, l.progress.holeEnd = got.First.BaseOffset, 0
		}
	}
	switch {
	case f.boundary != nil: // compaction may have removed the boundary batch, and then no other response comes until the next write
		if l.stop.Cause == Waiting {
			l.stop, l.stoppedByFetch = Stop{}, false
		}
		return l.watch(&log)
	case len(a.Batches) > 0 && got.Gaps && l.missesTombstones(&log, now):
		return l.handleMissedTombstones(&log)
	}
	f.start = max(f.start, got.Start)
	a.Start = f.start
	return l.withAttempt(a)
}

// missesTombstones is called when compaction at the source has left a gap after the local log's end. It reports whether the source
// may have removed a tombstone that was never replicated, in which case the key's old value would stay here forever. If it accepts
// the gap, it remembers the lag. The source may have a lower delete.retention.ms that the link has not copied yet, so ApplyRole
// repeats the check when the settings change.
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

// outlastsTombstones reports whether a linked partition with that lag can miss a tombstone. The source keeps a tombstone for
// delete.retention.ms after its first compaction.
func (c *Config) outlastsTombstones(lag time.Duration) bool {
	return c.Compact && lag.Milliseconds() > c.TombstoneMs
}

// handleMissedTombstones stops the replication because tombstones may be missing, unless the log is empty. An empty log needs no
// tombstones. But a replica outside the ISR may still have uncommitted records of an earlier leader, and would keep them because
// their epochs are the source's. So the leader then asks for a new link generation, which empties all replicas.
func (l *Leader) handleMissedTombstones(log *Log) Action {
	if !log.empty() {
		return l.recordStop(true, staleStop)
	}
	l.truncatedInEpoch, l.needsNewGeneration, l.ledWholeGeneration = l.role.Epoch, true, true
	return l.stopAndRetry(WaitsFor("the copy is empty, and begins anew on all replicas"))
}

// watchInterval is the pause before each StepWatch.
const watchInterval = 200 * time.Millisecond

// watch returns StepWatch if there is work that no fetch response of the source will trigger. That is either a new log start offset
// that has to wait for the high watermark, or a range at the end of the source's log from which compaction may have removed all
// records.
func (l *Leader) watch(log *Log) Action {
	a := Action{Step: StepWatch, After: watchInterval, Offset: log.End, Hole: l.config.Compact && l.progress.sourceEnd > log.End}
	if l.fetch.boundary == nil {
		a.Start = l.fetch.start
	}
	if l.fetch.watching || !a.Hole && a.Start <= log.Start {
		return Action{}
	}
	l.fetch.watching = true
	return l.withAttempt(a)
}

// Watched takes the result of a StepWatch. holeEnd is the source's high watermark if the source has no record from a.Offset on, and
// otherwise 0.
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
	return l.stopAndRetry(Stop{})
}
