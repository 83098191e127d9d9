package access

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/kafkatest"
)

// The leader has neither a controller nor its follower, so it does not say where the log ends.
func TestALogOfDecisionsWithAnUnknownEndIsNotEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Brokers(2), kafkatest.Controllers(1),
			kafkatest.Property("default.replication.factor", "2"))
		k.CreateTopic("audit", 1)
		client := k.Client(kgo.ConsumeTopics("audit"))
		c := &command.Cluster{Admin: kadm.NewClient(client), Client: client}
		decision := `{"principal":"User:a","operation":"READ","resource":"TOPIC","name":"t"}`
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "audit", Value: []byte(decision)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		topics, err := c.Admin.ListTopics(t.Context(), "audit")
		if err != nil {
			t.Fatal(err)
		}
		follower := int(topics["audit"].Partitions[0].Replicas[1])
		k.KillNode(3)
		k.KillNode(follower)
		time.Sleep(5 * time.Second)
		if seen, err := decisions(t.Context(), c, "audit"); err == nil {
			t.Fatalf("no error, and %d decisions", len(seen))
		}
		k.StartNode(3)
		if seen, err := decisions(t.Context(), c, "audit"); err != nil || len(seen) != 1 {
			t.Errorf("while the leader gets its lease: %d decisions, %v", len(seen), err)
		}
	})
}
