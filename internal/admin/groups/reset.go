package groups

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka"
)

// ResetScope returns the partitions that a reset changes if the user names none: those in which the group has committed. It leaves out
// the internal topics of a streams group, to which the application appends when it reads its input again. The group needs its offsets,
// and a streams group its description.
func (g *Group) ResetScope() []kafka.TopicPartition {
	return slices.DeleteFunc(g.Committed(), func(tp kafka.TopicPartition) bool { return slices.Contains(g.Internal, tp.Topic) })
}

// SplitByCommit separates the partitions in which the group has a committed offset from the others.
func (g *Group) SplitByCommit(partitions []kafka.TopicPartition) (committed, withoutCommit []kafka.TopicPartition) {
	for _, tp := range partitions {
		if g.Offsets[tp].At != nil {
			committed = append(committed, tp)
		} else {
			withoutCommit = append(withoutCommit, tp)
		}
	}
	return committed, withoutCommit
}

// Idle reports whether the group has no members, which would overwrite the offsets of a reset.
func (g *Group) Idle() bool { return g.State == "Empty" || g.State == "Dead" }

// Target says where a reset moves a group. Offsets takes precedence over Shift, and Shift over To.
type Target struct {
	To      offsets.Position
	Offsets offsets.Map // one for each partition
	Shift   *int64      // from the committed offset
	// Uncommitted is where a shift begins in a partition without a committed offset. If it is nil, the reset fails with [NoOffset].
	Uncommitted *offsets.Position
}

// NoOffset is the error of a shift in a partition without a committed offset.
type NoOffset struct{ kafka.TopicPartition }

func (e NoOffset) Error() string {
	return fmt.Sprintf("no offset of partition %d of %s that could be shifted", e.Partition, e.Topic)
}

// BeyondEnd is the error of a reset to an offset that its partition has not reached. Using the end instead would skip all unread
// records because of a mistyped number.
type BeyondEnd struct {
	kafka.TopicPartition
	Offset, End int64
}

func (e BeyondEnd) Error() string {
	return fmt.Sprintf("offset %d is beyond the end of partition %d of %s, which is %d", e.Offset, e.Partition, e.Topic, e.End)
}

// Step is the reset of one partition.
type Step struct {
	kafka.TopicPartition
	offsets.Span
	Before *int64 // nil if the group has not committed
	Wanted int64  // may lie outside the log
	After  int64  // the nearest offset of the log
}

// Skipped returns how many retained offsets the step passes. Without a committed offset, the whole log counts as unread.
func (s Step) Skipped() int64 { return max(0, s.After-max(s.Start, *cmp.Or(s.Before, &s.Start))) }

// Plan has the steps of a reset, by topic and partition.
type Plan []Step

// Offsets returns the new offsets.
func (p Plan) Offsets() offsets.Map {
	all := make(offsets.Map, len(p))
	for _, s := range p {
		all[s.TopicPartition] = s.After
	}
	return all
}

// PlanReset finds the new offsets of some partitions, and changes nothing. A shift needs the offsets of the group.
func (g *Group) PlanReset(ctx context.Context, leaders offsets.Leaders, partitions []kafka.TopicPartition, target Target) (Plan, error) {
	spans, err := leaders.Spans(ctx, partitions)
	if err != nil {
		return nil, err
	}
	found, err := scan.Find(ctx, leaders, *cmp.Or(target.Uncommitted, &target.To), spans)
	if err != nil {
		return nil, err
	}
	var plan Plan
	for _, tp := range found.Sorted() {
		s := Step{TopicPartition: tp, Span: spans[tp], Before: g.Offsets[tp].At, Wanted: found[tp]}
		switch {
		case target.Offsets != nil:
			s.Wanted = target.Offsets[tp]
		case target.Shift == nil:
		case s.Before == nil && target.Uncommitted == nil:
			return nil, NoOffset{tp}
		default:
			s.Wanted = shift(*cmp.Or(s.Before, &s.Wanted), *target.Shift)
		}
		if named := target.Offsets != nil || target.Shift == nil && target.To.Kind == offsets.Offset; named && s.Wanted > s.End {
			return nil, BeyondEnd{tp, s.Wanted, s.End}
		}
		s.After = min(max(s.Wanted, s.Start), s.End)
		plan = append(plan, s)
	}
	return plan, nil
}

// shift returns an offset that is moved by a number of records. It does not overflow.
func shift(offset, by int64) int64 {
	switch sum := offset + by; {
	case by > 0 && sum < offset:
		return math.MaxInt64
	case by < 0 && sum > offset:
		return math.MinInt64
	default:
		return sum
	}
}

// Refusal is the error of one partition in a Commit.
type Refusal struct {
	kafka.TopicPartition
	Err error
}

// Commit sets the offsets of a group that has no members. It returns the partitions that were refused, in order.
func Commit(ctx context.Context, admin *kadm.Client, g *Group, plan offsets.Map) ([]Refusal, error) {
	return CommitWithMetadata(ctx, admin, g, plan, "")
}

// CommitWithMetadata is Commit with a text that is stored with each offset. A share group stores none.
func CommitWithMetadata(ctx context.Context, admin *kadm.Client, g *Group, plan offsets.Map, metadata string) ([]Refusal, error) {
	offsets := make(kadm.Offsets)
	for tp, offset := range plan {
		offsets.Add(kadm.Offset{Topic: tp.Topic, Partition: tp.Partition, At: offset, LeaderEpoch: -1, Metadata: metadata})
	}
	var refused []Refusal
	refuse := func(topic string, partition int32, err error) {
		refused = append(refused, Refusal{kafka.TopicPartition{Topic: topic, Partition: partition}, err})
	}
	if g.Type == Share {
		responses, err := admin.AlterShareGroupOffsets(ctx, g.Name, offsets)
		if err != nil {
			return nil, err
		}
		responses.EachError(refuse)
	} else {
		responses, err := admin.CommitOffsets(ctx, g.Name, offsets)
		if err != nil {
			return nil, err
		}
		responses.EachError(func(r kadm.OffsetResponse) { refuse(r.Topic, r.Partition, r.Err) })
	}
	slices.SortFunc(refused, func(a, b Refusal) int { return Compare(a.TopicPartition, b.TopicPartition) })
	return refused, nil
}
