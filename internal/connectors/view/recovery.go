package view

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connectors/view/state"
	"github.com/millrace-io/millrace/internal/sql/incremental"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// recovery is the start of a stored view's shard. It writes nothing before it has passed all checks.
type recovery struct {
	*stored
	image  *state.Image
	old    *state.Checkpoint                   // nil if the shard has none
	read   map[string]map[int32]state.Position // by input: the positions of old that fit the input
	output *output
}

func (s *shard) startStored(ctx context.Context, began time.Time) (_ runner, err error) {
	request, err := rebuildOf(s.host.Partition(rebuildPartition).Stored())
	if err != nil {
		return nil, fmt.Errorf("the request for a rebuild in the view's offsets: %w", err)
	}
	if s.last != nil && s.last.Rebuilt >= request.id { // a lost or older state must not revive a request that discards rows
		request = Rebuild{}
	}
	timely, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	if ready, err := s.openStoredTopics(timely, request); !ready {
		return nil, err
	}
	w, err := s.newWriter(timely, slices.DeleteFunc([]string{s.Name, s.StateTopic(), s.Rejects}, func(topic string) bool { return topic == "" })...)
	if err != nil {
		return nil, err
	}
	r, loading := &recovery{stored: &stored{journal: &journal{writer: w}}}, &stateMemory{pool: s.worker.State}
	defer func() {
		if loading.releaseAll(); err != nil && r.follower != nil {
			r.close()
		} else if err != nil {
			w.close()
		}
	}()
	if err := w.fence(timely); err != nil {
		return nil, err
	}
	if r.image, err = state.Read(ctx, s.client, s.StateTopic(), int32(s.number), loading.holder(forTopic)); err != nil {
		return nil, err
	}
	r.old = r.image.Checkpoint
	if err := s.checkIdentity(r.old); err != nil {
		return nil, err
	}
	request = pendingRebuild(request, r.old)
	if r.follower, err = s.followStored(ctx, s.typesAfter(r.old, request), began); err != nil {
		return nil, err
	}
	r.follower.writer = w
	loading.releaseAll() // the operators take over what the image has, so a state that fitted before still does
	if err := r.recover(ctx, request); err != nil {
		return nil, err
	}
	return r.stored, nil
}

func (s *shard) followStored(ctx context.Context, types *inference, began time.Time) (*follower, error) {
	timely, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	extents, err := Extents(timely, s.client, s.Topics...)
	if err != nil {
		return nil, err
	}
	p, err := s.prepare(ctx, s.config(began), types)
	if err == nil {
		err = s.checkClass(p.class)
	}
	if err != nil {
		return nil, err
	}
	return s.newFollower(timely, p, extents, began)
}

// openStoredTopics creates the topics that the view lacks, unless one that it has lost could still be restored. The first shard does that, and
// the others wait for its checkpoint.
func (s *shard) openStoredTopics(ctx context.Context, request Rebuild) (ready bool, _ error) {
	checkpoints, err := s.Checkpoints(ctx, s.client)
	if errors.Is(err, state.ErrForeign) {
		return false, fmt.Errorf("%w. A view keeps its state only in a topic that it has created; give the view another name", err)
	}
	if err != nil {
		return false, err
	}
	var first *state.Checkpoint
	if len(checkpoints) > 0 {
		first = checkpoints[0]
	}
	if err := s.checkIdentity(first); err != nil {
		return false, err
	}
	if s.number > 0 && (first == nil || first.Rejects != s.Rejects) {
		return false, retry.Sleep(ctx, idlePause)
	}
	isAsked := pendingRebuild(request, first).id != 0
	if first == nil {
		err = s.claimStoredTopics(ctx, checkpoints != nil, isAsked)
	} else if _, err = scan.Describe(ctx, s.client, s.Name); isMissing(err) && isAsked {
		err = s.createOutput(ctx)
	} else if isMissing(err) {
		err = fmt.Errorf("the topic %s was deleted, but the view's state is left. Restore the topic, or let `millrace view rebuild %[1]s` "+
			"write it again", s.Name)
	}
	if err == nil && s.Rejects != "" {
		err = s.claimRejects(ctx, first)
	}
	return err == nil, err
}

