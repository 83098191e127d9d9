package watch

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/grouplag"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/broker"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/observe"
	"github.com/millrace-io/millrace/server/internal/replica"
)

const (
	// leaderTimeout is how long a check waits for the leaders of partitions.
	leaderTimeout = 2 * time.Second
	// maxTails is the maximum number of partitions whose last records one check reads.
	maxTails = 500
	// tailsPending is how many of these reads may hang on this node.
	tailsPending = 4
)

// LagMeter measures the lags of the watched groups. It leaves out the offsets that a healthy consumer does not commit.
type LagMeter struct {
	tails map[kafka.TopicPartition]tail
	// found has the end of each partition without a commit when its group was first seen there. The group may have begun at that end.
	found map[groupPartition]int64
	// spans has the partitions in which some group has no commit, for totals.
	spans map[kafka.TopicPartition]logSpan
	reads api.TimestampReads
}

type groupPartition struct {
	group string
	kafka.TopicPartition
}

// tail is the end of a log at the last check. Invariant: readable <= stable <= high.
type tail struct {
	high     int64
	stable   int64 // the last stable offset; high unless a leader has reported it
	settled  bool  // a leader has reported that no transaction is open below high
	readable int64 // see replica.QueryLastReadableEnd; stable until a leader has answered
	read     bool
	exact    bool  // the search has ended at a record, and not at the start of the local log
	start    int64 // of the log, when a leader last reported it
}

// Measure returns the lags of each group, sorted by partition. Where a leader does not answer, the lag stays unknown.
func (m *LagMeter) Measure(ctx context.Context, n *observe.Parts, groups []*group.Reader, now time.Time) [][]grouplag.Lag {
	// A request for the log start offset opens a cold log. So it is sent only where the tail has just been read, or a running group is behind.
	listed, wanted := m.updateTails(ctx, n, groups)
	before := m.found
	m.found = map[groupPartition]int64{}
	for _, g := range groups {
		running := len(g.Members) > 0 || now.Sub(g.LastCommit) < runningFor
		for tp, l := range g.Partitions {
			if listed[tp] {
				m.tails[tp].setEnd(l, g.Share)
			}
			l.Uncompacted = l.At == nil && !compacted(n, tp.Topic)
			key := groupPartition{g.Name, tp}
			from, seen := before[key]
			switch {
			case l.At != nil:
				from = *l.At
			case l.End != nil && (!seen || from > *l.End):
				from, m.found[key] = *l.End, *l.End
			case seen:
				m.found[key] = from
			}
			if l.End == nil || !listed[tp] {
				continue
			}
			l.Start = &from
			if running && (*l.End-from > 1 || l.Exact && *l.End > from) {
				wanted[tp] = true
			}
		}
	}
	for tp, start := range m.listOffsets(ctx, n, wanted, kafka.TimestampEarliest, kafka.ReadUncommitted) {
		t := m.tails[tp]
		t.start = start.Offset
		m.tails[tp] = t
	}
	all := make([][]grouplag.Lag, len(groups))
	for i, g := range groups {
		all[i] = m.lagsOf(g)
	}
	return all
}

// compacted reports whether a topic asks for compaction itself, as the changelogs that applications create do.
func compacted(n *observe.Parts, topic string) bool {
	return strings.Contains(n.Loader.Image().Config(kafka.ResourceTopic, topic)["cleanup.policy"], "compact")
}

// setEnd sets up to where a group is expected to read. It sets nothing while the leader searches for the last record.
func (t tail) setEnd(l *grouplag.Lag, share bool) {
	switch {
	case share: // its position passes markers and aborted records, and its lag was counted up to its own end
		l.End = cmp.Or(l.End, new(t.high))
	case l.At != nil && *l.At > t.stable: // it reads uncommitted records
		l.End, l.OutOfRange = new(t.high), *l.At > t.high
	case t.readable != replica.ReadableEndPending:
		l.End, l.Exact = new(t.readable), t.exact
		if t.stable < t.high {
			l.Open = new(t.stable)
		}
	}
}

