package view

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connectors/view/state"
	"github.com/millrace-io/millrace/internal/sql/incremental"
)

// A restore, a promoted link or a mirror may return the state, the input and the output of a view to different moments. This file finds out
// whether a checkpoint still fits the two others.

// disagreement is the error of a topic that does not have what a checkpoint says. Any other error only means that the check has failed.
type disagreement struct{ error }

func (d disagreement) Unwrap() error { return d.error }

// logCheck compares positions with the log of one topic.
type logCheck struct {
	tail *scan.Tail
	// isOriginal says that the topic is that of the checkpoint, or a restored copy. A mirrored or recreated one only looks like it.
	isOriginal bool
	compacts   bool
	hash       func(*kgo.Record) uint64
}

// resume returns the offset behind a position. That precedes Next if the last record is there, since a copy may lack the markers behind it.
func (l logCheck) resume(ctx context.Context, log scan.Range, p state.Position) (next int64, _ error) {
	differs := func(format string, args ...any) (int64, error) {
		return 0, disagreement{fmt.Errorf("partition %d of %s %s", log.Partition, l.tail.Topic, fmt.Sprintf(format, args...))}
	}
	if p.Hash != 0 && log.From <= p.Last && p.Last < log.To {
		r, err := recordAt(ctx, l.tail, log.Partition, p.Last)
		switch {
		case err != nil:
			return 0, err
		case r != nil && l.hash(r) == p.Hash:
			return p.Last + 1, nil
		case r != nil || !l.compacts:
			return differs("has another record at offset %d than the view's state knows", p.Last)
		}
	}
	switch {
	case p.Next > log.To:
		return differs("ends at offset %d, but the view's state has reached offset %d", log.To, p.Next)
	case p.Next > 0 && !l.isOriginal:
		return differs("belongs to another topic of that name than the view's state knows")
	}
	return p.Next, nil
}

// resumeInput sets cursor.replayed to the positions of a checkpoint, and returns these.
func resumeInput(ctx context.Context, in *input, old state.Topic) (map[int32]state.Position, error) {
	check := logCheck{tail: &in.tail, isOriginal: state.Related(old.ID, in.id()), compacts: in.rules.Compacts, hash: hashInput}
	for partition, p := range old.Partitions {
		if in.cursors[partition] == nil && p.Next > 0 {
			return nil, disagreement{fmt.Errorf("%s lacks the partition %d, which the view has read", in.Topic, partition)}
		}
	}
	positions := make(map[int32]state.Position)
	var deleted error
	for _, partition := range in.partitions() {
		c, p := in.cursors[partition], old.Partitions[partition]
		var err error
		if p.Next, err = check.resume(ctx, scan.Range{Partition: partition, From: c.start, To: c.end}, p); err != nil {
			return nil, err
		}
		if p.Next < c.start && in.Role != incremental.Table { // a table is read again, and says by itself whether it lacks rows
			deleted = disagreement{&deletedInput{in.Topic, scan.Range{Partition: partition, From: p.Next, To: c.start}}}
		}
		c.replayed, positions[partition] = p.Next, p
	}
	return positions, deleted
}

// output is what a start has found in the view's topic.
type output struct {
	present state.Topic // its ends, as the positions of a view that accepts it as it is
	// differs is nil if the topic ends, for this shard, with the rows of the checkpoint. positions are then those of the checkpoint.
	differs   error
	positions state.Topic
	// isAltered says that the first records were deleted since, or that someone who is not a stored view has written a row. A tombstone does
	// not count, because that is how a user erases a row.
	isAltered bool
	aborted   map[string]bool // the keys of this shard's records whose transaction was aborted since
}

// readOutput compares the view's topic with a checkpoint, which may be nil.
func (s *shard) readOutput(ctx context.Context, old *state.Checkpoint) (*output, error) {
	tail := scan.Tail{Client: s.client, Topic: s.Name, Isolation: scan.Settled}
	ranges, err := tail.Ranges(ctx)
	if err != nil {
		return nil, err
	}
	o := &output{present: state.Topic{ID: tail.ID.String(), Count: len(ranges), Partitions: make(map[int32]state.Position)}, aborted: make(map[string]bool)}
	for _, r := range ranges {
		o.present.Partitions[r.Partition] = state.Position{First: r.From, Next: r.To}
	}
	if o.positions = o.present; old == nil {
		return o, nil
	}
	o.positions.Partitions = make(map[int32]state.Position)
	err = s.checkOutput(ctx, &tail, ranges, old, o)
	if _, differs := errors.AsType[disagreement](err); differs {
		o.differs, o.positions, err = err, o.present, nil
	}
	return o, err
}

