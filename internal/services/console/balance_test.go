package console_test

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

// A broker drains so slowly that its replicas wait or move for as long as the test looks.
func TestWhatTheBalancerMoves(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Brokers(3), kafkatest.Property("default.replication.factor", "1"),
		kafkatest.Property("balance.bytes.per.second", "10000"))
	c.CreateTopic("t", 6)
	client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(60_000))
	var records []*kgo.Record
	for i := range 6 * 8 {
		records = append(records, &kgo.Record{Topic: "t", Partition: int32(i % 6), Value: bytes.Repeat([]byte("x"), 50_000)})
	}
	produce(t, client, records...)
	if err := moves.SetBroker(t.Context(), client, 3, "drain"); err != nil {
		t.Fatal(err)
	}
	type move struct {
		From int
		Why  string
	}
	type answer struct {
		Balance struct {
			Moving, Waiting []move
			Brokers         []struct{ Setting string }
		}
	}
	a := await(open(t, console.Config{Kafka: c.KafkaOpts()}), "/api/reassignments", func(a answer) bool {
		return len(a.Balance.Moving)+len(a.Balance.Waiting) > 0
	})
	if m := append(a.Balance.Moving, a.Balance.Waiting...)[0]; m.From != 3 || m.Why == "" || a.Balance.Brokers[2].Setting != "drain" {
		t.Errorf("the balancer has %+v", a.Balance)
	}
}
