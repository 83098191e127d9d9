package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
	"github.com/millrace-io/millrace/mirror/internal/provenance"
)

// This file implements `millrace mirror verify`, which proves that the target has the source's records. It reads a flow's topics in both
// clusters. Compacted topics are compared by the latest value of each key, and other topics by checksums over ranges of offsets.

// Verified says whether the source and the target of a flow have the same records.
type Verified struct {
	Flow
	Records     int64 // how many records were compared
	Twice       int64 // duplicates in the target, which at-least-once copying leaves after a restart
	Unplaced    int64 // target records without an original: other producers wrote them, or the source has deleted them
	Differences []Difference
	Err         error // why the verification is incomplete
	// Transactions are the open transactions in the source. The records that they hold back are not compared.
	Transactions OpenTransactions
}

// Difference is a range of offsets in which the source and the target differ. If Key is set, it is a key of a compacted topic instead.
type Difference struct {
	connect.TopicPartition        // in the source
	Origin                 string // the region where the records were first written
	First, Last            int64  // their offsets there
	Source, Target         int64  // how many records each side has
	Key                    string
	Deleted                bool // the records were deleted, so neither cluster has them; see [Gap]
	Copied                 bool // with Deleted: the records had been copied, and the target has lost them
}

func (d Difference) String() string {
	switch {
	case d.Deleted:
		return Gap{d.TopicPartition, d.First, d.Last, d.Copied}.String()
	case d.Key != "":
		return fmt.Sprintf("%s: the key %q has another value", d.TopicPartition, d.Key)
	case d.Source == d.Target:
		return fmt.Sprintf("%s: records %d to %d of %s are not the same", d.TopicPartition, d.First, d.Last, d.Origin)
	}
	return fmt.Sprintf("%s: of records %d to %d of %s the source has %d, and the target has %d", d.TopicPartition, d.First, d.Last, d.Origin, d.Source, d.Target)
}

// verification is the comparison of the records of one flow.
type verification struct {
	layout *Layout
	open   opener // connects to the clusters of a flow
	*Verified
	hasher
	source, target    *clusterMetadata
	pipelines         map[*clusterMetadata]*pipeline // the handlers and transforms for the records first produced to each cluster
	pipelinesLock     channelLock                    // guards pipelines
	hasFlowIntoSource bool                           // another flow copies records into this flow's source
	isolation         scan.Isolation
	failed            error // the first error of a handler or transform
	empty             bool  // the flow has no topic to compare
	progress          progress
	index             offsetmap.Index    // in connector mode: where the records of the target probably come from
	starts            kadm.ListedOffsets // the source's log start offsets
}