func (s *shard) checkOutput(ctx context.Context, tail *scan.Tail, ranges []scan.Range, old *state.Checkpoint, o *output) error {
	check := logCheck{tail: tail, isOriginal: state.Related(old.Output.ID, o.present.ID), compacts: !s.Append, hash: hashOutput}
	for partition, p := range old.Output.Partitions {
		if int(partition) >= len(ranges) && p.Next > 0 {
			return disagreement{fmt.Errorf("%s lacks the partition %d, which the view has written", s.Name, partition)}
		}
	}
	for i, r := range ranges {
		p := old.Output.Partitions[r.Partition]
		var err error
		if p.Next, err = check.resume(ctx, r, p); err != nil {
			return err
		}
		o.isAltered = o.isAltered || r.From > p.First
		p.First = r.From
		o.positions.Partitions[r.Partition], ranges[i].From = p, max(r.From, p.Next)
	}
	isLater := func(r *kgo.Record) bool {
		shard, step, has := stepOf(r)
		return has && shard == s.number && step > old.Step
	}
	err := tail.Read(ctx, ranges, func(part scan.Part) error {
		for _, r := range part.Records {
			if isLater(r) {
				return disagreement{fmt.Errorf("the record at offset %d of partition %d of %s is newer than the view's state", r.Offset, r.Partition, s.Name)}
			}
			_, _, has := stepOf(r)
			o.isAltered = o.isAltered || !has && r.Value != nil
		}
		return nil
	})
	if err != nil || s.Append {
		return err
	}
	all := scan.Tail{Client: s.client, Topic: s.Name, ID: tail.ID, Isolation: scan.Uncommitted}
	return all.Read(ctx, ranges, func(part scan.Part) error {
		for _, r := range part.Records {
			if isLater(r) {
				o.aborted[string(r.Key)] = true
			}
		}
		return nil
	})
}

// rewrites returns the last committed record of each of some keys again, or a tombstone. A consumer with read_uncommitted has seen the aborted
// records of these keys, and would keep them.
func (s *shard) rewrites(ctx context.Context, keys map[string]bool) (records []*kgo.Record, _ error) {
	if len(keys) == 0 {
		return nil, nil
	}
	last, tail := make(map[string]*kgo.Record), scan.Tail{Client: s.client, Topic: s.Name, Isolation: scan.Settled}
	err := tail.ReadNew(ctx, nil, func(r *kgo.Record) {
		if keys[string(r.Key)] {
			copied := &kgo.Record{Value: slices.Clone(r.Value)}
			for _, h := range r.Headers {
				if h.Key != stepHeader {
					copied.Headers = append(copied.Headers, kgo.RecordHeader{Key: h.Key, Value: slices.Clone(h.Value)})
				}
			}
			last[string(r.Key)] = copied
		}
	})
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		r := last[key]
		if r == nil {
			r = new(kgo.Record)
		}
		r.Topic, r.Partition, r.Key = s.Name, -1, []byte(key)
		records = append(records, r)
	}
	return records, err
}

// errFound ends a scan.
var errFound = errors.New("found")

// writersOfOutput reports whether the view's topic has committed records, and whether a stored view has written one. shard is -1 for any.
func (v *View) writersOfOutput(ctx context.Context, client *kgo.Client, shard int) (hasRecords, ofStored bool, _ error) {
	_, err := scan.Describe(ctx, client, v.Name)
	if _, missing := errors.AsType[*scan.Missing](err); missing {
		return false, false, nil
	}
	tail := scan.Tail{Client: client, Topic: v.Name}
	ranges, err := tail.Ranges(ctx)
	if err != nil {
		return false, false, err
	}
	err = tail.Read(ctx, ranges, func(part scan.Part) error {
		for _, r := range part.Records {
			by, _, has := stepOf(r)
			if has && (shard < 0 || by == shard) {
				return errFound
			}
			hasRecords = hasRecords || !has
		}
		return nil
	})
	if err == errFound {
		return true, true, nil
	}
	return hasRecords, false, err
}