func isMissing(err error) bool {
	_, missing := errors.AsType[*scan.Missing](err)
	return missing
}

// claimStoredTopics is for a view without a checkpoint.
func (s *shard) claimStoredTopics(ctx context.Context, hasStateTopic, isAsked bool) error {
	if hasStateTopic {
		detail, err := scan.Describe(ctx, s.client, s.StateTopic())
		if err != nil {
			return err
		}
		if s.stateID == "" || !state.Related(s.stateID, detail.ID.String()) {
			return fmt.Errorf("the topic %s exists, and has no checkpoint of this view. A view keeps its state only in a topic that it has created; "+
				"give the view another name, or delete that topic if nothing uses it", s.StateTopic())
		}
	}
	hasRecords, ofStored, err := s.writersOfOutput(ctx, s.client, -1)
	switch {
	case err != nil:
		return err
	case ofStored && !isAsked:
		return situation{view: s.Name}.errLost()
	case hasRecords && !ofStored && s.Shards > 1 && !s.Append:
		return fmt.Errorf("the topic %s has rows, which a view with shards cannot take over; give the view another name", s.Name)
	}
	if err := s.createOutput(ctx); err != nil {
		return err
	}
	extent, _, err := extentOf(ctx, s.client, s.Name)
	if err != nil {
		return err
	}
	if isCompared := hasRecords && !s.Append; !isCompared && !ofStored && !s.ownsTopic(extent.ID) { // a comparison refuses the rows of others
		return s.errNotOwned()
	}
	if err := s.checkTopic(ctx, s.client); err != nil {
		return err
	}
	id, err := s.createTopic(ctx, s.client, s.stateSpec())
	if id == "" && err == nil && !hasStateTopic {
		return errRestart // someone else has just created it
	}
	s.stateID = cmp.Or(id, s.stateID)
	return err
}

func (s *shard) createOutput(ctx context.Context) error {
	spec := s.tableSpec()
	if s.Append {
		p, err := s.prepare(ctx, s.config(time.Now()), s.inferenceAfter(nil))
		if err != nil {
			return err
		}
		stream := slices.IndexFunc(p.class.Inputs, func(in incremental.Input) bool { return in.Role == incremental.Stream })
		if stream < 0 {
			return errors.New("an appending view needs a stream")
		}
		if spec, err = s.appendSpec(ctx, s.client, p.class.Inputs[stream].Topic); err != nil {
			return err
		}
	}
	id, err := s.createTopic(ctx, s.client, spec)
	s.topicID = cmp.Or(id, s.topicID)
	return err
}

func (r *recovery) recover(ctx context.Context, request Rebuild) error {
	timely, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	found, err := r.inspect(timely, request)
	if err != nil {
		return err
	}
	r.start.request = request
	if r.start.action, err = found.decide(); err != nil {
		return cmp.Or(r.lacksTypes(found), err)
	}
	if err := r.prepareCheckpoint(found); err != nil {
		return err
	}
	if err := r.checkSettings(timely); err != nil {
		return err
	}
	if err := r.apply(timely, found); err != nil {
		return err
	}
	if r.Append {
		r.appended = &appendedRows{partitions: int32(r.output.present.Count), keyed: len(r.Key) > 0}
	} else {
		r.rows = newKeyedRows(r.packer)
	}
	if r.reject = r.rejectRecord; r.isByKey() {
		r.admit = r.checkPlacement
	}
	return r.settle(ctx)
}

// lacksTypes explains other operators for the same query by a source whose records have all expired.
func (r *recovery) lacksTypes(found situation) error {
	for _, in := range r.inputs {
		if in.wasEmpty && found.sameQuery && !found.sameOperators {
			return fmt.Errorf("%s has no record from which the query could learn its types; the view goes on with the next one", in.Topic)
		}
	}
	return nil
}

