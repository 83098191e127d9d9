package mirror

import (
	"cmp"
	"context"
	"regexp"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
	"github.com/millrace-io/millrace/mirror/internal/provenance"
)

// This file translates the offsets of groups in provenance mode, where clients write to the same topic in several regions. The records
// interleave differently in each region, so one offset cannot simply be mapped to another. The offset is first turned into a vector, which
// has the last position read from each origin (the cluster and topic that a record was first produced to). The group resumes in the other
// region at the first record that this vector does not cover.

// regionState is a snapshot of one region's topics, partition states and offset index.
type regionState struct {
	*clusterMetadata
	partitions partitionStates                                                // the replication state that the region stores for each partition
	index      offsetmap.Index                                                // maps the offsets of each origin to those of this region
	indexKeys  map[connect.TopicPartition]map[provenance.Source]offsetmap.Key // the keys of the index, by partition and origin
}

// readRegion reads a region's topics, partition states and index. The states come first, so that the index covers every record that they
// count.
func (s *session) readRegion(ctx context.Context, cluster *clusterClients) (*regionState, error) {
	var metadata *clusterMetadata
	var stored partitionStates
	var listErr, readErr error
	concurrently(
		func() { metadata, listErr = s.matchingTopics(ctx, cluster) },
		func() { stored, readErr = cluster.states(ctx) },
	)
	if err := cmp.Or(listErr, readErr); err != nil {
		return nil, err
	}
	index, err := cluster.index(ctx, offsetmap.ProvenanceTopic)
	return &regionState{metadata, stored.current(metadata), index, index.Origins()}, err
}

// covered returns the vector of a group that has read a partition up to an offset. epoch is the leader epoch of the record before that
// offset, or -1 if it is not known.
func (r *regionState) covered(tp connect.TopicPartition, at int64, epoch int32) provenance.Vector {
	own, indexKeys, seen := r.originOf(tp.Topic), r.indexKeys[tp], provenance.Vector{}
	if state := r.partitions[tp]; state != nil {
		offsetmap.MergeVector(seen, state.Arrived)
		for origin, next := range state.Read { // the records that were first produced to that origin count up to its read position, copied or not
			offsetmap.MergeVector(seen, provenance.Vector{origin: {Epoch: next.Epoch, Offset: next.Offset - 1}})
		}
	}
	vector := provenance.Vector{}
	for origin := range seen {
		next, ok, known := provenance.Position{}, false, true
		if p, copied := indexKeys[origin]; copied {
			next, ok, known = r.index.Source(p, at)
		}
		switch {
		case origin == own || !known:
		case ok:
			vector[origin] = provenance.Position{Epoch: next.Epoch, Offset: next.Offset - 1}
		default: // no copy lies beyond the offset
			vector[origin] = seen[origin]
		}
	}
	if at > 0 {
		vector[own] = provenance.Position{Epoch: epoch, Offset: at - 1}
	}
	return vector
}

// fillEpochs fills in the leader epochs that a vector lacks because the group has committed none. It takes them from the offset index.
func (r *regionState) fillEpochs(tp connect.TopicPartition, vector provenance.Vector) {
	indexKeys := r.indexKeys[tp]
	for origin, p := range vector {
		if p.Epoch < 0 {
			p.Epoch = r.index.Epoch(indexKeys[origin], p.Offset)
			vector[origin] = p
		}
	}
}

// resumeOffset returns the offset of the first record in this region that a group's vector does not cover, limited to start and end.
func (r *regionState) resumeOffset(tp connect.TopicPartition, vector provenance.Vector, start, end int64) int64 {
	at := int64(0)
	if own, ok := vector[r.originOf(tp.Topic)]; ok {
		at = own.Offset + 1
	}
	for origin, p := range r.indexKeys[tp] {
		read, ok := vector[origin]
		if !ok {
			read = provenance.Position{Epoch: -1, Offset: -1}
		}
		if targetOffset, found := r.index.After(p, read); found {
			at = min(at, targetOffset)
		}
	}
	return max(min(at, end), start)
}

// rereadCount returns the maximum number of records that a group with this vector reads twice if it resumes at an offset.
func (region *regionState) rereadCount(tp connect.TopicPartition, vector provenance.Vector, at int64) (n int64) {
	end := vector[region.originOf(tp.Topic)].Offset + 1
	own := max(end-at, 0)
	for origin, p := range region.indexKeys[tp] {
		read, begun := vector[origin]
		for epoch, r := range region.index.Runs(p, at) {
			if begun && !(provenance.Position{Epoch: epoch, Offset: r.SourceOffset}).After(read) {
				n += min(r.Len, read.Offset-r.SourceOffset+1)
			} else if r.TargetOffset >= end {
				break
			}
			own -= max(min(r.Len, end-r.TargetOffset), 0)
		}
	}
	return n + max(own, 0)
}

