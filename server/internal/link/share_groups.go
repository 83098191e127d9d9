package link

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// A link copies the start offsets of share groups. No request reads which records above a start offset are acknowledged, so those are
// delivered again here.

// fetchStartOffsets reads the start offsets of the share groups of one broker. A partition in which a group has not begun has kafka.NoOffset.
func (s *source) fetchStartOffsets(ctx context.Context, lane peer.Lane, v *survey, groups []*sourceGroup) error {
	for some := range slices.Chunk(groups, groupsAtOnce) {
		request := wire.NewDescribeShareGroupOffsetsRequest()
		for _, g := range some {
			request.Groups = append(request.Groups, wire.DescribeShareGroupOffsetsRequestGroups{GroupID: g.id})
		}
		response, err := call[*wire.DescribeShareGroupOffsetsResponse](ctx, s, some[0].node, lane, request)
		if err != nil {
			return fmt.Errorf("the offsets of share groups: %w", err)
		}
		for _, response := range response.Groups {
			if i := slices.IndexFunc(some, func(g *sourceGroup) bool { return g.id == response.GroupID }); i >= 0 {
				some[i].code = response.ErrorCode
				some[i].offsets = slices.DeleteFunc(startOffsets(&response), func(o offset) bool { return v.topics[o.Topic] == nil })
			}
		}
	}
	return nil
}

func startOffsets(g *wire.DescribeShareGroupOffsetsResponseGroups) (offsets []offset) {
	for _, t := range g.Topics {
		for _, p := range t.Partitions {
			tp := kafka.TopicPartition{Topic: t.TopicName, Partition: p.PartitionIndex}
			offsets = append(offsets, offset{TopicPartition: tp, at: p.StartOffset, code: p.ErrorCode})
		}
	}
	return offsets
}

// copyStartOffsets makes the start offsets of share groups follow the source's. It returns a result for each group that reads a copy,
// and the names of those that may be in use here.
func (r *runner) copyStartOffsets(ctx context.Context, s *step, groups []*sourceGroup) (
	results []wire.DescribeConfigsResponseCopiedGroups, running []string) {
	partitions := make(map[kafka.TopicPartition]bool)
	groups = slices.DeleteFunc(slices.Clone(groups), func(g *sourceGroup) bool {
		g.offsets = slices.DeleteFunc(g.offsets, func(o offset) bool { return !s.takesOffsets(o.Topic) })
		for _, o := range g.offsets {
			partitions[o.TopicPartition] = true
		}
		return g.code == kafka.None && len(g.offsets) == 0
	})
	if len(groups) == 0 {
		return nil, nil
	}
	state := r.m.o.Cluster.Copies(ctx, slices.Collect(maps.Keys(partitions)))
	results, used := make([]wire.DescribeConfigsResponseCopiedGroups, len(groups)), make([]bool, len(groups))
	each(len(groups), func(i int) {
		g, result := groups[i], &results[i]
		result.GroupID, result.Topics = g.id, g.topics()
		if g.code != kafka.None {
			result.Pending, result.Note = 1, fmt.Sprintf("the source does not give its offsets: %s", g.code)
			used[i] = true
			return
		}
		used[i] = r.moveShareGroup(ctx, s, g, state, result)
	})
	for i, g := range groups {
		if used[i] {
			running = append(running, g.id)
		}
	}
	return results, running
}