// run compares the chosen topics of a flow, or all that it copies, up to the flow's progress.
func (v *verification) run(ctx context.Context, s *session, chosen []string) (err error) {
	if err := v.runnable(); err != nil {
		return err
	}
	if v.rerouted {
		return errors.New("a transform chooses the topics of the copies, so they cannot be compared")
	}
	if v.source, err = s.selectedTopics(ctx); err != nil {
		return err
	}
	if v.target, err = s.target.list(ctx); err != nil {
		return err
	}
	v.pipelines = map[*clusterMetadata]*pipeline{}
	for side, f := range map[*clusterMetadata]Flow{v.source: s.Flow, v.target: v.flowOutOfTarget(s.Flow)} {
		if v.pipelines[side], err = newPipeline(f, s.log); err != nil {
			return err
		}
		defer v.pipelines[side].Close()
	}
	if v.progress, err = s.progress(ctx, v.source); err != nil {
		return err
	}
	names := slices.DeleteFunc(v.source.topics.Names(), func(name string) bool { return len(chosen) > 0 && !slices.Contains(chosen, name) })
	if len(names) == 0 {
		v.empty = true
		for _, topic := range slices.Sorted(maps.Keys(v.source.diverged)) {
			err = errors.Join(err, fmt.Errorf("%s is not copied: %s", topic, v.source.excluded[topic]))
		}
		if err != nil {
			return err
		}
		return v.checkHidden(ctx, s, chosen)
	}
	var fixed cutoffOffsets
	if _, err := fixed.list(ctx, v.source, names, v.progress); err != nil {
		return err
	}
	var ends kadm.ListedOffsets
	if v.starts, ends, err = listBounds(ctx, v.source.admin, names...); err != nil {
		return err
	}
	v.Transactions = transactionsBelow(&fixed, ends)
	s.source.nameTransactions(ctx, v.Transactions)
	gaps, err := s.gaps(ctx, v.source, v.progress, v.starts)
	if err != nil {
		return err
	}
	for _, gap := range gaps {
		if start, _ := v.starts.Lookup(gap.Topic, gap.Partition); gap.Copied { // the checksums find those whose originals remain
			gap.Last = min(gap.Last, start.Offset-1)
		}
		if gap.First <= gap.Last {
			v.Differences = append(v.Differences, Difference{TopicPartition: gap.TopicPartition, Origin: v.Flow.Source,
				First: gap.First, Last: gap.Last, Deleted: true, Copied: gap.Copied})
		}
	}
	if !v.provenance {
		v.index = offsetmap.Index{}
		for key, blocks := range v.progress.index {
			now := offsetmap.TopicIDHash(offsetmap.IDText(v.source.topics[key.Topic].ID))
			v.index[key] = slices.DeleteFunc(slices.Clone(blocks),
				func(block *offsetmap.Block) bool { return block.Epoch != now && block.Epoch != 0 })
		}
		if err := v.addSyncs(ctx, s); err != nil {
			return err
		}
	}
	described, err := v.source.admin.DescribeTopicConfigs(ctx, names...)
	if err != nil {
		return err
	}
	registries := s.registryTopics(ctx, v.source)
	var small, large []*topicCheck
	for _, topic := range described {
		if slices.Contains(registries, topic.Name) && s.mayShareRegistry(topic.Name) { // only partly copied; Compare checks the schemas
			continue
		}
		check := &topicCheck{name: topic.Name, compacted: slices.ContainsFunc(topic.Configs, func(c kadm.Config) bool {
			return c.Key == "cleanup.policy" && strings.Contains(c.MaybeValue(), "compact")
		})}
		var size int64
		for n, end := range ends[topic.Name] {
			size += end.Offset - v.starts[topic.Name][n].Offset
		}
		if size <= smallTopicOffsets {
			small = append(small, check)
		} else {
			large = append(large, check)
		}
	}
	parallel.Do(len(small), parallel.Requests, func(i int) { v.check(ctx, small[i]) })
	parallel.Do(len(large), largeTopicsAtOnce, func(i int) { v.check(ctx, large[i]) })
	all := append(small, large...)
	slices.SortFunc(all, func(a, b *topicCheck) int { return cmp.Compare(a.name, b.name) })
	for _, check := range all {
		v.Records += check.Records
		v.Twice += check.Twice
		v.Unplaced += check.Unplaced
		v.Differences = append(v.Differences, check.Differences...)
		err = cmp.Or(err, check.Err)
	}
	if err != nil {
		return err
	}
	return v.checkHidden(ctx, s, chosen)
}

// The comparison of a small topic mostly waits for round trips, so many run at once. That of a large topic needs memory.
const (
	smallTopicOffsets = 10_000
	largeTopicsAtOnce = 4
)

// topicCheck is the comparison of one topic, with its result.
type topicCheck struct {
	name      string
	compacted bool
	Verified
}

// check compares one topic. An open transaction hides the committed records after it, so a difference counts only if a second pass, which
// waits for those transactions, finds it again.
func (v *verification) check(ctx context.Context, topic *topicCheck) {
	if !v.target.topics.Has(v.remote(topic.name)) {
		topic.Err = fmt.Errorf("%s has no topic %s", v.Flow.Target, v.remote(topic.name))
		return
	}
	own := *v
	own.Verified, own.hasher = &topic.Verified, hasher{seed: v.seed}
	compare := own.compareChecksums
	if topic.compacted {
		compare = own.compareKeys
	}
	for _, isolation := range []scan.Isolation{scan.Committed, scan.Settled} {
		topic.Verified, own.isolation = Verified{Flow: v.Flow}, isolation
		if err := compare(ctx, topic.name); err != nil || own.failed != nil {
			topic.Err = fmt.Errorf("topic %s: %w", topic.name, cmp.Or(err, own.failed))
			return
		}
		if v.isLinkFailback() && topic.Unplaced > 0 {
			topic.Err = fmt.Errorf("%s was written to in %s after the promotion", topic.name, v.Flow.Target)
		}
		if topic.Err == nil && len(topic.Differences) == 0 {
			return
		}
	}
}

