package view

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connectors/view/state"
	"github.com/millrace-io/millrace/internal/sql/incremental"
	"github.com/millrace-io/millrace/internal/sql/plan"
)

// phase is how far a stored view has come since its start.
type phase int

const (
	loadingTables phase = iota // it reads its tables for the first time
	building                   // it reads its streams up to fixed offsets, and writes nothing before it has reached them
	following                  // it commits after each slice of input
)

// stored commits the rows of each step together with the changed state and a checkpoint. recovery.go starts it.
type stored struct {
	*follower
	journal *journal
	start   start
	phase   phase
	// next is the checkpoint that the next commit completes. It differs from that of the journal by what the start has decided.
	next state.Checkpoint

	// What the next commit writes. A view has either rows or appended.
	rows     *keyedRows
	appended *appendedRows
	entries  []state.Record
	rejects  []*kgo.Record
	isDue    bool // even if all of these are empty

	isReading bool // the ends of the inputs are set, and the phase must reach them
	// rejectsAgain is how many records a new generation may still reject among those that the old one has read.
	rejectsAgain int64
}

// start is what the recovery has decided.
type start struct {
	action
	request Rebuild // zero unless one is pending
	// compares says that the first result is compared with the whole topic, except for the rows of which isClosed holds. That may be nil.
	compares bool
	isClosed func(values []plan.Value) bool
	// hasProcessed says that each bad record before cursor.replayed was already rejected, or does not count.
	hasProcessed bool
	obsolete     []state.Record // tombstones, for after the first commit
}

func (s *stored) advance(ctx context.Context, began time.Time) (done bool, err error) {
	done, err = s.readAndCommit(ctx, began)
	if _, deleted := errors.AsType[*deletedInput](err); deleted { // the next start names the remedy
		return false, errRestart
	}
	if bad, is := errors.AsType[*badRecord](err); is {
		bad.advice = s.expiry(ctx, bad)
	}
	return done, err
}

func (s *stored) readAndCommit(ctx context.Context, began time.Time) (done bool, err error) {
	if err := s.check(ctx, began); err != nil {
		return false, err
	}
	if err := s.resolveMisfits(ctx); err != nil {
		return false, err
	}
	if !s.isReading {
		if err := s.findEnds(ctx); err != nil {
			return false, err
		}
		s.isReading = true
	}
	until := time.Now().Add(readSlice)
	if done, err = s.readTables(ctx, until); !done {
		return false, err
	}
	if s.phase == loadingTables {
		if err := s.firstStep(ctx, began); err != nil {
			s.isReading = false // a later record of a table may correct it
			return false, err
		}
	}
	if s.phase == building && s.start.action == replay {
		s.stopAtCheckpoint()
	}
	done, stopped := s.readStreams(ctx, until)
	if s.phase == building && !done {
		if stopped == nil {
			stopped = s.dropReplayed(ctx, began)
		}
		return false, stopped
	}
	s.isReading = false
	if _, isBad := errors.AsType[*badRecord](stopped); stopped != nil && !isBad {
		return false, stopped
	}
	if s.phase == building && s.Append {
		if err = s.dropReplayed(ctx, began); err == nil {
			s.phase = following
		}
		return false, err
	}
	if err := s.finishStep(ctx, began, done); err != nil {
		return false, err
	}
	if stopped == nil {
		s.progressed()
	}
	return done, stopped
}

// firstStep follows the tables. Its rows are those of the loaded state, which the topic has unless the start has found a reason to doubt that.
func (s *stored) firstStep(ctx context.Context, now time.Time) error {
	if err := s.takeStep(ctx, now, s.start.compares || s.start.action == begin); err != nil {
		return err
	}
	s.phase = following
	if s.start.compares || s.start.action == replay {
		s.phase = building
	}
	return nil
}

// stopAtCheckpoint keeps a replay from reading records whose rows the topic lacks.
func (s *stored) stopAtCheckpoint() {
	for _, in := range s.inputs {
		for _, c := range in.cursors {
			if in.isStream() {
				c.end = min(c.end, c.replayed)
			}
		}
	}
}

// dropReplayed frees the rows that an appending view has computed again. A keyed view takes no step while it builds, because the watermark
// would then pass records that it has not passed the first time.
func (s *stored) dropReplayed(ctx context.Context, now time.Time) error {
	if !s.Append {
		return nil
	}
	return s.takeStep(ctx, now, false)
}

