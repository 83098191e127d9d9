package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace-io/millrace/internal/admin/txns"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/client/starvation"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// A Connect worker cannot tell a stuck source task from an idle one, because Poll blocks in both cases. This file periodically compares the
// task's positions with the source's end offsets. If a partition has records and does not advance, the task's status says so.

// stallMonitor watches the partitions of one source task.
type stallMonitor struct {
	source *clusterClients
	parts  map[kafka.TopicPartition]*sourcePartition
	// fromStart says that a partition without a position is read from its start. Otherwise the task reads only the records that arrive
	// later.
	fromStart bool
	committed bool // the task reads only committed records
	// pollEdges counts the calls of Poll and their returns, so it is odd during a call. It tells a paused connector,
	// which does not poll, from a stalled one.
	pollEdges atomic.Int64
	stop      func()

	// Only check uses these.
	checkedEdges int64                                  // the value of pollEdges at the last check
	watch        starvation.Watch[kafka.TopicPartition] // finds the partitions that do not advance
	open         txns.Watch                             // finds the open transactions that hold the task back
	empty        map[kafka.TopicPartition]scan.Range    // the offsets from the task's position on that are known to have no record
}

// monitorStalls checks the task's partitions until the monitor is stopped, and puts each result into the task's status.
func (t *sourceTask) monitorStalls(fromStart bool) *stallMonitor {
	m := &stallMonitor{source: t.flow.source, fromStart: fromStart, committed: readsCommitted(t.flow.config),
		parts: map[kafka.TopicPartition]*sourcePartition{}, empty: map[kafka.TopicPartition]scan.Range{}}
	for tp, partition := range t.partitions {
		if tp.Partition > 0 || !t.flow.mayShareRegistry(tp.Topic) { // the records of a schema registry may be held back on purpose
			m.parts[kafka.TopicPartition(tp)] = partition
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for retry.Sleep(ctx, pollInterval) == nil {
			t.fetchErrors.setStall(m.check(ctx))
		}
	})
	m.stop = func() {
		cancel()
		running.Wait()
	}
	return m
}

// check returns an error that names a stalled partition or the open transaction that the task waits for, or nil.
func (m *stallMonitor) check(ctx context.Context) error {
	edges := m.pollEdges.Load()
	if edges == m.checkedEdges && edges%2 == 0 { // the task is paused, or waits for the target, which the worker reports
		m.watch, m.open = starvation.Watch[kafka.TopicPartition]{}, txns.Watch{}
		return nil
	}
	m.checkedEdges = edges
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	positions := m.positions(ctx)
	starved := m.watch.Check(positions, starvedPolls)
	for _, tp := range slices.SortedFunc(maps.Keys(starved), offsets.Compare) {
		// The last offsets of a log may have no records, as after compaction. An offset that cannot be read counts as a record.
		unread := []scan.Range{{Partition: tp.Partition, From: starved[tp].Next, To: starved[tp].End}}
		tail := scan.Tail{Client: m.source.sampler, Topic: tp.Topic}
		_ = tail.Skip(ctx, unread)
		if ctx.Err() != nil {
			return nil
		}
		if unread[0].From < unread[0].To {
			return fmt.Errorf("%s of %s is stalled: the task has not received offset %d for over %v",
				tp, m.source.alias, unread[0].From, starvedPolls*pollInterval)
		}
		m.empty[tp] = scan.Range{From: m.empty[tp].From, To: unread[0].To}
	}
	if !m.committed {
		return nil
	}
	next, stable := offsets.Map{}, offsets.Map{}
	for tp, place := range positions {
		next[tp], stable[tp] = place.Next, place.End
	}
	return m.open.Check(ctx, m.source.client, next, stable, transactionChecks)
}

// transactionChecks is the number of checks after which the task's status names an open transaction.
const transactionChecks = 2

// positions returns the task's position and the last stable offset in each partition whose leader responds. The consumer itself reports the
// leaders that do not.
func (m *stallMonitor) positions(ctx context.Context) map[kafka.TopicPartition]starvation.Position {
	leaders := offsets.Leaders{Client: m.source.client, Committed: true}
	ends, _ := leaders.List(ctx, slices.SortedFunc(maps.Keys(m.parts), offsets.Compare), kafka.TimestampLatest)
	positions := make(map[kafka.TopicPartition]starvation.Position, len(ends))
	for tp, partition := range m.parts {
		end, listed := ends[tp]
		if !listed {
			continue
		}
		next := partition.next.Load()
		empty, known := m.empty[tp]
		if !known || empty.From != next {
			empty = scan.Range{From: next, To: max(next, 0)}
			if next < 0 && !m.fromStart {
				empty.To = end
			}
			m.empty[tp] = empty
		}
		positions[tp] = starvation.Position{Next: empty.To, End: end}
	}
	return positions
}
