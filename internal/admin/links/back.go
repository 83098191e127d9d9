package links

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// Return is the plan of `link back` for one topic of this cluster. The link's source has a copy of that topic, and the topic here is to become
// a read-only copy of that one.
type Return struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
	// Swap says that the other side is not promoted yet. It copies the rest, so nothing is truncated.
	Swap bool `json:"swap"`
	// Lost counts the offsets here that must be truncated. MaxTruncate is the highest such count of one partition.
	Lost        int64 `json:"lost"`
	MaxTruncate int64 `json:"cut"`
	// Expired counts the offsets below the other side's log starts. They are part of Lost, except in standby mode, where both clusters
	// have one retention, and in the repartition topics of a streams application.
	Expired int64 `json:"expired"`
	// Connectors are those that workers with this status topic are running. Note says that, or why it is unknown.
	Connectors []string `json:"connectors,omitempty"`
	Note       string   `json:"note,omitempty"`

	local localTopic
	// truncationOffsets has the first offset that the other side lacks, for each partition that has any such offset.
	truncationOffsets offsets.Map
}

// PlanBack says what Back would do to some topics. Without names it takes all topics of this cluster that the source has with the same id.
func (l *Link) PlanBack(ctx context.Context, names []string) (all []Return, err error) {
	topics, err := l.ownTopics(ctx, names)
	if err != nil {
		return nil, err
	}
	err = withRetries(ctx, func() (err error) {
		all, err = l.returns(ctx, topics, len(names) > 0)
		return err
	})
	if err == nil && len(all) == 0 {
		err = refusef("the source of %s has a copy of no topic that is written here", l.Name)
	}
	l.noteWorkers(ctx, all)
	return all, err
}

// Back turns topics of this cluster into copies that the link replicates from its source. It returns when they refuse writes, and their
// transactions have ended. It refuses if a partition has more than maxTruncate records that the source lacks. Otherwise it truncates those
// records, and rewinds the groups that have read them. It refuses a planned swap that has SwapWarnings.
func (l *Link) Back(ctx context.Context, names []string, maxTruncate int64) ([]Return, error) {
	all, err := l.PlanBack(ctx, names)
	if err != nil {
		return nil, err
	}
	var whole, shortened localTopics
	truncationOffsets := offsets.Map{}
	for _, r := range all {
		if !r.Swap && l.Settings[kafka.LinkGroups] != "" {
			for p := range int32(r.Partitions) {
				truncationOffsets[kafka.TopicPartition{Topic: r.Topic, Partition: p}] = notTruncated
			}
		}
		maps.Copy(truncationOffsets, r.truncationOffsets)
		switch {
		case len(r.Connectors) > 0 && l.standby() && !l.IgnoreWorkers: // in a migration, the next step may stop the workers
			return nil, refusef("%s; stop the workers first, or run `millrace link back` with --ignore-workers", r.Note)
		case r.MaxTruncate > maxTruncate:
			largest := slices.MaxFunc(all, func(a, b Return) int { return cmp.Compare(a.MaxTruncate, b.MaxTruncate) })
			return nil, refusef("%s has %s that the source of %s lacks; a cut of %d deletes them, and --plan counts them for each topic",
				largest.Topic, amount.Of(largest.Lost, "record"), l.Name, largest.MaxTruncate)
		case !r.Swap && maxTruncate > 0: // also if nothing is lost yet, because writes are accepted until the topic is closed
			shortened = append(shortened, r.local)
		default:
			whole = append(whole, r.local)
		}
	}
	if err := l.checkSwap(ctx, all); err != nil {
		return nil, err
	}
	if l.Moved, err = l.rewindGroups(ctx, truncationOffsets); err != nil {
		return nil, err
	}
	if err := l.relink(ctx, whole, map[string]string{kafka.TopicLink: l.Name}); err != nil {
		return nil, err
	}
	if err := l.relink(ctx, shortened, map[string]string{kafka.TopicLink: l.Name, kafka.TopicLinkCut: fmt.Sprint(maxTruncate)}); err != nil {
		return nil, err
	}
	if l.CheckOnly {
		return all, nil
	}
	if len(names) == 0 && l.Settings[linkproto.ConnectorsAheadKey] != "" && !all[0].Swap { // a drill has ended
		_ = l.apply(ctx, change(resourceLink, l.Name, nil, linkproto.ConnectorsAheadKey)) // otherwise its finding says how to unset it
	}
	if err := l.awaitClosed(ctx, slices.Concat(whole, shortened)); err != nil {
		return nil, fmt.Errorf("the topics are linked, but writes may be under way while `millrace link status %s` says closing: %w", l.Name, err)
	}
	return all, nil
}

