package view

import (
	"context"
	"errors"
	"slices"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connectors/view/state"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/incremental"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	// readSlice is how long a view reads before it returns to its worker. A stored view then commits, so it also bounds a transaction.
	readSlice = 250 * time.Millisecond
	// asOfWait is how long a version of a table may take to arrive after an event that is stamped later.
	asOfWait = 250 * time.Millisecond
	// maxSkew is how far the event time of one partition's backlog may be read ahead of another's. Windows stay open for that difference.
	maxSkew = time.Minute
	// typesEvery is how often a view whose sources grow looks whether their schemas have changed its types.
	typesEvery = time.Minute
)

// follower pushes the records of a view's sources through its operators. Resident and stored views both have one.
type follower struct {
	*shard
	*prepared
	feed   *query.Feed
	engine *incremental.Engine
	inputs []*input
	memory *stateMemory
	writer *writer // nil until it is opened
	packer *packer

	// The hooks of a stored view; each may be nil. admit checks a part before it is pushed. reject reports whether the view goes on
	// without a bad record.
	admit  func(in *input, part scan.Part) error
	reject func(in *input, r *kgo.Record, cause error) bool
	// replays says that records before cursor.replayed may belong to frozen windows.
	replays bool

	read               int64 // records since the last result
	moved              bool  // a cursor has moved since then
	grown              bool  // a record was read since typesAt
	checkedAt, typesAt time.Time
	batch              []scan.Record // reused
	headers            []record.RecordHeader
}

// newFollower takes a query that can be followed, and the extents of its sources from before it was prepared.
func (s *shard) newFollower(ctx context.Context, p *prepared, before map[string]Extent, began time.Time) (_ *follower, err error) {
	f := &follower{shard: s, prepared: p, memory: &stateMemory{pool: s.worker.State}, checkedAt: began, typesAt: began}
	if f.packer, err = s.newPacker(p.query.Columns()); err != nil {
		return nil, err
	}
	if f.inputs, err = s.openInputs(ctx, s.client, s.number, p.class.Inputs); err != nil {
		return nil, err
	}
	for _, in := range f.inputs {
		in.wasEmpty = before[in.Topic].Start == before[in.Topic].End
	}
	if f.feed, err = p.query.Feed(s.taskCtx, lanes(len(s.shards))); err != nil {
		return nil, err
	}
	options := incremental.Options{Output: s.output(), Stored: s.Stored, Now: began, Reserve: f.memory.holder(forOperators)}
	if s.Stored {
		options.Observe = func(input int, partition int32, offset, timeMs int64) {
			f.inputs[input].cursors[partition].Times.Add(offset, timeMs)
		}
	}
	if f.engine, err = incremental.New(f.feed, options); err != nil {
		f.close()
		return nil, err
	}
	return f, nil
}

func (f *follower) close() {
	if f.writer != nil {
		f.writer.close()
	}
	f.memory.releaseAll()
}

// findEnds decides how far the view reads next. It asks for the tables last, so that an event finds the versions that were written before it.
func (f *follower) findEnds(ctx context.Context) error {
	isAsOf := slices.ContainsFunc(f.inputs, func(in *input) bool { return in.Role == incremental.Versions })
	var eventsAt time.Time // when the ends were found up to which the view has events to read
	for _, streams := range []bool{true, false} {
		if isAsOf && !eventsAt.IsZero() {
			if err := retry.Sleep(ctx, asOfWait-time.Since(eventsAt)); err != nil {
				return err
			}
		}
		for _, in := range f.inputs {
			if in.isStream() != streams {
				continue
			}
			if err := in.findEnds(ctx, isAsOf && streams && in.hasBacklog()); err != nil {
				return pauseUnlessReplaced(err)
			}
			if in.wasEmpty && in.hasBacklog() {
				return errRestart
			}
			if in.hasBacklog() && in.endsAt.After(eventsAt) {
				eventsAt = in.endsAt
			}
		}
	}
	return nil
}

