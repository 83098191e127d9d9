package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/kafka"
)

// Topic is one of the compacted internal topics of distributed mode, for configurations, offsets or statuses.
type Topic struct {
	Name       string
	Partitions int32
	Replicas   int16
	Config     map[string]string // in addition to cleanup.policy
	// Apply is called with each record, in the order of its partition.
	Apply func(r *kgo.Record)

	replicasKey string       // the setting that Replicas comes from
	id          kadm.TopicID // of the topic that is read; zero until it is known
}

// Topics reads and writes the internal topics of a worker in distributed mode.
type Topics struct {
	Client *kgo.Client
	reader *live.Reader // of Client
	tails  *kgo.Client  // for Sync, whose fetches must not queue behind those of the reader
	log    *slog.Logger
	topics map[string]*Topic
	cancel context.CancelFunc
	done   chan struct{}
	close  sync.Once

	mu    sync.Mutex
	next  map[string]map[int32]int64 // the next offset to read, by topic and partition
	moved chan struct{}              // closed when next has changed
}

// ID returns the id of a topic, or "" in a cluster without topic ids.
func (t *Topics) ID(topic string) string {
	if id := t.topics[topic].id; id != (kadm.TopicID{}) {
		return id.String()
	}
	return ""
}

// Try runs a startup step that needs a topic, and may retry it.
type Try func(ctx context.Context, topic string, step func() error) error

// OpenTopics creates the missing topics, and returns when all their existing records have been applied.
func OpenTopics(ctx context.Context, options []kgo.Opt, create bool, log *slog.Logger, try Try, topics ...*Topic) (*Topics, error) {
	tails, err := transport.NewClient(options...)
	if err != nil {
		return nil, err
	}
	reader, err := live.NewReader(live.ReaderConfig{Mode: live.Staying, Open: func(more ...kgo.Opt) (*kgo.Client, error) {
		return transport.NewClient(slices.Concat(options, more)...)
	}})
	if err != nil {
		tails.Close()
		return nil, err
	}
	t := &Topics{Client: reader.Client(), reader: reader, tails: tails, log: log, topics: map[string]*Topic{},
		next: map[string]map[int32]int64{}, moved: make(chan struct{}), done: make(chan struct{})}
	reading, cancel := context.WithCancel(context.Background())
	t.cancel = cancel
	begin := map[string]map[int32]kgo.Offset{}
	for _, topic := range topics {
		var n int32
		err := try(ctx, topic.Name, func() (err error) {
			n, err = t.ensure(ctx, topic, create)
			return err
		})
		if err != nil {
			reader.Close()
			tails.Close()
			return nil, fmt.Errorf("the topic %s: %w", topic.Name, err)
		}
		t.topics[topic.Name], t.next[topic.Name], begin[topic.Name] = topic, map[int32]int64{}, map[int32]kgo.Offset{}
		for p := range n {
			begin[topic.Name][p] = kgo.NewOffset().AtStart()
		}
	}
	reader.Assign(begin)
	go t.read(reading)
	for _, topic := range topics {
		if err := try(ctx, topic.Name, func() error { return t.Sync(ctx, topic.Name) }); err != nil {
			t.Close()
			return nil, fmt.Errorf("reading the topic %s: %w", topic.Name, err)
		}
	}
	return t, nil
}

// ensure sees that a topic exists, is only compacted and is not the copy of a link, and returns its number of partitions.
func (t *Topics) ensure(ctx context.Context, topic *Topic, create bool) (int32, error) {
	admin := kadm.NewClient(t.Client)
	if create {
		config := map[string]*string{"cleanup.policy": kadm.StringPtr("compact")}
		for key, value := range topic.Config {
			config[key] = &value
		}
		_, err := admin.CreateTopic(ctx, topic.Partitions, topic.Replicas, config, topic.Name)
		if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return 0, fmt.Errorf("creating it, with %s=%d: %w", topic.replicasKey, topic.Replicas, err)
		}
	}
	for {
		details, err := admin.ListTopics(ctx, topic.Name)
		if err != nil {
			return 0, err
		}
		d := details[topic.Name]
		if errors.Is(d.Err, kerr.UnknownTopicOrPartition) && create || len(d.Partitions) == 0 && d.Err == nil { // it is being created
			select {
			case <-time.After(50 * time.Millisecond):
				continue
			case <-ctx.Done():
				return 0, ctx.Err()
			}
		}
		if errors.Is(d.Err, kerr.UnknownTopicOrPartition) { // not wrapped: waiting does not create it
			return 0, fmt.Errorf("it does not exist, and internal.topics.automatic.creation.enable is false: %v", d.Err)
		}
		if d.Err != nil {
			return 0, d.Err
		}
		if topic.Partitions == 1 && len(d.Partitions) != 1 {
			return 0, fmt.Errorf("it has %d partitions; the one for configurations has 1, so that their order is known", len(d.Partitions))
		}
		configs, err := admin.DescribeTopicConfigs(ctx, topic.Name)
		if err != nil {
			return 0, err
		}
		for _, c := range configs {
			for _, entry := range c.Configs {
				if entry.Key == kafka.TopicLink && entry.MaybeValue() != "" {
					return 0, linkedError(topic.Name, entry.MaybeValue())
				}
				if entry.Key == "cleanup.policy" && entry.MaybeValue() != "compact" {
					return 0, fmt.Errorf("its cleanup.policy is %s; it has to be compact, or retention would delete connector state", entry.MaybeValue())
				}
			}
		}
		topic.id = d.ID
		return int32(len(d.Partitions)), nil
	}
}