// checkHidden returns an error if the mirror is no longer authorized to describe a topic that the flow has copied.
func (v *verification) checkHidden(ctx context.Context, s *session, chosen []string) error {
	if len(chosen) > 0 { // Runner.Verify reports the chosen topics that no flow finds
		return nil
	}
	hidden, err := s.hiddenTopics(ctx, v.progress.unlisted)
	return cmp.Or(err, unauthorizedError(hidden))
}

// flowOutOfTarget returns a provenance flow whose source is the target of f, or f itself if there is none. That flow's handlers and
// transforms apply to the records that were first produced to the target.
func (v *verification) flowOutOfTarget(f Flow) Flow {
	flows, _ := v.layout.Flows() // Verify has returned the errors
	for _, back := range flows {
		if f.provenance && back.provenance && back.Source == f.Target {
			_ = v.open.with(back, func(s *session) error { // the verification of that flow reports an error
				f = s.Flow
				return nil
			})
			break
		}
	}
	return f
}

// addSyncs derives an offset index from the offset syncs, for the partitions that MirrorMaker 2 has copied without writing an index.
func (v *verification) addSyncs(ctx context.Context, flow *session) error {
	cluster, topic := flow.syncs()
	made := offsetmap.Index{}
	err := cluster.optionalTail(topic).read(ctx, func(r *kgo.Record) {
		s, err := offsetmap.DecodeSync(r.Key, r.Value)
		key := offsetmap.Key{TopicPartition: s.TopicPartition}
		if err != nil || len(v.index[key]) > 0 {
			return
		}
		blocks := made[key]
		if len(blocks) == 0 { // assume that the records before the first sync were copied without holes
			back := min(s.Upstream, s.Downstream)
			blocks = []*offsetmap.Block{{First: offsetmap.Run{SourceOffset: s.Upstream - back, TargetOffset: s.Downstream - back, Len: back + 1}}}
		} else if block := blocks[len(blocks)-1]; s.Upstream-block.First.SourceOffset == s.Downstream-block.First.TargetOffset {
			block.First.Len = s.Upstream - block.First.SourceOffset + 1
		} else {
			blocks = append(blocks, &offsetmap.Block{First: offsetmap.Run{SourceOffset: s.Upstream, TargetOffset: s.Downstream, Len: 1}})
		}
		blocks[len(blocks)-1].Last = blocks[len(blocks)-1].First
		made[key] = blocks
	})
	maps.Copy(v.index, made)
	return err
}

// eachRecord reads a topic in the source or the target, and calls f with each record and its origin. The origin's offset is -1 if it is
// unknown.
func (v *verification) eachRecord(ctx context.Context, side *clusterMetadata, topic string,
	f func(tp connect.TopicPartition, o provenance.Origin, r *kgo.Record)) error {
	logs := map[int32]*provenance.Log{}
	name := topic
	if side == v.target {
		name = v.remote(topic)
	}
	log := scan.Tail{Client: side.client, Topic: name, Isolation: v.isolation}
	return log.ReadNew(ctx, nil, func(r *kgo.Record) {
		tp := connect.TopicPartition{Topic: topic, Partition: r.Partition}
		here := provenance.Position{Epoch: r.LeaderEpoch, Offset: r.Offset}
		if !v.provenance {
			if side == v.target {
				sourceOffset, ok := v.index.SourceOffsetOf(offsetmap.Key{TopicPartition: tp}, r.Offset)
				if here.Offset = sourceOffset; !ok { // written by another producer, or copied without an index
					here.Offset = -1
				}
			}
			f(tp, provenance.Origin{Source: v.source.originOf(topic), Position: here}, r)
			return
		}
		l := logs[r.Partition]
		if l == nil {
			l = &provenance.Log{Source: side.originOf(name), Topic: name, Partition: r.Partition}
			logs[r.Partition] = l
		}
		o, copied := l.Origin(provenanceHeader(r), r.ProducerID, here)
		if !copied && v.layout.home(topic) != "" && v.layout.home(topic) != side.alias {
			return // a record that was produced outside its topic's home region is not copied
		}
		f(tp, o, r)
	})
}

