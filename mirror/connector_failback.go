package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
)

// This file finds the offsets at which a failback starts to copy. A cluster link is a broker feature that replicates topics with identical
// offsets, and promoting the link makes the replicas writable. To fail back, a flow with link.failback.enabled copies from the promoted
// cluster (its source) to the original one (its target). Both logs are equal up to the promotion, so it appends only what follows.
//
//	source   0 ............ P-1 | P: the promotion's control record | P+1 ...
//	target   0 ............ P-1 | the copies of P+1 ...
//
// Before it copies a partition, the flow stores two entries in the offset index, the topic that maps source offsets to target offsets. One
// has the start of the failback. The other maps the offsets below P to themselves, so that those records count as copied.

// logPair describes one partition in both clusters. The offsets of a partition that does not exist are 0.
type logPair struct {
	// promotedAt is the offset of the promotion's control record (P above), or sourceStart if retention has deleted that record. It is -1
	// if the partition was never promoted.
	promotedAt             int64
	sourceStart            int64 // the log start offset in the source
	targetStart, targetEnd int64 // the log start offset and the end offset in the target
	otherTopic             bool  // the topic ids differ
	isRepartition          bool  // a streams application deletes this topic's records once it has processed them
	err                    error // why the partition could not be described
}

// failbackStart returns the offsets at which a failback can begin. It returns an error if the source's log does not continue the target's.
func (l logPair) failbackStart() (offsetmap.FailbackStart, error) {
	related := l.promotedAt >= 0 && !l.otherTopic
	// The target ends before the first offset that the source retains.
	targetEndExpired := l.promotedAt <= l.sourceStart && l.targetEnd < l.promotedAt
	// Retention may have deleted the promotion's control record, and the target has records. Those may be later writes of its own clients.
	targetUnverifiable := l.promotedAt <= l.sourceStart && l.targetStart < l.targetEnd && !l.isRepartition
	switch {
	case l.err != nil:
		return offsetmap.FailbackStart{}, l.err
	// The source begins where the target ends, or one control record later. Later writes to the target could have the same result.
	case related && targetUnverifiable && (l.targetEnd == l.sourceStart || l.targetEnd+1 == l.sourceStart):
		return offsetmap.FailbackStart{}, fmt.Errorf("the source has deleted all before offset %d, so it is not known whether the target "+
			"was written to after the promotion", l.sourceStart)
	// The target ends at the promotion, or the source has deleted nothing that the target needs: only the control record, or processed
	// records of a repartition topic. Copying begins after the control record.
	case related && l.targetEnd == l.promotedAt, related && targetEndExpired && (l.isRepartition || l.targetEnd+1 == l.sourceStart):
		return offsetmap.FailbackStart{SourceOffset: l.targetEnd + 1, TargetOffset: l.targetEnd}, nil
	case l.targetStart == l.targetEnd: // the target is empty, so the whole source is copied
		return offsetmap.FailbackStart{SourceOffset: 0, TargetOffset: l.targetEnd}, nil
	case !related:
		return offsetmap.FailbackStart{}, errors.New("the target has records that no link has copied to the source")
	case targetEndExpired:
		return offsetmap.FailbackStart{}, fmt.Errorf("the target ends at offset %d, and the source has deleted all before %d", l.targetEnd,
			l.sourceStart)
	case l.targetEnd < l.promotedAt:
		return offsetmap.FailbackStart{}, fmt.Errorf("the target ends at offset %d, before the promotion at %d", l.targetEnd, l.promotedAt)
	}
	return offsetmap.FailbackStart{}, fmt.Errorf("the target was written to after the promotion, at the offsets %d to %d", l.promotedAt,
		l.targetEnd-1)
}

// stillLinked is the reason why a failback leaves out a topic whose link has not been promoted. The target still has all its records.
const stillLinked = "it is still a linked topic"

// connectorExcluder removes the topics that a flow in connector mode must not copy. Only a failback has such topics.
type connectorExcluder struct{}

