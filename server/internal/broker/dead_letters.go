package broker

import (
	"context"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// DeadLetters writes to the dead-letter queues of share groups, which are topics (KIP-1191). It implements sharepartition.DeadLetters.
type DeadLetters struct {
	NodeID int32
	Image  func() *metadata.Image
	// Call sends a request to a node, this one included (peer.Pool.Call). Forward sends one to the controller (Broker.Forward).
	Call    func(ctx context.Context, to int32, lane peer.Lane, request wire.Message) (wire.Message, error)
	Forward func(ctx context.Context, caller controller.Caller, request wire.Message, version int16) (wire.Message, error)
	// Setting returns the current value of a broker setting, MaxMessageBytes the max.message.bytes of a topic.
	Setting         func(key string) string
	MaxMessageBytes func(topic string) int
}

const (
	// deadLetterLane is separate because the requests wait for replication.
	deadLetterLane peer.Lane = 60
	// A request is sent up to deadLetterTries times. The pause between them doubles each time.
	deadLetterTries = 5
	deadLetterPause = time.Second
	// deadLetterTimeout is the timeout for the replication of a batch.
	deadLetterTimeout = 30 * time.Second
)

// topic returns the name of a group's dead-letter topic, which may not exist yet. It returns an error if the settings do not allow to use it.
func (d *DeadLetters) topic(image *metadata.Image, group string) (string, error) {
	name := image.Config(kafka.ResourceGroup, group)["errors.deadletterqueue.topic.name"]
	prefix := d.Setting("errors.deadletterqueue.topic.name.prefix")
	switch {
	case name == "":
		return "", kafka.InvalidConfig.Errorf("the group has no errors.deadletterqueue.topic.name")
	case strings.HasPrefix(name, "__"):
		return "", kafka.InvalidConfig.Errorf("%s is the name of an internal topic", name)
	case !strings.HasPrefix(name, prefix):
		return "", kafka.InvalidConfig.Errorf("the topic name %s does not start with %q (errors.deadletterqueue.topic.name.prefix)", name, prefix)
	case image.Topic(name) == nil && d.Setting("errors.deadletterqueue.auto.create.topics.enable") != "true":
		return "", kafka.InvalidConfig.Errorf("the topic %s does not exist, and errors.deadletterqueue.auto.create.topics.enable is false", name)
	case image.Topic(name) != nil && image.Config(kafka.ResourceTopic, name)["errors.deadletterqueue.group.enable"] != "true":
		return "", kafka.InvalidConfig.Errorf("the topic %s is not a dead-letter queue: its errors.deadletterqueue.group.enable is false",
			name)
	}
	return name, nil
}

// Unusable returns the groups that name a dead-letter topic which cannot be written to, each with the reason.
func (d *DeadLetters) Unusable() map[string]error {
	image, unusable := d.Image(), map[string]error{}
	for group := range image.ConfigResources(kafka.ResourceGroup) {
		if image.Config(kafka.ResourceGroup, group)["errors.deadletterqueue.topic.name"] == "" {
			continue
		}
		if _, err := d.topic(image, group); err != nil {
			unusable[group] = err
		}
	}
	return unusable
}

// MaxBatchBytes implements sharepartition.DeadLetters. It creates the topic if needed.
func (d *DeadLetters) MaxBatchBytes(ctx context.Context, group string) (int, error) {
	name, err := d.topic(d.Image(), group)
	if err != nil {
		return 0, err
	}
	if d.Image().Topic(name) == nil {
		if err := d.retry(ctx, func() error { return d.create(ctx, name) }); err != nil {
			return 0, err
		}
	}
	return d.MaxMessageBytes(name), nil
}

func (d *DeadLetters) create(ctx context.Context, name string) error {
	enable, createTime := "true", "CreateTime"
	request := wire.NewCreateTopicsRequest()
	request.TimeoutMs = int32(deadLetterTimeout.Milliseconds())
	request.Topics = []wire.CreateTopicsRequestTopics{{Name: name, NumPartitions: -1, ReplicationFactor: -1, Configs: []wire.CreateTopicsRequestConfigs{
		{Name: "errors.deadletterqueue.group.enable", Value: &enable}, {Name: "message.timestamp.type", Value: &createTime}}}}
	response, err := d.Forward(ctx, controller.Caller{Principal: "User:ANONYMOUS", ClientID: "share-group-dlq", ViaBroker: true, Broker: d.NodeID}, request, 7)
	if err != nil {
		return err
	}
	for _, t := range response.(*wire.CreateTopicsResponse).Topics {
		if t.ErrorCode != kafka.None && t.ErrorCode != kafka.TopicAlreadyExists {
			return t.ErrorCode
		}
	}
	return nil
}

// Write implements sharepartition.DeadLetters.
func (d *DeadLetters) Write(ctx context.Context, group string, partition int32, batch []byte) error {
	return d.retry(ctx, func() error {
		image := d.Image()
		name, err := d.topic(image, group) // the setting may have changed
		if err != nil {
			return err
		}
		topic := image.Topic(name)
		if topic == nil || len(topic.Partitions) == 0 {
			return kafka.UnknownTopicOrPartition
		}
		to := partition % int32(len(topic.Partitions))
		leader := topic.Partition(to).Leader
		if leader == kafka.NoNode {
			return kafka.LeaderNotAvailable
		}
		request := &wire.ProduceRequest{Acks: -1, TimeoutMs: int32(deadLetterTimeout.Milliseconds()), TopicData: []wire.ProduceRequestTopicData{{TopicID: topic.ID, Name: name,
			PartitionData: []wire.ProduceRequestPartitionData{{Index: to, Records: batch}}}}}
		ctx, cancel := context.WithTimeout(ctx, deadLetterTimeout+time.Second)
		defer cancel()
		response, err := d.Call(ctx, leader, deadLetterLane, request)
		if err != nil {
			return kafka.NetworkException.Errorf("node %d: %v", leader, err)
		}
		for _, t := range response.(*wire.ProduceResponse).Responses {
			for _, p := range t.PartitionResponses {
				if p.ErrorCode != kafka.None {
					return p.ErrorCode
				}
			}
		}
		return nil
	})
}

// retry calls f until it succeeds, fails with an error that is not retriable, or was called deadLetterTries times.
func (d *DeadLetters) retry(ctx context.Context, f func() error) error {
	backoff := retry.Between(deadLetterPause, time.Minute)
	for tries := 1; ; tries++ {
		err := f()
		if err == nil || tries == deadLetterTries || !kafka.CodeOf(err).Retriable() {
			return err
		}
		select {
		case <-time.After(backoff.Next()):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
