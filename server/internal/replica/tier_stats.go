package replica

import (
	"iter"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/tiering"
)

// tierCounts returns a topic's counters for tiered storage, and creates them on first use.
func (t *topic) tierCounts() *tiering.Counts {
	if c := t.tiered.Load(); c != nil {
		return c
	}
	t.tiered.CompareAndSwap(nil, new(tiering.Counts))
	return t.tiered.Load()
}

// TieredStats are the tiered storage metrics of a topic, for the partitions that this node leads. The counters start when the topic
// is created on this node.
type TieredStats struct {
	Topic                              string
	CopiedBytes, Copies, CopyErrors    int64
	FetchedBytes, Fetches, FetchErrors int64
	// LagBytes and LagSegments measure the closed segments that are not uploaded yet. Size is the bytes in object storage.
	LagBytes, LagSegments, Size int64
	// Missing is how many offsets are missing from object storage (see TierHoles).
	Missing int64
}

// TieredTopics yields the metrics of every tiered topic, sorted by name.
func (m *Manager) TieredTopics() iter.Seq[TieredStats] {
	return func(yield func(TieredStats) bool) {
		if m.tiers == nil {
			return
		}
		for _, t := range m.topics.all() {
			if !t.settings.Load().Tier.Enabled {
				continue
			}
			c := t.tierCounts()
			s := TieredStats{Topic: t.name, CopiedBytes: c.CopiedBytes.Load(), Copies: c.Copies.Load(), CopyErrors: c.CopyErrors.Load(),
				FetchedBytes: c.FetchedBytes.Load(), Fetches: c.Fetches.Load(), FetchErrors: c.FetchErrors.Load()}
			for p := range t.all() {
				if x := p.tiering.Load(); x != nil {
					bytes, segments, size := x.Sizes()
					s.LagBytes, s.LagSegments, s.Size = s.LagBytes+bytes, s.LagSegments+segments, s.Size+size
					for _, h := range x.Holes() {
						s.Missing += h.To - h.From
					}
				}
			}
			if !yield(s) {
				return
			}
		}
	}
}

// TierHoles yields the ranges of offsets that are missing from object storage, for the partitions that this node leads.
func (m *Manager) TierHoles() iter.Seq2[kafka.TopicPartition, tier.Hole] {
	return func(yield func(kafka.TopicPartition, tier.Hole) bool) {
		if m.tiers == nil {
			return
		}
		for p := range m.topics.replicas() {
			t := p.tiering.Load()
			if t == nil {
				continue
			}
			for _, h := range t.Holes() {
				if !yield(p.tp(), h) {
					return
				}
			}
		}
	}
}

// TieredSize returns a partition's bytes in object storage, or 0 unless this node leads the partition.
func (m *Manager) TieredSize(topic string, partition int32) (size int64) {
	p, err := m.find(topic, kafka.TopicID{}, partition)
	if err != nil {
		return 0
	}
	if t := p.tiering.Load(); t != nil {
		_, _, size = t.Sizes()
	}
	return size
}
