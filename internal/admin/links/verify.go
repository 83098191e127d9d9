package links

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// Verified is the result of comparing a topic with its source.
type Verified struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
	Batches    int64  `json:"batches"`  // that are the same byte for byte; 0 where records were compared
	Records    int64  `json:"records"`  // that are the same, without markers
	Uncopied   int64  `json:"uncopied"` // offsets at the source behind the end of the copy
	// Differences has the first maxDifferences of each partition.
	Differences []Difference `json:"differences"`
}

// Difference is a range of offsets in which the copy is not what the source has.
type Difference struct {
	Partition int32  `json:"partition"`
	First     int64  `json:"first"`
	Last      int64  `json:"last"`
	What      string `json:"what"`
}

func (d Difference) String() string {
	if d.First == d.Last {
		return fmt.Sprintf("partition %d, offset %d: %s", d.Partition, d.First, d.What)
	}
	return fmt.Sprintf("partition %d, offsets %d to %d: %s", d.Partition, d.First, d.Last, d.What)
}

const (
	maxDifferences = 10
	// verifiedAtOnce is how many partitions are read at a time, of all topics together.
	verifiedAtOnce = 8
)

// Verify compares copies or promoted topics with the source, and calls each with the result of each topic. Without names it takes all
// copies, and the promoted topics that the source still has. It returns what else stays behind or changes; a finding that blocks is a loss.
//
// It reads from the later of the two log starts to the end of what was copied. Batches must be the same byte for byte, with their offsets
// and leader epochs. Each side compacts by itself, so of a compacted topic the records are compared. progress, if not nil, gets the number
// of a topic's partitions that are done.
func (l *Link) Verify(ctx context.Context, names []string, each func(Verified),
	progress func(topic string, done, all int)) ([]Finding, error) {
	topics, err := l.verifiable(ctx, names)
	if err != nil {
		return nil, err
	}
	stored, err := transport.NewClient(append(slices.Clone(l.client.Opts()), kgo.ClientID(linkproto.ClientID(l.Name)))...)
	if err != nil {
		return nil, err
	}
	defer stored.Close()
	var failures []error
	shared, done := l.concurrent()
	defer done()
	run := &verification{Link: shared, stored: stored, progress: progress, readers: make(chan struct{}, verifiedAtOnce)}
	err = parallel.Ahead(ctx, topics, parallel.Requests, run.topic, func(t localTopic, v Verified, err error) error {
		run.mu.Lock()
		defer run.mu.Unlock()
		if err != nil {
			failures = append(failures, fmt.Errorf("%s was not verified: %w", t.name, err))
		} else {
			each(v)
		}
		return ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	findings, err := l.lasting(ctx, topics, Choice{Topics: names, IgnoreGroups: true, IgnoreProducerIDs: true, IgnoreUnchecked: true})
	if err != nil && len(failures) == 0 {
		failures = append(failures, fmt.Errorf("the topics, groups and settings were not compared: %w", err))
	}
	if slices.ContainsFunc(topics, l.promoted) {
		findings = slices.DeleteFunc(findings, func(f Finding) bool { return f.nameTaken && run.createdByFailback(ctx, f.Topic) })
	}
	return findings, errors.Join(failures...)
}

// verifiable returns the topics of Verify.
func (l *Link) verifiable(ctx context.Context, names []string) (localTopics, error) {
	topics, err := l.topics(ctx)
	if err != nil {
		return nil, err
	}
	if len(names) > 0 {
		return topics.choose(names, func(t localTopic) error {
			if t.settings[kafka.TopicLink] == "" {
				return nil
			}
			return l.copies(t)
		})
	}
	topics = slices.DeleteFunc(topics, func(t localTopic) bool { return l.copies(t) != nil && !l.promoted(t) })
	if slices.ContainsFunc(topics, l.promoted) {
		source, err := l.describeSource(ctx, topics.names())
		if err != nil {
			return nil, err
		}
		topics = slices.DeleteFunc(topics, func(t localTopic) bool { return l.promoted(t) && source.lacks(t.name) })
	}
	if len(topics) == 0 {
		return nil, refusef("the link %s has no copies, and its source has none of the promoted topics", l.Name)
	}
	return topics, nil
}

// verification is what the topics of one call of Verify share.
type verification struct {
	*Link
	stored  *kgo.Client   // sees the opened records, as the link does at the source
	readers chan struct{} // has a token for each partition that is being read

	mu       sync.Mutex // guards the results, and serializes the caller's functions
	progress func(topic string, done, all int)
}

func (run *verification) comparisons(ctx context.Context, t localTopic) ([]*comparison, error) {
	detail, err := scan.Describe(ctx, run.stored, t.name)
	if err != nil {
		return nil, err
	}
	ours := localLog{scan.Topic{Client: run.stored, Detail: detail, Timeout: readTimeout}}
	return comparisons(ctx, t, [2]log{ours, sourceLog{run.Link, t.name}})
}

func (run *verification) topic(ctx context.Context, t localTopic) (Verified, error) {
	v := Verified{Topic: t.name, Differences: []Difference{}}
	all, err := run.comparisons(ctx, t)
	if err == nil && t.settings[kafka.TopicLink] == "" {
		err = withRetries(ctx, func() error { return run.endAtPromotion(ctx, t, all) })
	}
	if err != nil {
		return v, err
	}
	err = parallel.Each(ctx, all, verifiedAtOnce, func(ctx context.Context, c *comparison) error {
		run.readers <- struct{}{}
		err := c.run(ctx)
		<-run.readers
		run.mu.Lock()
		defer run.mu.Unlock()
		v.Partitions, v.Batches, v.Records, v.Uncopied = v.Partitions+1, v.Batches+c.batches, v.Records+c.records, v.Uncopied+c.uncopied
		v.Differences = append(v.Differences, c.differences...)
		if run.progress != nil {
			run.progress(t.name, v.Partitions, len(all))
		}
		return err
	})
	slices.SortFunc(v.Differences, func(a, b Difference) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.First, b.First))
	})
	return v, err
}