func (connectorExcluder) exclude(ctx context.Context, s *session, source *clusterMetadata) error {
	if !s.isLinkFailback() {
		return nil
	}
	return s.excludeDiverged(ctx, source)
}

// excludeDiverged removes the topics that a failback must not append to from the source's metadata. It also puts the failback starts that
// are not stored yet into that metadata.
func (s *session) excludeDiverged(ctx context.Context, metadata *clusterMetadata) error {
	names := slices.DeleteFunc(metadata.topics.Names(), s.policy.isHeartbeats)
	if len(names) == 0 {
		return nil
	}
	configs, undescribed := describeConfigs(ctx, metadata.client, names)
	pairs, err := s.logPairs(ctx, metadata, names)
	if err != nil {
		return err
	}
	index, err := s.readIndex(ctx) // last, so that it has the failback start of every partition to which the flow had appended
	if err != nil {
		return err
	}
	metadata.failbackStarts, metadata.diverged = map[connect.TopicPartition]offsetmap.FailbackStart{}, map[string]bool{}
	for _, topic := range names {
		if configs[topic].text(kafka.TopicLink) != "" {
			metadata.exclude(topic, stillLinked)
			continue
		}
		for n, l := range pairs[topic] {
			tp := connect.TopicPartition{Topic: topic, Partition: int32(n)}
			if configs[topic] == nil {
				l.err = cmp.Or(undescribed, errors.New("the source does not describe the topic"))
			}
			var err error
			if stored, begun := index.FailbackStart(tp); !begun {
				metadata.failbackStarts[tp], err = l.failbackStart()
			} else if l.err == nil && stored.SourceOffset > 0 && l.promotedAt > max(l.sourceStart, stored.TargetOffset) {
				err = fmt.Errorf("it was promoted again since an earlier failback; give %s another alias in the file", s.Source)
			}
			if err != nil {
				metadata.diverged[topic] = true
				metadata.exclude(topic, fmt.Sprintf("partition %d: %v", n, err))
				break
			}
		}
	}
	return nil
}

// logPairs describes each partition that either cluster has of the named topics. The slices are indexed by partition number.
func (s *session) logPairs(ctx context.Context, metadata *clusterMetadata, names []string) (map[string][]logPair, error) {
	there, err := s.target.describe(ctx, names)
	if err != nil {
		return nil, err
	}
	var before kadm.OffsetForLeaderEpochRequest
	for _, topic := range names {
		addPromotions(&before, metadata.topics[topic])
	}
	// An unavailable leader must not delay other topics, so each missing response becomes the error of its partition.
	var promotions kadm.OffsetsForLeaderEpochs
	if len(before) > 0 {
		promotions, _ = metadata.admin.OffsetForLeaderEpoch(ctx, before)
	}
	existing := slices.DeleteFunc(slices.Clone(names), func(topic string) bool { return there[topic].Err != nil })
	var starts, targetStarts, targetEnds kadm.ListedOffsets
	if len(existing) > 0 {
		starts, _ = metadata.admin.ListStartOffsets(ctx, existing...)
		targetStarts, _ = s.target.admin.ListStartOffsets(ctx, existing...)
		targetEnds, _ = s.target.admin.ListEndOffsets(ctx, existing...)
	}
	pairs := map[string][]logPair{}
	for _, topic := range names {
		for n := range max(int32(len(metadata.topics[topic].Partitions)), there[topic].Partitions) {
			l := logPair{promotedAt: -1, isRepartition: copyrules.RoleOf(topic) == copyrules.Repartition,
				otherTopic: offsetmap.TargetID(there[topic].ID).Differs(offsetmap.TargetID(metadata.topics[topic].ID))}
			offset := func(listed kadm.ListedOffsets, alias string) int64 {
				o, has := listed.Lookup(topic, n)
				if !has || o.Err != nil {
					l.err = fmt.Errorf("%s does not list its offsets", alias)
				}
				return o.Offset
			}
			if err := there[topic].Err; !errors.Is(err, kerr.UnknownTopicOrPartition) {
				l.err = err
			}
			if n < there[topic].Partitions {
				l.targetStart, l.targetEnd = offset(targetStarts, s.Target), offset(targetEnds, s.Target)
			}
			if _, promoted := before[topic][n]; promoted && n < there[topic].Partitions {
				at, has := promotions[topic][n]
				l.promotedAt, l.sourceStart = at.EndOffset, offset(starts, s.Source)
				if !has || at.Err != nil || at.EndOffset < 0 {
					l.err = fmt.Errorf("%s does not report the offset of the promotion", s.Source)
				}
			}
			pairs[topic] = append(pairs[topic], l)
		}
	}
	return pairs, nil
}

