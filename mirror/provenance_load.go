package mirror

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
	"github.com/millrace-io/millrace/mirror/internal/provenance"
)

// In provenance mode (active-active replication), the target stores a state for each partition: how far each source was read, and which
// records have arrived. This file loads those states before copying begins. If a state is missing or does not match the log, it is rebuilt
// from the headers of the copies, which name each record's origin.

// loader loads the states of the partitions that a copy plan adds to the writer. It only reads, so it may run concurrently with the
// writer's transactions.
type loader struct {
	*copyPlan    // the sources and topics that the writer is about to copy
	copier       *provenanceCopier
	sourceStates map[*sourceFlow]partitionStates                                // the states that each source stores; read only when a topic is new
	stored       partitionStates                                                // the states that the target stores
	offsetIndex  offsetmap.Index                                                // the target's offset index, which maps origin offsets to its own
	indexKeys    map[connect.TopicPartition]map[provenance.Source]offsetmap.Key // the keys of that index, by partition and origin
}

// loadedPartition is the result of a loader for one partition.
type loadedPartition struct {
	*partitionState
	at      connect.TopicPartition
	bounds  logBounds
	rebuilt bool          // the state differs from the stored one
	index   []*kgo.Record // the records that replace the partition's offset index, in one transaction with its state
}

// logBounds are the log start offset, the last stable offset and the high watermark of a partition.
type logBounds struct{ start, stable, end int64 }

// load reads the states of the partitions that are new to the writer into plan.loaded. A state that is missing or does not match the log is
// rebuilt from the provenance headers of the copies.
func (w *regionWriter) load(ctx context.Context, plan *copyPlan) error {
	names := plan.target.topics.Names()
	if len(names) == 0 || len(plan.reachable) == 0 {
		return nil
	}
	l := &loader{copyPlan: plan, copier: w.copier, sourceStates: map[*sourceFlow]partitionStates{}}
	var starts, stable, ends kadm.ListedOffsets
	var errs [4]error
	concurrently(
		func() { l.stored, errs[0] = l.target.states(ctx) },
		func() { l.offsetIndex, errs[1] = l.target.index(ctx, offsetmap.ProvenanceTopic) },
		func() { starts, stable, errs[2] = listBounds(ctx, l.target.admin, names...) },
		func() { ends, errs[3] = l.target.admin.ListEndOffsets(ctx, names...) },
	)
	if err := cmp.Or(cmp.Or(errs[:]...), ends.Error()); err != nil {
		return err
	}
	l.indexKeys = l.offsetIndex.Origins()
	for name, t := range l.target.topics {
		for n := range t.Partitions {
			tp := connect.TopicPartition{Topic: name, Partition: n}
			if w.partitions[tp] != nil {
				continue
			}
			state := l.stored[tp]
			if state == nil || state.topicID != l.target.originOf(name).TopicID {
				var err error
				if state, err = l.stateAfterRecreation(ctx, tp); err != nil { // a source's state topic is unreadable, so the partition waits
					continue
				}
			}
			log := logBounds{starts[name][n].Offset, stable[name][n].Offset, ends[name][n].Offset}
			l.loaded = append(l.loaded, &loadedPartition{partitionState: state, at: tp, bounds: log})
		}
	}
	if err := parallel.Each(ctx, l.loaded, parallel.Requests, l.validateState); err != nil {
		return err
	}
	return l.dropOldBlocks(ctx)
}

// maxPendingBlocks limits the index records in a transaction that stores the rebuilt indexes of several partitions.
const maxPendingBlocks = 10_000

// adopt gives the writer the topics of a copy plan, and the partition states that load has read for that plan.
func (w *regionWriter) adopt(ctx context.Context, plan *copyPlan) error {
	w.target = plan.target
	for _, name := range plan.writtenTopics() {
		w.limit(name, plan.topicConfigs[name])
	}
	for name, t := range plan.target.topics {
		w.ids[name] = t.ID
	}
	for _, p := range plan.loaded {
		w.partitions[p.at] = p.partitionState
		p.log = provenance.Log{Source: plan.target.originOf(p.at.Topic), Topic: p.at.Topic, Partition: p.at.Partition}
		if p.rebuilt {
			w.unsaved[p.at] = p.partitionState
			w.pending = append(w.pending, p.index...)
		}
		if len(w.pending) >= maxPendingBlocks {
			if err := w.transact(ctx, nil); err != nil {
				return err
			}
		}
	}
	plan.loaded = nil
	return nil
}

// validateState compares the state of one partition with its log, and rebuilds the state or the index if they do not match.
func (l *loader) validateState(ctx context.Context, p *loadedPartition) error {
	switch p.partitionState {
	case nil:
		return l.recoverState(ctx, p)
	case l.stored[p.at]:
	default: // the topic has replaced a deleted one
		return l.rebuild(ctx, p, p.bounds.stable)
	}
	last, removed, err := l.recordAt(ctx, p.at, p.Last, p.bounds)
	switch {
	case err != nil:
		return err
	case !removed && (last == nil || !bytes.Equal(provenanceHeader(last), p.Origin)):
		// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
		l.copier.log.Warn("a target partition was truncated; mirroring its lost records again",
			"topic", p.at.Topic, "partition", p.at.Partition)
		return l.recoverState(ctx, p)
	case !p.Indexed || (p.Last >= p.bounds.start && len(l.indexKeys[p.at]) == 0): // the offset index is incomplete, or was lost
		return l.rebuild(ctx, p, p.bounds.end)
	}
	return nil
}

