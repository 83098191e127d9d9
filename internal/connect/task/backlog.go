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
	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/client/txns"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/retry"
)

const (
	// backlogInterval is the pause between two looks. While the task stands still it is shorter, so that the status soon shows the end.
	backlogInterval, backlogRecheck = 15 * time.Second, 2 * time.Second
	backlogTimeout                  = 10 * time.Second
	// A wait is an obstacle after so many looks in a row. Looks are counted, since a machine that was paused has had no time to work.
	looksUsual = 3
	// looksTaken is for records that a connector has taken: it may gather some for a while.
	looksTaken = 20
)

// backlog finds a sink that stands still. It asks the leaders where the partitions end, because a consumer that gets nothing
// believes that it has everything.
type backlog struct {
	*sink
	progress   int64             // at the last look
	firsts     map[reading]int64 // no record waits before these offsets
	lanes      lanes
	open       txns.Watch
	unmoved    int // looks in a row with work that was due, and no progress
	leaderless int // looks in a row at which a leader did not answer
}

// reading is a partition between two rewinds.
type reading struct {
	part  *part
	epoch int
}

// places is where a sink is.
type places struct {
	progress int64 // changes when the connector completes or takes over a record
	taken    bool  // the connector has records that it should have completed
	readings map[kafka.TopicPartition]reading
	next     offsets.Map // the offset that is read next; -1: not known
	open     offsets.Map // the first record that the connector should have completed, where there is one
	resumed  offsets.Map // the first record that was read since the last look of the lanes; nil if no such look is due
}

func (b *backlog) watch(ctx context.Context, control *Control) {
	for pause := backlogInterval; retry.Sleep(ctx, pause) == nil; {
		var obstacle error
		if paused, _ := control.state(); paused {
			b.unmoved, b.leaderless, b.lanes, b.open = 0, 0, lanes{}, txns.Watch{}
		} else {
			obstacle = b.look(ctx)
		}
		b.Health.backlog.note(obstacle)
		// The sink's other partitions go on beside an open transaction, and more frequent looks would take their pauses for a stall.
		pause = backlogInterval
		if _, stalled := errors.AsType[Wait](obstacle); stalled {
			pause = backlogRecheck
		}
	}
}

// look returns what the sink has waited for too long, or nil.
func (b *backlog) look(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, backlogTimeout+b.fetchWait())
	defer cancel()
	at := b.places()
	leaders := offsets.Leaders{Client: b.consumer.Client(), Committed: true}
	ends, failed := leaders.List(ctx, at.next.Sorted(), kafka.TimestampLatest)
	maps.DeleteFunc(failed, func(_ kafka.TopicPartition, err error) bool { return errors.Is(err, kerr.UnknownTopicOrPartition) })
	var wait Wait
	maxChecks := looksUsual
	if at.progress == b.progress {
		if wait = b.unread(ctx, at, ends); wait == "" && at.taken {
			wait, maxChecks = "the connector to store the records that it has taken", looksTaken
		}
	}
	b.progress = at.progress
	b.followLanes(at, ends)
	b.unmoved = streak(b.unmoved, wait != "")
	b.leaderless = streak(b.leaderless, len(failed) > 0)
	switch {
	case b.leaderless >= looksUsual:
		return Wait("the leader of " + slices.MinFunc(slices.Collect(maps.Keys(failed)), offsets.Compare).String())
	case b.unmoved >= b.looks(maxChecks):
		return wait
	}
	if wait := b.stuckLane(ctx, at); wait != "" {
		return wait
	}
	if b.consumer.Client().OptValue(kgo.FetchIsolationLevel) != int8(kafka.ReadCommitted) {
		return nil
	}
	return b.open.Check(ctx, b.consumer.Client(), at.next, ends, looksUsual)
}

// fetchWait is fetch.max.wait.ms. For so long a broker may keep records back, and a fetch of the look may queue behind the consumer's.
func (b *backlog) fetchWait() time.Duration {
	return b.consumer.Client().OptValue(kgo.FetchMaxWait).(time.Duration)
}

// looks adds to a number of looks those that one fetch may take.
func (b *backlog) looks(usual int) int { return usual + int(b.fetchWait()/backlogInterval) }

func streak(looks int, continues bool) int {
	if continues {
		return looks + 1
	}
	return 0
}

func (b *backlog) places() places {
	at := places{readings: map[kafka.TopicPartition]reading{}, next: offsets.Map{}, open: offsets.Map{}}
	if b.flusher != nil { // it completes records only at a commit
		at.progress = b.Stats.Put.Load()
	}
	if b.laneLookIsDue() {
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
		if now.State == cursor.Replaced {
			continue
		}
		if open && b.flusher == nil { // a Flush that hangs stops all partitions
			at.open[kafka.TopicPartition(tp)] = next
		}
		if at.resumed != nil && p.resumed >= 0 {
			at.resumed[kafka.TopicPartition(tp)] = p.resumed
			p.resumed = -1
		}
		at.readings[kafka.TopicPartition(tp)] = reading{p, p.epoch}
		at.next[kafka.TopicPartition(tp)] = now.At.Offset
	}
	return at
}

// unread returns a wait if the brokers have a record that the sink has not read. The last offsets of a log may have none.
func (b *backlog) unread(ctx context.Context, at places, ends offsets.Map) Wait {
	if len(at.next) == 0 {
		return b.unjoined(ctx)
	}
	firsts := map[reading]int64{}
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
func (b *backlog) skipEmpty(ctx context.Context, topic string, ranges []scan.Range) {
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
func (b *backlog) unjoined(ctx context.Context) Wait {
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
