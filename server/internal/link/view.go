package link

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// viewed are the partitions of a view that one broker of the source leads. Only that broker's answers change them.
type viewed map[kafka.TopicPartition]*wire.DescribeConfigsResponseSourcePartitions

// View asks the source what a user must know before a promotion. It covers the given topics, or all linked topics if topics is nil. With
// offsetsOnly it leaves out the groups, the transactional ids, and all that compare.go compares.
func (m *Manager) View(ctx context.Context, link string, topics []string, offsetsOnly bool) (*wire.DescribeConfigsResponseSource, error) {
	s, err := m.source(link)
	if err != nil {
		return nil, err
	}
	image := m.o.Image()
	if topics == nil {
		topics = []string{}
		for t := range image.LinkedTopics(link) {
			topics = append(topics, t.Name)
		}
	}
	v, err := s.listTopics(ctx, viewLane, topics, nil)
	if err == nil {
		err = s.describeSettings(ctx, viewLane, v, nil)
	}
	if err != nil {
		return nil, err
	}
	view := &wire.DescribeConfigsResponseSource{ClusterID: v.clusterID}
	note := func(text string, err error) {
		if err != nil {
			view.Notes = append(view.Notes, fmt.Sprintf("%s: %v", text, err))
		}
	}
	byLeader := layOut(v, view)
	for n := range view.SourceTopics {
		t := &view.SourceTopics[n]
		ours := image.Topic(t.Name)
		t.TopicID = localID(image.Link(link), ours, t.TopicID) // the commands compare it with ours
		if ours != nil && !t.TopicID.IsZero() && t.TopicID != ours.ID {
			ours = nil
		}
		for i, p := range t.SourcePartitions {
			t.SourcePartitions[i].PromotedAt = v.topics[t.Name].promotedAt(ours, p.PartitionIndex, p.LeaderEpoch)
		}
	}
	leaders := slices.Sorted(maps.Keys(byLeader))
	errs, uncommitted := make([]error, len(leaders)), make([][]string, len(leaders))
	transactional := make([][]transactionalWriter, len(leaders))
	each(len(leaders), func(i int) {
		uncommitted[i], errs[i] = s.viewPartitions(ctx, leaders[i], byLeader[leaders[i]])
		if errs[i] == nil {
			transactional[i], errs[i] = s.viewProducers(ctx, leaders[i], byLeader[leaders[i]])
		}
	})
	note("the source did not report all partitions and their producers", cmp.Or(errs...))
	view.Notes = append(view.Notes, uncommittedNotes(image, v, slices.Concat(uncommitted...))...)
	if offsetsOnly {
		return view, nil
	}
	shares, err := s.viewGroups(ctx, v, linkproto.PatternsOf(image.Link(link), kafka.LinkGroups), view)
	note(linkproto.GroupsUnknown, err)
	users, err := s.scramUsers(ctx, v.node, viewLane)
	view.MissingUsers = users.missingIn(image)
	note(linkproto.UnreportedUsers, err)
	writers := slices.DeleteFunc(slices.Concat(transactional...), func(w transactionalWriter) bool { return image.LinkOf(w.topic) != link })
	ids, err := s.transactionalIDs(ctx, v.brokers, writers)
	note("the source did not report all transactional ids", err)
	view.Notes = append(view.Notes, transactionNotes(writers, ids)...)

	c := comparison{step: step{link: link, image: image, source: v, keys: m.o.TopicKeys, defaults: m.o.Defaults(image)},
		shares: shares}
	for _, kind := range ruleKinds {
		if err := kind.read(s, ctx, v.node, viewLane, &c.rules); err == nil {
			c.rules.Kinds = append(c.rules.Kinds, kind.word)
		} else if !errors.Is(err, errNoAuthorizer) || linkproto.Syncs(image.Link(link), kind.word) {
			note(kind.unreported, err)
		}
	}
	c.all, err = s.listTopics(ctx, viewLane, nil, func(string) bool { return true })
	note(linkproto.UnreportedTopics, err)
	followers, err := s.followerNotes(ctx, &c.step)
	note("the source did not report the state of its copies", err)
	swap, err := s.swapNotes(ctx, &c.step)
	note("the source did not report the state of its link", err)
	view.Notes = slices.Concat(view.Notes, c.differences(), followers, swap, tombstoneRisks(v), s.chainNotes(ctx, &c.step, m.o.ClusterID))
	if len(followers) == 0 { // otherwise a swap is refused already, and the source may be unable to reach this cluster
		view.Notes = append(view.Notes, s.promotionObstacles(ctx, &c, view)...)
	}
	return view, nil
}

