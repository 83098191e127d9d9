package sharepartition

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// memoryQueue is a dead-letter queue in memory.
type memoryQueue struct {
	mu       sync.Mutex
	maxBytes int
	err      error
	sizes    []int    // of the batches
	records  []string // as text
}

func (q *memoryQueue) MaxBatchBytes(context.Context, string) (int, error) { return q.maxBytes, nil }

func (q *memoryQueue) Write(_ context.Context, group string, partition int32, batch []byte) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.err != nil {
		return q.err
	}
	q.sizes = append(q.sizes, len(batch))
	for r, err := range record.Batch(batch).Records(nil) {
		if err != nil {
			return err
		}
		text := fmt.Sprintf("%s/%d %d", group, partition, len(r.Value))
		for _, h := range r.Headers {
			text += " " + strings.TrimPrefix(string(h.Key), "__dlq.errors.") + "=" + string(h.Value)
		}
		q.records = append(q.records, text)
	}
	return nil
}

func TestDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		queue := &memoryQueue{maxBytes: 1500}
		n := newNode(t, 1, "share.auto.offset.reset", "earliest", "share.delivery.count.limit", "2", "errors.deadletterqueue.topic.name", "dlq.g", "errors.deadletterqueue.copy.record.enable", "true")
		defer n.close()
		n.shares.o.DeadLetters = queue
		n.apply(&wire.FeatureLevelRecord{Name: metadata.ShareVersionFeature, FeatureLevel: 2})
		id := " topic.id=" + topicT.String()
		n.join("a", 1)
		n.append(0, 20)
		check(t, "records", n.fetch("a", 100, 1e9), "0: 0-19*1")
		check(t, "reject", n.acknowledge("a", 0, 3, 3, ackReject), kafka.None)
		synctest.Wait()
		check(t, "the queue", strings.Join(queue.records, "\n"),
			"g/0 4 topic=t partition=0 offset=3 group=g delivery.count=1 message=Offset rejected by client."+id)
		check(t, "release", n.acknowledge("a", 0, 4, 19, ackRelease), kafka.None)
		check(t, "accept", n.acknowledge("a", 0, 0, 2, ackAccept), kafka.None)
		synctest.Wait()
		check(t, "stored start offset", n.persister.state("g", topicT, 0).start, 4)

		// Records at the delivery limit are written, too, in batches of at most the maximum size.
		check(t, "second delivery", n.fetch("a", 100, 1e9), "0: 4-19*2")
		check(t, "release", n.acknowledge("a", 0, 4, 19, ackRelease), kafka.None)
		synctest.Wait()
		check(t, "records in the queue", len(queue.records), 17)
		check(t, "the last record", queue.records[16],
			"g/0 20 topic=t partition=0 offset=19 group=g delivery.count=2 message=Offset delivery count exceeded the threshold."+id)
		for _, size := range queue.sizes {
			if size > queue.maxBytes {
				t.Errorf("a batch of %d bytes", size)
			}
		}
		check(t, "stored start offset", n.persister.state("g", topicT, 0).start, 20)

		// If the queue rejects the records, the group continues without them.
		queue.err = kafka.MessageTooLarge
		n.append(0, 1)
		check(t, "another record", n.fetch("a", 1, 1e9), "0: 20-20*1")
		check(t, "reject", n.acknowledge("a", 0, 20, 20, ackReject), kafka.None)
		synctest.Wait()
		check(t, "stored start offset", n.persister.state("g", topicT, 0).start, 21)
	})
}

func TestTheTopicIDNeverCostsALetterItsCopy(t *testing.T) {
	var forms []string
	for size := 1; size < 1000; size++ {
		b := deadLetterBatch{maxBytes: 1000, topicID: []byte(topicT.String())}
		b.Reset(record.NewBuilderOptions())
		check(t, "add", b.add(&DeadLetter{}, 0, &original{value: make([]byte, size), size: size}), nil)
		batch := string(b.Build(nil))
		check(t, "it fits", len(batch) <= b.maxBytes, true)
		forms = append(forms, fmt.Sprintf("copy=%t id=%t", !strings.Contains(batch, "copy.omitted"), strings.Contains(batch, "topic.id")))
	}
	check(t, "by size", strings.Join(slices.Compact(forms), ", "), "copy=true id=true, copy=true id=false, copy=false id=true")
}
