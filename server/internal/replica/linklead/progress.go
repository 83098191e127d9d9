package linklead

import (
	"time"

	"github.com/millrace-io/millrace/server/internal/metadata"
)

// progress is what a leader has heard from the source.
type progress struct {
	sourceEnd int64 // -1: nothing was heard
	heardAt   time.Time
	// completeAt is the last time whose records are known to be all copied, zero until the source has answered. That will be goalAt once
	// the copy reaches goal.
	completeAt, goalAt time.Time
	goal               int64
	// differs says that the log has records that the source lacks, so that its offsets say nothing about what is copied.
	differs bool
	// The source has no records from holeFrom to holeEnd, its high watermark. holeEnd is 0 without such a hole.
	holeFrom, holeEnd int64
	missed            int64
	// gapLag is the longest lag with which a gap was copied lately, and gapAt the time of the last gap.
	gapLag time.Duration
	gapAt  time.Time
}

// settingsSyncDelay is how long the source may answer before a link has copied its settings. After a pause or an outage, the records
// arrive first.
const settingsSyncDelay = 5 * time.Minute

// recentGapLag returns gapLag while the settings that were in force at the source may still be on their way, and otherwise 0.
func (g *progress) recentGapLag() time.Duration {
	if g.heardAt.Sub(g.gapAt) > settingsSyncDelay {
		return 0
	}
	return g.gapLag
}

// reached returns how far a copy is that has all records below an offset.
func (g *progress) reached(offset int64) int64 {
	if offset >= g.holeFrom {
		return max(offset, g.holeEnd)
	}
	return offset
}

func advance(t *time.Time, to time.Time) {
	if to.After(*t) {
		*t = to
	}
}

// updateCompleteAt moves completeAt for a watermark.
func (g *progress) updateCompleteAt(high int64) {
	switch high = g.reached(high); {
	case g.sourceEnd < 0 || g.differs:
	case high >= g.sourceEnd:
		advance(&g.completeAt, g.heardAt)
	case high >= g.goal:
		advance(&g.completeAt, g.goalAt)
	}
}

// recordSourceEnd records the source's high watermark.
func (g *progress) recordSourceEnd(sourceEnd, high int64, now time.Time) {
	g.updateCompleteAt(high)
	if g.sourceEnd < 0 || g.reached(high) >= g.goal || sourceEnd < g.goal {
		g.goal, g.goalAt = sourceEnd, now
	}
	g.sourceEnd, g.heardAt = sourceEnd, now
	g.updateCompleteAt(high)
}

// Heard reports the time of the fetcher's last response: a partition that was not in it has not changed.
func (l *Leader) Heard(at time.Time) { advance(&l.progress.heardAt, at) }

// beginProgress sets since when the copy may be behind: one that is empty on all replicas from now on, and one that this leader has taken
// over since the stored time. Without that, as after a link back or an unclean election, it is the time of the last record.
func (l *Leader) beginProgress(log *Log, tail Tail, now time.Time) {
	since, stored := tail.Written, l.config.Stored
	switch {
	case log.empty() && (l.ledWholeGeneration || !l.config.Compact || stored.CompleteMs == 0):
		since = now
	case !l.progress.completeAt.IsZero():
		return
	case stored.CompleteMs > 0 && (log.End >= stored.CompleteEnd || log.empty()):
		since = time.UnixMilli(stored.CompleteMs)
	case tail.Last != nil && tail.Last.MaxTimestamp >= 0:
		since = time.UnixMilli(min(tail.Last.MaxTimestamp, since.UnixMilli()))
	}
	l.progress.completeAt = now.Add(-max(0, now.Sub(since))) // on the monotonic clock, if now has one
}

// ProposeSave returns a request that stores what the metadata lacks, or StepNone. Call it after every event. It returns no further one
// before SaveEnded. The stored time of a compacted copy may lag by an eighth of delete.retention.ms.
func (l *Leader) ProposeSave(high int64, now time.Time) Action {
	g, stored, request := &l.progress, &l.config.Stored, Request{Stale: l.stale}
	if l.saving || l.role.State != metadata.LinkCopying || stored.Stale {
		return Action{}
	}
	if !l.stale {
		if g.updateCompleteAt(high); !l.config.Compact || g.completeAt.IsZero() {
			return Action{}
		}
		request.CompleteMs, request.CompleteEnd = now.UnixMilli()-now.Sub(g.completeAt).Milliseconds(), high
		if request.CompleteMs-stored.CompleteMs <= max(l.config.TombstoneMs/8, MaxPause.Milliseconds()) {
			return Action{}
		}
	}
	l.saving = true
	return l.stampAction(Action{Step: StepAlterPartition, Request: request})
}

// SaveEnded reports that MaxPause has passed since the request of ProposeSave was answered, or has failed.
func (l *Leader) SaveEnded() { l.saving = false }

// Status is how far a leader is.
type Status struct {
	State metadata.LinkState
	// SourceEnd is the source's high watermark, and Heard how long ago that was known to be true. Both are -1 until the source has answered.
	SourceEnd int64
	Heard     time.Duration
	// High is the high watermark here. Where compaction has left the source no record after it, it is the source's.
	High int64
	// Behind is how many offsets are not copied, -1 if unknown. BehindFor is the age of the newest state of the source that is all copied.
	// It is 0 for a running copy that is up to date.
	Behind    int64
	BehindFor time.Duration
	// Missed counts the offsets that the source deleted before this leader had copied them.
	Missed int64
	Stop
}

// Status describes the leader at a high watermark.
func (l *Leader) Status(high int64, now time.Time) Status {
	g := &l.progress
	g.updateCompleteAt(high)
	s := Status{State: l.role.State, SourceEnd: g.sourceEnd, Heard: -1, High: g.reached(high), Behind: -1, Missed: g.missed, Stop: l.stop}
	if g.sourceEnd >= 0 {
		if s.Heard, s.Behind = now.Sub(g.heardAt), max(0, g.sourceEnd-s.High); s.Behind > 0 || s.Cause != Running {
			s.BehindFor = now.Sub(g.completeAt)
		}
	}
	return s
}
