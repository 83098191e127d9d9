package faults_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/conformance/apart"
)

// TestNoLateRequestHarmsANewTopic cuts each of three nodes off from its peers, but not from clients, ABSENCE_ROUNDS times. Clients ask it to
// change and to delete topics, give up, delete the topics through the other nodes, create them again and write to them. At the end every topic
// is as it was acknowledged.
func TestNoLateRequestHarmsANewTopic(t *testing.T) {
	p := millrace(t) // before there is no way to the modules
	if !apart.Run(t) {
		return
	}
	c := p.start(t)
	admin := kadm.NewClient(c.admin)
	whole := func() {
		for id := 1; id <= nodes; id++ {
			await(t, "every node knows three brokers", func() bool {
				r, err := c.admin.Broker(id).Request(t.Context(), &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}})
				return err == nil && len(r.(*kmsg.MetadataResponse).Brokers) == nodes
			})
		}
	}
	var mu sync.Mutex
	created := map[string]kadm.TopicID{}
	cuts := nodes * number("ABSENCE_ROUNDS", 1)
	for cut := 0; cut < cuts && !t.Failed(); cut++ {
		id := 1 + cut%nodes
		peers := []int{1 + id%nodes, 1 + (id+1)%nodes}
		whole()
		var clients, abandoned sync.WaitGroup
		cutOff := make(chan struct{})
		for i := range 6 {
			name, via := fmt.Sprintf("t-%d-%d", cut, i), peers[i%2]
			c.createVia(id, name)
			late := c.connected(id)
			clients.Go(func() {
				<-cutOff
				time.Sleep(time.Duration(i/2) * 700 * time.Millisecond) // before and after the node has noticed the cut
				abandoned.Go(func() { abandon(late, id, name, i%2 == 0) })
				time.Sleep(giveUpAfter)
				c.deleteVia(via, name)
				topicID := c.createVia(via, name)
				c.awaitTopic(peers[1-i%2], name, topicID) // a client keeps the first id that it gets for a name
				c.writeAround(id, name)
				mu.Lock()
				defer mu.Unlock()
				created[name] = topicID
			})
		}
		heals := []func(){c.net.mute(id, peers...), c.net.mute(peers[0], id), c.net.mute(peers[1], id)}
		close(cutOff)
		clients.Wait()
		for _, heal := range heals {
			heal()
		}
		abandoned.Wait()
	}
	whole()
	time.Sleep(2 * time.Second) // for TCP to send again what a cut has kept
	// A node that was cut off may list three brokers because its metadata is from before the cut.
	newest := c.createVia(1, "newest")
	for id := 1; id <= nodes; id++ {
		c.awaitTopic(id, "newest", newest)
	}
	details, err := admin.ListTopics(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for name, id := range created {
		if d := details[name]; d.ID != id || len(d.Partitions) != 1 {
			t.Errorf("topic %s was created as %s with one partition, and is %s with %d", name, id, d.ID, len(d.Partitions))
			continue
		}
		var end kadm.ListedOffset
		await(t, "the end of "+name, func() (found bool) {
			ends, err := admin.ListEndOffsets(t.Context(), name)
			end, found = ends.Lookup(name, 0)
			return err == nil && found && end.Err == nil
		})
		if end.Offset == 0 {
			t.Errorf("topic %s has lost its record", name)
		}
		configs, err := admin.DescribeTopicConfigs(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		for _, config := range configs[0].Configs {
			if config.Key == "retention.ms" && config.MaybeValue() == lateRetention {
				t.Errorf("topic %s has the retention that was meant for the topic before it", name)
			}
		}
	}
	t.Logf("%d cuts, %d topics created again", cuts, len(created))
}

const (
	giveUpAfter   = time.Second
	lateRetention = "86400001"
)

// connected returns clients that each have a connection to a node, one for each request of abandon.
func (c *trio) connected(id int) (clients [3]*kgo.Client) {
	for i := range clients {
		clients[i] = c.client(kgo.RequestTimeoutOverhead(time.Minute))
		await(c.t, "a connection", func() bool {
			_, err := clients[i].Broker(id).Request(c.t.Context(), kmsg.NewPtrDescribeClusterRequest())
			return err == nil
		})
	}
	return clients
}

// abandon asks a node to change and to delete a topic, and ignores the responses. The clients either hang up after a second, or keep their
// connections until the node answers, as one does whose application has stopped waiting.
func abandon(clients [3]*kgo.Client, id int, name string, hangUp bool) {
	ctx := context.Background()
	if hangUp {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, giveUpAfter)
		defer cancel()
	}
	var asking sync.WaitGroup
	for i, request := range []kmsg.Request{
		deletion(name),
		&kmsg.CreatePartitionsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: 2}}},
		&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: kmsg.StringPtr(lateRetention)}}}}},
	} {
		asking.Go(func() {
			defer clients[i].Close()
			clients[i].Broker(id).Request(ctx, request)
		})
	}
	asking.Wait()
}

func deletion(name string) *kmsg.DeleteTopicsRequest {
	return &kmsg.DeleteTopicsRequest{TimeoutMillis: 30_000, TopicNames: []string{name}, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}}
}

// until sends a request to a node until done accepts the response.
func (c *trio) until(via int, request kmsg.Request, done func(kmsg.Response) bool) {
	for begun := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		response, err := c.admin.Broker(via).Request(c.t.Context(), request)
		if err == nil && done(response) {
			return
		}
		if time.Since(begun) > time.Minute {
			c.t.Errorf("node %d answers %s with %+v, %v", via, kmsg.NameForKey(request.Key()), response, err)
			return
		}
	}
}

func (c *trio) deleteVia(via int, name string) {
	c.until(via, deletion(name), func(r kmsg.Response) bool {
		code := r.(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode
		return code == 0 || code == kerr.UnknownTopicOrPartition.Code
	})
}

func (c *trio) createVia(via int, name string) (id kadm.TopicID) {
	c.until(via, &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: nodes}}}, func(r kmsg.Response) bool {
		code := r.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode
		return code == 0 || code == kerr.TopicAlreadyExists.Code
	})
	c.until(via, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}, func(r kmsg.Response) bool {
		id = r.(*kmsg.MetadataResponse).Topics[0].TopicID
		return id != kadm.TopicID{}
	})
	return id
}

// awaitTopic waits until a node knows a topic by an id.
func (c *trio) awaitTopic(node int, name string, id kadm.TopicID) {
	c.until(node, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}, func(r kmsg.Response) bool {
		return r.(*kmsg.MetadataResponse).Topics[0].TopicID == id
	})
}

// writeAround writes a record without the help of a node, whose metadata has the topic of that name from before.
func (c *trio) writeAround(id int, name string) {
	client := c.client(kgo.Dialer(func(ctx context.Context, network, host string) (net.Conn, error) {
		if host == address(id)+":9092" {
			return nil, &net.OpError{Op: "dial", Net: network, Err: errors.New("this node is left out")}
		}
		return new(net.Dialer).DialContext(ctx, network, host)
	}), kgo.UnknownTopicRetries(-1), kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }))
	defer client.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: name, Value: []byte("kept")}).FirstErr(); err != nil {
		c.t.Errorf("write to %s: %v", name, err)
	}
}
