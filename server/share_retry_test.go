package server

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// retryQueue is the topic t with the share group g.
type retryQueue struct {
	*bench
	fetched atomic.Int64 // bytes
}

func (q *retryQueue) OnBrokerRead(_ kgo.BrokerMetadata, key int16, bytes int, _, _ time.Duration, _ error) {
	if key == kmsg.ShareFetch.Int16() {
		q.fetched.Add(int64(bytes))
	}
}

func newRetryQueue(t *testing.T) *retryQueue {
	s := started(t, on(t, vfs.NewMem(), "offsets.topic.replication.factor", "1", "offsets.topic.num.partitions", "1",
		"transaction.state.log.replication.factor", "1", "transaction.state.log.min.isr", "1", "transaction.state.log.num.partitions", "1"))
	q := &retryQueue{bench: (&bench{node: s, client: clientOf(t, s)}).on(t)}
	q.topic("t")
	q.set("share.auto.offset.reset", "earliest")
	q.set("share.isolation.level", "read_committed")
	return q
}

func (q *retryQueue) connect(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(q.node.Addr("PLAINTEXT").String()))...)
	if err != nil {
		q.Fatal(err)
	}
	q.Cleanup(client.Close)
	return client
}

func (q *retryQueue) set(key, value string) {
	if err := q.tryAlterOf(kmsg.ConfigResourceTypeGroupConfig, "g", key, value); err != nil {
		q.Fatal(err)
	}
	testrun.Await(q, time.Minute, "the broker has "+key, func() bool {
		return q.node.node.loader.Image().Config(kafka.ResourceGroup, "g")[key] == value
	})
}

// work has a member acknowledge deliveries, and returns when the broker has stored that.
func (q *retryQueue) work(deliveries int, decide func(*kgo.Record) kgo.AckStatus) {
	ctx, cancel := context.WithTimeout(q.Context(), 5*time.Minute)
	defer cancel()
	member := q.connect(kgo.ConsumeTopics("t"), kgo.ShareGroup("g"), kgo.WithHooks(q))
	defer member.Close() // an idle member fetches ahead, and its locks would expire while the topic is filled
	for deliveries > 0 && ctx.Err() == nil {
		member.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			r.Ack(decide(r))
			deliveries--
		})
	}
	if err := member.FlushAcks(ctx); err != nil || deliveries > 0 {
		testrun.TimedOut(q, "%d deliveries are missing: %v", deliveries, err)
	}
}

// hold makes the first record wait for an hour.
func (q *retryQueue) hold() {
	q.set(metadata.ShareBackoff, "3600000")
	q.produce("t", kgo.StringRecord("held"))
	q.work(1, func(*kgo.Record) kgo.AckStatus { return kgo.AckRelease })
}

// fill writes batches of 100 records of 100 bytes. A transactional writer aborts a small batch after every tenth.
func (q *retryQueue) fill(records int, transactional bool) {
	opts := []kgo.Opt{kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ManualFlushing()}
	if transactional {
		opts = append(opts, kgo.TransactionalID("writer"))
	}
	writer := q.connect(opts...)
	must := func(err error) {
		if err != nil {
			q.Fatal(err)
		}
	}
	write := func(n int, value []byte, end kgo.TransactionEndTry) {
		if transactional {
			must(writer.BeginTransaction())
		}
		for range n {
			writer.Produce(q.Context(), &kgo.Record{Value: value}, nil)
		}
		if must(writer.Flush(q.Context())); transactional {
			must(writer.EndTransaction(q.Context(), end))
		}
	}
	for i := range records / 100 {
		if write(100, make([]byte, 100), kgo.TryCommit); transactional && i%10 == 0 {
			write(3, []byte("aborted"), kgo.TryAbort)
		}
	}
}

