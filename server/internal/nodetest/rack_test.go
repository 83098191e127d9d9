package nodetest_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// fetchedFrom counts the answers to fetches by broker.
type fetchedFrom struct {
	mu    sync.Mutex
	bytes map[int32]int
}

func (f *fetchedFrom) OnBrokerRead(meta kgo.BrokerMetadata, key int16, bytes int, _, _ time.Duration, _ error) {
	if key == 1 {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.bytes[meta.NodeID] += bytes
	}
}

// TestConsumersReadFromTheirRack: a consumer that says where it is reads from the replica there, everything and in order, and goes on
// when that replica is lost.
func TestConsumersReadFromTheirRack(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Brokers(3), kafkatest.NodeProperty(1, "broker.rack", "a"), kafkatest.NodeProperty(2, "broker.rack", "b"), kafkatest.NodeProperty(3, "broker.rack", "c"),
		kafkatest.Property("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector"))
	client := c.Client()
	assigned(t, client, "near", 1, 1, 2, 3)
	from := &fetchedFrom{bytes: make(map[int32]int)}
	reader := c.Client(kgo.Rack("b"), kgo.ConsumeTopics("near"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.WithHooks(from), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.RecheckPreferredReplicaInterval(time.Second)) // else this client stays with a replica that is gone
	next := 0
	pass := func(records int) {
		t.Helper()
		for i := range records {
			if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "near", Value: fmt.Append(nil, next+i)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		for end := next + records; next < end; {
			fetches := reader.PollFetches(ctx)
			if ctx.Err() != nil {
				t.Fatalf("record %d does not come: %v", next, fetches.Err())
			}
			fetches.EachRecord(func(r *kgo.Record) {
				if string(r.Value) != fmt.Sprint(next) {
					t.Fatalf("got %s, want %d", r.Value, next)
				}
				next++
			})
		}
	}
	pass(20)
	for begun := time.Now(); ; pass(5) {
		from.mu.Lock()
		near := from.bytes[2]
		from.mu.Unlock()
		if near > 0 {
			break
		}
		if time.Since(begun) > 20*time.Second {
			testrun.TimedOut(t, "nothing is fetched from the replica in the consumer's rack: %v", from.bytes)
		}
	}
	pass(20)
	c.KillNode(2)
	pass(20)
}