// lagsOf counts the lags of a group whose partitions have their ends, and the group's position as their starts.
func (m *LagMeter) lagsOf(g *group.Reader) []grouplag.Lag {
	lags := make([]grouplag.Lag, 0, len(g.Partitions))
	for tp, l := range g.Partitions {
		if start := m.tails[tp].start; l.Start != nil && start > *l.Start {
			if *l.End-*l.Start > 1 {
				l.Start = new(start)
			} else { // the one deleted offset may have been a marker
				l.Exact = false
			}
		}
		l.Measure(g.Share)
		lags = append(lags, *l)
	}
	slices.SortFunc(lags, func(a, b grouplag.Lag) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	if !g.Share { // a share group starts at the end unless it is configured otherwise
		grouplag.MeasureUncommitted(lags)
	}
	return lags
}

// drained returns observe.Progress.Drained for lags that Measure has just returned.
func (m *LagMeter) drained(lags []grouplag.Lag) map[kafka.TopicPartition]int64 {
	offsets := map[kafka.TopicPartition]int64{}
	for _, l := range lags {
		if l.At != nil && l.End != nil && *l.End <= *l.At && *l.At < m.tails[l.TopicPartition].high {
			offsets[l.TopicPartition] = *l.At
		}
	}
	return offsets
}

// lowestPositions returns the partitions of the groups, each with the lowest position of a consumer group, or math.MaxInt64.
func (m *LagMeter) lowestPositions(groups []*group.Reader) map[kafka.TopicPartition]int64 {
	lowest := map[kafka.TopicPartition]int64{}
	for _, g := range groups {
		for tp, l := range g.Partitions {
			at, placed := m.found[groupPartition{g.Name, tp}]
			if l.At != nil {
				at, placed = *l.At, true
			}
			if !placed || g.Share {
				at = math.MaxInt64
			}
			if low, known := lowest[tp]; !known || at < low {
				lowest[tp] = at
			}
		}
	}
	return lowest
}

// updateTails asks for the ends of the groups' partitions, and where a group is behind, for the last stable offset. If that has not
// moved since the last check, the leader searches for the last record below it. An idle log is asked these questions once.
func (m *LagMeter) updateTails(ctx context.Context, n *observe.Parts, groups []*group.Reader) (listed, searched partitionSet) {
	lowest, all := m.lowestPositions(groups), partitionSet{}
	for tp := range lowest {
		all[tp] = true
	}
	if m.tails == nil {
		m.tails = map[kafka.TopicPartition]tail{}
	}
	maps.DeleteFunc(m.tails, func(tp kafka.TopicPartition, _ tail) bool { return !all[tp] })
	highs, unsettled := m.listOffsets(ctx, n, all, kafka.TimestampLatest, kafka.ReadUncommitted), partitionSet{}
	for tp, high := range highs {
		if t := m.tails[tp]; lowest[tp] < high.Offset && (!t.settled || t.high != high.Offset) {
			unsettled[tp] = true
		}
	}
	stables := m.listOffsets(ctx, n, unsettled, kafka.TimestampLatest, kafka.ReadCommitted)
	listed, searched = partitionSet{}, partitionSet{}
	for tp, high := range highs {
		old, known := m.tails[tp]
		t := tail{high: high.Offset, stable: high.Offset, settled: old.settled && old.high == high.Offset}
		if stable, ok := stables[tp]; ok {
			t.stable, t.settled = min(stable.Offset, t.high), stable.Offset >= t.high
		}
		if t.high >= old.high { // or else the topic was created again
			t.start = old.start
		}
		t.readable = t.stable
		if t.stable == old.stable {
			t.readable, t.read, t.exact = old.readable, old.read, old.exact
		}
		if (!known || t.stable == old.stable) && !t.read && lowest[tp] < t.stable && len(searched) < maxTails {
			searched[tp] = true
		}
		m.tails[tp], listed[tp] = t, true
	}
	m.search(ctx, n, searched)
	return listed, searched
}

// search asks the leaders for the last record below the last stable offset.
func (m *LagMeter) search(ctx context.Context, n *observe.Parts, partitions partitionSet) {
	ends := m.listOffsets(ctx, n, partitions, replica.QueryLastReadableEnd, kafka.ReadCommitted)
	starts := m.listOffsets(ctx, n, partitions, kafka.TimestampEarliestLocal, kafka.ReadCommitted)
	for tp, readable := range ends {
		t := m.tails[tp]
		// A response above stable says nothing about the offsets below: the log has grown, or the leader runs release 0.5.0.
		t.readable = min(t.stable, readable.Offset)
		t.read = readable.Offset != replica.ReadableEndPending && readable.Offset <= t.stable
		start, ok := starts[tp]
		t.exact = t.read && ok && t.readable > start.Offset
		m.tails[tp] = t
	}
}

// addTimestamps reads the timestamps that the paces of a new coordinator are missing, up to maxTails in one check.
func (m *LagMeter) addTimestamps(ctx context.Context, n *observe.Parts, paces map[string]*grouplag.Pace) {
	offsets, askers := map[kafka.TopicPartition][]int64{}, map[kafka.TopicPartition][]*grouplag.Pace{} // in the same order
	count := 0
	for _, p := range paces {
		for tp, offset := range p.MissingTimestamps() {
			if count < maxTails {
				offsets[tp], askers[tp] = append(offsets[tp], offset), append(askers[tp], p)
				count++
			}
		}
	}
	if count == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	leaders := n.Ends()
	leaders.Here = n.Replicas.PeekOffset
	for tp, end := range leaders.WithTimestamps(slices.Collect(maps.Keys(offsets)), offsets)(ctx) {
		_, leads := n.Replicas.HighWatermark(tp.Topic, tp.Partition)
		for i, offset := range offsets[tp] {
			ms, known := end.Timestamps[offset]
			if leads {
				ms, known = m.reads.Do(ctx, tailsPending, func() (int64, bool, error) { return n.Replicas.TimestampAt(tp.Topic, tp.Partition, offset) })
			}
			if known {
				askers[tp][i].SetTimestamp(tp, time.UnixMilli(ms))
			}
		}
	}
}

type partitionSet = map[kafka.TopicPartition]bool

// listOffsets asks the leaders of partitions for the offset of a negative timestamp.
func (m *LagMeter) listOffsets(ctx context.Context, n *observe.Parts, partitions partitionSet, timestamp int64,
	isolation kafka.IsolationLevel) map[kafka.TopicPartition]broker.End {
	if len(partitions) == 0 || ctx.Err() != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	leaders := n.Ends()
	leaders.Here, leaders.Timestamp, leaders.Isolation = n.Replicas.PeekOffset, timestamp, isolation
	if isolation == kafka.ReadCommitted {
		leaders.Here = func(q replica.OffsetQuery) (replica.OffsetResult, error) { return m.readHere(ctx, n, q) }
	}
	return leaders.WithTimestamps(slices.Collect(maps.Keys(partitions)), nil)(ctx)
}

// readHere is ListOffsets for a question that needs the disk. It returns when the context ends.
func (m *LagMeter) readHere(ctx context.Context, n *observe.Parts, q replica.OffsetQuery) (replica.OffsetResult, error) {
	offset, known := m.reads.Do(ctx, tailsPending, func() (int64, bool, error) {
		found, err := n.Replicas.ListOffsets(q)
		return found.Offset, true, err
	})
	if !known {
		return replica.OffsetResult{}, kafka.OffsetNotAvailable
	}
	return replica.OffsetResult{Offset: offset}, nil
}