// readTables reads the tables to their ends, and reports false if the time is over before.
func (f *follower) readTables(ctx context.Context, until time.Time) (done bool, _ error) {
	for _, in := range f.inputs {
		if in.isStream() {
			continue
		}
		for in.hasBacklog() {
			if time.Now().After(until) {
				return false, nil
			}
			if err := f.readSome(ctx, in, in.partitions()); err != nil {
				return false, err
			}
		}
		// Compaction may have removed a tombstone that the view had not read, and the row would stay for ever. The wall clock counts a suspension.
		if away := max(time.Since(in.readAt), time.Since(in.readAt.Round(0))); in.rules.Compacts && away.Milliseconds() >= in.rules.DeleteRetentionMs {
			return false, errRestart
		}
		in.readAt = time.Now()
		f.limitHistory(in)
	}
	return true, nil
}

// limitHistory tells an as-of join from when on it knows all versions of a table. A version was replaced at the latest by the newest record,
// and only by one that is older than min.compaction.lag.ms.
func (f *follower) limitHistory(in *input) {
	if !in.hasGaps {
		return
	}
	if from := time.UnixMilli(min(in.newest.UnixMilli(), time.Now().UnixMilli()-in.rules.MinCompactionLagMs)).UTC(); from.After(in.historyFrom) {
		in.historyFrom = from
		f.engine.HistoryFrom(in.index, from)
	}
	in.hasGaps = false
}

// readStreams reads the streams to their ends, the oldest records first, and reports false if the time is over before.
func (f *follower) readStreams(ctx context.Context, until time.Time) (done bool, _ error) {
	for first := true; ; first = false {
		in, partitions := f.oldestBacklog()
		if in == nil || !first && time.Now().After(until) {
			return in == nil, nil
		}
		if err := f.readSome(ctx, in, partitions); err != nil {
			return false, err
		}
	}
}

// oldestBacklog returns the stream with the lowest event time that is not at its end, and its partitions near that time.
func (f *follower) oldestBacklog() (oldest *input, partitions []int32) {
	var at time.Time
	for _, in := range f.inputs {
		for partition, c := range in.cursors {
			if !in.isStream() || c.Next >= c.end {
				continue
			}
			if progress := f.engine.Progress(in.index, partition); oldest == nil || progress.Before(at) {
				oldest, at = in, progress
			}
		}
	}
	if oldest == nil {
		return nil, nil
	}
	return oldest, slices.DeleteFunc(oldest.partitions(), func(partition int32) bool {
		c := oldest.cursors[partition]
		return c.Next >= c.end || f.engine.Progress(oldest.index, partition).After(at.Add(maxSkew))
	})
}

func (f *follower) readSome(ctx context.Context, in *input, partitions []int32) error {
	return in.readSome(ctx, partitions, func(c *cursor, part scan.Part) error {
		if in.Role == incremental.Versions {
			if err := in.noteGaps(ctx, c, part); err != nil {
				return err
			}
		}
		if f.admit != nil {
			if err := f.admit(in, part); err != nil {
				return err
			}
		}
		records := part.Records
		if f.replays {
			seen, _ := slices.BinarySearchFunc(records, c.replayed, func(r *kgo.Record, offset int64) int { return int(min(1, max(-1, r.Offset-offset))) })
			f.engine.Replay(true)
			err := f.push(ctx, in, c, records[:seen])
			f.engine.Replay(false)
			if records = records[seen:]; err != nil {
				return err
			}
		}
		if err := f.push(ctx, in, c, records); err != nil {
			return err
		}
		c.Next, f.moved = part.Next, true
		return nil
	})
}

