package linklead

import (
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// A linked partition replicates a partition of another cluster, the source. Its state in the metadata says what its leader has to do:
// replicate (LinkCopying), be promoted to accept writes (LinkBecomingWritable), empty its log to replicate from scratch
// (LinkRestarting), or finish its transactions before an ordinary partition becomes a copy (LinkBecomingReadOnly). The link generation
// is a number in the metadata; a new one marks the logs of all replicas as outdated, so that they are emptied.

// Leader is the state machine of a replica for as long as it leads a linked partition. The package comment shows its events and
// steps.
type Leader struct {
	role    Role
	config  Config
	attempt Attempt

	stop Stop
	// stoppedByFetch is true if a fetch response of the source has caused the current Stop. Only another fetch response then clears it; a
	// successful lookup of the source's leader and offsets does not.
	stoppedByFetch bool
	// mayLackTombstones is set once the partition may have missed tombstones. Invariant: it stays set while the state is LinkCopying.
	mayLackTombstones bool
	// backoff is the last backoff before a StepEvaluate.
	backoff time.Duration

	// epochToRequest is the leader epoch to request from the controller, or 0. stepEndOffset is the log end offset after StepPromote or
	// StepEmpty, and -1 before that step.
	epochToRequest int32
	stepEndOffset  int64
	// truncatedInEpoch is the leader epoch of the last truncation. needsNewGeneration is true if all replicas must be emptied, which
	// the controller does by starting a new link generation (metadata.LinkCopy).
	truncatedInEpoch   int32
	needsNewGeneration bool
	// ledWholeGeneration is true if this replica has led since the replication last began from scratch, so that no other replica has
	// records that this one never had.
	ledWholeGeneration bool
	// A response of the source may come from a leader that has been replaced, so the link waits a while before it believes that the
	// source lacks records (sourceLeaderMayBeStale). staleLeaderDeadline is the end of that wait, or zero if none has begun.
	staleLeaderDeadline time.Time

	fetch    fetchState
	progress progress
	// saving is set from ProposeSave until SaveEnded.
	saving bool
}

// Config is what the cluster metadata says about a linked partition besides its Role. Stored is what ProposeSave has stored there.
type Config struct {
	Stored metadata.LinkCopy
	// Compact is true if cleanup.policy includes compact. TombstoneMs is the topic's delete.retention.ms. TruncateLimit is its
	// link.cut: how many records may be truncated to agree with the source.
	Compact       bool
	TombstoneMs   int64
	TruncateLimit int64
	// Tiered is true for a tiered topic, in which any committed record may already be in object storage.
	Tiered bool
}

// Log has the offsets of the leader's local log at the time of an event.
type Log struct {
	Start, End int64
	// ClientEnd is the end offset that consumers see: End without any "opened" control records directly before it. Such a record
	// marks where a linked partition stopped replicating and became writable.
	ClientEnd     int64
	High, Flushed int64
	LastEpoch     int32
}

func (g *Log) empty() bool { return g.Start == g.End }

// New returns a leader that has no role yet.
func New() *Leader {
	return &Leader{truncatedInEpoch: kafka.NoEpoch, progress: progress{sourceEnd: -1}}
}

// Attempt returns the number of the current attempt.
func (l *Leader) Attempt() Attempt { return l.attempt }

// Stop returns why the replication does not advance, or the zero Stop if it is running.
func (l *Leader) Stop() Stop { return l.stop }

// ApplyRole adopts the role and the settings from a metadata image. The zero Role ends the leadership.
func (l *Leader) ApplyRole(role Role, config Config) Action {
	copying := role.State == metadata.LinkCopying
	if !copying {
		role.Link, role.Paused = "", false
	}
	l.needsNewGeneration = l.needsNewGeneration && copying
	l.ledWholeGeneration = l.ledWholeGeneration || role.State == metadata.LinkRestarting || copying && role.Epoch == 0
	wasStale := l.mayLackTombstones
	l.config, l.mayLackTombstones = config, copying && (l.mayLackTombstones || config.Stored.Stale || config.outlastsTombstones(l.progress.recentGapLag()))
	// An unchanged role does not begin a new attempt, unless the partition is stopped for an operator's action. That action may be a
	// change of a setting, such as link.cut.
	if role == l.role && l.mayLackTombstones == wasStale && l.stop.Cause <= Waiting {
		return Action{}
	}
	l.role, l.backoff, l.epochToRequest, l.stepEndOffset = role, 0, 0, -1
	l.nextAttempt()
	switch {
	case role.State == metadata.LinkNone:
		return Action{}
	case !copying:
		l.stop, l.stoppedByFetch, l.progress.sourceEnd, l.progress.gapLag = Stop{}, false, -1, 0
	case role.Paused:
		l.stop, l.stoppedByFetch = Stop{Cause: Paused, Reason: "the copy is paused"}, false
		return Action{}
	case role.Link == "":
		return Action{}
	case l.mayLackTombstones:
		l.stop = staleStop
		return Action{}
	case l.stop.Cause <= Waiting:
		l.stop, l.stoppedByFetch = WaitsFor("the source has not answered yet"), false
	}
	return l.withAttempt(Action{Step: StepEvaluate})
}

func (l *Leader) nextAttempt() {
	l.attempt++
	l.fetch = fetchState{}
}

// withAttempt marks an action with the current attempt and role, so that a late result of it can be recognized.
func (l *Leader) withAttempt(a Action) Action {
	a.Attempt, a.Role = l.attempt, l.role
	return a
}

// Evaluate chooses the next step from the link's state and the log. isrWithinLog says that no in-sync follower has records that the
// log lacks, and hasOpenTxn that the log has an open transaction.
func (l *Leader) Evaluate(attempt Attempt, log Log, isrWithinLog, hasOpenTxn bool) Action {
	if attempt != l.attempt {
		return Action{}
	}
	switch state := l.role.State; {
	case state == metadata.LinkBecomingWritable && l.stepEndOffset < 0:
		return l.withAttempt(Action{Step: StepPromote, Offset: l.progress.reached(log.End)})
	case state == metadata.LinkBecomingWritable:
		return l.reportDoneIf(min(log.High, log.Flushed) >= l.stepEndOffset, "the in-sync replicas have yet to store the opened record")
	case state == metadata.LinkRestarting && l.stepEndOffset < 0:
		return l.shorten(Action{Step: StepEmpty})
	case state == metadata.LinkRestarting:
		return l.reportDoneIf(isrWithinLog, "the in-sync replicas have yet to delete their records")
	case state == metadata.LinkBecomingReadOnly && hasOpenTxn:
		// The partition is about to become a copy, and must get its transaction markers first. A commit is acknowledged before its
		// marker is written, and the other cluster would abort a transaction that is still open at its promotion.
		return l.stopAndRetry(WaitsFor("open transactions have to end"))
	case state == metadata.LinkBecomingReadOnly:
		return l.reportDoneIf(log.High >= log.End, "the in-sync replicas have yet to store the last records")
	case l.truncatedInEpoch == l.role.Epoch, l.needsNewGeneration:
		// This leader has truncated its log, or needs all replicas emptied. A new leader epoch makes consumers check whether the
		// records that they have read still exist. A replica that is down may be unable to tell from the epochs that all its records
		// must be removed, so that needs a new link generation.
		return l.withAttempt(Action{Step: StepAlterPartition, Request: Request{Raise: l.role.Epoch + 1, Restart: l.needsNewGeneration}})
	case l.epochToRequest > 0:
		return l.withAttempt(Action{Step: StepAlterPartition, Request: Request{Raise: l.epochToRequest}})
	case !isrWithinLog:
		// Followers detect records that their leader lacks by comparing leader epochs. This leader appends with the source's epochs,
		// so it would hide such records if it first replicated other records to the same offsets.
		return l.stopAndRetry(WaitsFor("an in-sync replica has not caught up with this leader's epoch yet"))
	}
	return l.withAttempt(Action{Step: StepLookup})
}

// reportDoneIf tells the controller that the partition has finished the work of its link state (promotion, emptying its log, or becoming
// a copy), if ready is true. Otherwise the partition waits, with the given reason.
func (l *Leader) reportDoneIf(ready bool, otherwise string) Action {
	if !ready {
		return l.stopAndRetry(WaitsFor("%s", otherwise))
	}
	return l.withAttempt(Action{Step: StepAlterPartition, Request: Request{Open: true}})
}

// shorten returns an action that removes records from the log. It forgets any known range at the end of the source's log from which
// compaction has removed all records.
func (l *Leader) shorten(a Action) Action {
	l.progress.holeEnd = 0
	return l.withAttempt(a)
}

// HandleAlterResponse takes the controller's result for StepAlterPartition. The request is repeated until a metadata image shows its
// effect.
func (l *Leader) HandleAlterResponse(attempt Attempt, err error) Action {
	switch {
	case attempt != l.attempt:
		return Action{}
	case err != nil:
		return l.stopAndRetry(WaitsFor("the controller has not changed the partition as its leader asks: %v", err))
	}
	l.backoff = MaxPause
	return l.retryLater()
}

// Done reports that an action was carried out, and returns the next one. log is the state of the log after the action.
func (l *Leader) Done(a Action, log Log) Action {
	switch { // record a change of the log even if the attempt has ended
	case a.Step == StepTruncate, a.Step == StepSaveRecords:
		l.truncatedInEpoch, l.needsNewGeneration = a.Role.Epoch, a.Step == StepSaveRecords || log.empty()
	case a.Step == StepSkip && a.From > 0:
		l.progress.missed += a.Offset - a.From
	}
	if a.Attempt != l.attempt {
		return Action{}
	}
	switch a.Step {
	case StepPromote, StepEmpty:
		l.stepEndOffset = log.End
	case StepTruncate, StepSaveRecords:
		// The partition counts as diverged until the source has responded again. The link removes the topic setting link.cut, which
		// permits truncation, once all partitions replicate again, and that response may show further records to truncate.
		l.backoff = 0
		reason := fmt.Sprintf("%d records were cut, and the copy is about to continue", l.fetch.truncating)
		return l.recordStop(l.fetch.active, Stop{Cause: Diverged, RequiredLimit: l.fetch.truncating, Reason: reason})
	case StepStore:
		l.stop, l.stoppedByFetch, l.backoff, l.fetch.offset = Stop{}, false, 0, log.End
		return l.watch(&log)
	case StepFollow:
		return l.watch(&log)
	}
	return l.withAttempt(Action{Step: StepEvaluate})
}

// Failed reports that an action could not be carried out, or that a fetch from the source's broker has failed.
func (l *Leader) Failed(attempt Attempt, step Step, s Stop) Action {
	if attempt != l.attempt {
		return Action{}
	}
	return l.recordStop(step == StepStore, s)
}

func (l *Leader) stopAndRetry(s Stop) Action { return l.recordStop(false, s) }

// recordStop records why the replication does not advance, and schedules the next attempt. causedByFetch says that a fetch response has
// caused the stop. A cause that needs an operator is not replaced by Waiting while the source is unavailable, because only a response
// of the source can show that the cause is gone.
func (l *Leader) recordStop(causedByFetch bool, s Stop) Action {
	if s.Cause != Waiting || l.stop.Cause <= Waiting {
		l.stop, l.stoppedByFetch = s, causedByFetch
	}
	l.mayLackTombstones = l.mayLackTombstones || s.Cause == Stale
	return l.retryLater()
}

// The limits of the backoff before a StepEvaluate.
const (
	minPause = 10 * time.Millisecond
	// MaxPause is also the minimum time between two requests of ProposeSave.
	MaxPause        = time.Second
	maxStoppedPause = 2 * time.Second // for a partition that is unlikely to continue without an operator
)

// retryLater ends the current attempt, and schedules the next one with exponential backoff. A partition that may have missed
// tombstones is not retried.
func (l *Leader) retryLater() Action {
	if l.nextAttempt(); l.mayLackTombstones {
		return Action{}
	}
	limit := MaxPause
	if l.stop.Cause > Waiting {
		limit = maxStoppedPause
	}
	l.backoff = retry.Longer(l.backoff, minPause, limit)
	return l.withAttempt(Action{Step: StepEvaluate, After: l.backoff})
}
