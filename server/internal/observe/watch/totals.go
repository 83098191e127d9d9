package watch

import (
	"context"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/grouplag"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/observe"
)

// logSpanLifetime is how long the log start offset of an idle log is cached. A request for that offset opens a cold log, so it must be rare.
const logSpanLifetime = time.Hour

// logSpan is the range of offsets in a log.
type logSpan struct {
	start, end int64
	checked    time.Time // when the leader reported the start
}

func (s logSpan) records() int64 { return max(0, s.end-s.start) }

// totals returns the Total of each group that Measure has just measured. Partitions whose leader does not respond count as empty.
func (m *LagMeter) totals(ctx context.Context, n *observe.Parts, groups []*group.Reader, now time.Time) []grouplag.Total {
	m.updateSpans(ctx, n, partitionsWithoutCommit(n, groups), now)
	byTopic := map[string]int64{}
	for tp, span := range m.spans {
		byTopic[tp.Topic] += span.records()
	}
	totals := make([]grouplag.Total, len(groups))
	for i, g := range groups {
		t := &totals[i]
		// Subtracting the committed partitions from their topics keeps the cost linear when many groups read one large topic.
		for topic := range consumedTopics(g) {
			t.WithoutCommit += byTopic[topic]
		}
		for tp, l := range g.Partitions {
			switch {
			case l.Unfinished != nil:
				t.Lag += *l.Unfinished
			case l.At != nil:
				t.Lag += grouplag.OffsetLag(*l.At, m.tails[tp].high)
				t.WithoutCommit -= m.spans[tp].records()
			}
		}
	}
	return totals
}

// consumedTopics returns the topics in which a consumer group has an offset or an assignment, and none for a share group.
func consumedTopics(g *group.Reader) map[string]bool {
	topics := map[string]bool{}
	if !g.Share {
		for tp := range g.Partitions {
			topics[tp.Topic] = true
		}
	}
	return topics
}

// partitionsWithoutCommit returns the partitions in which at least one of the groups that consume their topic has no offset.
func partitionsWithoutCommit(n *observe.Parts, groups []*group.Reader) partitionSet {
	consumers, commits := map[string]int{}, map[kafka.TopicPartition]int{}
	for _, g := range groups {
		for topic := range consumedTopics(g) {
			consumers[topic]++
		}
		for tp, l := range g.Partitions {
			if l.At != nil && !g.Share {
				commits[tp]++
			}
		}
	}
	partitions, image := partitionSet{}, n.Loader.Image()
	for topic, count := range consumers {
		for partition := range int32(image.Topic(topic).NumPartitions()) {
			if tp := (kafka.TopicPartition{Topic: topic, Partition: partition}); commits[tp] < count {
				partitions[tp] = true
			}
		}
	}
	return partitions
}

// updateSpans replaces m.spans by the spans of some partitions.
func (m *LagMeter) updateSpans(ctx context.Context, n *observe.Parts, partitions partitionSet, now time.Time) {
	ends, unwatched := map[kafka.TopicPartition]int64{}, partitionSet{}
	for tp := range partitions {
		if t, watched := m.tails[tp]; watched {
			ends[tp] = t.high
		} else {
			unwatched[tp] = true
		}
	}
	for tp, end := range m.listOffsets(ctx, n, unwatched, kafka.TimestampLatest, kafka.ReadUncommitted) {
		ends[tp] = end.Offset
	}
	before, outdated := m.spans, partitionSet{}
	m.spans = map[kafka.TopicPartition]logSpan{}
	for tp, end := range ends {
		span := before[tp]
		if span.end == end && (span.records() == 0 || now.Sub(span.checked) < logSpanLifetime) {
			m.spans[tp] = span
		} else {
			outdated[tp] = true
		}
	}
	for tp, start := range m.listOffsets(ctx, n, outdated, kafka.TimestampEarliest, kafka.ReadUncommitted) {
		m.spans[tp] = logSpan{start.Offset, ends[tp], now}
	}
}