// inspect compares the checkpoint with the query, the input and the output.
func (r *recovery) inspect(ctx context.Context, request Rebuild) (found situation, err error) {
	if found, err = r.situationOf(ctx, r.client, r.prepared, r.old, request); err != nil {
		return found, err
	}
	if !found.hasState {
		if found.hasRows, found.lost, err = r.writersOfOutput(ctx, r.client, r.number); err != nil {
			return found, err
		}
		if r.old != nil && r.old.Unfinished { // the first generation has written the rows, and was not completed
			found.lost = false
			if r.old.BeganEmpty {
				found.expired = nil
			}
		}
	}
	r.read = make(map[string]map[int32]state.Position)
	for _, in := range r.inputs {
		if !found.hasState || r.old.Sources[in.name].ID == "" {
			continue
		}
		r.read[in.name], err = resumeInput(ctx, in, r.old.Sources[in.name])
		if _, differs := errors.AsType[disagreement](err); differs {
			found.inputDiffers = cmp.Or(found.inputDiffers, err)
		} else if err != nil {
			return found, err
		}
	}
	if r.output, err = r.readOutput(ctx, r.old); err != nil {
		return found, err
	}
	detail, err := scan.Describe(ctx, r.client, r.StateTopic())
	found.outputDiffers, r.topicID, r.stateID = r.output.differs, r.output.present.ID, detail.ID.String()
	return found, err
}

// prepareCheckpoint sets the checkpoint that the journal repeats until the first step, and the one that this step completes.
func (r *recovery) prepareCheckpoint(found situation) (err error) {
	last := state.Checkpoint{View: r.Name, Shard: r.number, Shards: r.shardCount(), Append: r.Append, BeganEmpty: !found.hasRows}
	if r.old != nil {
		last = *r.old
	}
	last.Output, last.Rejects = r.output.positions, r.Rejects
	last.Unfinished = last.Unfinished || !r.Append && (found.outputDiffers != nil || found.lost || found.hasState && r.output.isAltered)
	r.journal.last, r.next = last, last
	r.next.Query, r.next.Columns, r.next.Operators, r.next.Unfinished = r.Query, r.mark(), r.class.Operators, false
	r.next.Rebuilt = max(last.Rebuilt, r.start.request.id)
	if r.last != nil {
		r.next.Rebuilt = max(r.next.Rebuilt, r.last.Rebuilt)
	}
	if r.next.Types, err = json.Marshal(r.types); err != nil {
		return err
	}
	if r.start.action != resume {
		r.next.Generation, r.next.Rejected, r.next.Frozen, r.next.Sources = r.image.NextGeneration(), 0, time.Time{}, nil
	}
	if r.Append && found.hasState && (!found.sameQuery || r.start.action != resume) { // the older rows are not those of this query and state
		r.next.Frozen = time.Now().UTC()
	}
	if found.inputDiffers == nil { // the offsets of another log name other records
		for _, at := range last.Skipped {
			if !slices.Contains(r.skipped, at) {
				r.skipped = append(slices.Clip(r.skipped), at)
			}
		}
	} else {
		r.skipped = nil
	}
	return nil
}

// apply sets the operators and the cursors for the action.
func (r *recovery) apply(ctx context.Context, found situation) error {
	action, since := r.start.action, r.start.request.Since
	r.start.compares = action == recompute || action == freeze
	r.start.obsolete, r.start.hasProcessed = r.image.Obsolete(r.next.Generation), action == resume && found.sameQuery
	r.isDue = action != resume || !found.sameQuery || r.start.request.id != 0 || len(r.start.obsolete) > 0
	if r.rejectsAgain = math.MaxInt64; found.hasState && !r.start.request.Discard && action != rewind {
		r.rejectsAgain = r.old.Rejected
	}
	for _, in := range r.inputs {
		if err := r.position(ctx, in, found.lost); err != nil {
			return err
		}
	}
	switch action {
	case resume:
		r.start.compares = !r.Append && (r.class.Compares || r.journal.last.Unfinished || !found.sameQuery || r.old.Columns != r.mark())
		r.isDue = r.isDue || r.journal.last.Unfinished || r.old.Columns != r.mark()
		if err := r.load(); err != nil {
			return err
		}
	case freeze:
		if err := r.engine.Freeze(since); err != nil {
			return fmt.Errorf("--since cannot keep any rows: %w", err)
		}
		r.next.Frozen, r.replays = since.UTC(), true
	}
	r.start.isClosed = r.closedRows()
	return nil
}