// linkedError keeps a worker from running the connectors of a link's source a second time, or those of an unfinished restore from old
// offsets. Its code is retriable, so a worker that waits for its cluster also waits for the promotion.
func linkedError(topic, link string) error {
	return kafkaerr.Code(kerr.ReplicaNotAvailable.Code, new(fmt.Sprintf("%s is a read-only copy of the link %s, and its connectors may still "+
		"run at the source; the worker can start after the topic is promoted", topic, link)))
}

func (t *Topics) read(ctx context.Context) {
	defer close(t.done)
	for ctx.Err() == nil {
		polled := t.reader.Poll(ctx, 0)
		for _, n := range polled.Notices {
			if n.Kind == live.Replaced {
				// Verdict: elsewhere: Kafka has deleted the records, or their producer has changed or left out something.
				t.log.Error("an internal topic of Connect was deleted and created again, and its contents are lost; save the "+
					"configurations and offsets of the connectors, and restart the workers", "topic", n.Topic)
			} else if n.Kind == live.Failing {
				// Verdict: harmless.
				t.log.Warn("cannot read an internal topic of Connect; will retry", "topic", n.Topic, "partition", n.Partition, "err", n.Err)
			}
		}
		polled.Fetches.EachPartition(func(f kgo.FetchTopicPartition) {
			topic := t.topics[f.Topic]
			if topic == nil || len(f.Records) == 0 {
				return
			}
			for _, r := range f.Records {
				if !r.Attrs.IsControl() {
					topic.Apply(r)
				}
			}
			t.mu.Lock()
			defer t.mu.Unlock()
			t.next[f.Topic][f.Partition] = f.Records[len(f.Records)-1].Offset + 1
			close(t.moved)
			t.moved = make(chan struct{})
		})
	}
}

// Position implements scan.Follower.
func (t *Topics) Position(topic string, partition int32) (int64, <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.next[topic][partition], t.moved
}

// Sync returns when all is applied that was in a topic when it was called, up to the first open transaction.
func (t *Topics) Sync(ctx context.Context, topic string) error {
	return t.sync(ctx, topic, scan.Committed)
}

// Settle is Sync that also waits for the open transactions. One of another task would hide the records that were committed behind it.
func (t *Topics) Settle(ctx context.Context, topic string) error {
	return t.sync(ctx, topic, scan.Settled)
}

func (t *Topics) sync(ctx context.Context, topic string, isolation scan.Isolation) error {
	tail := scan.Tail{Client: t.tails, Topic: topic, ID: t.topics[topic].id, Isolation: isolation}
	applied, err := tail.Sync(ctx, t)
	if missing, is := errors.AsType[*scan.Missing](err); is && missing.Deleted { // not wrapped: waiting does not bring it back
		return fmt.Errorf("%v; save the configurations and offsets of the connectors, and restart the workers", err)
	}
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range applied { // so that the next call does not wait at the same gap
		t.next[topic][r.Partition] = max(t.next[topic][r.Partition], r.To)
	}
	return nil
}

// Write writes records of one topic, and returns the offset of the last when all are durable.
func (t *Topics) Write(ctx context.Context, topic string, records []Record) (last int64, err error) {
	out := make([]*kgo.Record, len(records))
	for i, r := range records {
		out[i] = &kgo.Record{Topic: topic, Key: r.Key, Value: r.Value, Headers: r.Headers}
	}
	results := t.Client.ProduceSync(ctx, out...)
	if err := results.FirstErr(); err != nil {
		return 0, err
	}
	for _, r := range results {
		last = max(last, r.Record.Offset)
	}
	return last, nil
}

// Close stops reading and closes the client. What is still being written fails.
func (t *Topics) Close() {
	t.close.Do(func() {
		t.cancel()
		<-t.done
		t.reader.Close()
		t.tails.Close()
	})
}

// settingsUnder returns the settings of a topic from those of a worker: config.storage.min.insync.replicas for "config.storage.".
func settingsUnder(props map[string]string, prefix string) map[string]string {
	out := map[string]string{}
	for key, value := range props {
		name, found := strings.CutPrefix(key, prefix)
		if found && !slices.Contains([]string{"topic", "partitions", "replication.factor", "cleanup.policy", "file.filename"}, name) {
			out[name] = value
		}
	}
	return out
}

// SharedTopic describes a topic by a worker's settings under a prefix such as "config.storage.".
func SharedTopic(props map[string]string, prefix, name string, partitions int32, replicas int16, apply func(*kgo.Record)) *Topic {
	return &Topic{Name: name, Partitions: partitions, Replicas: replicas, Config: settingsUnder(props, prefix), Apply: apply,
		replicasKey: prefix + "replication.factor"}
}