// endAtPromotion ends the comparisons of a promoted topic where its copy has ended. Either side may have deleted that offset. Where an
// earlier release has promoted the topic, only the logs show it. It also finds a topic that was created again at the source.
func (l *Link) endAtPromotion(ctx context.Context, t localTopic, all []*comparison) error {
	view, err := l.describeSourceOffsets(ctx, t.name)
	if err != nil {
		return err
	}
	theirs, err := view.topic(t.name)
	if err != nil {
		return err
	}
	for i, p := range theirs.SourcePartitions {
		switch {
		case i >= len(all):
		case theirs.TopicID != t.id && !theirs.TopicID.IsZero():
			all[i].foreign = true
		case p.PromotedAt >= 0:
			all[i].ranges[here].To, all[i].parted, all[i].shrunk = p.PromotedAt, true, p.EndOffset < p.PromotedAt
		}
	}
	return nil
}

// comparison is the work on one partition.
type comparison struct {
	partition           int32
	logs                [2]log // by side
	ranges              [2]scan.Range
	compacted, promoted bool
	// parted is true if the source's log has not followed this one beyond the promotion.
	parted bool
	// foreign is true if the source's topic has another id, so that none of its records was copied. shrunk is true if the source's
	// log ends before the copy did. A source without ids shows only in this way that the topic was created again.
	foreign, shrunk bool

	cursors                    [2]*cursor
	batches, records, uncopied int64
	differences                []Difference
}

// comparisons first reads the ends of the side that may follow the other: this one, or the source after a promotion. The other side has
// at least as much then, unless the logs differ.
func comparisons(ctx context.Context, t localTopic, logs [2]log) (_ []*comparison, err error) {
	var ranges [2][]scan.Range
	promoted, order := t.settings[kafka.TopicLink] == "", []side{here, there}
	if promoted {
		slices.Reverse(order)
	}
	for _, s := range order {
		if ranges[s], err = logs[s].ranges(ctx); err != nil {
			return nil, err
		}
	}
	if len(ranges[here]) != len(ranges[there]) && !promoted {
		return nil, fmt.Errorf("it has %d partitions here and %d at the source", len(ranges[here]), len(ranges[there]))
	}
	all := make([]*comparison, len(ranges[there]))
	for i, theirs := range ranges[there] {
		all[i] = &comparison{partition: int32(i), logs: logs, ranges: [2]scan.Range{there: theirs},
			compacted: strings.Contains(t.settings[keyCleanup], "compact"), promoted: promoted}
		if i < len(ranges[here]) {
			all[i].ranges[here] = ranges[here][i]
			all[i].parted = promoted && theirs.To > ranges[here][i].To // this also shows when retention has deleted the opened record
		} else { // the source has added the partition since the promotion
			all[i].parted = true
		}
	}
	return all, nil
}

