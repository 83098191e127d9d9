package streams

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	stale         = 100 * time.Millisecond // how old the known end of an input may be for the decision whether to wait for it
	lookupTimeout = time.Second            // how long a worker waits for a new lookup before it serves its other tasks
	haste         = 20 * time.Millisecond  // the wait just after a timeout, since an unavailable leader may delay many tasks
)

// lookup finds the end offsets of a task's inputs that have no fetched records. It has its own goroutine, so that an unavailable leader delays
// only its own tasks.
type lookup struct {
	spans  []span // the goroutine owns them until done is closed
	err    error  // of its context; it retries after other errors
	done   chan struct{}
	cancel context.CancelFunc
}

// span is the part of a log that an input has yet to fetch.
type span struct {
	kafka.TopicPartition
	in        *input // only the worker uses it
	from      int64  // in.next when the lookup began
	next, end int64
}

// behind reports whether the cluster has records for an input that has none here, or may have some. Like Kafka Streams, a task waits while that
// is unknown: a join would miss the partners of the records that it took meanwhile. first is the input that has the task's next record.
func (w *worker) behind(ctx context.Context, t *running, first *input) bool {
	if t.lookup != nil && !t.learn() {
		return true
	}
	now := time.Now()
	if slices.ContainsFunc(t.inputs, func(in *input) bool { return in.empty() && !t.knowsEnd(in, first, now) }) {
		for _, in := range t.inputs {
			in.covered = in.next
		}
		t.asked, t.lookup = now, w.lookUp(ctx, t.inputs)
		w.await(t.lookup)
		if !t.learn() {
			return true
		}
	}
	return slices.ContainsFunc(t.inputs, func(in *input) bool { return in.empty() && in.next < in.end })
}

// await waits a while for the answer of a new lookup.
func (w *worker) await(l *lookup) {
	wait := lookupTimeout
	if time.Since(w.gaveUp) < lookupTimeout {
		wait = haste
	}
	select {
	case <-l.done:
	case <-time.After(wait):
		if wait == lookupTimeout {
			w.gaveUp = time.Now()
		}
	}
}

// knowsEnd reports whether the end of an empty input is fresh enough for the next record of first. A late answer serves only the records
// that were there before the question: the partner of a newer one may lie behind that end.
func (t *running) knowsEnd(in, first *input, now time.Time) bool {
	if in.asked.Equal(t.asked) && first.head().Offset < first.covered {
		return now.Sub(t.learned) <= stale
	}
	return now.Sub(in.asked) <= stale
}

// learn takes the answer of the task's lookup, and reports whether there is one.
func (t *running) learn() bool {
	l := t.lookup
	select {
	case <-l.done:
		t.lookup = nil
	default:
		return false
	}
	if l.err != nil {
		return false
	}
	t.learned = time.Now()
	for _, s := range l.spans {
		s.in.end, s.in.asked = s.end, t.asked
		if s.in.next == s.from { // otherwise a fetch or an abort has moved the input, and s.next does not apply
			s.in.next = s.next
		}
	}
	return true
}

// stopLookup ends the lookup of a task that the worker gives up.
func (t *running) stopLookup() {
	if t.lookup != nil {
		t.lookup.cancel()
		<-t.lookup.done
	}
}

// lookUp starts a lookup. It covers all empty inputs, because separate answers might never be fresh at the same time.
func (i *instance) lookUp(ctx context.Context, inputs []*input) *lookup {
	ctx, cancel := context.WithCancel(ctx)
	l := &lookup{done: make(chan struct{}), cancel: cancel}
	for _, in := range inputs {
		if in.empty() {
			l.spans = append(l.spans, span{in.id(), in, in.next, in.next, in.end})
		}
	}
	go func() {
		defer close(l.done)
		defer cancel()
		var warned time.Time
		for backoff := retry.Between(50*time.Millisecond, time.Second); l.err == nil; l.err = backoff.Wait(ctx) {
			err := i.measure(ctx, l.spans)
			if err == nil {
				return
			}
			if ctx.Err() == nil && time.Since(warned) > time.Minute {
				warned = time.Now()
				// Verdict: harmless.
				i.config.log().Warn("streams: a task cannot fetch the end offset of an input partition, and waits until it can; check "+
					"that the partition's leader is available", "cause", err)
			}
		}
	}()
	return l
}

// measure asks the cluster where the spans begin and end.
func (i *instance) measure(ctx context.Context, spans []span) error {
	partitions := make([]kafka.TopicPartition, len(spans))
	for n, s := range spans {
		partitions[n] = s.TopicPartition
	}
	ends, err := i.offsetsAt(ctx, partitions, kafka.TimestampLatest)
	if err != nil {
		return err
	}
	starts, err := i.offsetsAt(ctx, partitions, kafka.TimestampEarliest)
	if err != nil {
		return err
	}
	for n := range spans {
		s := &spans[n]
		if s.next < 0 {
			committed, err := i.checkpoints(ctx, partitions[n:n+1], lastCommitted)
			if err != nil {
				return err
			}
			s.next = committed[s.TopicPartition].offset
		}
		s.next = max(s.next, starts[s.TopicPartition])
		waited := s.next < s.end // since the last lookup
		s.end = ends[s.TopicPartition]
		if waited && s.next < s.end && i.vacant(ctx, *s) {
			s.next = s.end
		}
	}
	return nil
}

// vacant reports whether a span has no record. After an error it may have one; the worker's own fetches report the error.
func (i *instance) vacant(ctx context.Context, s span) bool {
	tail := scan.Tail{Client: i.client, Topic: s.Topic, ID: i.topicIDs[s.Topic]}
	left := []scan.Range{{Partition: s.Partition, From: s.next, To: s.end}}
	return tail.Skip(ctx, left) == nil && scan.Size(left) == 0
}

// askTimeout is how long a lookup waits for one answer. A broker that is gone may leave its connections open.
const askTimeout = 5 * time.Second

// offsetsAt asks the leaders of just these partitions: the leader of another partition of the topic may be away.
func (i *instance) offsetsAt(ctx context.Context, partitions []kafka.TopicPartition, timestamp int64) (offsets.Map, error) {
	return listOffsets(ctx, offsets.Leaders{Client: i.client, Committed: true}, partitions, timestamp)
}

func listOffsets(ctx context.Context, leaders offsets.Leaders, partitions []kafka.TopicPartition, timestamp int64) (offsets.Map, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	found, failed := leaders.List(ctx, partitions, timestamp)
	for _, tp := range partitions {
		if found.Of(tp) == nil { // At would not name the partition after a timeout
			return nil, &offsets.Error{TopicPartition: tp, Err: cmp.Or[error](failed[tp], kerr.UnknownTopicOrPartition)}
		}
	}
	return found, nil
}