// awaitClosed returns when the ends of topics that were linked back are final. Until then a write may be acknowledged that the other
// side has not seen.
func (l *Link) awaitClosed(ctx context.Context, topics localTopics) error {
	for {
		reports, err := leaderReports(ctx, l.client, topics)
		if err != nil && !kafkaerr.Starting(err) {
			return err
		}
		maps.DeleteFunc(reports, func(_ kafka.TopicPartition, r *leaderReport) bool { return r.State == stateClosing })
		if len(reports) == topics.partitions() {
			return l.awaitLinked(ctx, topics.names())
		}
		if ended := retry.Sleep(ctx, pollEvery); ended != nil {
			return cmp.Or(err, ended)
		}
	}
}

func (l *Link) ownTopics(ctx context.Context, names []string) (localTopics, error) {
	own := func(t localTopic) error {
		if link := t.settings[kafka.TopicLink]; link != "" {
			return refusef("the topic %s is a copy of the link %s already", t.name, link)
		}
		return nil
	}
	all, err := l.topics(ctx)
	switch {
	case err != nil:
		return nil, err
	case len(names) > 0:
		return all.choose(names, own)
	}
	return all.where(own), nil
}

func (l *Link) returns(ctx context.Context, topics localTopics, named bool) (all []Return, _ error) {
	if len(topics) == 0 {
		return nil, nil
	}
	source, err := l.awaitFollowers(ctx, topics, named)
	if err != nil {
		return nil, err
	}
	topics = slices.DeleteFunc(slices.Clone(topics), func(t localTopic) bool {
		theirs := source.topics[t.name]
		return !named && (theirs == nil || theirs.ErrorCode == kafka.UnknownTopicOrPartition || !l.related(t, theirs))
	})
	starts, err := l.starts(ctx, topics)
	if err != nil {
		return nil, err
	}
	for _, t := range topics {
		theirs, err := source.topic(t.name)
		switch {
		case err != nil:
			return nil, err
		case t.tiered():
			return nil, refusef("the topic %s is tiered, and cannot become a copy; "+
				"once the other cluster has promoted it, delete it here, and let the link copy it anew", t.name)
		case !l.related(t, theirs) && theirs.TopicID.IsZero():
			return nil, refusef("the source has no topic ids, so %s can follow it only if this link has promoted the topic, "+
				"and the source is Kafka 2.4 or later", t.name)
		case !l.related(t, theirs):
			return nil, refusef("the topic %s of the source is not a copy of the one here: it has another id", t.name)
		case len(theirs.SourcePartitions) < t.partitions:
			return nil, refusef("the topic %s has %d partitions here, and only %d at the source", t.name, t.partitions, len(theirs.SourcePartitions))
		}
		r := Return{Topic: t.name, Partitions: t.partitions, Swap: theirs.Link != "", local: t}
		if lost := lacking(starts, theirs)[there]; r.Swap && lost > 0 {
			return nil, refusef("the source's copy of %s lacks the first %s, which a swap would delete here too; "+
				"run `millrace link restart` for it there", t.name, amount.Of(lost, "record"))
		}
		all = append(all, r)
	}
	shared, done := l.concurrent()
	defer done()
	return parallel.Map(ctx, all, parallel.Requests, func(ctx context.Context, r Return) (_ Return, err error) {
		if !r.Swap {
			err = shared.countLost(ctx, &r, source.topics[r.Topic], source)
		}
		return r, err
	})
}

// related reports whether one of two topics was copied from the other. Without an id, only a promotion by this link shows that.
// The copy then needs the source's leader epochs to find where the logs part, and they are unknown before Kafka 2.4.
func (l *Link) related(t localTopic, theirs *sourceTopic) bool {
	unknown := func(p wire.DescribeConfigsResponseSourcePartitions) bool { return p.LeaderEpoch < 0 }
	return theirs.TopicID == t.id ||
		theirs.TopicID.IsZero() && l.promoted(t) && !slices.ContainsFunc(theirs.SourcePartitions, unknown)
}

