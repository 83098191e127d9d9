package links

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/linkproto"
)

// sharedProducerIDs returns the producer ids that are known both in the source's topics and in this cluster's own, with one such topic.
// A promoted partition forgets the source's producers, but one that moves here without a restart keeps its id. If a producer that got
// the same id here writes to its partition too, a batch of one can count as a duplicate of the other's.
//
// The source's producers are read from the copies, because a lost source cannot list them, and neither can Kafka before 2.8.
func (l *Link) sharedProducerIDs(ctx context.Context, copies localTopics) map[int64]string {
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	all, _ := l.topics(ctx)                                 // the result is a note, which must not hold up a promotion
	own := slices.DeleteFunc(all, func(t localTopic) bool { // these have the source's producers themselves
		return t.settings[kafka.TopicLink] != "" || t.epoch >= linkproto.PromotedEpoch
	})
	if len(own) == 0 || len(copies) == 0 {
		return nil
	}
	admin := kadm.NewClient(l.client)
	copied, _ := admin.DescribeProducers(ctx, copies.partitionSet())
	theirs := map[int64]bool{}
	copied.EachProducer(func(p kadm.DescribedProducer) { theirs[p.ProducerID] = true })
	if len(theirs) == 0 {
		return nil
	}
	described, _ := admin.DescribeProducers(ctx, own.partitionSet())
	shared := map[int64]string{}
	for _, p := range described.SortedProducers() {
		if theirs[p.ProducerID] {
			shared[p.ProducerID] = p.Topic
		}
	}
	return shared
}

func (all localTopics) partitionSet() kadm.TopicsSet {
	set := kadm.TopicsSet{}
	for _, t := range all {
		for p := range int32(t.partitions) {
			set.Add(t.name, p)
		}
	}
	return set
}

func judgeProducerIDs(all *findings, shared map[int64]string) {
	for _, id := range slices.Sorted(maps.Keys(shared)) {
		all.doubt("", "the producer id %d is in use at the source, and here in %s; restart one of the two producers "+
			"before both write to a promoted topic, or a batch may be dropped as a duplicate", id, shared[id])
	}
}