// position moves the cursors of an input to where the action begins. They are at the starts of the logs.
func (r *recovery) position(ctx context.Context, in *input, lost bool) error {
	action, read, since := r.start.action, r.read[in.name], r.start.request.Since
	if action == resume && in.Role == incremental.Versions {
		if in.historyFrom = r.old.Sources[in.name].HistoryFrom; !in.historyFrom.IsZero() {
			r.engine.HistoryFrom(in.index, in.historyFrom)
		}
	} else if in.Role == incremental.Versions { // the new state has none of the versions that the old one has read
		for _, c := range in.cursors {
			c.replayed = 0
		}
	}
	if !in.isStream() || len(in.cursors) == 0 {
		return nil
	}
	var firsts map[int32]int64
	var err error
	switch action {
	case freeze:
		err = checkSince(ctx, in, r.journal.last.Sources[in.name].Partitions, read != nil, lost, since)
	case rewind:
		firsts, err = in.topic.Offsets(ctx, in.partitions(), since.UnixMilli())
	}
	if err != nil {
		return err
	}
	for partition, c := range in.cursors {
		switch p, has := read[partition]; {
		case action == rewind:
			if c.Next = firsts[partition]; c.Next < 0 { // all records are older
				c.Next = c.end
			}
			c.First = c.Next
		case action == freeze: // the frozen rows still have what the deleted records have added
			if read == nil { // and what those of another log have, which may precede offset 0 of this one
				p.First = -1
			}
			c.First, c.replayed = p.First, cmp.Or(c.replayed, c.end)
			if newest := p.Times.Before(c.start); c.start > p.First {
				c.Times = state.Times{{c.start, min(newest, since.UnixMilli()-1)}}
			}
		case has && action == resume:
			c.Position = p
		case has && action == proceed && p.Next >= c.start:
			c.Position = state.Position{First: p.Next, Next: p.Next, Last: p.Last, Hash: p.Hash}
		}
	}
	return nil
}

// load gives the operators their entries.
func (r *recovery) load() error {
	damaged := func(cause error) error {
		return fmt.Errorf("partition %d of %s is incomplete or damaged: %w. Restore that topic, or run `millrace view rebuild %s`, "+
			"with --since TIME or --discard if input has expired", r.number, r.StateTopic(), cause, r.Name)
	}
	for key, value := range r.image.All() {
		err := r.engine.Load(incremental.Entry{Key: key, Value: value})
		if _, lacksMemory := errors.AsType[*outOfMemory](err); lacksMemory || errors.Is(err, incremental.ErrNewerFormat) {
			return err
		} else if err != nil {
			return damaged(err)
		}
	}
	switch count, checksum := r.engine.Digest(); {
	case count != r.old.Entries:
		return damaged(fmt.Errorf("it has %d entries, but its checkpoint counts %d", count, r.old.Entries))
	case checksum != r.old.Checksum:
		return damaged(errors.New("its entries do not have the checksum of its checkpoint"))
	}
	return nil
}

// closedRows returns a test for the rows of the topic that the operators have forgotten, or nil if there are none.
func (r *recovery) closedRows() func(values []plan.Value) bool {
	if !r.engine.HasClosed() {
		return nil
	}
	before, column := r.engine.ClosedBefore(), slices.Index(namesOf(r.Columns), r.choiceOf(r.class, r.query.Columns()).Window)
	return func(values []plan.Value) bool {
		if column < 0 || before.IsZero() {
			return true
		}
		at, layout := timeOf(values[column])
		return layout == "" || at.Before(before)
	}
}

// settle takes back what an unfinished transaction has left. The first checkpoint of a shard also shows that the state topic is the view's,
// and the last one that the topic for rejects is.
func (r *recovery) settle(ctx context.Context) error {
	timely, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	rewrites, err := r.rewrites(timely, r.output.aborted)
	if err != nil {
		return err
	}
	undo := r.image.Undo()
	if r.old != nil && r.old.Rejects == r.Rejects && len(rewrites)+len(undo) == 0 {
		return nil
	}
	return r.journal.write(ctx, r.journal.last, transaction{entries: undo, copies: rewrites})
}
