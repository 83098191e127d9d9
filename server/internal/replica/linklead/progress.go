package linklead

import (
	"time"

	"github.com/millrace-io/millrace/server/internal/metadata"
)

// This file measures how far a linked partition is behind its source cluster, in offsets and in time. The lag in time is reported to
// operators, and also decides whether a compacted partition may have missed tombstones.

// progress is what the leader of a linked partition knows about its lag behind the source.
type progress struct {
	sourceEnd int64 // the source's high watermark as of heardAt; -1 until the source has responded
	heardAt   time.Time
	// completeAt is the latest time for which all of the source's records are known to be replicated. It is zero until the source has
	// responded. goal is the source's high watermark at the time goalAt, so completeAt advances to goalAt when this log reaches goal.
	completeAt, goalAt time.Time
	goal               int64
	// differs is true if the log has records that the source lacks. Its offsets then say nothing about what is replicated.
	differs bool
	// Compaction has left the source no records from holeFrom to holeEnd, its high watermark. holeEnd is 0 if there is no such hole.
	holeFrom, holeEnd int64
	// missed counts the offsets that the source deleted before this leader had copied them.
	missed int64
	// gapLag is the longest lag at which a compaction gap of the source was replicated recently. gapAt is the time of the last gap.
	gapLag time.Duration
	gapAt  time.Time
}

// settingsSyncDelay is for how long the source may be sending records before the link has also copied the topic's current settings.
// After a pause or an outage, the records arrive first.
const settingsSyncDelay = 5 * time.Minute

// recentGapLag returns the longest lag at which a compaction gap was recently replicated, while the settings that were in force at
// the source at that time may not have arrived yet, and otherwise 0.
func (g *progress) recentGapLag() time.Duration {
	if g.heardAt.Sub(g.gapAt) > settingsSyncDelay {
		return 0
	}
	return g.gapLag
}

// reached returns how far the replication has got if the log has all records below an offset. That is the offset itself, or the
// source's high watermark if compaction has left the source no record from the offset on.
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

// updateCompleteAt advances completeAt as far as the local high watermark allows.
func (g *progress) updateCompleteAt(high int64) {
	switch high = g.reached(high); {
	case g.sourceEnd < 0 || g.differs:
	case high >= g.sourceEnd:
		advance(&g.completeAt, g.heardAt)
	case high >= g.goal:
		advance(&g.completeAt, g.goalAt)
	}
}

// recordSourceEnd records the source's high watermark, sourceEnd. high is the local high watermark.
func (g *progress) recordSourceEnd(sourceEnd, high int64, now time.Time) {
	g.updateCompleteAt(high)
	if g.sourceEnd < 0 || g.reached(high) >= g.goal || sourceEnd < g.goal {
		g.goal, g.goalAt = sourceEnd, now
	}
	g.sourceEnd, g.heardAt = sourceEnd, now
	g.updateCompleteAt(high)
}

// Heard reports the time of the fetcher's last response. An incremental fetch response (KIP-227) omits unchanged partitions, so it
// also confirms the known high watermark of an omitted partition.
func (l *Leader) Heard(at time.Time) { advance(&l.progress.heardAt, at) }

// beginProgress initializes completeAt, the time since which the partition may be behind its source. For a partition that is empty on
// all replicas, that is now. For one that this leader has taken over, it is the time stored in the metadata. If no stored time
// applies, as after an unclean election or when a topic begins to replicate from its former copy, it is the time of the last record.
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

// ProposeSave returns a request that stores the partition's progress in the metadata, or StepNone if nothing needs to be stored. It
// stores that the partition may have missed tombstones or, for a compacted topic, the time up to which all records are replicated,
// from which the next leader computes its lag. The stored time may lag by an eighth of delete.retention.ms. Call ProposeSave after
// every event. It returns no further request before SaveEnded is called.
func (l *Leader) ProposeSave(high int64, now time.Time) Action {
	g, stored, request := &l.progress, &l.config.Stored, Request{Stale: l.mayLackTombstones}
	if l.saving || l.role.State != metadata.LinkCopying || stored.Stale {
		return Action{}
	}
	if !l.mayLackTombstones {
		if g.updateCompleteAt(high); !l.config.Compact || g.completeAt.IsZero() {
			return Action{}
		}
		request.CompleteMs, request.CompleteEnd = now.UnixMilli()-now.Sub(g.completeAt).Milliseconds(), high
		if request.CompleteMs-stored.CompleteMs <= max(l.config.TombstoneMs/8, MaxPause.Milliseconds()) {
			return Action{}
		}
	}
	l.saving = true
	return l.withAttempt(Action{Step: StepAlterPartition, Request: request})
}

// SaveEnded reports that the request of ProposeSave has succeeded or failed, and that MaxPause has passed since.
func (l *Leader) SaveEnded() { l.saving = false }

// Status is the replication progress of a linked partition, as its leader sees it.
type Status struct {
	State metadata.LinkState
	// SourceEnd is the source's high watermark, and Heard is how long ago that was last confirmed. Both are -1 until the source has
	// responded.
	SourceEnd int64
	Heard     time.Duration
	// High is the local high watermark. If compaction has left the source no record after that, High is the source's high watermark.
	High int64
	// Behind is how many offsets are not replicated yet, or -1 if unknown. BehindFor is the age of the newest state of the source
	// that is completely replicated. It is 0 for a running partition that is up to date.
	Behind    int64
	BehindFor time.Duration
	// Missed counts the offsets that the source deleted before this leader had copied them.
	Missed int64
	Stop
}

// Status returns the partition's progress, given its local high watermark.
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
