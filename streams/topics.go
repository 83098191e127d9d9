package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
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

// limits are the sizes of a worker's batches by topic. kgo asks once for each topic, and keeps the answer.
type limits struct {
	known sync.Map
	most  func(topic string) int32 // by Config.Client
}

func (l *limits) of(topic string) int32 {
	if n, known := l.known.Load(topic); known {
		return n.(int32)
	}
	return l.most(topic)
}

// topicLimit returns max.message.bytes of a topic, within the bounds of the producer.
func (w *worker) topicLimit(topic string) int32 {
	most := w.limits.most(topic)
	return max(min(cmp.Or(live.Limit(w.produce, w.instance.client, topic), most), most), 512) // kgo takes no less
}

// batchLimit returns the largest batch for a topic with this limit. The broker refuses a larger one with all its records, however small
// they are. The result is above the limit once the topic has had a result that fits only when it is compressed.
func (w *worker) batchLimit(topic string, limit int32) int32 {
	if raised, is := w.app.raised.Load(topic); is {
		return max(limit, raised.(int32))
	}
	return limit
}

// resize returns an error if a result that was too large needs a producer with another limit. asked has the limits that are up to date.
func (w *worker) resize(r *kgo.Record, asked map[string]int32) error {
	if asked[r.Topic] == 0 {
		asked[r.Topic] = w.topicLimit(r.Topic)
	}
	limit, most := asked[r.Topic], w.limits.most(r.Topic)
	if need := live.LimitFor(w.client, r, limit); need > w.batchLimit(r.Topic, limit) && need <= most {
		w.app.raised.Store(r.Topic, need+min(need, most-need)) // twice as much, so that growing results cause few restarts
	}
	if now := w.batchLimit(r.Topic, limit); now != w.limits.of(r.Topic) {
		return fmt.Errorf("%w: %s now takes batches of %d bytes", errTopicChanged, r.Topic, now)
	}
	return nil
}

// write gives a result to the producer.
func (w *worker) write(r *kgo.Record) {
	if _, known := w.limits.known.Load(r.Topic); !known {
		w.limits.known.Store(r.Topic, w.batchLimit(r.Topic, w.topicLimit(r.Topic)))
	}
	_, internal := w.internals[r.Topic]
	w.client.Produce(w.produce, r, w.produced)
	if w.careful && !internal {
		_ = w.client.Flush(w.produce) // its context does not end
	}
}
