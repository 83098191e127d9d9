package replica

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// What linked leaders ask the source before they fetch, as a consumer does (KIP-320). They ask again after each election there, since their
// fetches name the leader epoch. That works from Kafka 2.1 on; last_fetched_epoch in a fetch would need 2.8.

// sourceLookup is what the source says about a partition.
type sourceLookup struct {
	linklead.SourceLog
	action *linkAction
	link   *link
	node   int32 // which leads it there
	// next is the epoch to ask about before Common is certain, or -1.
	next int32
	err  error
}

// lookupTimeout bounds a lookup, and the questions to one broker.
const lookupTimeout = 15 * time.Second

// lookupLeaders asks which brokers lead the partitions, and has each of those asked about them.
func (k *link) lookupLeaders(runs []*linkAction) {
	if runs = currentActions(runs); len(runs) == 0 {
		return
	}
	m, topics := k.manager, map[string]*sourceTopic{}
	for _, r := range runs {
		topics[r.p.topic.name] = nil
	}
	ctx, cancel := context.WithTimeout(m.ctx, lookupTimeout)
	defer cancel()
	response, err := m.links.sources.Metadata(ctx, k.name, slices.Sorted(maps.Keys(topics)))
	if k.logReachability(err); err != nil {
		stop := linklead.WaitsFor("the source cannot be reached: %v", err)
		for _, r := range runs {
			r.stopAt(stop)
		}
		return
	}
	for i := range response.Topics {
		if t := &response.Topics[i]; t.Name != nil {
			topics[*t.Name] = newSourceTopic(t)
		}
	}
	byNode := map[int32][]*sourceLookup{}
	for _, r := range runs {
		if f, stop := topics[r.p.topic.name].leaderOf(r); f == nil {
			r.stopAt(stop)
		} else {
			f.link, byNode[f.node] = k, append(byNode[f.node], f)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(byNode)) { // side by side: a broker that is gone must not delay the others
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

// leaderOf begins the finding for a partition, or says why there is none. t may be nil.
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
	f.Common, f.next = r.p.log.EndOffset(), r.p.lastCopiedEpoch()
	if f.Epoch >= 0 {
		f.next = min(f.next, f.Epoch) // the source cannot have a later one
	}
	return f, linklead.Stop{}
}

// maxEpochQueries bounds how often a source is asked about epochs. Each round goes back by at least one unclean election.
const maxEpochQueries = 32

// queryLeader completes the findings for the partitions that one broker leads, and hands them to their runs.
func (k *link) queryLeader(node int32, all []*sourceLookup) {
	ctx, cancel := context.WithTimeout(k.manager.ctx, lookupTimeout)
	defer cancel()
	err := k.detectSwaps(ctx, node, all) // first: if the source is promoted by then, the offsets are those after its promotion
	if err == nil {
		err = k.listOffsets(ctx, node, all, kafka.TimestampEarliest, func(f *sourceLookup) *int64 { return &f.Start })
	}
	if err == nil {
		err = k.listOffsets(ctx, node, all, kafka.TimestampLatest, func(f *sourceLookup) *int64 { return &f.High })
	}
	open := slices.Clone(all)
	for round := 0; err == nil && round < maxEpochQueries; round++ {
		if open = slices.DeleteFunc(open, func(f *sourceLookup) bool { return f.err != nil || f.next < 0 }); len(open) == 0 {
			break
		}
		err = k.compareEpochs(ctx, node, open)
	}
	for _, f := range all {
		switch r := f.action; {
		case err != nil:
			r.stopAt(linklead.WaitsFor("broker %d of the source does not answer: %v", node, err))
		case f.err != nil:
			r.stopAt(linklead.Refused(f.err))
		case f.Start < 0 || f.High < f.Start || f.High > replication.OffsetMax || f.next >= 0 && !f.Compared:
			r.stopAt(linklead.WaitsFor("broker %d of the source does not say where its log begins and ends", node))
		default:
			r.lookup = f
			r.p.dir.linkSteps.add(r)
		}
	}
}

// byTopic groups findings for a request, in the order of the topics' names. It also returns them by partition, for the response.
func byTopic(all []*sourceLookup) (topics [][]*sourceLookup, index map[kafka.TopicPartition]*sourceLookup) {
	groups := map[string][]*sourceLookup{}
	index = make(map[kafka.TopicPartition]*sourceLookup, len(all))
	for _, f := range all {
		if tp := f.action.p.tp(); index[tp] == nil && f.action.current() {
			index[tp], groups[tp.Topic] = f, append(groups[tp.Topic], f)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		topics = append(topics, groups[name])
	}
	return topics, index
}

// detectSwaps asks whether the source is still a copy of the topics that were linked back here.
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
			if f.Ahead = image.AheadOf(r.ResourceName, theirs); r.ErrorCode != kafka.None {
				f.err = r.ErrorCode
			}
		}
	}
	return nil
}

// listOffsets asks for the earliest or the latest offsets. Kafka does not tell a consumer the log start with OFFSET_OUT_OF_RANGE.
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

// compareEpochs asks where the next epoch of each finding ends.
func (k *link) compareEpochs(ctx context.Context, node int32, all []*sourceLookup) error {
	request := wire.NewOffsetForLeaderEpochRequest()
	request.ReplicaID = consumerReplica
	topics, index := byTopic(all)
	for _, parts := range topics {
		t := wire.OffsetForLeaderEpochRequestTopics{Topic: parts[0].action.p.topic.name}
		for _, f := range parts {
			entry := wire.OffsetForLeaderEpochRequestPartitions{Partition: f.action.p.index, CurrentLeaderEpoch: f.Epoch, LeaderEpoch: f.next}
			t.Partitions = append(t.Partitions, entry)
		}
		request.Topics = append(request.Topics, t)
	}
	response, err := call[*wire.OffsetForLeaderEpochResponse](ctx, k, node, request)
	if kafka.CodeOf(err) == kafka.UnsupportedVersion { // the source lacks the request, so only the last batch is compared
		for _, f := range all {
			f.next = -1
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
			case a.ErrorCode == kafka.ClusterAuthorizationFailed: // before Kafka 2.3 only brokers may ask; the seam has to do
				f.next = -1
			case a.ErrorCode != kafka.None:
				f.err = a.ErrorCode
			default:
				upTo, next := replication.CommonEnd(replication.EpochEnd{Epoch: min(a.LeaderEpoch, f.next), Offset: a.EndOffset}, f.action.p.log)
				f.Common, f.next, f.Compared = min(f.Common, upTo), next, f.Compared || a.LeaderEpoch >= 0
			}
		}
	}
	return nil
}

// findHole asks for the records at an offset of one partition alone. A broker then sends at least one batch, if it has any. end is its
// high watermark if it has none below that, and otherwise 0.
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

// maxHole bounds a hole at the end of the source's log, so that the opened record behind it fits into a segment.
const maxHole = 1 << 30
