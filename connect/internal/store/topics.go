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

	"github.com/millrace-io/millrace/internal/client/live"
)

// Topic is one of the compacted topics that workers share.
type Topic struct {
	Name       string
	Partitions int32
	Replicas   int16
	Config     map[string]string // beside cleanup.policy
	// Apply takes over each record, in the order of its partition.
	Apply func(r *kgo.Record)

	replicasKey string // the setting that Replicas comes from
}

// Topics reads the shared topics with one client, and writes to them.
type Topics struct {
	Client *kgo.Client
	reader *live.Reader // of Client
	log    *slog.Logger
	topics map[string]*Topic
	cancel context.CancelFunc
	done   chan struct{}
	close  sync.Once

	mu    sync.Mutex
	next  map[string]map[int32]int64 // read to here
	moved chan struct{}              // closed when next has changed
}

// OpenTopics creates what is missing of the topics, and returns when all that is in them was applied. try runs each step that
// needs the cluster, and may repeat it.
func OpenTopics(ctx context.Context, options []kgo.Opt, create bool, log *slog.Logger, try func(context.Context, func() error) error, topics ...*Topic) (*Topics, error) {
	reader, err := live.NewReader(live.ReaderConfig{Markers: true, Stay: true, Open: func(more ...kgo.Opt) (*kgo.Client, error) {
		return kgo.NewClient(slices.Concat(options, more)...)
	}})
	if err != nil {
		return nil, err
	}
	t := &Topics{Client: reader.Client(), reader: reader, log: log, topics: map[string]*Topic{}, next: map[string]map[int32]int64{},
		moved: make(chan struct{}), done: make(chan struct{})}
	reading, cancel := context.WithCancel(context.Background())
	t.cancel = cancel
	begin := map[string]map[int32]kgo.Offset{}
	for _, topic := range topics {
		var n int32
		err := try(ctx, func() (err error) {
			n, err = t.ensure(ctx, topic, create)
			return err
		})
		if err != nil {
			reader.Close()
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
		if err := try(ctx, func() error { return t.Sync(ctx, topic.Name) }); err != nil {
			t.Close()
			return nil, fmt.Errorf("reading the topic %s: %w", topic.Name, err)
		}
	}
	return t, nil
}

// ensure sees that a topic exists and is only compacted, and returns its number of partitions.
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
				if entry.Key == "cleanup.policy" && entry.MaybeValue() != "compact" {
					return 0, fmt.Errorf("its cleanup.policy is %s, with which what connectors need would be deleted in time; it has to be compact", entry.MaybeValue())
				}
			}
		}
		return int32(len(d.Partitions)), nil
	}
}

func (t *Topics) read(ctx context.Context) {
	defer close(t.done)
	for ctx.Err() == nil {
		polled := t.reader.Poll(ctx, 0)
		for _, n := range polled.Notices {
			if n.Kind == live.Replaced {
				t.log.Error("a topic that workers share was deleted and created again, and its contents are lost; "+
					"save the configurations and offsets of the connectors, and restart the workers", "topic", n.Topic)
			} else if n.Kind == live.Failing {
				t.log.Warn("reading a topic that workers share fails, and is tried again", "topic", n.Topic, "partition", n.Partition, "err", n.Err)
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

// Sync returns when all is applied that was in a topic when it was called.
func (t *Topics) Sync(ctx context.Context, topic string) error {
	ends, err := kadm.NewClient(t.Client).ListCommittedOffsets(ctx, topic)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return err
	}
	for {
		t.mu.Lock()
		behind, moved := false, t.moved
		ends.Each(func(o kadm.ListedOffset) { behind = behind || t.next[topic][o.Partition] < o.Offset })
		t.mu.Unlock()
		if !behind {
			return nil
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Write writes records of one topic, and returns the offset of the last when all are durable.
func (t *Topics) Write(ctx context.Context, topic string, records []Record) (last int64, err error) {
	out := make([]*kgo.Record, len(records))
	for i, r := range records {
		out[i] = &kgo.Record{Topic: topic, Key: r.Key, Value: r.Value}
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
	return &Topic{name, partitions, replicas, settingsUnder(props, prefix), apply, prefix + "replication.factor"}
}
