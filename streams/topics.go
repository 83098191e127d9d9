package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/system/parallel"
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

// newReader returns a reader of committed records that fill stores.
func (i *instance) newReader(own ...kgo.Opt) (*live.Reader, error) {
	return live.NewReader(live.ReaderConfig{Mode: live.Staying, Open: func(more ...kgo.Opt) (*kgo.Client, error) {
		return serially(transport.NewClient, append(slices.Concat(i.options, own, more), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	}})
}

// tail returns a reader of the committed records of a topic, for a store that needs all of them. It waits for open transactions.
func (i *instance) tail(client *kgo.Client, topic string) *scan.Tail {
	return &scan.Tail{Client: client, Topic: topic, ID: i.topicIDs[topic], Isolation: scan.Settled, Deleted: func(r scan.Range) {
		n := live.Notice{Kind: live.Skipped, Topic: topic, Partition: r.Partition, From: r.From, To: r.To}
		// Verdict: elsewhere: Retention or an operator has deleted the skipped records before they were read.
		i.config.log().Warn("streams: " + n.String())
	}}
}

// restartIfChanged makes the error of a tail ask for a restart if its topic was deleted, replaced or truncated.
func restartIfChanged(err error) error {
	if _, missing := errors.AsType[*scan.Missing](err); missing || errors.Is(err, scan.ErrTruncated) {
		return fmt.Errorf("%w: %w", errTopicChanged, err)
	}
	return err
}

// read polls a reader, and logs the events of its topics. It returns the errors that do not pass by themselves.
func (i *instance) read(ctx context.Context, reader *live.Reader, maxRecords int) (kgo.Fetches, error) {
	polled := reader.Poll(ctx, maxRecords)
	if err := i.notice(polled.Notices); err != nil {
		return nil, err
	}
	for _, e := range polled.Errors {
		if !errors.Is(e.Err, context.DeadlineExceeded) && !errors.Is(e.Err, context.Canceled) && !kerr.IsRetriable(e.Err) {
			if e.Topic == "" {
				return nil, fmt.Errorf("reading the input topics: %w", e.Err)
			}
			return nil, fmt.Errorf("reading topic %s, partition %d: %w", e.Topic, e.Partition, e.Err)
		}
	}
	return polled.Fetches, nil
}

// notice logs added partitions and deleted records, and returns an error for a topic that was replaced or is not read.
func (i *instance) notice(notices []live.Notice) error {
	for _, n := range notices {
		switch n.Kind {
		case live.Replaced:
			return fmt.Errorf("%w: %s was deleted and created again", errTopicChanged, n.Topic)
		case live.Dropped:
			return fmt.Errorf("%w: %s", errTopicChanged, n)
		case live.Grown, live.Skipped:
			// Verdict: elsewhere: Retention or an operator has deleted the skipped records before they were read.
			i.config.log().Warn("streams: " + n.String())
		}
	}
	return nil
}

// resize returns an error if a result that was too large needs a new producer. asked has the topics whose limits are up to date.
func (w *worker) resize(topic string, asked map[string]bool) error {
	if w.batches.Outgrown() {
		return fmt.Errorf("%w: a result fits max.message.bytes only when it is compressed", errTopicChanged)
	}
	if !asked[topic] && w.batches.Changed(topic, w.limitOf(topic)) {
		return fmt.Errorf("%w: %s has another max.message.bytes", errTopicChanged, topic)
	}
	asked[topic] = true
	return nil
}

// defaultBatchBytes is the default of kgo.ProducerBatchMaxBytes.
const defaultBatchBytes = 1_000_012

// configuredBatch returns the size of a batch by the options of the application.
func (i *instance) configuredBatch(topic string) int32 {
	return i.client.OptValue(kgo.ProducerBatchMaxBytesFn).(func(string) int32)(topic)
}

// largestBatch bounds the batches for a topic. Unless the application has set a size, the topic's own limit decides.
func (i *instance) largestBatch(topic string) int32 {
	size := i.configuredBatch(topic)
	if size == defaultBatchBytes {
		return max(size, i.client.OptValue(kgo.BrokerMaxWriteBytes).(int32)/2)
	}
	return size
}

// limitOf returns max.message.bytes of a topic, or the configured size of a batch if the cluster does not say it.
func (w *worker) limitOf(topic string) int32 {
	return cmp.Or(live.Limit(w.produce, w.instance.client, topic), w.configuredBatch(topic))
}

// learnLimit asks for max.message.bytes of a topic before its first result. The first changelog asks for all changelogs concurrently.
func (w *worker) learnLimit(topic string) {
	if w.batches.Knows(topic) {
		return
	}
	topics := []string{topic}
	if w.internals[topic] != "" {
		topics = slices.DeleteFunc(slices.Collect(maps.Keys(w.internals)), w.batches.Knows)
	}
	limits := make([]int32, len(topics))
	parallel.Do(len(topics), parallel.Requests, func(n int) { limits[n] = w.limitOf(topics[n]) })
	for n, limit := range limits {
		w.batches.Learn(topics[n], limit)
	}
}

// write gives a result to the producer. promise is w.produced, which the caller keeps to save an allocation.
func (w *worker) write(r *kgo.Record, promise func(*kgo.Record, error)) {
	alone := w.careful && w.internals[r.Topic] == ""
	w.promises.Add(1)
	w.batches.Produce(w.produce, w.client, r, promise)
	if alone {
		_ = w.client.Flush(w.produce) // if its context has ended, the flush of the turn reports that
	}
}
