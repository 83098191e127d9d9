package streams

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

// resumption is where the inputs of a task continue. The consumer fetches the committed offsets by itself, but not their metadata.
type resumption struct {
	committed map[kafka.TopicPartition]checkpoint
	starts    offsets.Map // of the partitions that have no committed offset and are not read from their beginning

	firstKeys map[string][]byte // by topic; see firstKeysOf
}

// startTimestamp translates kgo.ConsumeStartOffset and kgo.ConsumeResetOffset for ListOffsets. The consumer cannot apply them: it
// would also skip the records of tables and repartition topics, and skip again at each rebalance before the first commit.
func (i *instance) startTimestamp() int64 {
	start, _ := i.client.OptValue(kgo.ConsumeStartOffset).(kgo.Offset)
	switch at := start.EpochOffset().Offset; start {
	case kgo.NewOffset().AtStart():
	case kgo.NewOffset().AtEnd():
		return kafka.TimestampLatest
	case kgo.NewOffset().AfterMilli(at):
		return at
	default:
		// Verdict: harmless.
		i.app.warn("", "streams: kgo.ConsumeStartOffset and kgo.ConsumeResetOffset take only AtStart, AtEnd or AfterMilli here; using AtStart")
	}
	return kafka.TimestampEarliest
}

// findResumption asks the cluster where a task continues in its assigned topics.
func (i *instance) findResumption(ctx context.Context, id taskID, topics []string) (r resumption, err error) {
	if !i.sampled[id.group] && i.startAt == kafka.TimestampEarliest && !slices.ContainsFunc(topics, i.comparesKeys) {
		return r, nil
	}
	var partitions []kafka.TopicPartition
	for _, topic := range topics {
		partitions = append(partitions, kafka.TopicPartition{Topic: topic, Partition: id.partition})
	}
	r.committed, err = i.awaitCheckpoints(ctx, partitions, stable)
	if err == nil {
		r.firstKeys, err = i.firstKeysOf(ctx, partitions, r.committed)
	}
	fresh := slices.DeleteFunc(partitions, func(tp kafka.TopicPartition) bool {
		source, added := i.sources[tp.Topic], tp.Partition >= i.partitions[tp.Topic]
		return r.committed[tp].offset >= 0 || source.internal || added || len(i.top.tablesOf(tp.Topic)) > 0
	})
	if err != nil || len(fresh) == 0 || i.startAt == kafka.TimestampEarliest {
		return r, err
	}
	r.starts, err = i.offsetsAt(ctx, fresh, kafka.TimestampLatest)
	if err != nil || i.startAt == kafka.TimestampLatest {
		return r, err
	}
	found, failed := offsets.Leaders{Client: i.client, Committed: true}.List(ctx, fresh, i.startAt)
	for _, tp := range fresh {
		if failed[tp] != nil {
			return r, &offsets.Error{TopicPartition: tp, Err: failed[tp]}
		}
		if at, exists := found[tp]; exists && at >= 0 {
			r.starts[tp] = at
		}
	}
	return r, nil
}

// tablesOf returns the sources that read a topic as a table.
func (t *Topology) tablesOf(topic string) []*node {
	return t.where(func(n *node) bool { return n.table && n.topic == topic })
}

// attach gives a task its inputs. The first call continues them from the task's resumption.
func (w *worker) attach(t *running, inputs []*input) {
	t.inputs = inputs
	for _, in := range inputs {
		c, known := t.resumption.committed[in.id()]
		if known {
			in.key, in.isNew = t.resumption.firstKeys[in.topic], c.offset < 0 && w.comparesKeys(in.topic)
			in.time, in.clock, in.committedClock = c.time, max(c.clock, 0), max(c.clock, 0)
		}
		if mark := w.watermarks[in.topic]; mark != nil && in.order == nil {
			in.watermark, in.order = mark, newReorder(c.cuts)
		}
		if start, skips := t.resumption.starts[in.id()]; skips {
			in.start, in.committed, in.dirty = start, start, true
			w.skipToStart(in)
		}
	}
	t.resumption = resumption{}
}

// skipToStart discards the records below the start offset of an input, and moves the consumer there.
func (w *worker) skipToStart(in *input) {
	for len(in.records) > 0 && in.records[0].Offset < in.start {
		in.shift()
	}
	if in.next >= 0 && in.next < in.start {
		w.client.SetOffsets(map[string]map[int32]kgo.EpochOffset{in.topic: {in.partition: {Epoch: -1, Offset: in.start}}})
	}
	in.next = max(in.next, in.start)
}
