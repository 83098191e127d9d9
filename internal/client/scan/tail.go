package scan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	positions "github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// Tail reads the partitions of a topic up to their ends. One goroutine uses it at a time.
//
// A consumer of kgo cannot do that. It returns records and hides its position, and the last offsets of a log may have no record.
// A tail sends the fetches itself, so only a response of the leader moves its position:
//
//	the leader answers                             the tail
//	batches                                        moves behind them, also if they are empty, markers or aborted
//	no batch, and an end beyond the position       moves to that end: compaction has left nothing before it
//	no batch, and an end before the range's        waits: a transaction is open, or a new leader's high watermark lags
//	that the log starts beyond the position        moves to the start, and calls Deleted
//	that the log ends earlier, or has diverged     returns ErrTruncated
//	that the topic is gone, or has another id      returns a *Missing
//	nothing, or that it does not lead              asks again until the context ends
//
// It holds one response of each broker, and unpacks one partition of it at a time. The client's limits on fetches and on unpacked
// batches apply. Its fetches queue behind those of a consumer on the same client.
type Tail struct {
	Client    *kgo.Client
	Topic     string
	Isolation Isolation
	// ID is the topic that the offsets belong to. If it is zero, the first call sets it.
	ID kadm.TopicID
	// Deleted is called with offsets that were deleted before they were read. It may be nil.
	Deleted func(Range)
	// Leaders is a recent description of the topic, which saves Read a round trip. It may be zero.
	Leaders kadm.TopicDetail

	read map[int32]*cursor // where ReadNew or ReadSome continues
}

// Isolation says which records a tail reads, and where a partition ends.
type Isolation int

const (
	Committed   Isolation = iota // committed records, up to the first open transaction
	Settled                      // committed records, up to the high watermark; the tail waits for the transactions that are open there
	Uncommitted                  // all records, up to the high watermark
)

// IsolationOf returns the isolation of a consumer with or without read_committed.
func IsolationOf(committed bool) Isolation {
	if committed {
		return Committed
	}
	return Uncommitted
}

// ErrTruncated is the error of a log that has lost offsets which it had, as after an unclean election. Records that were read may be
// among them.
var ErrTruncated = errors.New("its log was truncated while it was read")

// Part is a step through a partition.
type Part struct {
	Partition int32
	Records   []*kgo.Record // without markers; there may be none. The owner may keep them.
	Next      int64         // the position after the step
	Gaps      bool          // it has passed offsets of which the leader has sent nothing: they are compacted, deleted or aborted
}

const (
	// endsTimeout is how long a tail waits for a leader to say where a partition ends.
	endsTimeout = 30 * time.Second
	// lookupTimeout bounds a request whose caller has other things to do.
	lookupTimeout = 5 * time.Second
)

// Ranges returns the current start and end offsets of the topic's partitions, in the order of their numbers.
func (t *Tail) Ranges(ctx context.Context) ([]Range, error) {
	for classifier := new(errorClassifier); ; {
		topic, err := t.describe(ctx)
		if err == nil {
			return t.ranges(ctx, topic)
		}
		if _, missing := errors.AsType[*Missing](err); !missing || classifier.final(err) || retry.Sleep(ctx, idlePause) != nil {
			return nil, err
		}
	}
}

func (t *Tail) ranges(ctx context.Context, topic *Topic) ([]Range, error) {
	topic.Committed, topic.Timeout = t.Isolation == Committed, endsTimeout
	return topic.Ranges(ctx, slices.Sorted(maps.Keys(topic.Detail.Partitions)))
}

// describe finds the leaders. The result tries each request once.
func (t *Tail) describe(ctx context.Context) (*Topic, error) {
	detail, err := Describe(ctx, t.Client, t.Topic)
	if err != nil {
		return nil, err
	}
	return t.topicOf(detail)
}

func (t *Tail) topicOf(detail kadm.TopicDetail) (*Topic, error) {
	if positions.Differ(t.ID, detail.ID) {
		return nil, &Missing{Topic: t.Topic, Deleted: true}
	}
	t.ID = detail.ID
	return &Topic{Client: t.Client, Detail: detail, Committed: t.Isolation != Uncommitted, Timeout: noRetries}, nil
}

// Read calls each for the parts of the ranges, those of one partition in order. If it returns nil, each has got every record that
// the ranges still had, or has returned ErrSkipPartition. Any other error of each ends the reading.
func (t *Tail) Read(ctx context.Context, ranges []Range, each func(Part) error) error {
	return t.run(ctx, t.Leaders, cursorsOf(ranges), each)
}