// push moves a cursor over some records. At a bad one that the view may not pass, it returns a pause.
func (f *follower) push(ctx context.Context, in *input, c *cursor, records []*kgo.Record) error {
	if len(f.skipped) > 0 {
		records = slices.DeleteFunc(slices.Clone(records), func(r *kgo.Record) bool { return slices.Contains(f.skipped, positionOf(r)) })
	}
	batch := f.batchOf(records)
	defer func() { // they point into the response
		clear(f.batch)
		clear(f.headers)
	}()
	for len(batch) > 0 {
		taken, err := f.engine.Push(in.index, batch)
		bad, isBad := errors.AsType[*incremental.BadRecord](err)
		if err != nil && !isBad {
			return err
		}
		if isBad {
			if err = f.pass(ctx, in, records[taken], bad); err == nil {
				taken++
			}
		}
		if taken > 0 {
			last := records[taken-1]
			c.Next, c.Last, c.Hash = last.Offset+1, last.Offset, hashInput(last)
			f.read, f.moved, f.grown = f.read+int64(taken), true, true
		}
		if err != nil {
			return err
		}
		batch, records = batch[taken:], records[taken:]
	}
	return nil
}

func positionOf(r *kgo.Record) connectors.Position {
	return connectors.Position{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset}
}

func hashInput(r *kgo.Record) uint64 {
	return state.HashRecord(r.Key, r.Value, r.Timestamp.UnixMilli())
}

func (f *follower) batchOf(records []*kgo.Record) []scan.Record {
	f.batch, f.headers = f.batch[:0], f.headers[:0]
	for _, r := range records {
		first := len(f.headers)
		for _, h := range r.Headers {
			f.headers = append(f.headers, record.RecordHeader{Key: unsafe.Slice(unsafe.StringData(h.Key), len(h.Key)), Value: h.Value})
		}
		f.batch = append(f.batch, scan.Record{Partition: r.Partition, Appended: r.Attrs.TimestampType() == 1,
			Record: record.Record{Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli(), Key: r.Key, Value: r.Value, Headers: f.headers[first:]}})
	}
	return f.batch
}

// pass returns nil if the view goes on without a bad record.
func (f *follower) pass(ctx context.Context, in *input, r *kgo.Record, cause *incremental.BadRecord) error {
	if !cause.Late && r.Offset >= in.cursors[r.Partition].sampled { // the record may only be the first with a newer schema
		if err := f.checkTypes(ctx); err != nil {
			return err
		}
	}
	if f.reject != nil && f.reject(in, r, cause) {
		return nil
	}
	return pause{&badRecord{at: positionOf(r), view: f.Name, timestamp: r.Timestamp, cause: cause}}
}

// checkTypes returns errRestart if the newest records of the sources would give the query other types than it has.
func (f *follower) checkTypes(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	now, err := f.prepare(ctx, f.config(time.Now()), f.types.clone())
	switch {
	case IsOfQuery(err), err == nil && now.signature() != f.signature():
		return errRestart
	case err != nil:
		return pauseUnlessReplaced(err)
	}
	f.typesAt, f.grown = time.Now(), false
	for _, in := range f.inputs {
		for _, c := range in.cursors {
			c.sampled = c.end
		}
	}
	return nil
}

// check is for each checkEvery. It notices what the records of the sources do not show.
func (f *follower) check(ctx context.Context) error {
	for _, in := range f.inputs {
		starts := make(map[int32]int64)
		for partition, c := range in.cursors {
			starts[partition] = c.start
		}
		if err := in.inspect(ctx, f.number, f.shardCount()); err != nil {
			return pauseUnlessReplaced(err)
		}
		for partition, c := range in.cursors {
			if in.Role == incremental.Table && c.start > starts[partition] { // the table may have lost rows, which only a new reading shows
				return errRestart
			}
		}
	}
	if err := f.feed.RefreshBreaks(ctx); err != nil {
		return pause{err}
	}
	if f.grown && time.Since(f.typesAt) >= typesEvery {
		return f.checkTypes(ctx)
	}
	return nil
}

// observations returns what the records so far have shown that the user should know.
func (f *follower) observations() []string {
	return slices.Concat(f.feed.Notes(), f.engine.LateVersions())
}

