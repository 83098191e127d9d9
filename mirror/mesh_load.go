package mirror

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/mirror/provenance"
)

// loader gives a writer the states of its partitions at the start of a round.
type loader struct {
	*writer
	reached []*inflow
	theirs  map[*inflow]states // read when a topic is new
	stored  states
	blocks  index
	places  map[connect.TopicPartition]map[provenance.Source]place // of blocks
	keys    map[connect.TopicPartition]map[string]bool             // in the topic of the index; nil until they are needed
}

// logBounds are the log start offset, the last stable offset and the high watermark of a partition.
type logBounds struct{ start, stable, end int64 }

// load reads the states, and rebuilds from the headers in the log those that are missing or do not fit it.
func (w *writer) load(ctx context.Context, reached []*inflow) (err error) {
	names := w.target.topics.Names()
	if len(names) == 0 || len(reached) == 0 {
		return nil
	}
	var ups []*upstream
	for _, in := range reached {
		ups = append(ups, in.upstream)
	}
	l := &loader{writer: w, reached: reached, theirs: map[*inflow]states{}}
	if l.stored, err = w.target.states(ctx); err != nil {
		return err
	}
	if l.blocks, err = w.target.index(ctx, indexTopic); err != nil {
		return err
	}
	l.places = l.blocks.origins()
	starts, stable, err := bounds(ctx, w.target.admin, names...)
	if err != nil {
		return err
	}
	ends, err := w.target.admin.ListEndOffsets(ctx, names...)
	if err = cmp.Or(err, ends.Error()); err != nil {
		return err
	}
	for name, t := range w.target.topics {
		for n := range t.Partitions {
			tp := connect.TopicPartition{Topic: name, Partition: n}
			p, err := l.state(ctx, tp, logBounds{starts[name][n].Offset, stable[name][n].Offset, ends[name][n].Offset})
			if errors.Is(err, errSourceStates) { // the round leaves the partition out
				continue
			}
			if err != nil {
				return err
			}
			w.parts[tp] = p
			p.log = provenance.Log{Source: w.target.key(name), Topic: name, Partition: n}
			if len(p.Read) == 0 {
				err = p.chooseFirst(ctx, tp, ups)
			} else if p.first != (provenance.Source{}) {
				err = p.reviseFirst(ctx, tp, ups)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// state returns that of one partition.
func (l *loader) state(ctx context.Context, tp connect.TopicPartition, log logBounds) (*part, error) {
	p := l.stored[tp]
	if p == nil || p.topicID != l.target.key(tp.Topic).TopicID {
		next, err := l.afterDeletion(ctx, tp)
		if err != nil {
			return nil, err
		}
		if next == nil {
			return l.restore(ctx, tp, log)
		}
		return l.rebuild(ctx, tp, next, log.start, log.stable)
	}
	last, removed, err := l.recordAt(ctx, tp, p.Last, log)
	switch {
	case err != nil:
		return nil, err
	case !removed && (last == nil || !bytes.Equal(header(last), p.Origin)):
		l.mesh.log.Warn("a partition was truncated, and gets its lost copies again", "topic", tp.Topic, "partition", tp.Partition)
		return l.restore(ctx, tp, log)
	case !p.Indexed || p.Last >= log.start && len(l.places[tp]) == 0: // the topic of the index was lost
		return l.rebuild(ctx, tp, p, log.start, log.end)
	}
	return p, nil
}

// restore returns the state of a partition that has no valid one. The log does not show the copies that compaction or retention have
// removed, so they are taken from the index. Otherwise old values would be copied again, behind their successors.
func (l *loader) restore(ctx context.Context, tp connect.TopicPartition, log logBounds) (*part, error) {
	p := newPart()
	if len(l.places[tp]) == 0 && l.stored[tp] == nil { // it has no copies, so an open transaction need not delay the round
		return l.rebuild(ctx, tp, p, log.start, log.stable)
	}
	for source, at := range l.places[tp] {
		b := l.blocks[at][len(l.blocks[at])-1]
		_, removed, err := l.recordAt(ctx, tp, b.last.down+b.last.n-1, log)
		if err != nil {
			return nil, err
		}
		if removed {
			p.Held[source] = provenance.Position{Epoch: b.epoch, Offset: b.last.up + b.last.n - 1}
		}
	}
	return l.rebuild(ctx, tp, p, log.start, log.end)
}

// recordAt returns the record at an offset of the target, or nil. removed says that compaction or retention has emptied the offset.
// A truncation never does that: afterwards the log ends before the offset, or has another record or a transaction marker there.
func (l *loader) recordAt(ctx context.Context, tp connect.TopicPartition, offset int64,
	log logBounds) (found *kgo.Record, removed bool, err error) {
	if offset < log.start || offset >= log.end {
		return nil, offset < log.start, nil
	}
	tail := scan.Tail{Client: l.target.sampler, Topic: tp.Topic, Isolation: scan.Uncommitted}
	err = tail.Read(ctx, []scan.Range{{Partition: tp.Partition, From: offset, To: offset + 1}}, func(p scan.Part) error {
		if len(p.Records) > 0 {
			found = p.Records[0]
		}
		return nil
	})
	if err != nil || found != nil {
		return found, false, err
	}
	topic := scan.Topic{Client: l.target.sampler}
	if topic.Detail, err = scan.Describe(ctx, topic.Client, tp.Topic); err != nil {
		return nil, false, err
	}
	chunks, err := topic.Fetch(ctx, []scan.Ask{{Partition: tp.Partition, Offset: offset, Bytes: 1}})
	marker := slices.ContainsFunc(chunks, func(c scan.Chunk) bool {
		batch, _, err := record.Next(c.Batches)
		return err == nil && batch != nil && batch.Control() && batch.BaseOffset() == offset
	})
	return nil, !marker, err
}

// oldKeys returns the keys that the topic of the index has for a partition. Unlike the index, it includes those of superseded blocks.
func (l *loader) oldKeys(ctx context.Context, tp connect.TopicPartition) ([]string, error) {
	if l.keys != nil || len(l.places[tp]) == 0 && l.stored[tp] == nil {
		return slices.Sorted(maps.Keys(l.keys[tp])), nil
	}
	l.keys = map[connect.TopicPartition]map[string]bool{}
	err := l.target.scan(ctx, indexTopic, func(r *kgo.Record) {
		if at, _, err := decodePlace(r.Key); err == nil && r.Value != nil {
			if l.keys[at.TopicPartition] == nil {
				l.keys[at.TopicPartition] = map[string]bool{}
			}
			l.keys[at.TopicPartition][string(r.Key)] = true
		}
	})
	return slices.Sorted(maps.Keys(l.keys[tp])), err
}

// rebuild replaces the index of a partition with what the headers in its log say, and adds those copies to its state.
func (l *loader) rebuild(ctx context.Context, tp connect.TopicPartition, p *part, start, end int64) (*part, error) {
	p.Indexed, p.Last, p.Origin = true, -1, nil
	keys, err := l.oldKeys(ctx, tp)
	if err != nil {
		return nil, err
	}
	l.unsaved[tp] = p
	if start >= end && len(keys) == 0 {
		return p, nil
	}
	if err := l.producer.BeginTransaction(); err != nil {
		return nil, err
	}
	var failed error
	written := false
	write := func(r *kgo.Record) {
		written = true
		l.producer.Produce(ctx, r, func(_ *kgo.Record, err error) { failed = cmp.Or(failed, err) })
	}
	for _, key := range keys {
		write(&kgo.Record{Topic: indexTopic, Key: []byte(key)})
	}
	var index blocks
	log := provenance.Log{Source: l.target.key(tp.Topic), Topic: tp.Topic, Partition: tp.Partition}
	err = l.target.readRange(ctx, tp, start, end, func(r *kgo.Record) bool {
		if o, copied := log.Origin(header(r), r.ProducerID, provenance.Position{Epoch: r.LeaderEpoch, Offset: r.Offset}); copied {
			p.Held.Note(o)
			p.Last, p.Origin = r.Offset, header(r)
			index.add(tp, o, r.Offset, write)
		}
		return true
	})
	index.flush(write)
	if written { // the state has what only the old blocks knew
		write(p.record(tp, l.target))
	}
	if err == nil {
		if err = l.producer.Flush(ctx); err == nil {
			err = failed
		}
	}
	if err != nil {
		l.abort(ctx)
		return nil, err
	}
	if err := l.producer.EndTransaction(context.WithoutCancel(ctx), kgo.TryCommit); err != nil {
		return nil, fmt.Errorf("committing: %w", err)
	}
	return p, nil
}