// takeStep adds the entries of a step to the next commit, and its rows too if they count.
func (s *stored) takeStep(ctx context.Context, now time.Time, rowsCount bool) error {
	step, err := s.step(ctx, now)
	if err != nil {
		return err
	}
	bytes := s.memory.bytes[forEntries]
	for _, e := range step.Entries {
		s.entries = append(s.entries, state.Entry(s.next.Generation, e.Key, e.Value))
		bytes += int64(entrySize + len(e.Key) + len(e.Value))
	}
	s.next.Entries, s.next.Checksum = step.Count, step.Checksum
	switch err := s.memory.hold(forEntries, bytes); {
	case err != nil || !rowsCount:
		return err
	case s.Append:
		return s.addAppended(ctx, step)
	}
	return s.addRows(step, s.rows)
}

// entrySize is what an entry that waits for its commit takes besides its key and its value, in bytes.
const entrySize = 96

func (s *stored) finishStep(ctx context.Context, began time.Time, atEnd bool) error {
	if err := s.takeStep(ctx, began, true); err != nil {
		return err
	}
	if forget := s.start.request.Forget; len(forget) > 0 {
		s.start.request.Forget = nil
		s.host.Event("the view has removed entries from its state, as a user has asked", "entries", s.engine.Forget(forget))
		if err := s.takeStep(ctx, began, true); err != nil {
			return err
		}
	}
	d, err := s.difference(ctx)
	if err != nil {
		return err
	}
	if s.isDue || s.moved || !d.Equal() || len(s.entries) > 0 {
		if err := s.commit(ctx, began, d); err != nil {
			return err
		}
	} else if s.isQuiet(began, d) {
		return nil
	}
	ends := make(map[int32]int64)
	for partition, p := range s.journal.last.Output.Partitions {
		ends[partition] = p.Next
	}
	r := s.publish(began, s.next.Rows, d, ends)
	r.Rejected, r.Frozen, r.Rebuilt, r.isCatchingUp = s.next.Rejected, s.next.Frozen, s.next.Rebuilt, !atEnd && !s.refreshed
	return nil
}

// difference returns what the next commit writes to the view's topic. Its Rows is the number by which the view's rows grow.
func (s *stored) difference(ctx context.Context) (d *Difference, err error) {
	if s.Append {
		err := s.resolveMisfits(ctx)
		return s.appended.difference(), err
	}
	if err := s.rows.check(); err != nil {
		return nil, pause{err}
	}
	if d = s.rows.difference(); s.start.compares {
		ctx, cancel := context.WithTimeout(ctx, s.Timeout)
		defer cancel()
		if d, err = s.compare(ctx, s.rows, s.limitComparison); err != nil {
			return nil, err
		}
		d.Rows -= s.next.Rows
	}
	err = s.checkSizes(ctx, d.changes)
	if large, is := errors.AsType[*largeRow](err); is && limitOf(ctx, s.client, s.Name) == large.limit {
		return nil, pause{err}
	} else if is {
		return nil, errRestart // a producer keeps the limit that it has begun with
	}
	return d, err
}

func (s *stored) limitComparison(c *comparison) {
	c.isClosed = s.start.isClosed
	c.owns = func(text string) bool {
		shard, _, has := parseStep(text)
		return has && shard == s.number || !has && s.number == 0
	}
}

// commit makes the topics have the present state and its rows.
func (s *stored) commit(ctx context.Context, now time.Time, d *Difference) error {
	s.next.At, s.next.Watermark, s.next.Closed, s.next.Skipped = now.UTC(), s.engine.Watermark().UTC(), s.engine.HasClosed(), s.skipped
	s.next.Rows += d.Rows
	s.next.Rejected += int64(len(s.rejects))
	s.next.Sources = make(map[string]state.Topic, len(s.inputs))
	for _, in := range s.inputs {
		s.next.Sources[in.name] = in.positions()
	}
	batch := transaction{entries: s.entries, changes: d.changes, others: s.rejects}
	if s.Append {
		batch.place = s.appended.place
	}
	if err := s.journal.commit(ctx, s.next, batch); err != nil {
		return err
	}
	if err := s.journal.remove(ctx, s.start.obsolete); err != nil {
		return err
	}
	if len(s.rejects) > 0 {
		// Verdict: setting rejects.topic: Without it, such a record blocks the view.
		s.host.Skipped(len(s.rejects), "as rejects.topic says")
	}
	s.phase, s.start, s.entries, s.rejects, s.isDue, s.replays = following, start{hasProcessed: s.start.hasProcessed}, nil, nil, false, false
	if s.Append {
		s.appended.reset()
	} else {
		s.rows.reset()
	}
	s.memory.release(forRows)
	s.memory.release(forEntries)
	return nil
}

