package link

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// sourceGroup is a group of the source, with its offsets in the topics of a survey.
type sourceGroup struct {
	id    string
	state string // empty before Kafka 2.6
	share bool   // it is a share group, so its offsets are start offsets
	// configurable is false for a classic group, to which no group setting applies.
	configurable bool
	node         int32
	code         kafka.ErrorCode
	offsets      []offset
}

// offset is a group's committed offset in a partition. code says why the offset is unknown or not final, for example while a transaction may
// still change it.
type offset struct {
	kafka.TopicPartition
	at       int64
	epoch    int32
	metadata string
	code     kafka.ErrorCode
}

// groupsAtOnce is how many groups one OffsetFetch request names.
const groupsAtOnce = 100

// groups returns the wanted groups, by name. With an error it still returns those of the brokers that have answered.
func (s *source) groups(ctx context.Context, lane peer.Lane, v *survey, wanted func(id string) bool) ([]*sourceGroup, error) {
	found, errs := make([][]*sourceGroup, len(v.brokers)), make([]error, len(v.brokers))
	each(len(v.brokers), func(i int) {
		if found[i], errs[i] = s.groupsOf(ctx, lane, v, v.brokers[i], wanted); errs[i] != nil {
			found[i], errs[i] = nil, fmt.Errorf("the groups of broker %d of the source: %w", v.brokers[i], errs[i])
		}
	})
	all := slices.Concat(found...)
	// A group that is moving is listed by two brokers; the one that gave its offsets counts.
	slices.SortFunc(all, func(a, b *sourceGroup) int {
		return cmp.Or(strings.Compare(a.id, b.id), cmp.Compare(len(b.offsets), len(a.offsets)))
	})
	return slices.CompactFunc(all, func(a, b *sourceGroup) bool { return a.id == b.id }), cmp.Or(append(errs, s.coordinated(ctx, lane, v, all))...)
}

// coordinated returns an error if some groups of the source have no coordinator among the brokers of a survey. No broker lists them then.
// A share group whose state has no coordinator is reported as one that has not begun.
func (s *source) coordinated(ctx context.Context, lane peer.Lane, v *survey, groups []*sourceGroup) error {
	stores := []string{kafka.ConsumerOffsetsTopic}
	if slices.ContainsFunc(groups, func(g *sourceGroup) bool { return g.share }) {
		stores = append(stores, kafka.ShareGroupStateTopic)
	}
	now, err := s.listTopics(ctx, lane, stores, nil)
	if err != nil {
		return err
	}
	for _, name := range now.names() {
		for _, p := range now.topics[name].partitions { // there are none if the link may not describe the topic
			if !slices.Contains(v.brokers, p.LeaderID) {
				return fmt.Errorf("partition %d of %s in the source has no leader, so its groups are unknown", p.PartitionIndex, name)
			}
		}
	}
	return nil
}

// groupsOf returns the wanted groups that a broker coordinates.
func (s *source) groupsOf(ctx context.Context, lane peer.Lane, v *survey, node int32,
	wanted func(id string) bool) (groups []*sourceGroup, err error) {
	list, err := call[*wire.ListGroupsResponse](ctx, s, node, lane, wire.NewListGroupsRequest())
	if err != nil {
		return nil, err
	}
	if list.ErrorCode != kafka.None {
		return nil, list.ErrorCode
	}
	var shares, unknown []*sourceGroup
	for _, g := range list.Groups {
		if !wanted(g.GroupID) {
			continue
		}
		one := &sourceGroup{id: g.GroupID, state: g.GroupState, node: node, code: kafka.UnknownServerError,
			configurable: g.GroupType != "" && !strings.EqualFold(g.GroupType, "classic")}
		switch kind, known := copyrules.KindOfGroup(g.GroupType, g.GroupID); {
		case !known:
			one.code = kafka.UnsupportedVersion
			unknown = append(unknown, one)
		case kind == copyrules.KindShareGroups:
			one.share = true
			shares = append(shares, one)
		default:
			groups = append(groups, one)
		}
	}
	if err := s.fetchStartOffsets(ctx, lane, v, shares); err != nil {
		return nil, err
	}
	if err := s.fetchAllOffsets(ctx, lane, v, groups, stableOffsets); err != nil {
		return nil, err
	}
	return slices.Concat(groups, shares, unknown), s.resolveUnstable(ctx, lane, v, groups)
}

