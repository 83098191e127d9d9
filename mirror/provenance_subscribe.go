package mirror

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
	"github.com/millrace-io/millrace/mirror/internal/provenance"
)

// This file decides at which offset provenance mode (active-active replication) begins to read each partition of a source. That is normally
// the offset in the partition's stored state, unless the source has truncated or deleted records since. A new partition is read from a
// single source up to its end first, because two sources whose logs start at different records would leave a hole.

// subscribe chooses the starting offset in each partition of one source, and starts that source's consumer.
func (c *provenanceCopier) subscribe(ctx context.Context, w *regionWriter, source *sourceFlow) (err error) {
	starts, ends := source.starts, source.ends
	truncated, err := truncatedPartitions(ctx, source.clusterMetadata, w.partitions)
	if err != nil {
		return err
	}
	begin, purges := map[string]map[int32]kgo.Offset{}, source.purgeDetector(source.topics.Names())
	var accepted []Gap
	for tp, state := range w.partitions {
		start, ok := starts.Lookup(tp.Topic, tp.Partition)
		if !ok {
			continue
		}
		source.logs[tp] = &provenance.Log{Source: source.originOf(tp.Topic), Topic: tp.Topic, Partition: tp.Partition}
		if source.stateTopicID != "" { // the id of the source's topic is recorded, to recognize its deletion later
			state.Seen[source.stateTopicID] = source.originOf(tp.Topic).TopicID
		}
		at, known := state.next(source.originOf(tp.Topic))
		waits := state.waitsForFirstSource(source.originOf(tp.Topic))
		if !known {
			at = start.Offset
		}
		// From now on, records that the source deletes before they are read count as lost. A source that waits until the partition's first
		// source is read gets no starting position, because its retention only deletes records that the first source supplies.
		if !known && !waits {
			state.Begun[source.originOf(tp.Topic)], w.unsaved[tp] = at, state
		}
		// A truncated log is read from its start. The records that the target already has will be skipped.
		if end, _ := ends.Lookup(tp.Topic, tp.Partition); at > end.Offset || truncated[tp] {
			at = start.Offset
		}
		if at < start.Offset {
			purged, err := purges.isPurge(ctx, Gap{tp, at, start.Offset - 1, false})
			if err != nil {
				return err
			}
			if purged {
				at = start.Offset
			}
		}
		if at < start.Offset {
			if !keyAcceptGaps.Get(source.flow.config) {
				// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
				c.log.Error("records were deleted before they were copied from the source cluster, so the partition is not mirrored "+
					"any further; set provenance.accept.gaps=true to continue without them", "from", source.alias, "topic", tp.Topic,
					"partition", tp.Partition, "first", at, "last", start.Offset-1)
				continue
			}
			accepted = append(accepted, Gap{tp, max(at, state.arrivedBelow(source.originOf(tp.Topic))), start.Offset - 1, false})
			at = start.Offset
		}
		if c.refusals.paused(tp.Topic) {
			source.omitsTopics = true
			continue
		}
		if waits {
			w.waiting[tp] = append(w.waiting[tp], waitingSource{source, at})
			continue
		}
		if begin[tp.Topic] == nil {
			begin[tp.Topic] = map[int32]kgo.Offset{}
		}
		begin[tp.Topic][tp.Partition] = kgo.NewOffset().At(at)
	}
	source.reader, err = live.NewReader(live.ReaderConfig{Mode: live.Staying, Open: func(more ...kgo.Opt) (*kgo.Client, error) {
		return source.open("consumer",
			append(more, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NoResetOffset()))...)
	}})
	if err != nil {
		return err
	}
	for name, t := range source.topics {
		source.reader.Follow(name, int32(len(t.Partitions)))
	}
	source.reader.Assign(begin)
	return w.recordAcceptedGaps(ctx, source.clusterMetadata, accepted)
}

// recordAcceptedGaps logs the gaps that provenance.accept.gaps allows, and stores them with the next transaction. It ignores empty gaps,
// whose records have arrived through other flows.
func (w *regionWriter) recordAcceptedGaps(ctx context.Context, metadata *clusterMetadata, gaps []Gap) error {
	gaps = slices.DeleteFunc(gaps, func(gap Gap) bool { return gap.First > gap.Last })
	records, err := parallel.Map(ctx, gaps, parallel.Requests, func(ctx context.Context, gap Gap) (*kgo.Record, error) {
		// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
		w.copier.warn(metadata.alias+" "+gap.String(), "the mirror skips records that the source cluster (from) no longer has, so the target "+
			"cluster (region) lacks them. "+gap.String(), "from", metadata.alias)
		return gap.record(ctx, w.target.admin, offsetmap.ProvenanceTopic, gap.Topic, metadata.clusterID,
			offsetmap.IDText(metadata.topics[gap.Topic].ID))
	})
	w.pending = append(w.pending, records...)
	return err
}

// chooseFirstSource picks the source with the longest log for a partition that has never been copied to. The other sources wait until that
// source has been read to its current end.
func (p *partitionState) chooseFirstSource(tp connect.TopicPartition, sources []*sourceFlow) {
	var longest int64
	p.firstSource = provenance.Source{}
	for _, source := range sources {
		start, end := source.starts[tp.Topic][tp.Partition].Offset, source.ends[tp.Topic][tp.Partition].Offset
		if end-start > longest {
			longest, p.firstSource, p.firstSourceEnd = end-start, source.originOf(tp.Topic), end
		}
	}
}

// reviseFirstSource keeps the other sources from waiting for records that the first source no longer has. If the first source's topic was
// recreated, it chooses again. If that topic was truncated, it lowers the offset that the others wait for.
func (p *partitionState) reviseFirstSource(tp connect.TopicPartition, sources []*sourceFlow) {
	i := slices.IndexFunc(sources, func(source *sourceFlow) bool {
		return source.clusterID == p.firstSource.Cluster && source.topics.Has(tp.Topic)
	})
	if i < 0 {
		return // the first source is unavailable
	}
	if sources[i].originOf(tp.Topic) != p.firstSource {
		p.chooseFirstSource(tp, sources)
	} else if end, listed := sources[i].ends.Lookup(tp.Topic, tp.Partition); listed {
		p.firstSourceEnd = min(p.firstSourceEnd, end.Offset)
		if p.Read[p.firstSource].Offset >= p.firstSourceEnd {
			p.firstSource = provenance.Source{}
		}
	}
}
