package view

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/sql/incremental"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// shard decides when a part of a view advances, and keeps its source offset.
type shard struct {
	*task
	number int
	client *kgo.Client // its own, because the fetches of one client queue behind each other
	from   *connect.Partition

	runner   runner // nil before the start, and after an error that the runner does not survive
	restarts int    // since the view has last caught up
	// fallback says why a view that could be resident reruns its query. It lasts until the task restarts.
	fallback string

	// The ids of the topics that the view has created or has written; "" if there is none.
	topicID, stateID, rejectsID string
	skipped                     []connectors.Position

	last      *Refresh // nil before the first
	refreshed bool     // this task has completed a refresh
	notes     []string
	failure   error     // of the last attempt
	fresh     time.Time // the start of the last complete refresh, or of the task
	due       time.Time
	backoff   *retry.Backoff // nil unless the last attempt has failed

	stored   []byte // the offset that was handed to the worker last
	storedAt time.Time
	isUrgent bool // the offset has changed in more than its counts
}

// runner is one of the plans.
type runner interface {
	// advance works for a bounded time, and sets shard.last when the topic has a newer result. It reports whether it has read all input that it
	// has found. The runner is closed after an error, unless that is a pause.
	advance(ctx context.Context, began time.Time) (done bool, _ error)
	close()
}

// pause is an error after which a runner can go on with what it has in memory.
type pause struct{ error }

func (p pause) Unwrap() error { return p.error }

// errRestart ends a runner whose memory is outdated. The next one starts at once.
var errRestart = errors.New("the view's topics have changed while it was running, so it must read them again")

func (t *task) newShard(number int) (_ *shard, err error) {
	s := &shard{task: t, number: number, from: t.host.Partition(partitionOf(number)), fresh: time.Now()}
	stored := s.from.Stored()
	s.topicID, s.stateID, s.skipped, s.stored = stored.Text(topicField), stored.Text(stateField), positionsIn(stored, skippedField), stored.JSON()
	s.rejectsID = stored.Text(rejectsField)
	if s.last = refreshOf(stored); s.last != nil {
		s.fresh = s.last.At
	}
	s.client, err = t.worker.Client()
	return s, err
}

// checkEvery is how often a view that follows its sources checks their settings and log start offsets, and stores its offset while it is quiet.
func (v *View) checkEvery() time.Duration { return max(v.Every, min(10*v.Every, 5*time.Second)) }

func (s *shard) advanceIfDue() {
	began := time.Now()
	if began.Before(s.due) {
		return
	}
	before := s.facts().JSON()
	done, err := s.advance(began)
	if _, paused := errors.AsType[pause](err); err != nil && !paused {
		s.stopRunner()
	}
	if s.fallsBack(err) || s.restartsAtOnce(done, err) || s.skipsRequested(err) {
		done, err = false, nil
	}
	s.isUrgent = s.isUrgent || done && (!s.refreshed || s.failure != nil)
	s.schedule(began, done, err)
	s.isUrgent = s.isUrgent || !bytes.Equal(before, s.facts().JSON())
}

// restartsAtOnce reports whether an error only asks for a new runner. One that repeats is a failure like any other.
func (s *shard) restartsAtOnce(done bool, err error) bool {
	const maxRestarts = 5
	if done && err == nil {
		s.restarts = 0
	}
	if !errors.Is(err, errRestart) && !errors.Is(err, incremental.ErrRestart) {
		return false
	}
	s.restarts++
	return s.restarts <= maxRestarts
}

func (s *shard) advance(began time.Time) (done bool, err error) {
	if s.runner == nil {
		if s.runner, err = s.startRunner(s.taskCtx, began); s.runner == nil || err != nil {
			return false, err
		}
	}
	return s.runner.advance(s.taskCtx, began)
}

// startRunner returns neither a runner nor an error if the offset must be stored first.
func (s *shard) startRunner(ctx context.Context, began time.Time) (runner, error) {
	if s.Stored {
		return s.startStored(ctx, began)
	}
	if created, err := s.openTopic(ctx); created || err != nil {
		return nil, err
	}
	return s.startResident(ctx, began)
}

// openTopic creates the topic of a view that is not stored, or checks it.
func (s *shard) openTopic(ctx context.Context) (created bool, _ error) {
	id, err := s.createTopic(ctx, s.client, s.tableSpec())
	if id != "" { // only the offset can tell a later task that the empty topic is the view's
		s.topicID = id
		return true, nil
	}
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	return false, s.checkTopic(ctx, s.client)
}

func (s *shard) stopRunner() {
	if s.runner != nil {
		s.runner.close()
		s.runner = nil
	}
}

// schedule repeats a failed attempt sooner at first, since its cause may be a moment's outage or a source that is just being created.
func (s *shard) schedule(began time.Time, done bool, failure error) {
	switch {
	case failure != nil:
		if s.failure = failure; s.backoff == nil {
			s.backoff = retry.Between(min(time.Second, s.Every), s.checkEvery())
		}
		const maxRest = 10 * time.Second // after an attempt that was costly
		s.due = time.Now().Add(max(s.backoff.Next(), min(time.Since(began), maxRest)))
	case !done:
		s.due = time.Now()
	default:
		s.failure, s.refreshed, s.fresh, s.due, s.backoff = nil, true, began, began.Add(s.Every), nil
		if s.fallback != "" { // its interval was chosen for a view that costs little
			s.due = began.Add(max(s.Every, 4*time.Since(began)))
		}
	}
}

// progressed notes that a shard which has not caught up yet has written a result, so that it is no longer blocked.
func (s *shard) progressed() { s.failure, s.backoff = nil, nil }

// isWriting reports whether the worker has yet to take some rows of a rerun.
func (s *shard) isWriting() bool {
	r, reruns := s.runner.(*rerun)
	return reruns && r.unstored
}

// records returns the next rows of a rerun, and behind the last one the offset, if that is to be stored.
func (s *shard) records() (records []connect.SourceRecord) {
	if s.isWriting() {
		if records = s.runner.(*rerun).nextRecords(); s.isWriting() {
			return records
		}
		s.isUrgent = true
	}
	if !s.isUrgent && time.Since(s.storedAt) < s.storeEvery() {
		return records
	}
	fields := s.facts()
	if s.last != nil {
		maps.Copy(fields, s.last.fields())
	}
	if text := fields.JSON(); !bytes.Equal(text, s.stored) {
		s.stored, s.storedAt = text, time.Now()
		s.host.RequestCommit()
		records = append(records, connect.SourceRecord{From: s.from, At: fields})
	}
	s.isUrgent = false
	return records
}

// storeEvery is the least time between two offsets of a view that follows its sources.
func (s *shard) storeEvery() time.Duration { return min(time.Second, 2*s.Every) - idlePause }

// facts returns the fields of the offset that do not describe a refresh.
func (s *shard) facts() connect.Fields {
	fields := connect.Fields{topicField: s.topicID}
	if s.stateID != "" {
		fields[stateField] = s.stateID
	}
	if s.rejectsID != "" {
		fields[rejectsField] = s.rejectsID
	}
	setPositions(fields, skippedField, s.skipped)
	if bad, is := errors.AsType[*badRecord](s.failure); is {
		setPositions(fields, badField, []connectors.Position{bad.at})
	}
	return fields
}
