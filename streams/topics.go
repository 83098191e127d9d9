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

// askLimit returns the largest batch for a topic. The broker refuses a larger one with all its records, however small they are.
func (w *worker) askLimit(topic string) int32 {
	most := w.limits.most(topic)
	return max(min(cmp.Or(live.Limit(w.produce, w.instance.client, topic), most), most), 512) // kgo takes no less
}

// carefulTurn is how many records a task takes in a turn whose results are written one by one.
const carefulTurn = 100

// errIsolate asks for the turn to be done again, with its results written one by one.
var errIsolate = errors.New("the cluster has refused a batch of several results")

// isolate returns an error unless each refusal is known to be the fault of its record. A broker refuses a whole batch, and kgo then
// fails all records of the partition. Writing them again now would put them behind later results, so the turn is repeated.
func (w *worker) isolate(refused []refusal) error {
	suspects, asked := 0, map[string]bool{}
	for _, r := range refused {
		topic := r.record.Topic
		if !live.Refused(r.err) {
			continue
		}
		if errors.Is(r.err, kerr.MessageTooLarge) && !asked[topic] {
			asked[topic] = true
			if now := w.askLimit(topic); now != w.limits.of(topic) {
				return fmt.Errorf("%w: %s now takes batches of %d bytes", errTopicChanged, topic, now)
			}
		}
		if len(r.record.Key)+len(r.record.Value) <= int(w.limits.of(topic)) { // kgo fails a larger one alone
			suspects++
		}
	}
	if suspects > 1 && !w.careful {
		w.app.careful.Add(int64(max(w.taken, 1)))
		return errIsolate
	}
	return nil
}

// write gives a result to the producer.
func (w *worker) write(r *kgo.Record) {
	if _, known := w.limits.known.Load(r.Topic); !known {
		w.limits.known.Store(r.Topic, w.askLimit(r.Topic))
	}
	_, internal := w.internals[r.Topic]
	w.client.Produce(w.produce, r, w.produced)
	if w.careful && !internal {
		_ = w.client.Flush(w.produce) // its context does not end
	}
}
