package links

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
)

// After a truncation, the source's records reuse the offsets of the discarded ones. A group whose committed offset is in that range would skip
// the new records, so it is rewound to the truncation offset. The rewind happens before the truncation is allowed, because afterwards a higher
// offset may be correct, and an interrupted command would leave the stale one behind.

// notTruncated is the truncation offset of a partition that is linked back after a promotion, and loses no record. A share group may have acknowledged
// records there without moving its start offset. The link would see no difference to the source, so the group would never get them again.
const notTruncated = math.MaxInt64

// MovedOffset is an offset of a group that a truncation has lowered.
type MovedOffset struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      int64  `json:"from"`
	To        int64  `json:"to"`
}

// groupRewind has the new offsets of one group.
type groupRewind struct {
	group *groups.Group
	to    offsets.Map
}

// rewindGroups moves groups back to truncationOffsets, which has the first offset that each partition discards. It changes nothing unless it can
// move all groups that need it. With Force, it moves those that it can.
func (l *Link) rewindGroups(ctx context.Context, truncationOffsets offsets.Map) (moved []MovedOffset, _ error) {
	if len(truncationOffsets) == 0 {
		return nil, nil
	}
	rewinds, onlyHere, err := l.planRewinds(ctx, truncationOffsets)
	l.OnlyHere = onlyHere
	if err != nil && !l.Force {
		return nil, refusef("%v, so a group could skip records after a later failover; --force accepts that", err)
	}
	for _, r := range rewinds {
		if err := l.rewind(ctx, r); err != nil && !l.Force {
			return moved, fmt.Errorf("the topics are unchanged, because the group %s cannot be moved back, and would skip records; "+
				"--force accepts that: %w", r.group.Name, kafkaerr.Explain(err))
		} else if err != nil {
			continue
		}
		for _, tp := range r.to.Sorted() {
			if from := *r.group.Offsets[tp].At; from != r.to[tp] {
				moved = append(moved, MovedOffset{r.group.Name, tp.Topic, tp.Partition, from, r.to[tp]})
			}
		}
	}
	return moved, nil
}

func (l *Link) rewind(ctx context.Context, r groupRewind) error {
	if l.CheckOnly {
		return nil
	}
	refused, err := groups.Commit(ctx, kadm.NewClient(l.client), r.group, r.to)
	if len(refused) > 0 {
		return refused[0].Err
	}
	return err
}

// planRewinds returns the groups that must and can be moved, and an error if there may be others. onlyHere is for Link.OnlyHere.
func (l *Link) planRewinds(ctx context.Context, truncationOffsets offsets.Map) (rewinds []groupRewind, onlyHere []string, _ error) {
	topics := make(map[string]bool)
	for tp := range truncationOffsets {
		topics[tp.Topic] = true
	}
	var atSource map[string][]string
	source, problem := l.describeSource(ctx, slices.Sorted(maps.Keys(topics)))
	if problem == nil {
		atSource = source.groupTopics()
		if source.note(linkproto.GroupsHidden) != "" {
			problem = errors.New("the groups here cannot all be listed without DESCRIBE on this cluster")
		}
	}
	ours, err := groups.List(ctx, l.client, nil, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("the groups here cannot be listed (%w)", err)
	}
	if len(ours) > 0 {
		groups.FetchOffsets(ctx, l.client, ours...)
	}
	copied := linkproto.PatternsOf(l.Settings, kafka.LinkGroups)
	if l.standby() && problem == nil && source.hasAllGroups() {
		onlyHere = groupsOnlyHere(ours, source.allGroupTopics(), topics, copied)
	}
	for _, g := range ours {
		follows := func(topic string) bool { return copied.Match(g.Name) && slices.Contains(atSource[g.Name], topic) }
		switch to, err := rewindOf(g, truncationOffsets, copied.Match(g.Name), follows); {
		case err != nil:
			problem = cmp.Or(problem, fmt.Errorf("the offsets of the group %s cannot be read (%w)", g.Name, err))
		case len(to) == 0:
		case !g.Idle() && !slices.ContainsFunc(to.Sorted(), func(tp kafka.TopicPartition) bool { return truncationOffsets[tp] != notTruncated }):
			problem = cmp.Or(problem, fmt.Errorf("the share group %s cannot forget what it has acknowledged here until its members are stopped "+
				"(one that has crashed is a member until its session timeout, 45 s by default)", g.Name))
		case !g.Idle():
			problem = cmp.Or(problem, fmt.Errorf("the group %s has read records that are to be truncated, and cannot be moved back "+
				"until its members here are stopped (one that has crashed is a member until its session timeout)", g.Name))
		default:
			rewinds = append(rewinds, groupRewind{g, to})
		}
	}
	return rewinds, onlyHere, problem
}

// groupsOnlyHere returns the copied groups whose offsets in some topics the link will neither replace nor delete. It deletes those of a
// consumer group that it knows from another topic, but never those of a share group.
func groupsOnlyHere(ours []*groups.Group, theirs map[string][]string, topics map[string]bool, copied linkproto.Patterns) (names []string) {
	for _, g := range ours {
		stays := func(tp kafka.TopicPartition) bool {
			return topics[tp.Topic] && !slices.Contains(theirs[g.Name], tp.Topic)
		}
		if copied.Match(g.Name) && (g.Type == groups.Share || len(theirs[g.Name]) == 0) && slices.ContainsFunc(g.Committed(), stays) {
			names = append(names, g.Name)
		}
	}
	return names
}

// rewindOf returns the offsets that a group needs before a truncation. follows reports whether the link replaces its offsets in a topic.
// A share group is reset even at an earlier start offset, because it also remembers which later records are acknowledged. If the link copies
// it, that also applies to partitions that are not truncated.
func rewindOf(g *groups.Group, truncationOffsets offsets.Map, copied bool, follows func(topic string) bool) (offsets.Map, error) {
	affected := func(offset int64) bool { return offset != notTruncated || copied && g.Type == groups.Share }
	if !slices.ContainsFunc(slices.Collect(maps.Values(truncationOffsets)), affected) {
		return nil, nil
	}
	to := offsets.Map{}
	for tp, o := range g.Offsets {
		switch offset, listed := truncationOffsets[tp]; {
		case !listed || !affected(offset):
		case o.Err != nil:
			return nil, o.Err
		case o.At == nil:
		case g.Type == groups.Share, *o.At > offset && !follows(tp.Topic):
			to[tp] = min(*o.At, offset)
		}
	}
	return to, g.OffsetsErr
}

// divergences returns where the copies among some topics are truncated if each partition may lose so many records.
func (l *Link) divergences(ctx context.Context, names []string, allowed int64) (offsets.Map, error) {
	topics, err := l.chosen(ctx, names)
	if err != nil {
		return nil, err
	}
	reports, err := leaderReports(ctx, l.client, slices.DeleteFunc(topics, localTopic.tiered)) // a tiered copy is never truncated
	maps.DeleteFunc(reports, func(_ kafka.TopicPartition, r *leaderReport) bool { return r.Stop != stopDiverged || r.Cut > allowed })
	if err != nil || len(reports) == 0 {
		return nil, err
	}
	spans, err := offsets.Leaders{Client: l.client}.Spans(ctx, slices.Collect(maps.Keys(reports))) // a truncation counts the records that clients see
	truncationOffsets := offsets.Map{}
	for tp, span := range spans {
		truncationOffsets[tp] = max(0, span.End-reports[tp].Cut)
	}
	return truncationOffsets, err
}
