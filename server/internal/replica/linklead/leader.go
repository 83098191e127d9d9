package linklead

import (
	"fmt"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Leader is the state of a replica for as long as it leads a linked partition.
type Leader struct {
	role    Role
	config  Config
	attempt Attempt

	stop Stop
	// byFetch says that an answer to a fetch has caused the stop, so only another such answer ends it.
	byFetch bool
	// stale is set once the copy may have missed tombstones. Invariant: it stays set while the state is LinkCopying.
	stale bool
	// pause is the last one before a Evaluate.
	pause time.Duration

	// raise is the leader epoch to ask for, or 0. done is the end of the log after it was opened or emptied, and -1 before.
	raise  int32
	doneAt int64
	// truncatedInEpoch is the leader epoch of the last cut. renew says that all replicas must be emptied.
	truncatedInEpoch   int32
	needsNewGeneration bool
	// ledWholeGeneration says that this replica has led since the generation began, so that no other one has records that it never had.
	ledWholeGeneration bool
	// staleLeaderDeadline is set by doubts, or zero.
	staleLeaderDeadline time.Time

	fetch    fetchState
	progress progress
	// saving is set from ProposeSave until SaveEnded.
	saving bool
}

// Config is what the image says beside the role.
type Config struct {
	Stored metadata.LinkCopy
	// Compact and TombstoneMs are the topic's cleanup.policy and delete.retention.ms, and TruncateLimit its link.cut.
	Compact       bool
	TombstoneMs   int64
	TruncateLimit int64
	// Tiered says that object storage may have any committed record.
	Tiered bool
}

// Log is the state of the leader's log at an event.
type Log struct {
	Start, End int64
	// ClientEnd is End without the opened records directly before it.
	ClientEnd     int64
	High, Flushed int64
	LastEpoch     int32
}

func (g *Log) empty() bool { return g.Start == g.End }

// New returns a leader that has no role yet.
func New() *Leader {
	return &Leader{truncatedInEpoch: kafka.NoEpoch, progress: progress{sourceEnd: -1}}
}

// Attempt returns the current turn.
func (l *Leader) Attempt() Attempt { return l.attempt }

// Stop returns why the leader does not advance.
func (l *Leader) Stop() Stop { return l.stop }

// ApplyRole adopts a role and the settings. The zero Role ends the leadership.
func (l *Leader) ApplyRole(role Role, config Config) Action {
	copying := role.State == metadata.LinkCopying
	if !copying {
		role.Link, role.Paused = "", false
	}
	l.needsNewGeneration = l.needsNewGeneration && copying
	l.ledWholeGeneration = l.ledWholeGeneration || role.State == metadata.LinkRestarting || copying && role.Epoch == 0
	wasStale := l.stale
	l.config, l.stale = config, copying && (l.stale || config.Stored.Stale || config.outlastsTombstones(l.progress.recentGapLag()))
	if role == l.role && l.stale == wasStale && l.stop.Cause <= Waiting { // a changed setting may be what a stopped copy needs
		return Action{}
	}
	l.role, l.pause, l.raise, l.doneAt = role, 0, 0, -1
	l.nextAttempt()
	switch {
	case role.State == metadata.LinkNone:
		return Action{}
	case !copying:
		l.stop, l.byFetch, l.progress.sourceEnd, l.progress.gapLag = Stop{}, false, -1, 0
	case role.Paused:
		l.stop, l.byFetch = Stop{Cause: Paused, Reason: "the copy is paused"}, false
		return Action{}
	case role.Link == "":
		return Action{}
	case l.stale:
		l.stop = staleStop
		return Action{}
	case l.stop.Cause <= Waiting:
		l.stop, l.byFetch = WaitsFor("the source has not answered yet"), false
	}
	return l.stampAction(Action{Step: StepEvaluate})
}

func (l *Leader) nextAttempt() {
	l.attempt++
	l.fetch = fetchState{}
}

func (l *Leader) stampAction(a Action) Action {
	a.Attempt, a.Role = l.attempt, l.role
	return a
}

// Evaluate decides what is due. agreed says that no in-sync follower has records that the log lacks, and undecided that the log has an open
// transaction.
func (l *Leader) Evaluate(attempt Attempt, log Log, agreed, undecided bool) Action {
	if attempt != l.attempt {
		return Action{}
	}
	switch state := l.role.State; {
	case state == metadata.LinkOpening && l.doneAt < 0:
		return l.stampAction(Action{Step: StepOpen, Offset: l.progress.reached(log.End)})
	case state == metadata.LinkOpening:
		return l.reportIf(min(log.High, log.Flushed) >= l.doneAt, "the in-sync replicas have yet to store the opened record")
	case state == metadata.LinkRestarting && l.doneAt < 0:
		return l.shorten(Action{Step: StepEmpty})
	case state == metadata.LinkRestarting:
		return l.reportIf(agreed, "the in-sync replicas have yet to delete their records")
	case state == metadata.LinkClosing && undecided:
		// A commit is acknowledged before its marker is written, and the other cluster would abort the transaction at its promotion.
		return l.stopAt(WaitsFor("open transactions have to end"))
	case state == metadata.LinkClosing:
		return l.reportIf(log.High >= log.End, "the in-sync replicas have yet to store the last records")
	case l.truncatedInEpoch == l.role.Epoch, l.needsNewGeneration && l.config.Stored.Generation != 0: // without one, the controller may only raise the epoch
		// In a new epoch, consumers ask whether the records that they have read still exist. A replica that is down may not see from the
		// epochs that all its records must go, so that needs a new generation.
		return l.stampAction(Action{Step: StepAlterPartition, Request: Request{Raise: l.role.Epoch + 1, Restart: l.needsNewGeneration}})
	case l.raise > 0:
		return l.stampAction(Action{Step: StepAlterPartition, Request: Request{Raise: l.raise}})
	case !agreed:
		// Followers find records that their leader lacks by leader epochs. This leader appends in the source's epochs, so it would hide
		// such records if it copied others to their offsets first.
		return l.stopAt(WaitsFor("an in-sync replica has not caught up with this leader's epoch yet"))
	}
	return l.stampAction(Action{Step: StepLookup})
}

func (l *Leader) reportIf(ready bool, otherwise string) Action {
	if !ready {
		return l.stopAt(WaitsFor("%s", otherwise))
	}
	return l.stampAction(Action{Step: StepAlterPartition, Request: Request{Open: true}})
}

// shorten returns an action that takes records out of the log.
func (l *Leader) shorten(a Action) Action {
	l.progress.holeEnd = 0
	return l.stampAction(a)
}

// HandleAlterResponse takes the controller's answer to StepAlterPartition. The request is repeated until an image shows its result.
func (l *Leader) HandleAlterResponse(attempt Attempt, err error) Action {
	switch {
	case attempt != l.attempt:
		return Action{}
	case err != nil:
		return l.stopAt(WaitsFor("the controller has not changed the partition as its leader asks: %v", err))
	}
	l.pause = MaxPause
	return l.retryLater()
}

// Done reports that an action was carried out. log is the state after it.
func (l *Leader) Done(a Action, log Log) Action {
	switch { // the log has changed, also if the turn is over
	case a.Step == StepTruncate, a.Step == StepSave:
		l.truncatedInEpoch, l.needsNewGeneration = a.Role.Epoch, a.Step == StepSave || log.empty()
	case a.Step == StepSkip && a.From > 0:
		l.progress.missed += a.Offset - a.From
	}
	if a.Attempt != l.attempt {
		return Action{}
	}
	switch a.Step {
	case StepOpen, StepEmpty:
		l.doneAt = log.End
	case StepTruncate, StepSave: // it counts as diverged until the source has answered again, so that link.cut stays for what that may show
		l.pause = 0
		reason := fmt.Sprintf("%d records were cut, and the copy is about to continue", l.fetch.truncating)
		return l.stopBy(l.fetch.active, Stop{Cause: Diverged, RequiredLimit: l.fetch.truncating, Reason: reason})
	case StepStore:
		l.stop, l.byFetch, l.pause, l.fetch.offset = Stop{}, false, 0, log.End
		return l.watch(&log)
	case StepFollow:
		return l.watch(&log)
	}
	return l.stampAction(Action{Step: StepEvaluate})
}

// Failed reports that an action could not be carried out, or that the fetcher has lost its broker.
func (l *Leader) Failed(attempt Attempt, step Step, s Stop) Action {
	if attempt != l.attempt {
		return Action{}
	}
	return l.stopBy(step == StepStore, s)
}

func (l *Leader) stopAt(s Stop) Action { return l.stopBy(false, s) }

// stopBy records why the copy does not advance. One that needs an operator stays so while the source is away: only the source's answer can
// show that the cause is gone.
func (l *Leader) stopBy(fetch bool, s Stop) Action {
	if s.Cause != Waiting || l.stop.Cause <= Waiting {
		l.stop, l.byFetch = s, fetch
	}
	l.stale = l.stale || s.Cause == Stale
	return l.retryLater()
}

// The pauses before a Evaluate.
const (
	minPause = 10 * time.Millisecond
	// MaxPause is also the least time between two saves.
	MaxPause        = time.Second
	maxStoppedPause = 2 * time.Second // for a copy that will hardly continue by itself
)

// retryLater ends the turn. The next one begins after a pause, which is longer each time.
func (l *Leader) retryLater() Action {
	if l.nextAttempt(); l.stale {
		return Action{}
	}
	limit := MaxPause
	if l.stop.Cause > Waiting {
		limit = maxStoppedPause
	}
	l.pause = min(max(2*l.pause, minPause), limit)
	return l.stampAction(Action{Step: StepEvaluate, After: l.pause})
}
