package oldclients

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// readOffsets reads a topic up to the record with the key "last".
func readOffsets(ctx context.Context, t *testing.T, addr, topic string, versions *kversion.Versions) (offsets []int64) {
	c := connect(t, addr, kgo.ConsumeTopics(topic), kgo.MaxVersions(versions), kgo.FetchMaxPartitionBytes(300))
	for {
		fetches := c.PollFetches(ctx)
		check(t, fetches.Err())
		for _, r := range fetches.Records() {
			offsets = append(offsets, r.Offset)
			if string(r.Key) == "last" {
				c.Close()
				return offsets
			}
		}
	}
}

// Nearly each batch and marker has its own segment, so many reads yield no message.
func TestCompactedAndTieredTransactions(t *testing.T) {
	n := node.Start(t, map[string]string{
		"transaction.state.log.num.partitions": "1", "log.roll.ms": "1", "log.cleaner.backoff.ms": "100", "log.cleaner.min.cleanable.ratio": "0",
		"remote.log.storage.system.enable": "true", "rsm.config.storage.root": t.TempDir(), "remote.log.manager.task.interval.ms": "100",
		"log.retention.check.interval.ms": "100", "log.initial.task.delay.ms": "0",
	})
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	producer := connect(t, n.Addr, kgo.TransactionalID("writer"))
	admin := kadm.NewClient(producer)
	for topic, configs := range map[string]map[string]*string{
		"compacted": {"cleanup.policy": new("compact")},
		"tiered":    {"remote.storage.enable": new("true"), "local.retention.ms": new("1")},
	} {
		_, err := admin.CreateTopic(ctx, 1, 1, configs, topic)
		check(t, err)
		for _, keys := range [][]string{{"a", "x"}, {"x"}, {"x", "b", "x"}, {"x"}, {"last"}} {
			var records []*kgo.Record
			for _, key := range keys {
				records = append(records, &kgo.Record{Topic: topic, Key: []byte(key), Value: make([]byte, 100)})
			}
			check(t, producer.BeginTransaction())
			check(t, producer.ProduceSync(ctx, records...).FirstErr())
			check(t, producer.EndTransaction(ctx, kgo.TryCommit))
		}
	}
	want := map[string][]int64{"compacted": {0, 6, 9, 11}, "tiered": {0, 1, 3, 5, 6, 7, 9, 11}}
	node.Await(t, "compaction and tiering", func() error {
		starts, err := admin.ListLocalLogStartOffsets(ctx, "tiered")
		start, _ := starts.Lookup("tiered", 0)
		if got := readOffsets(ctx, t, n.Addr, "compacted", kversion.Stable()); start.Offset < 9 || !slices.Equal(got, want["compacted"]) {
			return errors.Join(err, fmt.Errorf("the local log starts at %d, and compaction has left %v", start.Offset, got))
		}
		return nil
	})
	for topic, want := range want {
		for _, versions := range []*kversion.Versions{kversion.V0_9_0(), kversion.V0_10_0(), kversion.V0_10_2()} {
			if got := readOffsets(ctx, t, n.Addr, topic, versions); !slices.Equal(got, want) {
				t.Errorf("%s with %s: got %v, want %v", topic, versions.VersionGuess(), got, want)
			}
		}
	}
}

func TestAnOldConsumerIsThrottled(t *testing.T) {
	n := node.Start(t, nil)
	c := connect(t, n.Addr, kgo.AllowAutoTopicCreation(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	check(t, c.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, 100_000)}).FirstErr())
	_, err := kadm.NewClient(c).AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user"}}, Ops: []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 1000}},
	}})
	check(t, err)
	request := wire.NewFetchRequest()
	request.Topics = []wire.FetchRequestTopics{{Topic: "t", Partitions: []wire.FetchRequestPartitions{{PartitionMaxBytes: 1 << 20}}}}
	for _, version := range []int16{3, 2, 1, 0} {
		conn, err := net.Dial("tcp", n.Addr)
		check(t, err)
		defer conn.Close()
		response, err := fetch(conn, request, version)
		check(t, err)
		size := len(response.Responses[0].Partitions[0].Records)
		if size < 100_000 || version > 0 && response.ThrottleTimeMs == 0 {
			t.Errorf("version %d: %d bytes, throttled for %d ms", version, size, response.ThrottleTimeMs)
		}
	}
}