// rejectRecord implements follower.reject.
func (s *stored) rejectRecord(in *input, r *kgo.Record, cause error) bool {
	isReplayed := r.Offset < in.cursors[r.Partition].replayed
	switch {
	case isReplayed && s.start.action == replay:
		return true
	case s.Rejects == "":
		return false
	case isReplayed && s.start.hasProcessed:
		return true
	case isReplayed && s.rejectsAgain == 0: // the old generation has counted a record that the new one would lack
		return false
	case isReplayed:
		s.rejectsAgain--
	}
	s.rejects = append(s.rejects, s.rejectOf(r, cause))
	return true
}

// rejectOf returns the copy of a record for the topic of rejects.
func (s *stored) rejectOf(r *kgo.Record, cause error) *kgo.Record {
	return &kgo.Record{Topic: s.Rejects, Partition: -1, Key: r.Key, Value: r.Value, Headers: append(r.Headers[:len(r.Headers):len(r.Headers)],
		kgo.RecordHeader{Key: RejectViewHeader, Value: []byte(s.Name)},
		kgo.RecordHeader{Key: RejectTopicHeader, Value: []byte(r.Topic)},
		kgo.RecordHeader{Key: RejectPartitionHeader, Value: strconv.AppendInt(nil, int64(r.Partition), 10)},
		kgo.RecordHeader{Key: RejectOffsetHeader, Value: strconv.AppendInt(nil, r.Offset, 10)},
		kgo.RecordHeader{Key: RejectReasonHeader, Value: fmt.Appendf(nil, "%.1000s", cause)})}
}

// expiry says when retention will delete the record that blocks the view, and the unread ones behind it.
func (s *stored) expiry(ctx context.Context, bad *badRecord) string {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	retention, err := durationOf(ctx, s.client, bad.at.Topic, "retention.ms")
	if rules := s.inputOf(bad.at.Topic).rules; err != nil || retention < 0 || !rules.Deletes || bad.timestamp.IsZero() {
		return ""
	}
	return fmt.Sprintf("Retention begins to delete the unread records at %s.", bad.timestamp.Add(retention).UTC().Format(time.RFC3339))
}

func (s *stored) inputOf(topic string) *input {
	for _, in := range s.inputs {
		if in.Topic == topic {
			return in
		}
	}
	panic("the view does not read " + topic)
}

// check makes the checks of each checkEvery.
func (s *stored) check(ctx context.Context, began time.Time) error {
	if began.Sub(s.checkedAt) < s.checkEvery() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	if err := s.follower.check(ctx); err != nil {
		return err
	}
	if err := s.checkOwnTopics(ctx); isMissing(err) {
		return errRestart
	} else if err != nil {
		return pauseUnlessReplaced(err)
	}
	if err := s.checkSettings(ctx); err != nil {
		return pause{err}
	}
	s.checkedAt = began
	return nil
}

// checkOwnTopics returns errRestart if the state topic or the view's topic was replaced, or if rows of a keyed view were deleted.
func (s *stored) checkOwnTopics(ctx context.Context) error {
	detail, err := scan.Describe(ctx, s.client, s.StateTopic())
	if err != nil {
		return err
	}
	extent, _, err := extentOf(ctx, s.client, s.Name)
	if err != nil {
		return err
	}
	var start int64
	for _, p := range s.journal.last.Output.Partitions {
		start += p.First
	}
	if detail.ID.String() != s.stateID || extent.ID != s.topicID || !s.Append && extent.Start > start {
		return errRestart
	}
	return nil
}

// checkSettings refuses topics whose settings or partitions would make the result wrong.
func (s *stored) checkSettings(ctx context.Context) error {
	s.notes = s.observations()
	for _, in := range s.inputs {
		if err := s.checkCompaction(in.Topic, !in.isStream(), in.rules); err != nil {
			return err
		}
		if in.Role == incremental.Table && in.rules.Expires() {
			s.notes = appendNew(s.notes, retentionNote(in.Topic))
		}
	}
	if err := s.checkPartitionCounts(); err != nil {
		return err
	}
	if err := s.checkTopic(ctx, s.client); err != nil {
		return err
	}
	return s.checkStateTopic(ctx, s.client)
}
