package view

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/incremental"
	"github.com/millrace-io/millrace/internal/sql/query"
)

// resident reads its whole input at the start, repairs its topic as a rerun does, and then writes the changes of each step.
type resident struct {
	*follower
	rows    *keyedRows
	sources []query.Source // as of the last check

	isReading bool      // the ends of the inputs are set, and not all are reached
	readFrom  time.Time // when they were set, which is the value of now()

	// topic is what the view's topic is like if only this task has written since its comparison; the zero value before that.
	// A former task may write at any time, and the view must then compare again.
	topic Extent
	ends  map[int32]int64
	count int64 // of its rows
}

// startResident returns a resident view if the query allows that, and else one that reruns it.
func (s *shard) startResident(ctx context.Context, began time.Time) (runner, error) {
	if s.fallback != "" {
		return s.newRerun(s.fallback), nil
	}
	timely, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	extents, err := s.extents(timely)
	if err != nil {
		return nil, err
	}
	p, err := s.prepare(ctx, s.config(began), s.inferenceAfter(s.last))
	if err == nil {
		err = s.checkClass(p.class)
	}
	if err != nil {
		return nil, err
	}
	if p.class.Kind == incremental.Rerun {
		return s.newRerun(p.class.Reason), nil
	}
	f, err := s.newFollower(timely, p, extents, began)
	if err != nil {
		return nil, err
	}
	r := &resident{follower: f, rows: newKeyedRows(f.packer)}
	if err := r.checkSources(timely, began); err != nil {
		r.close()
		return nil, err
	}
	for _, in := range r.inputs {
		for partition, c := range in.cursors {
			c.Next = max(c.Next, r.firstNeeded(in, partition))
		}
	}
	if r.writer, err = s.newWriter(timely, s.Name); err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

// firstNeeded returns the first offset within the query's bounds on rowtime and rowoffset.
func (r *resident) firstNeeded(in *input, partition int32) int64 {
	var firsts []int64
	for _, s := range r.sources {
		if from, has := s.From[partition]; has && s.Topic == in.Topic && s.Latest != in.isStream() {
			firsts = append(firsts, from)
		}
	}
	if len(firsts) == 0 {
		return 0
	}
	return slices.Min(firsts)
}

// fallsBack reports whether an error has just made a resident view rerun its query, which may not have that error.
func (s *shard) fallsBack(err error) bool {
	if err == nil || s.Stored || s.fallback != "" {
		return false
	}
	if _, reruns := s.runner.(*rerun); reruns {
		return false
	}
	_, isLarge := errors.AsType[*largeRow](err)
	_, isBlocked := errors.AsType[*incremental.Blocked](err)
	_, isBad := errors.AsType[*incremental.BadRecord](err)
	switch exhausted, lacksMemory := errors.AsType[*outOfMemory](err); {
	case lacksMemory:
		s.fallback = "The view cannot be resident, because " + exhausted.Error() + "."
	case isLarge:
		s.fallback = "A row was larger than the max.message.bytes of the view's topic. The view becomes resident again when its task restarts."
	case (isBlocked || isBad || IsOfQuery(err)) && s.inferenceAfter(s.last).mayGiveUp():
		s.fallback = "The view has run without inferred types, and has failed with them. It becomes resident again when its task restarts."
	default:
		return false
	}
	s.stopRunner()
	s.host.Event("the view reruns its query from now on", "reason", s.fallback)
	return true
}

// checkSources makes the checks of a rerun at this time.
func (r *resident) checkSources(ctx context.Context, now time.Time) error {
	sources := r.sources
	if sources == nil || r.outline.Clock || r.hasLostRecords() {
		p, err := r.prepare(ctx, r.config(now), r.types.clone())
		if IsOfQuery(err) {
			return errRestart
		}
		if err == nil {
			sources, err = p.query.Locate(ctx)
		}
		if err != nil {
			return pauseUnlessReplaced(err)
		}
	}
	c := r.newComparison(r.config(now))
	c.last, c.sources = r.last, sources
	if err := c.checkSources(ctx); err != nil {
		return err
	}
	r.sources, r.notes = sources, append(c.Notes, r.observations()...)
	return nil
}

// hasLostRecords reports whether the start of a log has moved since the sources were located.
func (r *resident) hasLostRecords() bool {
	for _, s := range r.sources {
		for _, in := range r.inputs {
			for partition, c := range in.cursors {
				if in.Topic == s.Topic && c.start > s.Start[partition] {
					return true
				}
			}
		}
	}
	return false
}

func (r *resident) check(ctx context.Context, began time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	if err := r.follower.check(ctx); err != nil {
		return err
	}
	if r.topic != (Extent{}) {
		now, _, err := extentOf(ctx, r.client, r.Name)
		if _, missing := errors.AsType[*scan.Missing](err); missing || err == nil && now != r.topic {
			return errRestart
		}
		if err != nil {
			return pause{err}
		}
	}
	if err := r.checkTopic(ctx, r.client); err != nil {
		return pause{err}
	}
	if err := r.checkSources(ctx, began); err != nil {
		return err
	}
	r.checkedAt = began
	return nil
}

func (r *resident) advance(ctx context.Context, began time.Time) (done bool, err error) {
	if began.Sub(r.checkedAt) >= r.checkEvery() {
		if err := r.check(ctx, began); err != nil {
			return false, err
		}
	}
	if !r.isReading {
		if err := r.findEnds(ctx); err != nil {
			return false, err
		}
		r.isReading, r.readFrom = true, began
	}
	until := time.Now().Add(readSlice)
	if done, err = r.readTables(ctx, until); done {
		done, err = r.readStreams(ctx, until)
	}
	if _, deleted := errors.AsType[*deletedInput](err); deleted { // the checks of the next start decide whether that matters
		return false, errRestart
	}
	if r.isReading = !done && err == nil; !done {
		return false, err
	}
	return true, r.write(ctx, r.readFrom)
}

// write ends a step, and brings the topic to its result.
func (r *resident) write(ctx context.Context, began time.Time) error {
	step, err := r.step(ctx, began)
	if err != nil {
		return err
	}
	if err := r.addRows(step, r.rows); err != nil {
		return err
	}
	if err := r.rows.check(); err != nil {
		return pause{err}
	}
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	isFirst := r.topic == Extent{}
	d, err := r.difference(ctx)
	if err != nil {
		return err
	}
	if err := r.send(ctx, d.changes); err != nil {
		return err
	}
	r.count += d.Rows
	r.rows.reset()
	r.memory.release(forRows)
	if isFirst || !r.isQuiet(began, d) {
		r.publish(began, r.count, d, maps.Clone(r.ends)).windows = windowsOf(r.sources)
	}
	return nil
}

// difference compares the first result with the topic. Later ones need no comparison.
func (r *resident) difference(ctx context.Context) (*Difference, error) {
	if r.topic != (Extent{}) {
		return r.rows.difference(), nil
	}
	extent, ends, err := extentOf(ctx, r.client, r.Name)
	if err != nil {
		return nil, pauseUnlessReplaced(err)
	}
	d, err := r.compare(ctx, r.rows, nil)
	if err != nil {
		return nil, err
	}
	if err := r.claimTopic(d, extent.ID); err != nil {
		return nil, pause{err}
	}
	r.topic, r.ends = extent, ends
	return d, nil
}

func (r *resident) send(ctx context.Context, changes []change) error {
	if len(changes) == 0 {
		return nil
	}
	if err := r.checkSizes(ctx, changes); err != nil {
		return err
	}
	if err := r.worker.Owned(ctx); err != nil {
		return err
	}
	for _, c := range changes {
		record, err := r.encode(ctx, c)
		if err != nil {
			return err
		}
		r.writer.send(ctx, record)
	}
	written, err := r.writer.flush(ctx)
	r.topic.End += written.records
	for partition, last := range written.last {
		r.ends[partition] = last.Offset + 1
	}
	return err
}