// recoverState builds the state of a partition that has no valid one. The log does not show the copies that compaction or retention has
// removed, so their positions are taken from the offset index. Otherwise old values would be copied again, after the values that have
// replaced them.
func (l *loader) recoverState(ctx context.Context, p *loadedPartition) error {
	tp, log := p.at, p.bounds
	p.partitionState = newPartitionState()
	if len(l.indexKeys[tp]) == 0 && l.stored[tp] == nil { // the partition has no copies, so an open transaction need not delay the start
		return l.rebuild(ctx, p, log.stable)
	}
	for source, key := range l.indexKeys[tp] {
		block := l.offsetIndex[key][len(l.offsetIndex[key])-1]
		_, removed, err := l.recordAt(ctx, tp, block.Last.TargetOffset+block.Last.Len-1, log)
		if err != nil {
			return err
		}
		if removed {
			p.Arrived[source] = provenance.Position{Epoch: block.Epoch, Offset: block.Last.SourceOffset + block.Last.Len - 1}
		}
	}
	return l.rebuild(ctx, p, log.end)
}

// recordAt returns the record at an offset of the target, or nil. removed says that compaction or retention has removed that record. A
// truncation looks different: the log then ends before the offset, or has another record or a transaction marker there.
func (l *loader) recordAt(ctx context.Context, tp connect.TopicPartition, offset int64,
	log logBounds) (found *kgo.Record, removed bool, err error) {
	if offset < log.start || offset >= log.end {
		return nil, offset < log.start, nil
	}
	found, err = l.target.sample(ctx, tp.Topic, scan.Range{Partition: tp.Partition, From: offset, To: offset + 1}, scan.Uncommitted)
	if err != nil || found != nil {
		return found, false, err
	}
	topic := scan.Topic{Client: l.target.sampler, Detail: l.target.topics[tp.Topic]}
	chunks, err := topic.Fetch(ctx, []scan.PartitionRequest{{Partition: tp.Partition, Offset: offset, Bytes: 1}})
	marker := slices.ContainsFunc(chunks, func(c scan.Chunk) bool {
		batch, _, err := record.Next(c.Batches)
		return err == nil && batch != nil && batch.Control() && batch.BaseOffset() == offset
	})
	return nil, !marker, err
}

// dropOldBlocks prepends tombstones for the old blocks to each rebuilt offset index. It scans the index topic for their keys, because the
// index in memory lacks the blocks that later ones have superseded.
func (l *loader) dropOldBlocks(ctx context.Context) error {
	keys := map[connect.TopicPartition]map[string]bool{}
	for _, p := range l.loaded {
		if p.rebuilt && (len(l.indexKeys[p.at]) > 0 || l.stored[p.at] != nil) {
			keys[p.at] = map[string]bool{}
		}
	}
	if len(keys) == 0 {
		return nil
	}
	err := l.target.scan(ctx, offsetmap.ProvenanceTopic, func(r *kgo.Record) {
		if indexKey, _, err := offsetmap.DecodeKey(r.Key); err == nil && r.Value != nil && keys[indexKey.TopicPartition] != nil {
			keys[indexKey.TopicPartition][string(r.Key)] = true
		}
	})
	for _, p := range l.loaded {
		var tombstones []*kgo.Record
		for _, key := range slices.Sorted(maps.Keys(keys[p.at])) {
			tombstones = append(tombstones, &kgo.Record{Topic: offsetmap.ProvenanceTopic, Key: []byte(key)})
		}
		p.index = append(tombstones, p.index...)
	}
	return err
}

// rebuild builds the offset index of a partition from the provenance headers in its log below end, and adds those copies to its state.
func (l *loader) rebuild(ctx context.Context, p *loadedPartition, end int64) error {
	p.rebuilt, p.Indexed, p.Last, p.Origin = true, true, -1, nil
	write := func(r *kgo.Record) { p.index = append(p.index, r) }
	var index offsetmap.ProvenanceWriter
	log := provenance.Log{Source: l.target.originOf(p.at.Topic), Topic: p.at.Topic, Partition: p.at.Partition}
	err := l.target.readRange(ctx, p.at, p.bounds.start, end, func(r *kgo.Record) bool {
		if o, copied := log.Origin(provenanceHeader(r), r.ProducerID, provenance.Position{Epoch: r.LeaderEpoch, Offset: r.Offset}); copied {
			p.Arrived.Note(o)
			p.Last, p.Origin = r.Offset, provenanceHeader(r)
			index.Add(p.at, o, r.Offset, write)
		}
		return true
	})
	index.Flush(write)
	p.Origin = bytes.Clone(p.Origin) // the slice would keep the whole fetched batch in memory
	return err
}
