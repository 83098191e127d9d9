package broker

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// dlqCluster is a cluster with group g, for which a test sets topics and settings.
type dlqCluster struct {
	t      *testing.T
	image  *metadata.Image
	offset int64
	sent   []string
	errors []kafka.ErrorCode // for the next batches
	queue  DeadLetters
}

func newDLQCluster(t *testing.T, name string) *dlqCluster {
	c := &dlqCluster{t: t, image: metadata.Empty()}
	c.apply(&wire.ConfigRecord{ResourceType: int8(kafka.ResourceGroup), ResourceName: "g", Name: "errors.deadletterqueue.topic.name", Value: &name})
	settings := map[string]string{"errors.deadletterqueue.topic.name.prefix": "dlq.", "errors.deadletterqueue.auto.create.topics.enable": "true"}
	c.queue = DeadLetters{
		NodeID: 1, Image: func() *metadata.Image { return c.image }, Setting: func(key string) string { return settings[key] }, MaxMessageBytes: func(string) int { return 1000 },
		Forward: func(_ context.Context, _ controller.Caller, request wire.Message, _ int16) (wire.Message, error) {
			topic := request.(*wire.CreateTopicsRequest).Topics[0]
			c.topic(topic.Name, *topic.Configs[0].Value)
			return &wire.CreateTopicsResponse{Topics: []wire.CreateTopicsResponseTopics{{Name: topic.Name}}}, nil
		},
		Call: func(_ context.Context, to int32, _ peer.Lane, request wire.Message) (wire.Message, error) {
			r := request.(*wire.ProduceRequest)
			topic := r.TopicData[0]
			c.sent = append(c.sent, fmt.Sprintf("%s/%d at %d: %s", topic.Name, topic.PartitionData[0].Index, to, topic.PartitionData[0].Records))
			code := kafka.None
			if len(c.errors) > 0 {
				code, c.errors = c.errors[0], c.errors[1:]
			}
			return &wire.ProduceResponse{Responses: []wire.ProduceResponseResponses{{TopicID: topic.TopicID, PartitionResponses: []wire.ProduceResponsePartitionResponses{{ErrorCode: code}}}}}, nil
		},
	}
	return c
}

func (c *dlqCluster) apply(records ...wire.Message) {
	c.t.Helper()
	d := metadata.NewDelta(c.image)
	for _, r := range records {
		if err := d.Replay(r); err != nil {
			c.t.Fatal(err)
		}
		c.offset++
	}
	c.image = d.Apply(c.offset, 1, 0)
}

// topic creates a topic with two partitions. Their leaders are nodes 1 and 2.
func (c *dlqCluster) topic(name, enabled string) {
	id := kafka.TopicID{15: 7}
	records := []wire.Message{&wire.TopicRecord{Name: name, TopicID: id}}
	for p := range int32(2) {
		r := wire.NewPartitionRecord()
		r.PartitionID, r.TopicID, r.Replicas, r.Isr, r.Leader = p, id, []int32{p + 1}, []int32{p + 1}, p+1
		records = append(records, r)
	}
	c.apply(append(records, &wire.ConfigRecord{ResourceType: int8(kafka.ResourceTopic), ResourceName: name, Name: "errors.deadletterqueue.group.enable", Value: &enabled})...)
}

func TestDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newDLQCluster(t, "dlq.g")
		if limit, err := c.queue.MaxBatchBytes(t.Context(), "g"); limit != 1000 || err != nil { // it creates the topic
			t.Fatal(limit, err)
		}
		c.errors = []kafka.ErrorCode{kafka.NotLeaderOrFollower, kafka.None, kafka.MessageTooLarge}
		begun := time.Now()
		if err := c.queue.Write(t.Context(), "g", 5, []byte("a")); err != nil || time.Since(begun) < deadLetterPause*4/5 { // with the jitter
			t.Error(err, time.Since(begun))
		}
		if err := c.queue.Write(t.Context(), "g", 2, []byte("b")); kafka.CodeOf(err) != kafka.MessageTooLarge {
			t.Error(err)
		}
		if got, want := fmt.Sprint(c.sent), "[dlq.g/1 at 2: a dlq.g/1 at 2: a dlq.g/0 at 1: b]"; got != want {
			t.Errorf("%s, want %s", got, want)
		}
		for range deadLetterTries {
			c.errors = append(c.errors, kafka.NotLeaderOrFollower)
		}
		if err := c.queue.Write(t.Context(), "g", 0, nil); kafka.CodeOf(err) != kafka.NotLeaderOrFollower {
			t.Error(err)
		}
	})
}

// TestInvalidDeadLetterTopics checks that the settings of the cluster and of the topic must allow a dead-letter queue.
func TestInvalidDeadLetterTopics(t *testing.T) {
	for _, test := range []struct{ name, exists, create string }{
		{"", "", "true"}, {"__dlq", "", "true"}, {"other", "", "true"}, {"dlq.g", "", "false"}, {"dlq.g", "false", "true"},
	} {
		c := newDLQCluster(t, test.name)
		c.queue.Setting = func(key string) string {
			return map[string]string{"errors.deadletterqueue.topic.name.prefix": "dlq.", "errors.deadletterqueue.auto.create.topics.enable": test.create}[key]
		}
		if test.exists != "" {
			c.topic(test.name, test.exists)
		}
		if _, err := c.queue.MaxBatchBytes(t.Context(), "g"); kafka.CodeOf(err) != kafka.InvalidConfig {
			t.Errorf("%+v: %v", test, err)
		}
	}
}