// step ends a step of the operators. If they cannot give a result yet, the error is a pause.
func (f *follower) step(ctx context.Context, now time.Time) (*incremental.Step, error) {
	var partitions []incremental.Partition
	for _, in := range f.inputs {
		for partition, c := range in.cursors {
			if in.Lateness {
				partitions = append(partitions, incremental.Partition{Input: in.index, Number: partition, AtEnd: c.Next >= c.latest})
			}
		}
	}
	step, err := f.engine.Step(now, partitions)
	blocked, isBlocked := errors.AsType[*incremental.Blocked](err)
	if !isBlocked {
		return step, err
	}
	if f.grown {
		if err := f.checkTypes(ctx); err != nil {
			return nil, err
		}
	}
	if r := blocked.Record; r != nil {
		err = &badRecord{at: connectors.Position{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset}, view: f.Name, cause: err, isTaken: true}
	}
	return nil, pause{err}
}

// addRows takes the changes of a step of a keyed view.
func (f *follower) addRows(step *incremental.Step, rows *keyedRows) error {
	for c := range step.Changes {
		if err := rows.add(c); err != nil {
			return err
		}
		if rows.bytes > f.memory.bytes[forRows] {
			if err := f.memory.hold(forRows, rows.bytes+64<<10); err != nil {
				return err
			}
		}
	}
	return nil
}

// compare reads the view's topic, and returns how it differs from rows, which are the whole result.
func (f *follower) compare(ctx context.Context, rows *keyedRows, limit func(*comparison)) (*Difference, error) {
	cfg := f.config(time.Now())
	cfg.Budget.Memory = max(cfg.Budget.Memory, 3*f.memory.pool.Size())
	defer f.memory.release(forTopic)
	var exhausted error // a query only says that its answer is incomplete
	cfg.Reserve = func(bytes int64) error {
		if err := f.memory.hold(forTopic, bytes); err != nil {
			exhausted = err
		}
		return exhausted
	}
	c := f.newComparison(cfg)
	if limit != nil {
		limit(c)
	}
	if err := c.readTopic(ctx); err != nil {
		if exhausted != nil {
			return nil, exhausted
		}
		return nil, pause{err}
	}
	return rows.compareWith(c)
}

// checkSizes returns a *largeRow if the view's topic would refuse one of the changes.
func (f *follower) checkSizes(ctx context.Context, changes []change) error {
	for _, c := range changes {
		large, err := f.tooLarge(ctx, c, f.writer.limits[f.Name])
		if large != nil {
			return large
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// publish describes the result that the view's topic has now. ends are those of that topic.
func (f *follower) publish(began time.Time, rows int64, written *Difference, ends map[int32]int64) *Refresh {
	r := &Refresh{At: began, TookMs: time.Since(began).Milliseconds(), Rows: rows, Written: written.Missing + written.Changed, Deleted: written.Extra,
		Read: f.read, Memory: f.memory.total(), MemoryLimit: f.memory.pool.Size(), Choice: f.choiceOf(f.class, f.query.Columns()), inference: f.types,
		Sources: make(map[string]Extent), Positions: map[string]map[int32]int64{f.Name: ends}, Watermark: f.engine.Watermark().UTC()}
	for _, in := range f.inputs {
		if r.Positions[in.Topic] == nil {
			r.Positions[in.Topic] = make(map[int32]int64)
		}
		for partition, c := range in.cursors {
			if other, has := r.Positions[in.Topic][partition]; !has || c.Next < other {
				r.Positions[in.Topic][partition] = c.Next
			}
		}
		r.Sources[in.Topic] = Extent{ID: in.id(), End: sum(r.Positions[in.Topic])}
	}
	f.last, f.read, f.moved = r, 0, false
	return r
}

// isQuiet reports whether the last result needs no new description: nothing has changed, and it is recent.
func (f *follower) isQuiet(began time.Time, written *Difference) bool {
	return f.refreshed && !f.moved && written.Equal() && began.Sub(f.last.At) < f.checkEvery()
}
