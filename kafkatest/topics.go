package kafkatest

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// CreateTopic makes a topic, and returns when it can be written to and all running brokers know it. configs are alternating keys and
// values. It fails the test when the topic cannot be made.
func (c *Cluster) CreateTopic(name string, partitions int32, configs ...string) {
	c.t.Helper()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, partitions, -1
	for i := 0; i+1 < len(configs); i += 2 {
		setting := kmsg.NewCreateTopicsRequestTopicConfig()
		setting.Name, setting.Value = configs[i], kmsg.StringPtr(configs[i+1])
		topic.Configs = append(topic.Configs, setting)
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.TimeoutMillis = 30_000
	request.Topics = append(request.Topics, topic)

	client, err := kgo.NewClient(append(c.KafkaOpts(), kgo.MetadataMinAge(10*time.Millisecond))...)
	if err != nil {
		c.t.Fatalf("kafkatest: %v", err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	response, err := request.RequestWith(ctx, client)
	if err == nil && len(response.Topics) == 1 {
		if err = kerr.ErrorForCode(response.Topics[0].ErrorCode); err != nil && response.Topics[0].ErrorMessage != nil {
			err = fmt.Errorf("%w: %s", err, *response.Topics[0].ErrorMessage)
		}
	}
	if err != nil {
		c.t.Fatalf("kafkatest: create topic %s: %v", name, err)
	}
	// The controller answers before the leaders have opened their logs. A leader that the test has stopped never does.
	const timeout = 5 * time.Second
	ctx, cancel = context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, id := range c.runningBrokers() {
		awaitTopic(ctx, client.Broker(id), name)
	}
	var all []kafka.TopicPartition
	for p := range max(partitions, 1) {
		all = append(all, kafka.TopicPartition{Topic: name, Partition: p})
	}
	offsets.Leaders{Client: client, Timeout: timeout}.List(ctx, all, kafka.TimestampLatest)
}

func (c *Cluster) runningBrokers() (ids []int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.nodes {
		if n.broker && n.server != nil {
			ids = append(ids, n.id)
		}
	}
	return ids
}

// awaitTopic waits until a broker knows a topic, or cannot be asked. Until then its coordinators refuse offsets in that topic.
func awaitTopic(ctx context.Context, broker *kgo.Broker, name string) {
	request := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}
	for {
		response, err := request.RequestWith(ctx, broker)
		if err != nil || response.Topics[0].ErrorCode != kerr.UnknownTopicOrPartition.Code || retry.Sleep(ctx, time.Millisecond) != nil {
			return
		}
	}
}