// ReadSome is Read for an owner that follows a topic in steps: it calls each for one part of each range. Where a range begins at the
// position of the last call, it also returns ErrTruncated if the log has diverged since.
func (t *Tail) ReadSome(ctx context.Context, ranges []Range, each func(Part) error) error {
	if t.read == nil {
		t.read = map[int32]*cursor{}
	}
	cursors := cursorsOf(ranges)
	for i, r := range ranges {
		if c := t.read[r.Partition]; c != nil && c.From == r.From {
			c.To, cursors[i] = r.To, c
		}
		t.read[r.Partition] = cursors[i]
	}
	return t.run(ctx, t.Leaders, cursors, func(p Part) error { return cmp.Or(each(p), ErrSkipPartition) })
}

// ReadNew calls each for the records from the end of the last call, or from the start, up to the present end. If the topic was replaced
// or truncated since the last call, it calls forget, and reads from the start. forget may be nil.
func (t *Tail) ReadNew(ctx context.Context, forget func(), each func(*kgo.Record)) error {
	resumed := t.read != nil
	err := t.readNew(ctx, each)
	missing, _ := errors.AsType[*Missing](err)
	if replaced := missing != nil && missing.Deleted; !resumed || !replaced && !errors.Is(err, ErrTruncated) {
		return err
	}
	if forget != nil {
		forget()
	}
	t.ID, t.read = kadm.TopicID{}, nil
	return t.readNew(ctx, each)
}

func (t *Tail) readNew(ctx context.Context, each func(*kgo.Record)) error {
	lookupCtx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	topic, err := t.describe(lookupCtx)
	if err != nil {
		return err
	}
	if t.read == nil {
		t.read = map[int32]*cursor{}
	}
	ranges, err := t.ranges(ctx, topic)
	if err != nil {
		return err
	}
	cursors := cursorsOf(ranges)
	for i, now := range ranges {
		if c := t.read[now.Partition]; c != nil {
			if c.From > now.To {
				return topic.failed(now.Partition, ErrTruncated)
			}
			c.To, cursors[i] = now.To, c
		}
		t.read[now.Partition] = cursors[i]
	}
	return t.run(ctx, topic.Detail, cursors, func(p Part) error {
		for _, r := range p.Records {
			each(r)
		}
		return nil
	})
}

// run moves the cursors to their ends.
func (t *Tail) run(ctx context.Context, leaders kadm.TopicDetail, cursors []*cursor, each func(Part) error) error {
	r := reading{Tail: t, open: cursors, each: each}
	if len(leaders.Partitions) > 0 {
		r.topic, _ = t.topicOf(leaders) // after an error, the first round describes the topic
	}
	var classifier errorClassifier
	var cause error // of the wait
	for backoff := retry.Between(idlePause, time.Second); r.unfinished(); {
		moved, err := r.round(ctx)
		switch {
		case r.stopped != nil:
			return r.stopped
		case ctx.Err() != nil && r.unfinished():
			return t.interrupted(ctx, r.open[0].Range, cause)
		case classifier.final(err):
			return err
		case moved:
			backoff.Reset()
		case err != nil:
			backoff.Wait(ctx)
		default:
			retry.Sleep(ctx, idlePause)
		}
		cause, r.maxWait = err, 0
		if !moved { // Kafka before 3.8 reads object storage only for as long as the fetch waits
			r.maxWait = t.Client.OptValue(kgo.FetchMaxWait).(time.Duration)
		}
	}
	return nil
}

// interrupted returns the error of the context, with the place of the wait, and its cause if that is not nil.
func (t *Tail) interrupted(ctx context.Context, left Range, cause error) error {
	err := fmt.Errorf("partition %d of %s was read to offset %d of %d: %w", left.Partition, t.Topic, left.From, left.To, ctx.Err())
	if cause != nil {
		err = fmt.Errorf("%w (%v)", err, cause)
	}
	return err
}

// errorClassifier distinguishes the errors that end a reading from transient ones.
type errorClassifier struct {
	missing time.Time // since when the topic has been missing: one broker may have old metadata
}

func (v *errorClassifier) final(err error) bool {
	if _, missing := errors.AsType[*Missing](err); !missing {
		v.missing = time.Time{}
		return err != nil && !passing(err)
	}
	if v.missing.IsZero() {
		v.missing = time.Now()
	}
	return time.Since(v.missing) > defaultTimeout
}