// layOut adds the topics and partitions of a survey to a view, without their offsets.
func layOut(v *survey, view *wire.DescribeConfigsResponseSource) map[int32]viewed {
	byLeader := make(map[int32]viewed)
	for _, name := range v.names() {
		t := v.topics[name]
		partitions := make([]wire.DescribeConfigsResponseSourcePartitions, len(t.partitions))
		for i, p := range t.partitions {
			partitions[i] = wire.DescribeConfigsResponseSourcePartitions{PartitionIndex: p.PartitionIndex, ErrorCode: kafka.LeaderNotAvailable,
				LeaderEpoch: p.LeaderEpoch, StartOffset: kafka.NoOffset, StableOffset: kafka.NoOffset, EndOffset: kafka.NoOffset}
			if p.LeaderID < 0 {
				continue
			}
			if byLeader[p.LeaderID] == nil {
				byLeader[p.LeaderID] = make(viewed)
			}
			byLeader[p.LeaderID][kafka.TopicPartition{Topic: name, Partition: p.PartitionIndex}] = &partitions[i]
		}
		view.SourceTopics = append(view.SourceTopics, wire.DescribeConfigsResponseSourceTopics{
			Name: name, TopicID: t.id, ErrorCode: t.code, Link: t.settings[kafka.TopicLink], SourcePartitions: partitions})
	}
	return byLeader
}

// promotedAt returns the offset at which a promotion has ended our copy of a partition. It is NoOffset if that is unknown, or if the
// source may have followed ours since: it is a copy, or its leader epoch has reached the range of the promotion.
func (t *sourceTopic) promotedAt(ours *metadata.Topic, partition, theirEpoch int32) int64 {
	p := ours.Partition(partition)
	if p == nil || p.Link != metadata.LinkNone || p.LinkCopy().CompleteMs == 0 ||
		t.settings[kafka.TopicLink] != "" || theirEpoch/linkproto.PromotedEpoch >= p.LeaderEpoch/linkproto.PromotedEpoch {
		return kafka.NoOffset
	}
	return p.LinkCopy().CompleteEnd
}

func (parts viewed) byTopic() map[string][]int32 {
	topics := make(map[string][]int32)
	for tp := range parts {
		topics[tp.Topic] = append(topics[tp.Topic], tp.Partition)
	}
	return topics
}

// debuggingReplica is the replica id for which ListOffsets returns the end of the log instead of the high watermark.
const debuggingReplica = -2

// viewPartitions fills in the offsets of the partitions of one leader. It returns the topics that have records
// above their high watermark. It reads the end of the log, the watermark and the stable offset in this order. Otherwise records
// that arrive in between would look uncommitted, or like an open transaction.
func (s *source) viewPartitions(ctx context.Context, leader int32, parts viewed) (uncommitted []string, _ error) {
	type partition = wire.DescribeConfigsResponseSourcePartitions
	codes, logEnds := make(map[*partition]kafka.ErrorCode), make(map[*partition]int64)
	for _, q := range []struct {
		replica   int32
		timestamp int64
		isolation kafka.IsolationLevel
		set       func(*partition, int64)
	}{
		{kafka.NoNode, kafka.TimestampEarliest, kafka.ReadUncommitted, func(p *partition, n int64) { p.StartOffset = n }},
		{debuggingReplica, kafka.TimestampLatest, kafka.ReadUncommitted, func(p *partition, n int64) { logEnds[p] = n }},
		{kafka.NoNode, kafka.TimestampLatest, kafka.ReadUncommitted, func(p *partition, n int64) { p.EndOffset = n }},
		{kafka.NoNode, kafka.TimestampLatest, kafka.ReadCommitted,
			func(p *partition, n int64) { p.StableOffset = min(n, p.EndOffset) }},
	} {
		request := listOffsets(parts, q.timestamp, q.isolation)
		request.ReplicaID = q.replica
		response, err := call[*wire.ListOffsetsResponse](ctx, s, leader, viewLane, request)
		if err != nil {
			return nil, err
		}
		for _, t := range response.Topics {
			for _, response := range t.Partitions {
				p := parts[kafka.TopicPartition{Topic: t.Name, Partition: response.PartitionIndex}]
				// A source that only imitates Kafka may refuse the replica id.
				if p != nil && (q.replica != debuggingReplica || response.ErrorCode == kafka.None) {
					codes[p] = cmp.Or(codes[p], response.ErrorCode)
					q.set(p, response.Offset)
				}
			}
		}
	}
	for p, code := range codes {
		p.ErrorCode = code
	}
	for tp, p := range parts {
		if p.ErrorCode == kafka.None && logEnds[p] > p.EndOffset {
			uncommitted = append(uncommitted, tp.Topic)
		}
	}
	return uncommitted, nil
}

// uncommittedNotes names the topics with records above the source's high watermark. It leaves out a promoted topic that
// the source has begun to copy back.
func uncommittedNotes(image *metadata.Image, v *survey, topics []string) (notes []string) {
	slices.Sort(topics)
	named := make(map[string][]string)
	for _, name := range slices.Compact(topics) {
		if image.LinkOf(name) != "" {
			named[linkproto.Uncommitted] = append(named[linkproto.Uncommitted], name)
		} else if v.topics[name].settings[kafka.TopicLink] == "" {
			named[linkproto.UncommittedLate] = append(named[linkproto.UncommittedLate], name)
		}
	}
	for _, text := range slices.Sorted(maps.Keys(named)) {
		notes = append(notes, text+": "+kafka.SomeOf(named[text]))
	}
	return notes
}