// moveShareGroup sets the start offsets of one group, and reports whether it may be in use here. Its coordinator changes nothing while it
// has members. It also sends a request without offsets, because only the response tells of members.
func (r *runner) moveShareGroup(ctx context.Context, s *step, g *sourceGroup, state copies,
	result *wire.DescribeConfigsResponseCopiedGroups) (used bool) {
	described, err := r.m.o.Cluster.StartOffsets(ctx, g.id)
	if err != nil {
		result.Pending, result.Note = int32(len(g.offsets)), fmt.Sprintf("its start offsets cannot be read here: %v", err)
		return true
	}
	ours := slices.DeleteFunc(startOffsets(described), func(o offset) bool { return o.code != kafka.None || o.at < 0 })
	lineage := r.descent.of(s, g)
	own := r.separateTopics(ctx, lineage, ours)
	m := moveStarts(g.offsets, ours, state, linkproto.IsStandby(s.image.Link(s.link)))
	due := len(m.changes)
	m.changes = slices.DeleteFunc(m.changes, movesForward(own, ours))
	held := int32(due - len(m.changes))
	request := &wire.AlterShareGroupOffsetsRequest{GroupID: g.id}
	image := r.m.o.Image() // a topic may have been promoted during the round
	for _, o := range m.changes {
		if image.LinkOf(o.Topic) != s.link {
			continue
		}
		if n := len(request.Topics); n == 0 || request.Topics[n-1].TopicName != o.Topic {
			request.Topics = append(request.Topics, wire.AlterShareGroupOffsetsRequestTopics{TopicName: o.Topic})
		}
		last := &request.Topics[len(request.Topics)-1]
		last.Partitions = append(last.Partitions, wire.AlterShareGroupOffsetsRequestPartitions{PartitionIndex: o.Partition, StartOffset: o.at})
	}
	err = r.m.o.Cluster.SetStartOffsets(ctx, request)
	members := kafka.CodeOf(err) == kafka.NonEmptyGroup
	lineage.moved(own, members, slices.Concat(ours, m.changes)) // after an error, the changes may have taken effect
	result.Pending, result.Note = m.pending, m.note
	switch changes := int32(len(m.changes)); {
	case held > 0:
		result.Pending, result.Note = held, linkproto.LeftAlone+": "+notMoved
	case members && changes > 0:
		result.Pending, result.Note = changes, linkproto.LeftAlone+": it has members here"
	case members:
	case kafka.CodeOf(err) == kafka.GroupIDNotFound:
		result.Pending, result.Note = changes, linkproto.LeftAlone+": it is a group of another type here"
	case err != nil && changes > 0:
		result.Pending, result.Note = changes, fmt.Sprintf("its start offsets cannot be set here: %v", err)
	case m.ahead > 0 && m.pending == 0:
		result.Pending, result.Note = m.ahead, linkproto.LeftAlone+": it starts later here than at the source, and would skip records "+
			"unless it has processed them here (`millrace group reset --share` moves it back)"
	}
	if len(own) > 0 && result.Note == "" {
		result.Note = notMoved
	}
	return members || len(own) > 0 || slices.ContainsFunc(ours, func(o offset) bool { return !s.belongsToLink(o.Topic) })
}

// startsMove is what a round does about one share group.
type startsMove struct {
	changes []offset
	// pending counts the partitions that cannot get the source's start offset yet, and note says why.
	pending int32
	note    string
	// ahead counts the partitions in which the group keeps a later start offset than it has at the source.
	ahead int32
}

// moveStarts compares the start offsets of a share group. None goes beyond our watermark, because the records that a forced promotion
// lets producers write there would be skipped. Only a standby moves a group back: elsewhere its consumers may have migrated already.
func moveStarts(theirs, ours []offset, state copies, standby bool) (m startsMove) {
	here := make(map[kafka.TopicPartition]int64, len(ours))
	for _, o := range ours {
		if o.code == kafka.None && o.at >= 0 {
			here[o.TopicPartition] = o.at
		}
	}
	for _, o := range theirs {
		copied := state[o.TopicPartition]
		switch {
		case o.code != kafka.None:
			m.pending, m.note = m.pending+1, fmt.Sprintf("the source does not give its offset in %s: %s", o.TopicPartition, o.code)
			continue
		case o.at < 0:
			continue
		case !agrees(copied):
			m.pending, m.note = m.pending+1, fmt.Sprintf("%s is not being copied", o.TopicPartition)
			continue
		case o.at > copied.HighWatermark:
			m.pending, m.note = m.pending+1, fmt.Sprintf("the copy of %s %s", o.TopicPartition, linkproto.NotReached)
		}
		wanted := min(o.at, copied.HighWatermark)
		switch at, has := here[o.TopicPartition]; {
		case !has, at < wanted, at > wanted && standby:
			m.changes = append(m.changes, offset{TopicPartition: o.TopicPartition, at: wanted})
		case at > o.at:
			m.ahead++
		}
	}
	return m
}
