package groups

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/grouplag"
)

// Reads returns the topics of Topics and those that members subscribe to by name, sorted.
func (g *Group) Reads() []string {
	topics := g.Topics()
	for _, m := range g.Members {
		for _, topic := range m.Topics {
			if !strings.HasPrefix(topic, "/") {
				topics = append(topics, topic)
			}
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// Backlog is Lags for every partition of the topics that the group reads. Those without an offset follow grouplag.MeasureUncommitted.
func (g *Group) Backlog(topics kadm.TopicDetails, starts, ends map[kafka.TopicPartition]int64) []Lag {
	whole := *g
	whole.Offsets = make(map[kafka.TopicPartition]Offset, len(g.Offsets))
	for _, topic := range g.Reads() {
		for partition := range topics[topic].Partitions {
			whole.Offsets[kafka.TopicPartition{Topic: topic, Partition: partition}] = Offset{LeaderEpoch: -1}
		}
	}
	maps.Copy(whole.Offsets, g.Offsets)
	lags := whole.Lags(starts, ends)
	if g.Type == Share || g.OffsetsErr != nil { // a share group starts at the end unless it is configured otherwise
		return lags
	}
	measured := pacedLags(lags)
	grouplag.MeasureUncommitted(measured)
	for i := range lags {
		if l := &lags[i]; l.Err == nil {
			l.Behind, l.Retained = measured[i].Behind, measured[i].Retained
		}
	}
	return lags
}

// Total sums up a Backlog, or a part of one. Partitions whose offsets are unknown count as empty.
func (g *Group) Total(lags []Lag) (t grouplag.Total) {
	for _, l := range lags {
		switch {
		case l.At != nil && l.Behind != nil:
			t.Lag += *l.Behind
		case g.lacksCommit(l) && l.Start != nil && l.End != nil:
			t.WithoutCommit += max(0, *l.End-*l.Start)
		}
	}
	return t
}

// lacksCommit reports whether a consumer group is known to have no committed offset in a partition.
func (g *Group) lacksCommit(l Lag) bool {
	return l.At == nil && l.Err == nil && g.OffsetsErr == nil && g.Type != Share
}

// Measured is the Total of a group.
type Measured struct {
	grouplag.Total
	HasLag bool // the group has committed offsets, and the lag of each is known
	// Uncounted is the number of partitions that are missing from the Total because their offsets are unknown, as while a leader is down.
	Uncounted int64
}

// Measure returns the totals of groups whose offsets were fetched, by name. For a group that was not described, it knows only the
// topics that have offsets.
func Measure(ctx context.Context, admin *kadm.Client, leaders offsets.Leaders, all ...*Group) map[string]Measured {
	var names []string
	for _, g := range all {
		names = append(names, g.Reads()...)
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	topics, _ := admin.ListTopics(ctx, slices.Compact(names)...) // without them, the committed partitions are still measured
	var partitions, withoutCommit []kafka.TopicPartition
	for _, g := range all {
		partitions = append(partitions, g.Committed()...)
		for _, l := range g.Backlog(topics, nil, nil) {
			if g.lacksCommit(l) {
				withoutCommit = append(withoutCommit, l.TopicPartition)
			}
		}
	}
	ends, failed := leaders.List(ctx, append(partitions, withoutCommit...), kafka.TimestampLatest)
	starts, _ := leaders.List(ctx, withoutCommit, kafka.TimestampEarliest)
	unknown := func(l Lag) bool {
		return l.Behind == nil && (l.Err != nil || l.At != nil && !errors.Is(failed[l.TopicPartition], kerr.UnknownTopicOrPartition))
	}
	totals := make(map[string]Measured, len(all))
	for _, g := range all {
		lags := g.Backlog(topics, starts, ends)
		m := Measured{Total: g.Total(lags), HasLag: g.OffsetsErr == nil && len(g.Committed()) > 0 && !slices.ContainsFunc(lags, unknown)}
		for _, l := range lags {
			if unknown(l) || g.lacksCommit(l) && (l.Start == nil || l.End == nil) {
				m.Uncounted++
			}
		}
		totals[g.Name] = m
	}
	return totals
}