// storeFailbackStarts writes the new failback starts in the source's metadata to the offset index. No task may be assigned their partitions
// before that.
func (s *session) storeFailbackStarts(ctx context.Context, metadata *clusterMetadata) error {
	maps.DeleteFunc(metadata.failbackStarts, func(tp connect.TopicPartition,
		_ offsetmap.FailbackStart) bool {
		return !metadata.topics.Has(tp.Topic)
	})
	if len(metadata.failbackStarts) == 0 {
		return nil
	}
	there, err := s.target.describe(ctx, metadata.topics.Names())
	if err != nil {
		return err
	}
	var records []*kgo.Record
	add := func(indexKey offsetmap.Key, r offsetmap.Run) {
		b := offsetmap.BlockBuilder{Key: indexKey, Epoch: offsetmap.TopicIDHash(offsetmap.IDText(metadata.topics[indexKey.Topic].ID)),
			Runs: []offsetmap.Run{r}}
		key, value := b.Encode()
		records = append(records, offsetmap.TargetID(there[indexKey.Topic].ID).Record(s.indexTopic(), key, value))
	}
	for tp, f := range metadata.failbackStarts {
		if f.SourceOffset > 0 && f.TargetOffset > 0 {
			add(offsetmap.Key{TopicPartition: tp}, offsetmap.Run{SourceOffset: 0, TargetOffset: 0, Len: f.TargetOffset})
		}
		add(offsetmap.FailbackStartKey(tp), offsetmap.Run{SourceOffset: f.SourceOffset, TargetOffset: f.TargetOffset, Len: 1})
		s.log.Info("starting to replicate a partition back to its original cluster (failback)",
			"partition", tp.String(), "source_offset", f.SourceOffset, "target_offset", f.TargetOffset)
	}
	w, err := s.target.writer()
	if err != nil {
		return err
	}
	defer w.Close()
	return produceAll(ctx, w, records)
}

// seekToFailbackStarts makes each partition without a stored position begin at its failback start.
func (t *sourceTask) seekToFailbackStarts(ctx context.Context, begin live.Offsets) error {
	ctx, cancel := context.WithTimeout(ctx, keyAdminTimeout.Get(t.flow.config))
	defer cancel()
	index, err := t.flow.readIndex(ctx)
	if err != nil {
		return err
	}
	topics, err := t.flow.source.describe(ctx, slices.Collect(maps.Keys(begin)))
	if err != nil {
		return err
	}
	for tp, partition := range t.partitions {
		if partition.next.Load() >= 0 || t.flow.policy.isHeartbeats(tp.Topic) {
			continue
		}
		if _, begun := index.FailbackStart(tp); !begun {
			return fmt.Errorf("%s does not say where the failback of %s begins", t.flow.indexTopic(), tp)
		}
		if err := topics[tp.Topic].Err; err != nil {
			return fmt.Errorf("topic %s of %s: %w", tp.Topic, t.flow.Source, err)
		}
		begin[tp.Topic][tp.Partition] = kgo.NewOffset().AtStart()
		if first := index.FirstToCopy(tp, topics[tp.Topic].ID); first > 0 {
			begin[tp.Topic][tp.Partition] = kgo.NewOffset().At(first)
			partition.next.Store(first)
		}
	}
	return nil
}
