package streams

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
)

// errTopicChanged asks for a restart, whose new clients see the topics as they are now.
var errTopicChanged = errors.New("a topic has changed")

// watchInterval is how often an instance looks whether the topics that it reads are still the same.
const watchInterval = 2 * time.Second

// watch ends the instance when a source or an internal topic is deleted or replaced. Its clients would wait for the old one for ever.
func (i *instance) watch(ctx context.Context) error {
	names, missed := slices.Sorted(maps.Keys(i.topicIDs)), map[string]bool{}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(watchInterval):
		}
		topics, _ := live.Describe(ctx, i.client, names...) // the threads report what is wrong with the cluster
		for name, now := range topics {
			missing := errors.Is(now.Err, kerr.UnknownTopicOrPartition)
			switch {
			case missing && missed[name]: // once may be a broker with old metadata
				return fmt.Errorf("%w: %s was deleted", errTopicChanged, name)
			case now.Err == nil && now.ID != i.topicIDs[name] && i.topicIDs[name] != [16]byte{}:
				return fmt.Errorf("%w: %s was deleted and created again", errTopicChanged, name)
			}
			missed[name] = missing
		}
	}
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
