package node_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// The last release replays a journal of this commit whose round has several frames. It would silently skip a frame of over 1 MiB.
func TestUpgradeIsRolledBackAfterAPowerLoss(t *testing.T) {
	const topic, partitions = "t", 300
	previous := testrun.NeedsVariable(t, "MILLRACE_PREVIOUS")
	current := node.Binary(t)
	t.Parallel()
	f := &fleet{t: t, members: oracle.Members(t, 1, map[string]string{"log.flush.offset.checkpoint.interval.ms": "3600000"})}
	f.addrs = []string{f.members[0].Addr}
	f.launch(current)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	producer, err := kgo.NewClient(kgo.SeedBrokers(f.addrs...), kgo.DefaultProduceTopic(topic), kgo.ManualFlushing(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.UnknownTopicRetries(-1))
	must(err)
	defer producer.Close()
	node.Await(t, "the topic is created", func() error {
		_, err := kadm.NewClient(producer).CreateTopic(ctx, partitions, 1, nil, topic)
		return err
	})
	writeToEach := func(value []byte) {
		results := kgo.AbortingFirstErrPromise(producer)
		for p := range int32(partitions) {
			producer.Produce(ctx, &kgo.Record{Partition: p, Value: value}, results.Promise())
		}
		must(producer.Flush(ctx))
		must(results.Err())
	}

	writeToEach([]byte("first")) // the first append to a log is fsynced in its segment
	fsynced := map[string]int64{}
	for p := range partitions {
		segment := filepath.Join(f.members[0].Dir, fmt.Sprint(topic, "-", p), "00000000000000000000.log")
		info, err := os.Stat(segment)
		must(err)
		fsynced[segment] = info.Size()
	}
	journaled := bytes.Repeat([]byte("x"), 12_000)
	writeToEach(journaled)
	f.running[0].Kill()
	for segment, size := range fsynced {
		must(os.Truncate(segment, size))
	}

	f.start(0, previous)
	f.running[0].AwaitOutput(t, "has replayed the write-ahead journal", time.Minute)
	consumer, err := kgo.NewClient(kgo.SeedBrokers(f.addrs...), kgo.ConsumeTopics(topic), kgo.MetadataMinAge(50*time.Millisecond))
	must(err)
	defer consumer.Close()
	for read := 0; read < partitions; {
		if ctx.Err() != nil {
			t.Fatalf("%d of %d journaled records are back", read, partitions)
		}
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if bytes.Equal(r.Value, journaled) {
				read++
			}
		})
	}
}