// applyPipeline calls f with what the handlers and transforms make of a record that was first produced to this cluster. A copy has already
// passed them, so f gets it unchanged.
func (v *verification) applyPipeline(ctx context.Context, side *clusterMetadata, o provenance.Origin, r *kgo.Record, f func(*kgo.Record)) {
	if v.pipelines[side].isPassThrough() || o.Source != side.originOf(r.Topic) {
		f(r)
		return
	}
	defer v.pipelinesLock.lock()()
	topic, partition := v.handler.Topic(r.Topic), r.Partition
	err := v.pipelines[side].apply(ctx, r, func(r *kgo.Record) {
		if r.Topic == topic && r.Partition == partition {
			f(r)
		}
	})
	v.failed = cmp.Or(v.failed, err)
}

// region returns the alias of an origin's cluster, or a text with its id if it is neither the source nor the target.
func (v *verification) region(s provenance.Source) string {
	for _, metadata := range []*clusterMetadata{v.source, v.target} {
		if metadata.clusterID == s.Cluster {
			return metadata.alias
		}
	}
	return "the cluster " + s.Cluster
}

// compareKeys compares the last value of each key of a compacted topic. A key whose last record is still being replicated, in either
// direction, may differ.
func (v *verification) compareKeys(ctx context.Context, topic string) error {
	type entry struct {
		partition int32
		key       string
	}
	type latest struct {
		source, target uint64          // hashes; 0 for a missing or deleted key
		origin         *originProgress // of the target's record
		position       provenance.Position
		uncopied       bool // the flow had not reached the source's record
	}
	all, origins := map[entry]latest{}, map[originPartition]*originProgress{}
	for _, side := range []*clusterMetadata{v.target, v.source} { // the source comes last, so that it has the originals of all copies
		err := v.eachRecord(ctx, side, topic, func(tp connect.TopicPartition, o provenance.Origin, r *kgo.Record) {
			origin := origins[originPartition{tp, o.Source}]
			if origin == nil {
				origin = &originProgress{foreign: o.Cluster != v.source.clusterID, last: provenance.Position{Epoch: -1, Offset: -1}}
				origins[originPartition{tp, o.Source}] = origin
			}
			if side == v.source {
				origin.last = o.Position
			}
			uncopied := r.Offset >= v.progress.next[tp]
			add := func(r *kgo.Record) {
				var hash uint64
				if r.Value != nil {
					hash = v.of(&kgo.Record{Key: r.Key, Value: r.Value}, false) | 1
				}
				at := entry{tp.Partition, string(r.Key)}
				l := all[at]
				if side == v.source {
					l.source, l.uncopied = hash, uncopied
				} else {
					l.target, l.origin, l.position = hash, origin, o.Position
				}
				all[at] = l
			}
			if v.provenance || side == v.source {
				v.applyPipeline(ctx, side, o, r, add)
			} else {
				add(r)
			}
		})
		if err != nil {
			return err
		}
	}
	for at, l := range all {
		returns := v.hasFlowIntoSource && l.origin != nil && l.origin.foreign && l.position.After(l.origin.last)
		switch {
		case l.source == l.target && l.source != 0:
			v.Records++
		case l.source != l.target && !l.uncopied && !returns:
			v.Records++
			v.Differences = append(v.Differences, Difference{TopicPartition: connect.TopicPartition{Topic: topic, Partition: at.partition}, Key: at.key})
		}
	}
	slices.SortFunc(v.Differences, func(a, b Difference) int { return strings.Compare(a.String(), b.String()) })
	return nil
}

// originProgress says how far a partition of the source has the records of one origin.
type originProgress struct {
	foreign bool // the origin is not the source itself
	last    provenance.Position
}
