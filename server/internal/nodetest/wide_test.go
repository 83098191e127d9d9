package nodetest_test

import (
	"bytes"
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// valueAt is the value of one offset in one partition. Most are small, and some are large enough for sendfile.
func valueAt(partition int32, offset int64) []byte {
	dice := rand.NewChaCha8([32]byte{byte(partition), byte(partition >> 8), byte(offset)})
	value := make([]byte, 16+dice.Uint64()%(1<<(dice.Uint64()%18)))
	dice.Read(value)
	return value
}

// A batch does not name its partition, so no checksum shows that a response has it in the wrong place.
func TestEveryByteOfAWideTopic(t *testing.T) {
	const rounds = 3
	width := int32(40)
	if testrun.Whole() {
		width = 600 // a response has more pieces than one write takes
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	n := startNode(t, "compression.type", "lz4")
	producer := n.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	createTopic(t, ctx, producer, "wide", width)
	consumers := []*kgo.Client{n.client(kgo.ConsumeTopics("wide"))}
	for offset := range int64(rounds) {
		var records []*kgo.Record
		for p := range width {
			records = append(records, &kgo.Record{Topic: "wide", Partition: p, Value: valueAt(p, offset)})
		}
		if err := producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	consumers = append(consumers, n.client(kgo.ConsumeTopics("wide"), kgo.FetchIsolationLevel(kgo.ReadCommitted())),
		n.client(kgo.ConsumeTopics("wide"), kgo.DisableFetchSessions(), kgo.FetchMaxBytes(1<<20)))
	for i, consumer := range consumers {
		next := make([]int64, width)
		for left := rounds * width; left > 0; {
			fetches := consumer.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				t.Fatalf("consumer %d lacks %d records: %v", i, left, err)
			}
			for r := range fetches.RecordsAll() {
				if r.Offset != next[r.Partition] || !bytes.Equal(r.Value, valueAt(r.Partition, r.Offset)) {
					t.Fatalf("consumer %d got another record for offset %d of partition %d", i, next[r.Partition], r.Partition)
				}
				next[r.Partition]++
				left--
			}
		}
	}
}