func (q *retryQueue) storedBatches() int {
	image, read := q.node.node.loader.Image(), make(chan *wire.ReadShareGroupStateResponse, 1)
	topic := wire.ReadShareGroupStateRequestTopics{TopicID: image.Topic("t").ID, Partitions: []wire.ReadShareGroupStateRequestPartitions{{}}}
	q.node.node.shareState.Read(&wire.ReadShareGroupStateRequest{GroupID: "g", Topics: []wire.ReadShareGroupStateRequestTopics{topic}},
		func(r *wire.ReadShareGroupStateResponse) { read <- r })
	stored := (<-read).Results[0].Partitions[0]
	if stored.ErrorCode != kafka.None || stored.StartOffset != 0 {
		q.Fatalf("the stored state begins at %d: %v", stored.StartOffset, stored.ErrorCode)
	}
	return len(stored.StateBatches)
}

// One record waits while all later ones pass. Of these, 1 % fail once.
func TestShareGroupGoesOnBehindAWaitingRecord(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	records := 70_000
	if testrun.Long() {
		records = 1_000_000
	}
	q := newRetryQueue(t)
	q.hold()
	q.set(metadata.ShareBackoff, "20")
	q.fill(records, true)
	first, accepted, runs, batches := 0, map[int64]bool{}, 0, 0
	decide := func(r *kgo.Record) kgo.AckStatus {
		if len(r.Value) != 100 || accepted[r.Offset] {
			t.Fatalf("delivery %d of %q at offset %d", r.DeliveryCount(), r.Value, r.Offset)
		}
		if r.DeliveryCount() == 1 {
			if first++; first%1000 == 0 {
				runs, batches = max(runs, q.node.node.shares.Stats().Partitions[0].Batches), max(batches, q.storedBatches())
			}
			if first%100 == 50 {
				return kgo.AckRelease
			}
		}
		accepted[r.Offset] = true
		return kgo.AckAccept
	}
	q.work(records+records/100, decide)
	sent := float64(q.fetched.Load()) / float64(records*110)
	t.Logf("at most %d runs and %d stored batches; %.2f times the topic's bytes were sent", runs, batches, sent)
	if len(accepted) != records || runs > 5000 || batches > 5000 || sent >= 3 {
		t.Errorf("%d of %d records were accepted, or a figure is too high", len(accepted), records)
	}
	if n := q.storedBatches(); n > 1100 {
		t.Errorf("%d stored batches at the end", n)
	}
}

func TestShareGroupShowsWaitingRecords(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	q := newRetryQueue(t)
	for _, key := range []string{metadata.ShareBackoff, metadata.ShareBackoffMax} {
		for _, value := range []string{"-1", "3600001"} {
			request := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceName: "g",
				ResourceType: kmsg.ConfigResourceTypeGroupConfig, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}}}}
			response, err := request.RequestWith(t.Context(), q.client)
			if err != nil {
				t.Fatal(err)
			}
			if why := response.Resources[0].ErrorMessage; why == nil || !strings.Contains(*why, "3600000") {
				t.Errorf("%s=%s: %+v", key, value, response.Resources[0])
			}
		}
	}
	q.hold()
	q.fill(100, false)
	q.work(100, func(*kgo.Record) kgo.AckStatus { return kgo.AckAccept })
	if got := figure(t, q.node, `millrace_share_records_waiting{group="g",topic="t"}`); got != 1 {
		t.Errorf("the gauge has %v", got)
	}
}

// TestShareGroupRateBehindAWaitingRecord is a benchmark: it logs the rate beside that of a group without a delay.
func TestShareGroupRateBehindAWaitingRecord(t *testing.T) {
	testrun.NeedsLong(t)
	const records, rounds = 1_000_000, 5
	took := map[bool]time.Duration{}
	for round := range 2 * rounds {
		t.Run("", func(t *testing.T) {
			q, held := newRetryQueue(t), round%2 == 1
			if q.hold(); !held {
				q.set(metadata.ShareBackoff, "0")
				q.work(1, func(*kgo.Record) kgo.AckStatus { return kgo.AckAccept })
			}
			q.fill(records, false)
			begun := time.Now()
			q.work(records, func(*kgo.Record) kgo.AckStatus { return kgo.AckAccept })
			took[held] += time.Since(begun)
		})
	}
	t.Logf("%.0f records a second without a delay, and %.2f of that behind a waiting record",
		records*rounds/took[false].Seconds(), took[false].Seconds()/took[true].Seconds())
}
