package view

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connectors/view/state"
	"github.com/millrace-io/millrace/internal/sql/incremental"
	"github.com/millrace-io/millrace/internal/sql/query"
)

// input is a topic as one input of the operators reads it.
type input struct {
	incremental.Input
	index int
	name  string // in a checkpoint
	topic scan.Topic
	tail  scan.Tail
	rules query.Cleanup

	cursors  map[int32]*cursor // of the partitions that the shard reads
	wasEmpty bool              // when the query was planned, so that the plan lacks its types
	readAt   time.Time         // when it was last read to its end, or else opened

	endsAt, latestAt time.Time // when the end and the latest offset of the cursors were found

	// hasGaps says that compaction has removed versions which the view has yet to take into historyFrom. newest is the highest timestamp read.
	hasGaps             bool
	newest, historyFrom time.Time
}

// cursor is the position of an input in a partition.
type cursor struct {
	state.Position
	start, latest int64 // of the log, when it was last asked
	end           int64 // up to which the view reads for now
	// replayed is the offset up to which an earlier run has processed the partition.
	replayed int64
	// sampled is the end of the log when the types of the plan were last compared with its newest records.
	sampled int64
}

// openInputs returns the inputs of a shard, with each cursor at the start of its log.
func (v *View) openInputs(ctx context.Context, client *kgo.Client, shard int, planned []incremental.Input) ([]*input, error) {
	var inputs []*input
	for i, p := range planned {
		in := &input{Input: p, index: i, name: inputName(planned, i), cursors: make(map[int32]*cursor), readAt: time.Now()}
		detail, err := scan.Describe(ctx, client, p.Topic)
		if err != nil {
			return nil, err
		}
		in.topic = scan.Topic{Client: client, Detail: detail, Committed: true, Timeout: leaderTimeout}
		in.tail = scan.Tail{Client: client, Topic: p.Topic, ID: detail.ID}
		if err := in.inspect(ctx, shard, v.shardCount()); err != nil {
			return nil, err
		}
		for _, c := range in.cursors {
			c.First, c.Next = c.start, c.start
		}
		in.latestAt = time.Now()
		inputs = append(inputs, in)
	}
	return inputs, nil
}

func inputName(all []incremental.Input, index int) string {
	in := all[index]
	name := in.Topic + map[incremental.Role]string{incremental.Table: "#table", incremental.Versions: "#versions"}[in.Role]
	earlier := 0
	for _, other := range all[:index] {
		if other.Topic == in.Topic && other.Role == in.Role {
			earlier++
		}
	}
	if earlier > 0 {
		name += "#" + strconv.Itoa(earlier+1)
	}
	return name
}

func (in *input) isStream() bool { return in.Role == incremental.Stream }

func (in *input) id() string { return in.topic.Detail.ID.String() }

func (in *input) partitions() []int32 { return slices.Sorted(maps.Keys(in.cursors)) }

// inspect asks for the settings, the partitions and the offsets of the topic. A new partition is read from offset 0.
// It returns errRestart if the topic was replaced.
func (in *input) inspect(ctx context.Context, shard, shards int) error {
	detail, err := scan.Describe(ctx, in.topic.Client, in.Topic)
	if err != nil {
		return err
	}
	if detail.ID != in.topic.Detail.ID {
		return errRestart
	}
	in.topic.Detail = detail
	if in.rules, err = query.CleanupOf(ctx, in.topic.Client, in.Topic); err != nil {
		return err
	}
	ranges, err := in.topic.Ranges(ctx, detail.Partitions.Numbers())
	if err != nil {
		return err
	}
	for _, r := range ranges {
		if in.isStream() && int(r.Partition)%shards != shard {
			continue
		}
		if in.cursors[r.Partition] == nil {
			in.cursors[r.Partition] = &cursor{end: r.To, latest: r.To}
		}
		in.cursors[r.Partition].start = r.From
	}
	return nil
}

// findEnds asks for the ends of the log. The input is then read to them, or with lagging to those of the call before, for which an as-of
// join need not wait again.
func (in *input) findEnds(ctx context.Context, lagging bool) error {
	if len(in.cursors) == 0 {
		return nil
	}
	ends, err := in.topic.Offsets(ctx, in.partitions(), scan.Latest)
	if err != nil {
		return err
	}
	for partition, c := range in.cursors {
		if c.end, c.latest = c.latest, ends[partition]; !lagging {
			c.end = c.latest
		}
	}
	if in.endsAt, in.latestAt = in.latestAt, time.Now(); !lagging {
		in.endsAt = in.latestAt
	}
	return nil
}

func (in *input) hasBacklog() bool {
	for _, c := range in.cursors {
		if c.Next < c.end {
			return true
		}
	}
	return false
}

// deletedInput is the error of records that were deleted before the view has read them.
type deletedInput struct {
	topic string
	scan.Range
}

func (d *deletedInput) Error() string {
	return fmt.Sprintf("the offsets %d to %d of partition %d of %s were deleted before the view has read them", d.From, d.To-1, d.Partition, d.topic)
}

// readSome hands out the next part of some partitions. each moves their cursors. An error of the brokers that may pass is a pause.
func (in *input) readSome(ctx context.Context, partitions []int32, each func(*cursor, scan.Part) error) error {
	ranges := make([]scan.Range, len(partitions))
	for i, p := range partitions {
		ranges[i] = scan.Range{Partition: p, From: in.cursors[p].Next, To: in.cursors[p].end}
	}
	var stopped error
	in.tail.Leaders, in.tail.Deleted = in.topic.Detail, func(r scan.Range) { stopped = &deletedInput{in.Topic, r} }
	timely, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	err := in.tail.ReadSome(timely, ranges, func(part scan.Part) error {
		if stopped == nil {
			stopped = each(in.cursors[part.Partition], part)
		}
		return stopped
	})
	if stopped != nil {
		return stopped
	}
	return pauseUnlessReplaced(err)
}

// pauseUnlessReplaced takes the error of a request about a topic.
func pauseUnlessReplaced(err error) error {
	if _, missing := errors.AsType[*scan.Missing](err); err == nil || missing || errors.Is(err, scan.ErrTruncated) || errors.Is(err, errRestart) {
		return err
	}
	return pause{err}
}

// noteGaps finds out whether compaction has removed versions from a part. Aborted records also leave gaps, but only for a committed reader.
func (in *input) noteGaps(ctx context.Context, c *cursor, part scan.Part) error {
	from := max(c.Next, c.replayed)
	if n := len(part.Records); n > 0 && part.Records[n-1].Timestamp.After(in.newest) {
		in.newest = part.Records[n-1].Timestamp
	}
	if !part.Gaps || !in.rules.Compacts || in.hasGaps || from >= part.Next {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	all := scan.Tail{Client: in.tail.Client, Topic: in.Topic, ID: in.tail.ID, Isolation: scan.Uncommitted}
	return pauseUnlessReplaced(all.Read(ctx, []scan.Range{{Partition: part.Partition, From: from, To: part.Next}}, func(p scan.Part) error {
		in.hasGaps = in.hasGaps || p.Gaps
		return nil
	}))
}

// positions returns what a checkpoint keeps of the input.
func (in *input) positions() state.Topic {
	t := state.Topic{ID: in.id(), Count: len(in.topic.Detail.Partitions), Partitions: make(map[int32]state.Position, len(in.cursors)),
		HistoryFrom: in.historyFrom}
	for partition, c := range in.cursors {
		c.Times.Trim(c.start)
		p := c.Position
		p.Times = slices.Clone(p.Times)
		t.Partitions[partition] = p
	}
	return t
}