// memberID matches empty offset metadata, and the member id that franz-go clients commit as metadata by default. Nothing reads such
// metadata, so a vector may replace it.
var memberID = regexp.MustCompile(`^$|^[A-Za-z0-9_-]{22}$|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// vectorOfCommit returns the vector of what a group has read, given its committed offset in this region. It also returns the offset's
// metadata if that is the application's own, and neither a vector nor a member id.
func (r *regionState) vectorOfCommit(o *groupOffset) (covered provenance.Vector, text string) {
	covered = provenance.Vector{}
	if !o.clamped {
		covered = r.covered(o.partition(), o.At, o.LeaderEpoch)
	}
	vector, isVector := offsetmap.ParseVector(o.Metadata)
	if !o.entry.Reset || !o.entry.Local() { // a tool that resets an offset may keep the old metadata, whose vector is then void
		offsetmap.MergeVector(covered, vector)
	}
	if isVector || memberID.MatchString(o.Metadata) {
		return covered, ""
	}
	return covered, o.Metadata
}

// provenanceTranslator translates the offsets of a flow in provenance mode.
type provenanceTranslator struct {
	*session
	exact    bool         // read the target's log where the offset index is not sufficient
	from, to *regionState // the source and the target
}

func (f *provenanceTranslator) saved(ctx context.Context) (map[offsetmap.CheckpointKey]offsetmap.Checkpoint, error) {
	return f.readCheckpoints(ctx, nil)
}

func (f *provenanceTranslator) resume(ctx context.Context, positions []*groupPosition) (err error) {
	if f.from, err = f.readRegion(ctx, f.source); err != nil {
		return err
	}
	// The target is read last, so that its index has the copies of all that the group has read. Otherwise the group could resume after
	// records that it has not read.
	if f.to, err = f.readRegion(ctx, f.target); err != nil {
		return err
	}
	starts, ends, err := listBounds(ctx, f.target.admin, f.to.topics.Names()...)
	if err != nil {
		return err
	}
	return parallel.Each(ctx, positions, parallel.Requests, func(ctx context.Context, p *groupPosition) error {
		tp := p.to.partition()
		end, exists := ends.Lookup(tp.Topic, tp.Partition)
		if !exists || !f.from.topics.Has(tp.Topic) || f.from.topics[tp.Topic].ID != p.from.TopicID {
			return nil
		}
		return f.translate(ctx, p, starts[tp.Topic][tp.Partition].Offset, end.Offset)
	})
}

// translate translates the offset of one group in one partition. start and end are the partition's bounds in the target.
func (f *provenanceTranslator) translate(ctx context.Context, p *groupPosition, start, end int64) (err error) {
	tp, id := p.to.partition(), f.to.topics[p.to.Topic].ID
	next := func(read provenance.Vector) int64 {
		f.to.fillEpochs(tp, read)
		return f.to.resumeOffset(tp, read, start, end)
	}
	locate := func(read provenance.Vector) int64 {
		at := next(read)
		if f.exact && err == nil {
			at, err = f.firstUnread(ctx, tp, read, at, end)
		}
		return at
	}
	covered, text := f.from.vectorOfCommit(&p.from)
	p.setCheckpoint(offsetmap.Checkpoint{Group: p.group, TopicPartition: tp, Upstream: p.from.At, Downstream: next(covered),
		Metadata: p.from.Metadata, TargetID: offsetmap.TargetID(id), Stamp: p.from.entry.Stamp})
	p.atStart = start > 0 && p.offer.At == start
	var own string
	if p.to.err == nil && p.to.At >= 0 && p.to.TopicID == id && p.to.entry.Epoch == p.offer.Epoch && !p.separate { // a reset voids what was read
		var here provenance.Vector
		here, own = f.to.vectorOfCommit(&p.to)
		offsetmap.MergeVector(covered, here)
	}
	p.offer.Resume = locate(covered)
	p.checkpoint.Downstream = p.offer.Resume
	if text != "" {
		text = offsetmap.TranslateCuts(text, p.from.At, p.offer.Resume, func(at int64) int64 {
			read := f.from.covered(tp, at, -1)
			f.to.fillEpochs(tp, read)
			offsetmap.MergeVector(read, covered)
			return locate(read)
		})
		p.checkpoint.Metadata = text
	}
	p.covered, p.metadata = covered, cmp.Or(text, own, offsetmap.VectorText(covered))
	return err
}

// firstUnread scans the target's log between two offsets for the first record that a group has not read. The indexes are not sufficient,
// because they cover the target's own records only as far as the other regions have copied them.
func (f *provenanceTranslator) firstUnread(ctx context.Context, tp connect.TopicPartition, covered provenance.Vector, from, end int64) (int64,
	error) {
	for origin, p := range f.to.indexKeys[tp] {
		read, begun := covered[origin]
		if !begun {
			read = provenance.Position{Epoch: -1, Offset: -1}
		}
		if targetOffset, found := f.to.index.After(p, read); found { // the log is needed only before an unread copy
			end = max(min(end, targetOffset), from)
		}
	}
	l := provenance.Log{Source: f.to.originOf(tp.Topic), Topic: tp.Topic, Partition: tp.Partition}
	unread := end
	err := f.to.readRange(ctx, tp, from, end, func(r *kgo.Record) bool {
		o, _ := l.Origin(provenanceHeader(r), r.ProducerID, provenance.Position{Epoch: r.LeaderEpoch, Offset: r.Offset})
		if read, ok := covered[o.Source]; !ok || o.After(read) {
			unread = r.Offset
			return false
		}
		return true
	})
	return unread, err
}