func (c *comparison) run(ctx context.Context) (err error) {
	if c.foreign {
		if theirs := c.ranges[there]; theirs.From < theirs.To {
			c.differ(theirs.From, theirs.To-1, "the source has another topic of this name, with records that were not copied")
		}
		return nil
	}
	if !c.compacted {
		c.begin()
		err = c.compareBatches(ctx)
	}
	if c.compacted || errors.Is(err, errOldFormat) {
		c.begin()
		err = c.compareRecords(ctx)
	}
	if d, damaged := errors.AsType[*damage](err); damaged {
		c.differ(d.offset, d.offset, d.Error()+"; the rest was not compared")
		err = nil
	}
	if ours, theirs := c.ranges[here].From, c.ranges[there].From; ours > theirs && !c.promoted {
		c.differ(theirs, ours-1, only(there))
	}
	if from, to := c.ranges[there].From, min(c.ranges[here].From, c.ranges[there].To); from < to && c.shrunk {
		c.differ(from, to-1, "the source ends before the copy did, and may have other records than those that were deleted here")
	}
	if ours, theirs := c.ranges[here].To, c.ranges[there].To; ours > theirs && !c.promoted {
		c.differ(theirs, ours-1, only(here))
	}
	c.uncopied = c.ranges[there].To - c.end()
	if from, to := c.end(), c.ranges[there].To; c.parted && from < to {
		late, unread := c.lateWrites(ctx, from, to)
		c.differences, c.uncopied, err = append(c.differences, late...), 0, cmp.Or(err, unread)
	}
	c.cursors = [2]*cursor{} // with their responses
	return err
}

// begin puts the cursors at the first offset that both sides have.
func (c *comparison) begin() {
	c.batches, c.records, c.differences = 0, 0, nil
	from, to := max(c.ranges[here].From, c.ranges[there].From), min(c.ranges[here].To, c.ranges[there].To)
	for s := range c.cursors {
		c.cursors[s] = &cursor{side: side(s), log: c.logs[s], compacted: c.compacted, partition: c.partition, start: from, next: from, end: to}
	}
}

func (c *comparison) start() int64 { return max(c.cursors[here].start, c.cursors[there].start) }
func (c *comparison) end() int64   { return min(c.cursors[here].end, c.cursors[there].end) }

// endAt ends the comparison where a promotion has begun to write.
func (c *comparison) endAt(offset int64) { c.cursors[here].end, c.cursors[there].end = offset, offset }

func only(s side) string { return "the records are only " + s.String() }

// differ notes a difference, and joins it with the one before where that says the same.
func (c *comparison) differ(first, last int64, what string) {
	if n := len(c.differences); n > 0 && c.differences[n-1].What == what && c.differences[n-1].Last+1 == first {
		c.differences[n-1].Last = last
	} else if n < maxDifferences {
		c.differences = append(c.differences, Difference{c.partition, first, last, what})
	}
}

const promotedEpoch = linkproto.PromotedEpoch

// opens reports whether a batch here that the source lacks is the first of a promotion: an abort marker, or the opened record.
func (c *comparison) opens(b record.Batch) bool {
	return c.promoted && b.Control() && b.LeaderEpoch() >= promotedEpoch
}

func (c *comparison) compareBatches(ctx context.Context) (err error) {
	var at [2]record.Batch
	for {
		for s, cursor := range c.cursors {
			if at[s] == nil {
				if at[s], err = cursor.batch(ctx); err != nil {
					return err
				}
			}
		}
		ours, theirs := at[here], at[there]
		switch {
		case ours == nil && theirs == nil:
			return nil
		case ours == nil || theirs != nil && theirs.LastOffset() < ours.BaseOffset():
			c.alone(there, theirs)
			at[there] = nil
		case !bytes.Equal(ours, theirs) && c.opens(ours):
			c.endAt(ours.BaseOffset())
			c.parted = true
			return nil
		case theirs == nil || ours.LastOffset() < theirs.BaseOffset():
			c.alone(here, ours)
			at[here] = nil
		default:
			c.compare(ours, theirs)
			at = [2]record.Batch{}
		}
	}
}

// alone notes the records of a batch that one side has, unless the other has deleted them meanwhile.
func (c *comparison) alone(s side, b record.Batch) {
	if b.LastOffset() >= c.start() && b.BaseOffset() < c.end() && b.Count() > 0 {
		c.differ(b.BaseOffset(), b.LastOffset(), only(s))
	}
}

func (c *comparison) compare(ours, theirs record.Batch) {
	if theirs.LeaderEpoch() == record.NoLeaderEpoch { // a copy gives such a batch an epoch
		theirs.SetLeaderEpoch(ours.LeaderEpoch())
	}
	what := ""
	switch {
	case ours.CheckCRC() != nil:
		what = "the batch here is damaged: its CRC does not match"
	case bytes.Equal(ours, theirs):
		if c.batches++; !ours.Control() {
			c.records += int64(ours.Count())
		}
		return
	case theirs.CheckCRC() != nil:
		what = "the batch at the source is damaged: its CRC does not match"
	case ours.CRC() == theirs.CRC() && ours.BaseOffset() == theirs.BaseOffset():
		what = epochs(ours.LeaderEpoch(), theirs.LeaderEpoch())
	default:
		what = otherRecords
	}
	c.differ(min(ours.BaseOffset(), theirs.BaseOffset()), max(ours.LastOffset(), theirs.LastOffset()), what)
}

const otherRecords = "the source has other records"

func epochs(ours, theirs int32) string {
	return fmt.Sprintf("the leader epoch is %d here and %d at the source", ours, theirs)
}
