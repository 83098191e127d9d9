package streams

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/streams/codec"
	"github.com/millrace-io/millrace/streams/internal/destination"
)

// EventTime takes the timestamps of a source from its records, in ms since 1970. The function also gets records without a value, and
// finds the timestamp of the Kafka record in Time. It may be called twice for a record. A negative result is a failure of the stage
// Reading.
func EventTime[K, V any](extract func(Record[K, V]) int64) Option {
	return func(o *options) { o.eventTime = extract }
}

// StreamFrom reads a topic as a stream.
func StreamFrom[K, V any](b *Builder, topic string, o ...Option) Stream[K, V] {
	opts := b.options(o, takesAs|takesCodecs|takesEventTime|takesPartitioner)
	key, value := chosen[K](b, opts.key, nil), chosen[V](b, opts.value, nil)
	n := b.node("KSTREAM-SOURCE-", opts)
	return Stream[K, V]{b: b, node: n, out: source(b, n, topic, key, value, opts), key: key, value: value}
}

// StreamMatching reads all topics whose whole name matches a regular expression, including those that are created later. It leaves out
// the cluster's internal topics and those that the application writes under a fixed name.
func StreamMatching[K, V any](b *Builder, pattern string, o ...Option) Stream[K, V] {
	s := StreamFrom[K, V](b, pattern, o...)
	var err error
	s.node.pattern, err = regexp.Compile("^(?:" + pattern + ")$")
	if err != nil {
		b.failf("the pattern of topics is invalid: %w", err)
	}
	return s
}

// source makes a node read a topic.
func source[K, V any](b *Builder, n *node, topic string, key codec.Codec[K], value codec.Codec[V], opts options) *edge[K, V] {
	out, k, v := &edge[K, V]{}, unbound(b, key), unbound(b, value)
	n.topic, n.codecs, n.partitioner, n.windowBytes = topic, [2]any{k, v}, opts.partitionerOrNil(), k.windowSuffix
	n.keys = keyFormatOf(k)
	if changes, is := value.(destination.ChangeCodec); is {
		n.table, n.snapshotHeader = true, changes.SnapshotHeader()
	}
	extract, fits := opts.eventTime.(func(Record[K, V]) int64)
	if opts.eventTime != nil && !fits {
		b.failf("EventTime needs a %T here, not a %T", extract, opts.eventTime)
	}
	read := func(m message) (r Record[K, V], err error) {
		r = Record[K, V]{NoKey: m.key == nil, Null: m.value == nil, Time: m.time, Headers: m.headers}
		input := m.topic
		if n.internal {
			input = ""
		}
		if !r.NoKey {
			if r.Key, err = k.decodeInput(input, true, m.key); err != nil {
				return r, fmt.Errorf("reading the key: %w", err)
			}
		}
		if !r.Null {
			if r.Value, err = v.decodeInput(input, false, m.value); err != nil {
				return r, fmt.Errorf("reading the value: %w", err)
			}
		}
		if extract != nil {
			r.Time = extract(r)
		}
		if r.Time < 0 {
			return r, fmt.Errorf("the record has no time (%d)", r.Time)
		}
		return r, nil
	}
	if extract != nil {
		n.eventTime = func(m message) (time int64, err error) {
			defer catch(&err)
			r, err := read(m)
			return r.Time, err
		}
	}
	n.source = func(t *Task) func(message) error {
		next := out.open(t)
		return func(m message) error {
			t.stage = Reading
			r, err := read(m)
			t.stage = Processing
			if err != nil {
				return t.failed(Reading, err)
			}
			t.observe(r.Time)
			return next(r)
		}
	}
	return out
}

// topics returns the topics of a source. Those of a pattern are known once the instance has prepared its topics.
func (n *node) topics() []string {
	if n.pattern != nil {
		return n.matched
	}
	return []string{n.topic}
}

// reads reports whether a node is a source of a topic. Internal topics are named without the application id.
func (t *Topology) reads(n *node, topic string) bool {
	if n.pattern == nil {
		return n.source != nil && n.topic == topic
	}
	return n.pattern.MatchString(topic) &&
		!slices.ContainsFunc(t.nodes, func(sink *node) bool { return sink.source == nil && sink.topic == topic }) &&
		!slices.ContainsFunc(t.stores, func(s *store) bool { return s.changelog == topic })
}

// patternInterval is how often an instance looks for new topics that match a pattern.
const patternInterval = 5 * time.Second

// matching returns the topics of the cluster that a source with a pattern reads.
func (i *instance) matching(n *node, all kadm.TopicDetails) []string {
	return slices.DeleteFunc(all.Names(), func(topic string) bool {
		return !i.top.reads(n, topic) || i.looksInternal(topic) || topic == i.config.DeadLetter || topic == i.config.Dropped
	})
}

// watchPatterns restarts the instance when a pattern matches other topics than at the start.
func (i *instance) watchPatterns(ctx context.Context) error {
	sources := i.top.where(func(n *node) bool { return n.pattern != nil })
	for len(sources) > 0 && retry.Sleep(ctx, patternInterval) == nil {
		all, err := i.admin.ListTopics(ctx)
		if err != nil { // the workers report what is wrong with the cluster
			continue
		}
		for _, n := range sources {
			if now := i.matching(n, all); !slices.Equal(now, n.matched) {
				return fmt.Errorf("%w: the pattern %s now matches %v", errTopicChanged, n.topic, now)
			}
		}
	}
	return nil
}
