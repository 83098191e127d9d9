package replica

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// Before the leader of a linked partition fetches from the source cluster, it looks up the source's leader and offsets, and checks
// with OffsetForLeaderEpoch where the two logs diverge, as a consumer does (KIP-320). It repeats the lookup after each election at
// the source, because its fetches name the leader epoch. That works from Kafka 2.1 on, whereas last_fetched_epoch in a fetch would
// need 2.8.

// sourceLookup collects what the source cluster reports about one linked partition during a lookup.
type sourceLookup struct {
	linklead.SourceLog
	action *linkAction
	link   *link
	node   int32 // the partition's leader in the source cluster
	// nextEpochToQuery is the leader epoch that OffsetForLeaderEpoch must ask about next, or -1 once CommonEnd is final.
	nextEpochToQuery int32
	err              error
}

// lookupTimeout bounds a Metadata request to the source, and all requests of one lookup to one source broker together.
const lookupTimeout = 15 * time.Second

// lookupLeaders asks the source cluster which brokers lead the partitions, and starts queryLeader for each of those brokers.
func (k *link) lookupLeaders(actions []*linkAction) {
	if actions = currentActions(actions); len(actions) == 0 {
		return
	}
	m, topics := k.manager, map[string]*sourceTopic{}
	for _, r := range actions {
		topics[r.p.topic.name] = nil
	}
	ctx, cancel := context.WithTimeout(m.ctx, lookupTimeout)
	defer cancel()
	response, err := m.links.sources.Metadata(ctx, k.name, slices.Sorted(maps.Keys(topics)))
	if k.logReachability(err); err != nil {
		stop := linklead.WaitsFor("the source cannot be reached: %v", err)
		for _, r := range actions {
			r.failWith(stop)
		}
		return
	}
	for i := range response.Topics {
		if t := &response.Topics[i]; t.Name != nil {
			topics[*t.Name] = newSourceTopic(t)
		}
	}
	byNode := map[int32][]*sourceLookup{}
	for _, r := range actions {
		if f, stop := topics[r.p.topic.name].leaderOf(r); f == nil {
			r.failWith(stop)
		} else {
			f.link, byNode[f.node] = k, append(byNode[f.node], f)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(byNode)) { // concurrently, so that a failed broker does not delay the others
		m.spawn(func() { k.queryLeader(node, byNode[node]) })
	}
}

// sourceTopic is a topic in the source's metadata.
type sourceTopic struct {
	*wire.MetadataResponseTopics
	partitions map[int32]*wire.MetadataResponsePartitions
}

func newSourceTopic(t *wire.MetadataResponseTopics) *sourceTopic {
	s := &sourceTopic{t, make(map[int32]*wire.MetadataResponsePartitions, len(t.Partitions))}
	for i := range t.Partitions {
		s.partitions[t.Partitions[i].PartitionIndex] = &t.Partitions[i]
	}
	return s
}

// leaderOf begins the lookup of a partition with its leader at the source. If that is not possible, it returns nil and the reason.
// t is nil if the source's metadata lacks the topic.
func (t *sourceTopic) leaderOf(r *linkAction) (*sourceLookup, linklead.Stop) {
	switch {
	case t == nil || t.ErrorCode == kafka.UnknownTopicOrPartition:
		return nil, linklead.WaitsFor("the source has no such topic")
	case t.ErrorCode != kafka.None:
		return nil, linklead.Refused(t.ErrorCode)
	case !t.TopicID.IsZero() && t.TopicID != r.p.topic.id:
		reason := "the source has another topic of this name, with the id " + t.TopicID.String()
		return nil, linklead.Stop{Cause: linklead.Recreated, Reason: reason}
	}
	part := t.partitions[r.p.index]
	switch {
	case part == nil:
		return nil, linklead.WaitsFor("the topic at the source has no such partition")
	case part.LeaderID < 0:
		return nil, linklead.WaitsFor("the partition has no leader at the source")
	}
	f := &sourceLookup{action: r, node: part.LeaderID, SourceLog: linklead.SourceLog{Epoch: max(part.LeaderEpoch, kafka.NoEpoch), Start: -1, High: -1}}
	f.CommonEnd, f.nextEpochToQuery = r.p.log.EndOffset(), r.p.lastCopiedEpoch()
	if f.Epoch >= 0 {
		f.nextEpochToQuery = min(f.nextEpochToQuery, f.Epoch) // the source cannot have records of a later epoch than its current one
	}
	return f, linklead.Stop{}
}

// maxEpochQueries bounds the OffsetForLeaderEpoch requests of one lookup. Each further request goes back by at least one unclean
// election.
const maxEpochQueries = 32

// queryLeader completes the lookups of the partitions that one source broker leads: it requests their offsets, and finds where their
// logs diverge. Then it queues the next step of each partition, or stops the partition with the reason.
func (k *link) queryLeader(node int32, all []*sourceLookup) {
	ctx, cancel := context.WithTimeout(k.manager.ctx, lookupTimeout)
	defer cancel()
	// This comes first: if it shows that the source is promoted, the offsets that follow are those after the promotion.
	err := k.detectSwaps(ctx, node, all)
	if err == nil {
		err = k.listOffsets(ctx, node, all, kafka.TimestampEarliest, func(f *sourceLookup) *int64 { return &f.Start })
	}
	if err == nil {
		err = k.listOffsets(ctx, node, all, kafka.TimestampLatest, func(f *sourceLookup) *int64 { return &f.High })
	}
	unresolved := slices.Clone(all)
	for round := 0; err == nil && round < maxEpochQueries; round++ {
		if unresolved = slices.DeleteFunc(unresolved, func(f *sourceLookup) bool { return f.err != nil || f.nextEpochToQuery < 0 }); len(unresolved) == 0 {
			break
		}
		err = k.compareEpochs(ctx, node, unresolved)
	}
	for _, f := range all {
		switch r := f.action; {
		case err != nil:
			r.failWith(linklead.WaitsFor("broker %d of the source does not answer: %v", node, err))
		case f.err != nil:
			r.failWith(linklead.Refused(f.err))
		case f.Start < 0 || f.High < f.Start || f.High > replication.OffsetMax || f.nextEpochToQuery >= 0 && !f.Compared:
			r.failWith(linklead.WaitsFor("broker %d of the source does not say where its log begins and ends", node))
		default:
			r.lookup = f
			r.p.dir.linkSteps.add(r)
		}
	}
}

// byTopic groups lookups by topic for a request, sorted by topic name. It also indexes them by partition, for the response. It omits
// the lookups whose attempt has ended.
func byTopic(all []*sourceLookup) (topics [][]*sourceLookup, index map[kafka.TopicPartition]*sourceLookup) {
	groups := map[string][]*sourceLookup{}
	index = make(map[kafka.TopicPartition]*sourceLookup, len(all))
	for _, f := range all {
		if tp := f.action.p.tp(); index[tp] == nil && f.action.isCurrentAttempt() {
			index[tp], groups[tp.Topic] = f, append(groups[tp.Topic], f)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		topics = append(topics, groups[name])
	}
	return topics, index
}

// detectSwaps detects a planned swap, in which the two clusters exchange their roles. In a swap, a topic here is "linked back": it
// begins to replicate from the topic that used to be its copy. For each such topic, detectSwaps asks whether the other topic is still
// a linked copy of this one, and sets SourceIsStillCopy accordingly.
func (k *link) detectSwaps(ctx context.Context, node int32, all []*sourceLookup) error {
	image, request := k.manager.image.Load(), wire.NewDescribeConfigsRequest()
	topics, _ := byTopic(all)
	back := map[string][]*sourceLookup{}
	for _, parts := range topics {
		if name := parts[0].action.p.topic.name; image.Config(kafka.ResourceTopic, name)[kafka.TopicLinkSince] != "" {
			back[name] = parts
			request.Resources = append(request.Resources, wire.DescribeConfigsRequestResources{
				ResourceType: int8(kafka.ResourceTopic), ResourceName: name, ConfigurationKeys: []string{kafka.TopicLink, kafka.TopicLinkSince}})
		}
	}
	if len(back) == 0 {
		return nil
	}
	response, err := call[*wire.DescribeConfigsResponse](ctx, k, node, request)
	if err != nil {
		return err
	}
	for _, r := range response.Results {
		theirs := map[string]string{}
		for _, c := range r.Configs {
			if c.Value != nil {
				theirs[c.Name] = *c.Value
			}
		}
		for _, f := range back[r.ResourceName] {
			if f.SourceIsStillCopy = image.AwaitsSourcePromotion(r.ResourceName, theirs); r.ErrorCode != kafka.None {
				f.err = r.ErrorCode
			}
		}
	}
	return nil
}

// listOffsets requests the earliest or the latest offsets from a source broker. A fetch cannot replace that, because Kafka does not
// tell a consumer the log start offset with OFFSET_OUT_OF_RANGE.
func (k *link) listOffsets(ctx context.Context, node int32, all []*sourceLookup, timestamp int64, field func(*sourceLookup) *int64) error {
	request := wire.NewListOffsetsRequest()
	request.ReplicaID, request.TimeoutMs = consumerReplica, int32(lookupTimeout/time.Millisecond)
	topics, index := byTopic(all)
	for _, parts := range topics {
		t := wire.ListOffsetsRequestTopics{Name: parts[0].action.p.topic.name}
		for _, f := range parts {
			entry := wire.ListOffsetsRequestPartitions{PartitionIndex: f.action.p.index, CurrentLeaderEpoch: f.Epoch, Timestamp: timestamp}
			t.Partitions = append(t.Partitions, entry)
		}
		request.Topics = append(request.Topics, t)
	}
	response, err := call[*wire.ListOffsetsResponse](ctx, k, node, request)
	if err != nil {
		return err
	}
	for _, t := range response.Topics {
		for _, a := range t.Partitions {
			switch f := index[kafka.TopicPartition{Topic: t.Name, Partition: a.PartitionIndex}]; {
			case f == nil:
			case a.ErrorCode != kafka.None:
				f.err = a.ErrorCode
			default:
				*field(f) = a.Offset
			}
		}
	}
	return nil
}

// compareEpochs sends one OffsetForLeaderEpoch request that asks, for each lookup, where the leader epoch nextEpochToQuery ended at
// the source. From the response it lowers CommonEnd, the offset up to which the two logs can agree, and finds the epoch to ask about
// next.
func (k *link) compareEpochs(ctx context.Context, node int32, all []*sourceLookup) error {
	request := wire.NewOffsetForLeaderEpochRequest()
	request.ReplicaID = consumerReplica
	topics, index := byTopic(all)
	for _, parts := range topics {
		t := wire.OffsetForLeaderEpochRequestTopics{Topic: parts[0].action.p.topic.name}
		for _, f := range parts {
			entry := wire.OffsetForLeaderEpochRequestPartitions{Partition: f.action.p.index, CurrentLeaderEpoch: f.Epoch, LeaderEpoch: f.nextEpochToQuery}
			t.Partitions = append(t.Partitions, entry)
		}
		request.Topics = append(request.Topics, t)
	}
	response, err := call[*wire.OffsetForLeaderEpochResponse](ctx, k, node, request)
	if kafka.CodeOf(err) == kafka.UnsupportedVersion { // the source lacks the API, so only the last batch is compared
		for _, f := range all {
			f.nextEpochToQuery = -1
		}
		return nil
	}
	if err != nil {
		return err
	}
	for _, t := range response.Topics {
		for _, a := range t.Partitions {
			switch f := index[kafka.TopicPartition{Topic: t.Topic, Partition: a.Partition}]; {
			case f == nil:
			case a.ErrorCode == kafka.ClusterAuthorizationFailed:
				// Before Kafka 2.3, only brokers may send this request. The comparison of the last batch then has to be enough.
				f.nextEpochToQuery = -1
			case a.ErrorCode != kafka.None:
				f.err = a.ErrorCode
			default:
				upTo, next, err := replication.CommonEnd(replication.EpochEnd{Epoch: min(a.LeaderEpoch, f.nextEpochToQuery), Offset: a.EndOffset}, f.action.p.log)
				if err != nil {
					f.err = err
					continue
				}
				f.CommonEnd, f.nextEpochToQuery, f.Compared = min(f.CommonEnd, upTo), next, f.Compared || a.LeaderEpoch >= 0
			}
		}
	}
	return nil
}

// findHole checks whether compaction has removed all of the source's records from an offset to its high watermark. It fetches this
// partition alone, because a broker then returns at least one batch if it has any. end is the source's high watermark if there is
// such a hole, and 0 otherwise.
func (a *sourceFetch) findHole(offset int64) (end int64) {
	k, p := a.link, a.leader.p
	entry := wire.NewFetchRequestPartitions()
	entry.Partition, entry.CurrentLeaderEpoch, entry.FetchOffset, entry.PartitionMaxBytes = p.index, a.epoch, offset, 1
	request := wire.NewFetchRequest()
	request.Topics = []wire.FetchRequestTopics{{Topic: p.topic.name, TopicID: p.topic.id, Partitions: []wire.FetchRequestPartitions{entry}}}
	ctx, cancel := context.WithTimeout(k.manager.ctx, lookupTimeout)
	defer cancel()
	response, err := call[*wire.FetchResponse](ctx, k, a.node, request)
	if err != nil || response.ThrottleTimeMs > 0 || len(response.Responses) != 1 || len(response.Responses[0].Partitions) != 1 {
		return 0
	}
	got := &response.Responses[0].Partitions[0]
	if got.ErrorCode != kafka.None || len(got.Records) > 0 || got.HighWatermark <= offset || got.HighWatermark-offset > maxHole {
		return 0
	}
	return got.HighWatermark
}

// maxHole bounds the offsets in a hole, a range at the end of the source's log from which compaction has removed all records. A
// promotion appends its "opened" control record after the hole, and that record's offset must fit into a segment.
const maxHole = 1 << 30
