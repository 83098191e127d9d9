package task

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/txns"
	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	// backlogInterval is the pause between two checks. While the task is stalled it is shorter, so that the status soon shows the recovery.
	backlogInterval, backlogRecheck = 15 * time.Second, 2 * time.Second
	backlogTimeout                  = 10 * time.Second
	// A wait counts as a stall after stallChecks consecutive checks. Checks are counted rather than time, because a paused machine could not work.
	stallChecks = 3
	// stallChecksTaken replaces stallChecks for records that the connector has accepted, because it may buffer them for a while.
	stallChecksTaken = 20
)

// stallDetector detects a sink that makes no progress although records are waiting. It requests the end offsets from the partition leaders, because
// a consumer that receives nothing cannot tell whether it has caught up.
type stallDetector struct {
	*sink
	progress        int64                    // at the last check
	firsts          map[partitionEpoch]int64 // no record waits before these offsets
	partitionStalls partitionStalls
	open            txns.Watch
	unmoved         int // checks in a row with work that was due, and no progress
	leaderless      int // checks in a row at which a leader did not respond
}

// partitionEpoch identifies a partition between two rewinds.
type partitionEpoch struct {
	part  *sinkPartition
	epoch int
}

// sinkPositions has the current offsets of a sink task.
type sinkPositions struct {
	progress int64 // changes when the connector completes or takes over a record
	taken    bool  // the connector has records that it should have completed
	readings map[kafka.TopicPartition]partitionEpoch
	next     offsets.Map // the offset that is read next; -1: not known
	open     offsets.Map // the first record that the connector should have completed, where there is one
	resumed  offsets.Map // the first record that was read since the last check of the partitions; nil if no such check is due
}

func (b *stallDetector) watch(ctx context.Context, control *Control) {
	for pause := backlogInterval; retry.Sleep(ctx, pause) == nil; {
		var cause error
		if paused, _ := control.state(); paused {
			b.unmoved, b.leaderless, b.partitionStalls, b.open = 0, 0, partitionStalls{}, txns.Watch{}
		} else {
			cause = b.check(ctx)
		}
		b.Health.backlog.note(cause)
		// The sink's other partitions continue during an open transaction, and more frequent checks would take their pauses for a stall.
		pause = backlogInterval
		if _, stalled := errors.AsType[Wait](cause); stalled {
			pause = backlogRecheck
		}
	}
}

// check returns what the sink has waited for too long, or nil.
func (b *stallDetector) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, backlogTimeout+b.fetchWait())
	defer cancel()
	at := b.positions()
	leaders := offsets.Leaders{Client: b.consumer.Client(), Committed: true}
	ends, failed := leaders.List(ctx, at.next.Sorted(), kafka.TimestampLatest)
	maps.DeleteFunc(failed, func(_ kafka.TopicPartition, err error) bool { return errors.Is(err, kerr.UnknownTopicOrPartition) })
	var wait Wait
	maxChecks := stallChecks
	if at.progress == b.progress {
		if wait = b.unread(ctx, at, ends); wait == "" && at.taken {
			wait, maxChecks = "the connector to store the records that it has taken", stallChecksTaken
		}
	}
	b.progress = at.progress
	b.checkPartitions(at, ends)
	b.unmoved = streak(b.unmoved, wait != "")
	b.leaderless = streak(b.leaderless, len(failed) > 0)
	switch {
	case b.leaderless >= stallChecks:
		return Wait("the leader of " + slices.MinFunc(slices.Collect(maps.Keys(failed)), offsets.Compare).String())
	case b.unmoved >= b.checkLimit(maxChecks):
		return wait
	}
	if wait := b.stuckLane(ctx, at); wait != "" {
		return wait
	}
	if b.consumer.Client().OptValue(kgo.FetchIsolationLevel) != int8(kafka.ReadCommitted) {
		return nil
	}
	return b.open.Check(ctx, b.consumer.Client(), at.next, ends, stallChecks)
}

// fetchWait is fetch.max.wait.ms. For so long a broker may keep records back, and a fetch of the check may queue behind the consumer's.
func (b *stallDetector) fetchWait() time.Duration {
	return b.consumer.Client().OptValue(kgo.FetchMaxWait).(time.Duration)
}

// checkLimit adds to a number of checks those that one fetch may take.
func (b *stallDetector) checkLimit(usual int) int { return usual + int(b.fetchWait()/backlogInterval) }

