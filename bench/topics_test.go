package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// recordBytes is the size of a value, unless a load names another.
const recordBytes = 1000

// makeTopic makes a topic and waits until it can be written to.
func makeTopic(ctx context.Context, admin *kadm.Client, topic string, partitions int32, replicas int16) error {
	if _, err := admin.CreateTopic(ctx, partitions, replicas, nil, topic); err != nil {
		return fmt.Errorf("create %s: %w", topic, err)
	}
	return awaitLeaders(ctx, admin, topic, partitions)
}

// awaitLeaders waits until the leaders of a topic's partitions answer: Apache Kafka names them before they do.
func awaitLeaders(ctx context.Context, admin *kadm.Client, topic string, partitions int32) error {
	for {
		offsets, err := admin.ListEndOffsets(ctx, topic)
		if err == nil {
			if err = offsets.Error(); err == nil && len(offsets[topic]) == int(partitions) {
				return nil
			}
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s is not there: %w", topic, errors.Join(err, ctx.Err()))
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// topicSpec describes a topic for createTopic.
type topicSpec struct {
	partitions int32
	replicas   int16 // 0: one on each node
	// With segmentBytes, retention deletes each segment soon after it is rolled. Without, the topic keeps its records.
	segmentBytes int
	configs      map[string]string
}

// createTopic gives each partition a record, so that no measurement includes the creation of logs. It also fills the first segments to
// different levels, so that they roll at an even rate and not all in the same round.
func (c cluster) createTopic(b *testing.B, topic string, spec topicSpec) {
	configs := map[string]*string{}
	for key, value := range spec.configs {
		configs[key] = &value
	}
	if spec.segmentBytes > 0 {
		configs["segment.bytes"] = new(fmt.Sprint(spec.segmentBytes))
		configs["retention.bytes"] = new(fmt.Sprint(spec.segmentBytes / 8))
	}
	c.administer(b, func(ctx context.Context, admin *kadm.Client) {
		_, err := admin.CreateTopic(ctx, spec.partitions, cmp.Or(spec.replicas, int16(len(c.nodes))), configs, topic)
		check(b, err)
		check(b, awaitLeaders(ctx, admin, topic, spec.partitions))
	})
	filler := make([]byte, 32<<10)
	var records []*kgo.Record
	for p := range spec.partitions {
		records = append(records, &kgo.Record{Partition: p, Key: []byte("first"), Value: filler[:8]})
		for range spec.segmentBytes * int(p) / int(spec.partitions) / len(filler) {
			records = append(records, &kgo.Record{Partition: p, Value: filler})
		}
	}
	c.produce(b, topic, records)
}

func (c cluster) produce(b *testing.B, topic string, records []*kgo.Record, more ...kgo.Opt) {
	client, err := c.client(append(more, kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MaxBufferedBytes(16<<20), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(128<<10),
		kgo.BrokerMaxWriteBytes(1<<20))...)
	check(b, err)
	ctx, cancel := context.WithTimeout(b.Context(), 2*time.Minute)
	defer cancel()
	context.AfterFunc(ctx, client.Close) // an idempotent producer does not give up a batch that it has sent
	check(b, client.ProduceSync(ctx, records...).FirstErr())
}

// writeKeys writes a record for each key to each partition.
func (c cluster) writeKeys(b *testing.B, topic string, partitions int32, keys []int) {
	value := make([]byte, recordBytes)
	var records []*kgo.Record
	for _, key := range keys {
		for p := range partitions {
			records = append(records, &kgo.Record{Partition: p, Key: fmt.Append(nil, key), Value: value})
		}
	}
	c.produce(b, topic, records)
}

func (c cluster) setTopicConfig(b *testing.B, topic, key, value string) {
	c.administer(b, func(ctx context.Context, admin *kadm.Client) {
		responses, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
		check(b, err)
		check(b, responses[0].Err)
	})
}

func (c cluster) setBrokerConfig(b *testing.B, key string, value int) {
	c.administer(b, func(ctx context.Context, admin *kadm.Client) {
		responses, err := admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: key, Value: new(fmt.Sprint(value))}})
		check(b, err)
		check(b, responses[0].Err)
	})
}

func (c cluster) administer(b *testing.B, do func(context.Context, *kadm.Client)) {
	client, err := c.client(kgo.MetadataMinAge(50 * time.Millisecond))
	check(b, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(b.Context(), 2*time.Minute)
	defer cancel()
	do(ctx, kadm.NewClient(client))
}

func (c cluster) deleteTopic(b *testing.B, topic string) {
	c.administer(b, func(ctx context.Context, admin *kadm.Client) {
		_, err := admin.DeleteTopic(ctx, topic)
		check(b, err)
	})
}

// awaitDeletion returns when a topic's files are gone.
func (c cluster) awaitDeletion(b *testing.B, topic string) {
	eventually(b, "the deletion of the topic "+topic, func() bool { return len(c.files(b, topic+"-[0-9]*")) == 0 })
}
