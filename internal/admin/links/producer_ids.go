package links

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

// sharedProducerIDs returns the producer ids that are in use both in the source's topics and in this cluster's own, each with one such topic.
// A promoted partition forgets the source's producers, but a producer that moves here without a restart keeps its id. If a producer that got
// the same id from this cluster writes to the same partition, a batch of one can be dropped as a duplicate of the other's.
//
// The source's producers are read from the copies, because a lost source cannot list them, and neither can Kafka before 2.8. With an error,
// the result may lack some.
func (l *Link) sharedProducerIDs(ctx context.Context, copies localTopics, timeout time.Duration) (map[int64]string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	all, err := l.topics(ctx)
	own := slices.DeleteFunc(all, func(t localTopic) bool { // these have the source's producers themselves
		return t.settings[kafka.TopicLink] != "" || t.epoch >= linkproto.PromotedEpoch
	})
	dedicated := func(t localTopic) bool { return copyrules.HasDedicatedProducers(t.name) }
	own, copies = slices.DeleteFunc(own, dedicated), slices.DeleteFunc(slices.Clone(copies), dedicated)
	if len(own) == 0 || len(copies) == 0 {
		return nil, err
	}
	theirs, unlisted := l.ambiguousProducers(ctx, copies)
	if len(theirs) == 0 {
		return nil, cmp.Or(err, unlisted)
	}
	ours, unread := l.ambiguousProducers(ctx, own)
	maps.DeleteFunc(ours, func(id int64, _ string) bool { return theirs[id] == "" })
	return ours, cmp.Or(err, unlisted, unread)
}

// ambiguousProducers returns the producer ids in some topics that any cluster may have allocated, each with one such topic.
func (l *Link) ambiguousProducers(ctx context.Context, topics localTopics) (map[int64]string, error) {
	described, err := kadm.NewClient(l.client).DescribeProducers(ctx, topics.partitionSet())
	ids := map[int64]string{}
	for _, p := range described.SortedPartitions() {
		if p.Err != nil && err == nil {
			err = fmt.Errorf("%s: %w", p.Topic, kafkaerr.Explain(p.Err))
		}
		for id := range p.ActiveProducers {
			if id < linkproto.MinUniqueProducerID {
				ids[id] = p.Topic
			}
		}
	}
	return ids, err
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

// checkProducerIDs refuses shared ids. A partition remembers an id long after its producer has ended, so only the user can say that the
// remedy was applied. A restore has the producers of a backup, which may be those of this very cluster.
func checkProducerIDs(all *findings, shared map[int64]string, unlisted error, c Choice) {
	accepted := c.IgnoreProducerIDs || c.FromBackup
	for _, id := range slices.Sorted(maps.Keys(shared)) {
		text := fmt.Sprintf("the producer id %d is in use at the source, and here in %s; restart one of the two producers "+
			"before both write to a promoted topic, or a batch may be dropped as a duplicate", id, shared[id])
		if accepted {
			all.noteUnverified("", "%s", text)
		} else {
			all.refuse("", "%s; `millrace link promote --ignore-producer-ids` confirms that you have done so", text)
		}
	}
	if unlisted != nil && !accepted {
		text := fmt.Sprintf("producer ids are not compared, which needs READ on the topics here: %v", unlisted)
		all.unchecked(copyrules.KindProducerIDs, c, text)
	}
}