func streak(checks int, continues bool) int {
	if continues {
		return checks + 1
	}
	return 0
}

func (b *stallDetector) positions() sinkPositions {
	at := sinkPositions{readings: map[kafka.TopicPartition]partitionEpoch{}, next: offsets.Map{}, open: offsets.Map{}}
	if b.flusher != nil { // it completes records only at a commit
		at.progress = b.Stats.Put.Load()
	}
	if b.partitionCheckIsDue() {
		at.resumed = offsets.Map{}
	}
	completes := b.flusher == nil || b.flushing.Load()
	b.mu.Lock()
	defer b.mu.Unlock()
	for tp, p := range b.parts {
		next, _ := p.window.Next()
		at.progress += next + p.held
		open := completes && p.window.Open() > 0 && next > p.held
		at.taken = at.taken || open
		now, _ := b.consumer.Cursor(cursor.Partition(tp))
		if now.State == cursor.Replaced || p.pausedByFinding {
			continue
		}
		if open && b.flusher == nil { // a Flush that hangs stops all partitions
			at.open[kafka.TopicPartition(tp)] = next
		}
		if at.resumed != nil && p.resumed >= 0 {
			at.resumed[kafka.TopicPartition(tp)] = p.resumed
			p.resumed = -1
		}
		at.readings[kafka.TopicPartition(tp)] = partitionEpoch{p, p.epoch}
		at.next[kafka.TopicPartition(tp)] = now.At.Offset
	}
	return at
}

// unread returns a wait if the brokers have a record that the sink has not read. The last offsets of a log may have none.
func (b *stallDetector) unread(ctx context.Context, at sinkPositions, ends offsets.Map) Wait {
	if len(at.next) == 0 {
		return b.unjoined(ctx)
	}
	firsts := map[partitionEpoch]int64{}
	for _, r := range at.readings {
		if first, known := b.firsts[r]; known {
			firsts[r] = first
		}
	}
	behind := map[string][]scan.Range{}
	for _, tp := range ends.Sorted() {
		first, known := b.firsts[at.readings[tp]]
		if !known && at.next[tp] < 0 { // only what comes from now on is certain to be for the sink
			first = ends[tp]
		}
		first = max(first, at.next[tp])
		firsts[at.readings[tp]] = first
		if first < ends[tp] {
			behind[tp.Topic] = append(behind[tp.Topic], scan.Range{Partition: tp.Partition, From: first, To: ends[tp]})
		}
	}
	b.firsts = firsts
	for _, topic := range slices.Sorted(maps.Keys(behind)) {
		b.skipEmpty(ctx, topic, behind[topic])
		for _, left := range behind[topic] {
			tp := kafka.TopicPartition{Topic: topic, Partition: left.Partition}
			if firsts[at.readings[tp]] = left.From; left.From >= left.To {
				continue
			}
			if at.taken {
				return Wait("the connector to store records, while " + tp.String() + " has more")
			}
			return Wait("the records that " + tp.String() + " has")
		}
	}
	return ""
}

// skipEmpty moves the start of each range to its first record. What cannot be read counts as a record.
// Tail.Skip would give up before the consumer's fetch has returned.
func (b *stallDetector) skipEmpty(ctx context.Context, topic string, ranges []scan.Range) {
	tail := scan.Tail{Client: b.consumer.Client(), Topic: topic}
	_ = tail.Read(ctx, slices.Clone(ranges), func(p scan.Part) error {
		left := &ranges[slices.IndexFunc(ranges, func(r scan.Range) bool { return r.Partition == p.Partition })]
		if len(p.Records) == 0 {
			left.From = p.Next
			return nil
		}
		left.From = p.Records[0].Offset
		return scan.ErrSkipPartition
	})
}

// unjoined returns a wait if the sink has never been a member of its group, although one of its topics exists.
func (b *stallDetector) unjoined(ctx context.Context) Wait {
	if _, generation := b.consumer.Client().GroupMetadata(); generation > 0 {
		return ""
	}
	names, _ := b.Config.Lookup("topics")
	topics, _ := live.Describe(ctx, b.consumer.Client(), config.ParseList(names)...) // the client's hooks report a cluster that is away
	for _, topic := range topics {
		if topic.Err == nil {
			return Wait("its group " + b.Group)
		}
	}
	return ""
}