func listOffsets(parts viewed, timestamp int64, isolation kafka.IsolationLevel) *wire.ListOffsetsRequest {
	request := &wire.ListOffsetsRequest{ReplicaID: kafka.NoNode, IsolationLevel: int8(isolation), TimeoutMs: int32(requestTimeout.Milliseconds())}
	for name, numbers := range parts.byTopic() {
		t := wire.ListOffsetsRequestTopics{Name: name}
		for _, n := range numbers {
			t.Partitions = append(t.Partitions,
				wire.ListOffsetsRequestPartitions{PartitionIndex: n, CurrentLeaderEpoch: kafka.NoEpoch, Timestamp: timestamp})
		}
		request.Topics = append(request.Topics, t)
	}
	return request
}

// viewProducers fills in the producers of the partitions of one leader, and returns those that use transactions.
func (s *source) viewProducers(ctx context.Context, leader int32, parts viewed) (transactional []transactionalWriter, _ error) {
	request := wire.NewDescribeProducersRequest()
	for name, numbers := range parts.byTopic() {
		request.Topics = append(request.Topics, wire.DescribeProducersRequestTopics{Name: name, PartitionIndexes: numbers})
	}
	response, err := call[*wire.DescribeProducersResponse](ctx, s, leader, viewLane, request)
	if err != nil {
		return nil, err
	}
	for _, t := range response.Topics {
		for _, response := range t.Partitions {
			p := parts[kafka.TopicPartition{Topic: t.Name, Partition: response.PartitionIndex}]
			if p == nil {
				continue
			}
			for _, a := range response.ActiveProducers {
				p.Producers = append(p.Producers,
					wire.DescribeConfigsResponseProducers{ProducerID: a.ProducerID, LastTimestamp: a.LastTimestamp, TxnStart: a.CurrentTxnStartOffset})
				if open := a.CurrentTxnStartOffset >= 0; open || a.CoordinatorEpoch >= 0 { // only a transaction marker sets the coordinator epoch
					transactional = append(transactional, transactionalWriter{t.Name, a.ProducerID, open})
				}
			}
		}
	}
	return transactional, nil
}

// viewGroups adds the groups that have offsets in the topics of a survey to a view, whether the link copies them or not. Each topic of a
// share group gets a note, and only the share groups that the link copies are among the view's groups. It returns the others, of any topics.
func (s *source) viewGroups(ctx context.Context, v *survey, copied linkproto.Patterns,
	view *wire.DescribeConfigsResponseSource) (shares []string, err error) {
	groups, err := s.groups(ctx, viewLane, v, func(string) bool { return true })
	for _, g := range groups {
		if g.share {
			for _, topic := range g.topics() {
				view.Notes = append(view.Notes, linkproto.ShareOffsets{Group: g.id, Topic: topic}.String())
			}
		}
		if g.share && !copied.Match(g.id) {
			shares = append(shares, g.id)
		}
		if g.code != kafka.None && g.code != kafka.GroupIDNotFound && err == nil {
			err = fmt.Errorf("the offsets of %s: %w", g.id, g.code)
		}
	}
	groups = slices.DeleteFunc(groups, func(g *sourceGroup) bool { return len(g.offsets) == 0 || g.share && !copied.Match(g.id) })
	each(len(groups), func(i int) {
		if g := groups[i]; g.state == "" {
			described, err := call[*wire.DescribeGroupsResponse](ctx, s, g.node, viewLane, &wire.DescribeGroupsRequest{Groups: []string{g.id}})
			if err == nil && len(described.Groups) == 1 {
				g.state = described.Groups[0].GroupState
			}
		}
	})
	for _, g := range groups {
		view.SourceGroups = append(view.SourceGroups, wire.DescribeConfigsResponseSourceGroups{GroupID: g.id, State: g.state, Topics: g.topics()})
	}
	return shares, err
}

// tombstonesAtLeast is Kafka's default of delete.retention.ms. With less, a pause of a night can make a copy useless.
const tombstonesAtLeast = 24 * time.Hour

// tombstoneRisks names the compacted topics whose tombstones a copy can easily miss.
func tombstoneRisks(v *survey) (notes []string) {
	for _, name := range v.names() {
		settings := v.topics[name].settings
		ms, err := config.ParseInt64(settings["delete.retention.ms"])
		if err == nil && ms < tombstonesAtLeast.Milliseconds() && strings.Contains(settings["cleanup.policy"], "compact") {
			notes = append(notes, fmt.Sprintf("%s keeps tombstones for %s (delete.retention.ms): a copy that is behind for longer needs a restart",
				name, time.Duration(ms)*time.Millisecond))
		}
	}
	return notes
}