// offsetsWanted says what the source answers about an offset that an open transaction may change.
type offsetsWanted int

const (
	stableOffsets    offsetsWanted = iota // UNSTABLE_OFFSET_COMMIT
	committedOffsets                      // the offset from before that transaction
)

// resolveUnstable reads the last committed offsets of the groups that are in a transaction, as a busy application nearly always is.
// The offsets keep their codes, because they are not final.
func (s *source) resolveUnstable(ctx context.Context, lane peer.Lane, v *survey, groups []*sourceGroup) error {
	var unstable, again []*sourceGroup
	for _, g := range groups {
		if slices.ContainsFunc(g.offsets, func(o offset) bool { return o.code == kafka.UnstableOffsetCommit }) {
			unstable = append(unstable, g)
			again = append(again, &sourceGroup{id: g.id, node: g.node})
		}
	}
	if err := s.fetchAllOffsets(ctx, lane, v, again, committedOffsets); err != nil {
		return err
	}
	for i, g := range unstable {
		committed := make(map[kafka.TopicPartition]offset)
		for _, o := range again[i].offsets {
			committed[o.TopicPartition] = o
		}
		for j, o := range g.offsets { // the stable ones too, so that all are from one moment
			if last, has := committed[o.TopicPartition]; has && last.code == kafka.None {
				last.code = o.code
				g.offsets[j] = last
			}
		}
	}
	return nil
}

// fetchAllOffsets reads the offsets of any number of groups of one broker.
func (s *source) fetchAllOffsets(ctx context.Context, lane peer.Lane, v *survey, groups []*sourceGroup, wanted offsetsWanted) error {
	for some := range slices.Chunk(groups, groupsAtOnce) {
		all, err := s.fetchOffsets(ctx, lane, v, some, wanted)
		if err == nil && !all { // before Kafka 3.0 a request names one group, and this one has named the first
			errs := make([]error, len(some))
			each(len(some)-1, func(i int) { _, errs[i] = s.fetchOffsets(ctx, lane, v, some[i+1:i+2], wanted) })
			err = errors.Join(errs...)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fetchOffsets sends one request. all is false if it could name only the first group.
func (s *source) fetchOffsets(ctx context.Context, lane peer.Lane, v *survey, groups []*sourceGroup,
	wanted offsetsWanted) (all bool, err error) {
	request := &wire.OffsetFetchRequest{GroupID: groups[0].id, RequireStable: wanted == stableOffsets}
	for _, g := range groups {
		request.Groups = append(request.Groups, wire.OffsetFetchRequestGroups{GroupID: g.id, MemberEpoch: -1})
	}
	response, err := call[*wire.OffsetFetchResponse](ctx, s, groups[0].node, lane, request)
	if err != nil {
		return false, err
	}
	if len(response.Groups) == 0 {
		groups[0].code = response.ErrorCode
		for _, t := range response.Topics {
			for _, p := range t.Partitions {
				groups[0].add(v.topics[t.Name], wire.OffsetFetchResponseGroupsTopicsPartitions(p))
			}
		}
		return false, nil
	}
	byID := make(map[kafka.TopicID]*sourceTopic, len(v.topics))
	for _, t := range v.topics {
		byID[t.id] = t
	}
	for _, response := range response.Groups {
		i := slices.IndexFunc(groups, func(g *sourceGroup) bool { return g.id == response.GroupID })
		if i < 0 {
			continue
		}
		groups[i].code = response.ErrorCode
		for _, t := range response.Topics {
			topic := v.topics[t.Name]
			if t.Name == "" && !t.TopicID.IsZero() {
				topic = byID[t.TopicID]
			}
			for _, p := range t.Partitions {
				groups[i].add(topic, p)
			}
		}
	}
	return true, nil
}

func (g *sourceGroup) add(t *sourceTopic, p wire.OffsetFetchResponseGroupsTopicsPartitions) {
	if t != nil && (p.CommittedOffset >= 0 || p.ErrorCode != kafka.None) {
		g.offsets = append(g.offsets, offset{kafka.TopicPartition{Topic: t.name, Partition: p.PartitionIndex},
			p.CommittedOffset, p.CommittedLeaderEpoch, deref(p.Metadata), p.ErrorCode})
	}
}

// topics returns the topics that the group has offsets in, by name.
func (g *sourceGroup) topics() (names []string) {
	for _, o := range g.offsets {
		names = append(names, o.Topic)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