func (l *Link) countLost(ctx context.Context, r *Return, theirs *sourceTopic, source *sourceView) error {
	detail, err := scan.Describe(ctx, l.client, r.Topic)
	if err != nil {
		return err
	}
	numbers := detail.Partitions.Numbers()
	common, err := l.commonEnds(ctx, r.Topic, numbers, theirs)
	if err != nil {
		return err
	}
	starts := make(map[int32]int64)
	for _, p := range theirs.SourcePartitions {
		starts[p.PartitionIndex] = p.StartOffset
	}
	purged := slices.ContainsFunc(source.SourceGroups, func(g wire.DescribeConfigsResponseSourceGroups) bool {
		return copyrules.PurgedBy(r.Topic, g.GroupID) && slices.Contains(g.Topics, r.Topic)
	})
	markers := l.pendingMarkers(ctx, r.local)
	ranges, err := (&scan.Topic{Client: l.client, Detail: detail}).Ranges(ctx, numbers)
	r.truncationOffsets = offsets.Map{}
	for _, has := range ranges {
		last := max(0, has.To-max(has.From, common[has.Partition]))
		first := max(0, min(starts[has.Partition], has.To-last)-has.From)
		r.Expired += first
		if purged || l.standby() {
			first = 0
		}
		lost := first + last + markers[has.Partition]
		if at := max(common[has.Partition], starts[has.Partition]); at < has.To || markers[has.Partition] > 0 {
			r.truncationOffsets[kafka.TopicPartition{Topic: r.Topic, Partition: has.Partition}] = at
		}
		r.Lost, r.MaxTruncate = r.Lost+lost, max(r.MaxTruncate, lost)
	}
	return err
}

// pendingMarkers counts the open transactions in each partition. Each adds a marker that the other side lacks before the topic is closed.
// A user without READ on the topic sees none, and the copy then stops until its truncation is allowed.
func (l *Link) pendingMarkers(ctx context.Context, t localTopic) map[int32]int64 {
	markers := make(map[int32]int64)
	described, _ := kadm.NewClient(l.client).DescribeProducers(ctx, localTopics{t}.partitionSet())
	described.EachProducer(func(p kadm.DescribedProducer) {
		if p.CurrentTxnStartOffset >= 0 {
			markers[p.Partition]++
		}
	})
	return markers
}

// commonEnds finds for each partition where the logs of both sides part: at the earlier end of the last leader epoch that both have (KIP-101).
func (l *Link) commonEnds(ctx context.Context, topic string, partitions []int32, theirs *sourceTopic) (map[int32]int64, error) {
	common := make(map[int32]int64)
	atMost, err := l.leaderEpochs(ctx, topic, partitions)
	for _, p := range theirs.SourcePartitions { // the source has no later epoch, and there can be millions of them
		if p.LeaderEpoch >= 0 && atMost[p.PartitionIndex] > p.LeaderEpoch {
			atMost[p.PartitionIndex] = p.LeaderEpoch
		}
	}
	for err == nil && len(atMost) > 0 {
		atMost, err = l.compareEpochs(ctx, topic, atMost, common)
	}
	return common, err
}

func (l *Link) leaderEpochs(ctx context.Context, topic string, partitions []int32) (map[int32]int32, error) {
	details, err := kadm.NewClient(l.client).ListTopics(ctx, topic)
	epochs := make(map[int32]int32)
	for _, p := range partitions {
		epochs[p] = details[topic].Partitions[p].LeaderEpoch
	}
	return epochs, err
}

// compareEpochs asks both sides about the last epoch here that is at most atMost. It returns lower bounds for the partitions that are left.
func (l *Link) compareEpochs(ctx context.Context, topic string, atMost map[int32]int32, common map[int32]int64) (map[int32]int32, error) {
	responses, err := kadm.NewClient(l.client).OffsetForLeaderEpoch(ctx, kadm.OffsetForLeaderEpochRequest{topic: atMost})
	if err != nil {
		return nil, err
	}
	var reads []wire.DescribeConfigsRequestReads
	left := make(map[int32]int32)
	for p, requested := range atMost {
		switch ours, ok := responses[topic][p]; {
		case !ok || ours.Err != nil:
			return nil, fmt.Errorf("partition %d of %s: %w", p, topic, kafkaerr.Explain(cmp.Or[error](ours.Err, kerr.LeaderNotAvailable)))
		case ours.LeaderEpoch >= 0:
			reads = append(reads, wire.DescribeConfigsRequestReads{Topic: topic, PartitionIndex: p, Offset: -1, Epoch: min(requested, ours.LeaderEpoch)})
		case requested > 0: // an idle leader of an earlier release forgets its current epoch if that has no records
			left[p] = requested - 1
		}
	}
	results, err := l.readSource(ctx, reads...)
	for i, theirs := range results {
		p, epoch := reads[i].PartitionIndex, reads[i].Epoch
		switch {
		case theirs.ErrorCode != 0:
			return nil, fmt.Errorf("partition %d of %s at the source: %w", p, topic, kafkaerr.Code(int16(theirs.ErrorCode), nil))
		case theirs.Epoch >= epoch:
			common[p] = min(responses[topic][p].EndOffset, theirs.EpochEnd)
		case theirs.Epoch >= 0:
			left[p] = theirs.Epoch
		case epoch > 0: // the source has not come so far
			left[p] = epoch - 1
		}
	}
	return left, err
}
