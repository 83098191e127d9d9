package server

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// What the topic settings of tiered storage do. Offsets tell: -4 where the local log begins, -5 what object storage has last.

// tieringOn has a node copy to a directory, as often as a test likes.
func tieringOn(t *testing.T) []string {
	return []string{"remote.log.storage.system.enable", "true", "remote.log.storage.manager.class.name", "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
		"rsm.config.dir", t.TempDir(), "remote.log.manager.task.interval.ms", "20"}
}

// tieredTopic makes a tiered topic with segments of two records, and writes ten.
func (b *bench) tieredTopic(name string, settings ...string) string {
	b.Helper()
	topic := b.topic(name, append(settings, "remote.storage.enable", "true", "internal.segment.bytes", "400")...)
	for range 10 {
		b.produce(topic, b.aged(0))
	}
	return topic
}

// place is offset for what a new leader does not know at once.
func (b *bench) place(topic string, timestamp int64) int64 {
	b.Helper()
	for {
		request, asked, partition := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopic(), kmsg.NewListOffsetsRequestTopicPartition()
		request.ReplicaID, partition.Timestamp = -1, timestamp
		asked.Topic, asked.Partitions = topic, append(asked.Partitions, partition)
		request.Topics = append(request.Topics, asked)
		response, err := request.RequestWith(b.Context(), b.client)
		if err != nil {
			b.Fatal(err)
		}
		switch one := response.Topics[0].Partitions[0]; {
		case one.ErrorCode == 0:
			return one.Offset
		case one.ErrorCode != kerr.OffsetNotAvailable.Code:
			b.Fatal(kerr.ErrorForCode(one.ErrorCode))
		}
	}
}

// untilPlace waits until an offset is at least so large.
func (b *bench) untilPlace(topic string, timestamp, least int64) {
	b.Helper()
	for deadline := time.Now().Add(time.Minute); b.place(topic, timestamp) < least; {
		if time.Now().After(deadline) {
			testrun.TimedOut(b, "the offset for %d of %s stays at %d", timestamp, topic, b.place(topic, timestamp))
		}
	}
}

// remoteStorage: the local log loses its first segments, and a consumer reads all records.
func remoteStorage(t *testing.T, b *bench) {
	topic := b.tieredTopic("remote-storage", "local.retention.bytes", "1")
	b.untilPlace(topic, -4, 4)
	if start := b.start(topic); start != 0 {
		t.Errorf("the log begins at %d", start)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(b.node.Addr("PLAINTEXT").String()), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(0)}}))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for next := int64(0); next < 10; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		for _, r := range fetches.Records() {
			if r.Offset != next {
				t.Fatalf("offset %d comes after %d", r.Offset, next-1)
			}
			next++
		}
	}
}

// localRetention cuts the local log, and nothing else.
func localRetention(key string) func(*testing.T, *bench) {
	return func(t *testing.T, b *bench) {
		topic := b.tieredTopic(key)
		b.untilPlace(topic, -5, 3)
		if start := b.place(topic, -4); start != 0 {
			t.Errorf("without a bound the local log begins at %d", start)
		}
		b.alter(topic, key, "1")
		b.untilPlace(topic, -4, 4)
		if start := b.start(topic); start != 0 {
			t.Errorf("the log begins at %d", start)
		}
	}
}

// copiedLater: a setting holds the copies back until it has another value.
func copiedLater(key, held, free string, settings ...string) func(*testing.T, *bench) {
	return func(t *testing.T, b *bench) {
		topic, other := b.tieredTopic(key, append(settings, key, held)...), b.tieredTopic(key+"-not-set")
		b.untilPlace(other, -5, 3)
		if last := b.place(topic, -5); last != -1 {
			t.Errorf("with %s=%s it was copied up to %d", key, held, last)
		}
		b.alter(topic, key, free)
		b.untilPlace(topic, -5, 3)
	}
}

// deleteOnDisable: tiered storage is turned off only together with what it has.
func deleteOnDisable(t *testing.T, b *bench) {
	topic := b.tieredTopic("delete-on-disable", "local.retention.bytes", "1")
	b.untilPlace(topic, -4, 4)
	if err := b.tryAlter(topic, "remote.storage.enable", "false"); !errors.Is(err, kerr.InvalidConfig) {
		t.Errorf("turned off alone: %v", err)
	}
	b.alter(topic, "remote.log.delete.on.disable", "true")
	b.alter(topic, "remote.storage.enable", "false")
	b.until("the log begins where the local one does", topic, func(start int64) bool { return start >= 4 })
}
