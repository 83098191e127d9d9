package streams

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
)

// errTopicChanged asks for a restart, whose new clients see the topics as they are now.
var errTopicChanged = errors.New("a topic has changed")

// watch ends the instance when a source or an internal topic is deleted or replaced. Its clients would wait for the old one for ever.
func (i *instance) watch(ctx context.Context) error {
	if err := i.topicIDs.AwaitChange(ctx, i.client); err != nil {
		return fmt.Errorf("%w: %w", errTopicChanged, err)
	}
	return nil
}

// expect notes the committed offsets at which the worker begins to read partitions.
func (w *worker) expect(_ context.Context, from live.Offsets) (live.Offsets, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for topic, partitions := range from {
		if w.expected[topic] == nil {
			w.expected[topic] = map[int32]int64{}
		}
		for p, at := range partitions {
			w.expected[topic][p] = at.EpochOffset().Offset
		}
	}
	return from, nil
}

// reportSkipped warns if the cluster has deleted records before the fetched ones, of which there is at least one.
func (w *worker) reportSkipped(fetched kgo.FetchTopicPartition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	next, known := w.expected[fetched.Topic][fetched.Partition]
	if !known {
		return
	}
	if n, skipped := live.Skip(fetched.Topic, next, fetched.FetchPartition); skipped {
		w.config.log().Warn("streams: " + n.String())
	}
	w.expected[fetched.Topic][fetched.Partition] = fetched.Records[len(fetched.Records)-1].Offset + 1
}

// resize returns an error if a result that was too large needs a new producer. asked has the topics whose limits are up to date.
func (w *worker) resize(topic string, asked map[string]bool) error {
	if w.batches.Outgrown() {
		return fmt.Errorf("%w: a result fits max.message.bytes only when it is compressed", errTopicChanged)
	}
	if !asked[topic] && w.batches.Changed(topic, live.Limit(w.produce, w.instance.client, topic)) {
		return fmt.Errorf("%w: %s has another max.message.bytes", errTopicChanged, topic)
	}
	asked[topic] = true
	return nil
}

// write gives a result to the producer.
func (w *worker) write(r *kgo.Record) {
	if !w.batches.Knows(r.Topic) {
		w.batches.Learn(r.Topic, live.Limit(w.produce, w.instance.client, r.Topic))
	}
	_, internal := w.internals[r.Topic]
	w.batches.Produce(w.produce, w.client, r, w.produced)
	if w.careful && !internal {
		_ = w.client.Flush(w.produce) // its context does not end
	}
}
