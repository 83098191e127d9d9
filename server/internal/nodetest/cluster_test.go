package nodetest_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// controllerOf returns the node that leads the metadata quorum, as one of the brokers tells.
func controllerOf(t *testing.T, client kmsg.Requestor) int {
	t.Helper()
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	for begun := time.Now(); time.Since(begun) < time.Minute; time.Sleep(10 * time.Millisecond) {
		response, err := request.RequestWith(t.Context(), client)
		if err == nil && len(response.Topics) == 1 && response.Topics[0].Partitions[0].LeaderID > 0 {
			return int(response.Topics[0].Partitions[0].LeaderID)
		}
	}
	testrun.TimedOut(t, "the quorum has no leader")
	return 0
}

// create makes a topic and returns how long it took, with as many tries as a client makes.
func create(t *testing.T, client kmsg.Requestor, name string) time.Duration {
	t.Helper()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, 1, 1
	request := kmsg.NewPtrCreateTopicsRequest()
	request.TimeoutMillis, request.Topics = 20_000, []kmsg.CreateTopicsRequestTopic{topic}
	begun := time.Now()
	for {
		response, err := request.RequestWith(t.Context(), client)
		if err == nil {
			err = kerr.ErrorForCode(response.Topics[0].ErrorCode)
		}
		if err == nil || err == kerr.TopicAlreadyExists && time.Since(begun) > 0 {
			return time.Since(begun)
		}
		if time.Since(begun) > time.Minute {
			testrun.TimedOut(t, "create topic %s: %v", name, err)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// TestTheActiveControllerIsKilled: topics can be created again soon, through any broker that is left.
func TestTheActiveControllerIsKilled(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Brokers(3), kafkatest.InMemory())
	client := c.Client(kgo.RetryTimeout(5*time.Second), kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }))
	create(t, client, "before")
	worst := time.Duration(0)
	for kill := range times("KILLS", 3) {
		old := controllerOf(t, client)
		c.KillNode(old)
		took := create(t, client, fmt.Sprintf("after-%d", kill))
		worst = max(worst, took)
		t.Logf("kill %d of node %d: a topic is created after %v, by node %d", kill, old, took.Round(time.Millisecond), controllerOf(t, client))
		c.StartNode(old)
	}
	t.Logf("the longest took %v", worst.Round(time.Millisecond))
}

// times is how often a test does something: a number from the environment, or a few.
func times(key string, few int) int {
	if n, err := strconv.Atoi(os.Getenv(key)); err == nil {
		return n
	}
	return few
}

// TestATopicIsThereAtOnce: the broker that a topic was created through knows it when it answers, whichever node the controller is.
func TestATopicIsThereAtOnce(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Brokers(3))
	var brokers []*kgo.Client
	for _, address := range c.Addrs() {
		brokers = append(brokers, c.Client(kgo.SeedBrokers(address)))
	}
	metadata := kmsg.NewPtrMetadataRequest()
	for i := range times("CREATES", 60) {
		client, name := brokers[i%3], fmt.Sprintf("t%d", i)
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, 1, 1
		request := kmsg.NewPtrCreateTopicsRequest()
		request.TimeoutMillis, request.Topics = 20_000, []kmsg.CreateTopicsRequestTopic{topic}
		broker := client.SeedBrokers()[0]
		if response, err := broker.Request(t.Context(), request); err != nil || response.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode != 0 {
			t.Fatalf("create %s: %+v, %v", name, response, err)
		}
		metadata.Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr(name)}}
		response, err := broker.Request(t.Context(), metadata)
		if err != nil {
			t.Fatal(err)
		}
		if topic := response.(*kmsg.MetadataResponse).Topics[0]; topic.ErrorCode != 0 || len(topic.Partitions) != 1 || topic.Partitions[0].Leader < 1 {
			t.Errorf("%s was created, and then the same broker says %+v", name, topic)
		}
		if i%10 == 0 {
			produceOne(t, client, name)
		}
	}
}

func produceOne(t *testing.T, client *kgo.Client, topic string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("x")}).FirstErr(); errors.Is(err, context.DeadlineExceeded) {
		testrun.TimedOut(t, "produce to %s", topic)
	} else if err != nil {
		t.Fatalf("produce to %s: %v", topic, err)
	}
}

// TestNodesStopAndStartInAnyOrder: no node waits for one that has stopped before it, nor for one that starts after it.
func TestNodesStopAndStartInAnyOrder(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Brokers(3), kafkatest.InMemory())
	orders := [][]int{{1, 2, 3}, {3, 1, 2}, {2, 3, 1}, {3, 2, 1}, {1, 3, 2}, {2, 1, 3}}
	for i, order := range orders[:min(times("ORDERS", 2), len(orders))] {
		begun := time.Now()
		for _, id := range order {
			c.StopNode(id)
		}
		stopped := time.Since(begun)
		var starting sync.WaitGroup
		for _, id := range order { // one is not up before the next begins: there is no majority
			starting.Go(func() { c.StartNode(id) })
		}
		starting.Wait()
		t.Logf("order %v: stopped in %v, started in %v", order, stopped.Round(time.Millisecond), (time.Since(begun) - stopped).Round(time.Millisecond))
		create(t, c.Client(), fmt.Sprintf("t%d", i))
	}
}
