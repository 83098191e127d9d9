package nodetest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/kafkatest"
)

var standardAuthorizer = kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")

// Entries hold as soon as their creation is answered, over a restart, and until they are deleted.
func TestAccessControl(t *testing.T) {
	c := kafkatest.Start(t, standardAuthorizer, kafkatest.Property("allow.everyone.if.no.acl.found", "true"))
	c.CreateTopic("orders", 1)
	c.CreateTopic("open", 1)
	client := c.Client(kgo.MetadataMinAge(10 * time.Millisecond))
	admin := kadm.NewClient(client)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	read := func(topic string) error {
		t.Helper()
		request := kmsg.NewPtrFetchRequest()
		request.MaxBytes, request.SessionEpoch, request.Version = 1000, -1, 12
		asked, partition := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
		partition.PartitionMaxBytes = 1000
		asked.Topic, asked.Partitions = topic, []kmsg.FetchRequestTopicPartition{partition}
		request.Topics = append(request.Topics, asked)
		details, err := admin.ListTopics(ctx, topic)
		if err == nil {
			err = details.Error()
		}
		if err != nil {
			return err
		}
		asked.TopicID = details[topic].ID
		request.Topics[0] = asked
		response, err := client.Broker(1).Request(ctx, request)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(response.(*kmsg.FetchResponse).Topics[0].Partitions[0].ErrorCode)
	}
	write := func(topic string) error {
		return client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("v")}).FirstErr()
	}
	expect := func(when string, err, want error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", when, err, want)
		}
	}
	expect("without entries", errors.Join(read("orders"), write("orders")), nil)

	entries := kadm.NewACLs().Topics("ord").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpWrite).Allow("User:ANONYMOUS").AllowHosts()
	created, err := admin.CreateACLs(ctx, entries)
	if err != nil || len(created) != 1 || created[0].Err != nil {
		t.Fatal(created, err)
	}
	expect("writing, which is allowed", write("orders"), nil)
	expect("reading, which is not", read("orders"), kerr.TopicAuthorizationFailed)
	expect("reading a topic without entries", read("open"), nil)
	metadata := kmsg.NewPtrMetadataRequest()
	name, topic := "orders", kmsg.NewMetadataRequestTopic()
	topic.Topic = &name
	metadata.Topics, metadata.IncludeTopicAuthorizedOperations = append(metadata.Topics, topic), true
	shown, err := metadata.RequestWith(ctx, client)
	if err != nil || shown.Topics[0].AuthorizedOperations != 1<<kadm.OpWrite|1<<kadm.OpDescribe {
		t.Errorf("the operations that are allowed: %v, %v", shown, err)
	}

	c.Restart()
	expect("reading after a restart", read("orders"), kerr.TopicAuthorizationFailed)
	described, err := admin.DescribeACLs(ctx, kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations().Allow().AllowHosts().Deny().DenyHosts())
	if err != nil || len(described) == 0 || len(described[0].Described) != 1 || described[0].Described[0].Principal != "User:ANONYMOUS" || described[0].Described[0].Name != "ord" {
		t.Errorf("described as %+v, %v", described, err)
	}
	deleted, err := admin.DeleteACLs(ctx, entries)
	if err != nil || len(deleted) != 1 || len(deleted[0].Deleted) != 1 {
		t.Errorf("deleted: %+v, %v", deleted, err)
	}
	expect("reading when the entry is gone", read("orders"), nil)
}

// Where nothing is allowed yet, a client may do nothing, unless it is a super user; so are the nodes of a cluster to each other.
func TestNothingIsAllowedAtFirst(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for super, brokers := range map[string]int{"": 1, "User:ANONYMOUS": 3} {
		admin := kadm.NewClient(kafkatest.Start(t, standardAuthorizer, kafkatest.Property("super.users", super), kafkatest.Brokers(brokers)).Client())
		created, err := admin.CreateTopic(ctx, 1, 1, nil, "t")
		if super == "" && !errors.Is(errors.Join(err, created.Err), kerr.TopicAuthorizationFailed) || super != "" && err != nil {
			t.Errorf("super users %q: %v %v", super, created.Err, err)
		}
		entries, err := admin.CreateACLs(ctx, kadm.NewACLs().Topics("t").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead).Allow("User:a").AllowHosts())
		if err != nil || len(entries) != 1 || errors.Is(entries[0].Err, kerr.ClusterAuthorizationFailed) != (super == "") {
			t.Errorf("super users %q may change entries: %+v, %v", super, entries, err)
		}
	}
}

// What clients did just before a node stops is in the log of decisions, too.
func TestTheLastDecisions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The broker writes the log through its own port, which only a cluster of several nodes has in memory.
		c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Controllers(1), standardAuthorizer,
			kafkatest.Property("super.users", "User:ANONYMOUS"), kafkatest.Property("audit.topic", "audit"))
		c.CreateTopic("audit", 1)
		c.CreateTopic("orders", 1)
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		if err := c.Client().ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("v")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		c.Restart()
		reader := c.Client(kgo.ConsumeTopics("audit"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		for found := false; !found; {
			fetches := reader.PollFetches(ctx)
			if ctx.Err() != nil {
				t.Fatal("the log of decisions has no record of what a client wrote")
			}
			fetches.EachRecord(func(r *kgo.Record) {
				found = found || bytes.Contains(r.Value, []byte(`"operation":"WRITE","resource":"TOPIC","name":"orders"`))
			})
		}
	})
}

// A stop writes the counts of repeated decisions, and more new decisions than one batch takes.
func TestAStopWritesEveryDecision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Controllers(1), standardAuthorizer,
			kafkatest.Property("super.users", "User:ANONYMOUS"), kafkatest.Property("audit.topic", "audit"))
		c.CreateTopic("audit", 1)
		client, asked := c.Client(), 0
		describe := func(topics int) {
			request := kmsg.NewPtrMetadataRequest()
			for i := range topics {
				request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: new(fmt.Sprint("missing-", i))})
			}
			if _, err := request.RequestWith(t.Context(), client); err != nil {
				t.Fatal(err)
			}
			asked += topics
		}
		describe(10)
		time.Sleep(5 * time.Second) // these are written now, and their repeats are counted
		describe(2500)
		c.Restart()
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		for reader, counted := c.Client(kgo.ConsumeTopics("audit")), 0; counted != asked; {
			fetches := reader.PollFetches(ctx)
			if ctx.Err() != nil {
				t.Fatalf("the log counts %d of %d decisions", counted, asked)
			}
			fetches.EachRecord(func(r *kgo.Record) {
				var d struct {
					Name  string
					Count int
				}
				if json.Unmarshal(r.Value, &d) == nil && strings.HasPrefix(d.Name, "missing-") {
					counted += d.Count
				}
			})
		}
	})
}

// A broker answers clients while it hands over its leaderships. Another broker takes those decisions.
func TestTheDecisionsDuringAHandoverAreWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Brokers(3), kafkatest.Controllers(1), standardAuthorizer,
			kafkatest.Property("super.users", "User:ANONYMOUS"), kafkatest.Property("audit.topic", "audit"),
			kafkatest.Property("default.replication.factor", "3"))
		c.CreateTopic("audit", 1)
		time.Sleep(time.Second) // all brokers know the topic
		topics, err := kadm.NewClient(c.Client()).ListTopics(t.Context(), "audit")
		if err != nil || topics.Error() != nil {
			t.Fatal(err, topics.Error())
		}
		leader := int(topics["audit"].Partitions[0].Leader)
		stopping, answered := c.Client().Broker(leader), make(map[string]bool)
		describe := func() bool {
			name, request := fmt.Sprint("missing-", len(answered)), kmsg.NewPtrMetadataRequest()
			request.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}
			if _, err := stopping.Request(t.Context(), request); err != nil {
				return false
			}
			answered[name] = true
			return true
		}
		if !describe() {
			t.Fatal("the broker does not answer")
		}
		var client sync.WaitGroup
		client.Go(func() {
			for describe() {
				time.Sleep(10 * time.Millisecond)
			}
		})
		c.StopNode(leader)
		client.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		for reader := c.Client(kgo.ConsumeTopics("audit")); len(answered) > 0; {
			fetches := reader.PollFetches(ctx)
			if ctx.Err() != nil {
				t.Fatalf("the log lacks the decisions about %v", answered)
			}
			fetches.EachRecord(func(r *kgo.Record) {
				var d struct{ Name string }
				if json.Unmarshal(r.Value, &d) == nil {
					delete(answered, d.Name)
				}
			})
		}
	})
}

func TestARefreshedPatternMatchesOnlyPermittedTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := inBubble(t, "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"allow.everyone.if.no.acl.found", "true", "offsets.topic.replication.factor", "1", "offsets.topic.num.partitions", "1")
		client := speak(t, s, "consumer")
		create := func(name string) {
			topics := []wire.CreateTopicsRequestTopics{{Name: name, NumPartitions: 1, ReplicationFactor: 1}}
			client.ask(&wire.CreateTopicsRequest{Topics: topics, TimeoutMs: 30000}, new(wire.CreateTopicsResponse), 7)
		}
		create("t-mine")
		create("t-foreign")
		deny := wire.CreateAclsRequestCreations{
			ResourceType: int8(kmsg.ACLResourceTypeTopic), ResourceName: "t-foreign", ResourcePatternType: int8(kmsg.ACLResourcePatternTypeLiteral),
			Principal: "User:ANONYMOUS", Host: "*", Operation: int8(kmsg.ACLOperationAll), PermissionType: int8(kmsg.ACLPermissionTypeDeny),
		}
		client.ask(&wire.CreateAclsRequest{Creations: []wire.CreateAclsRequestCreations{deny}}, new(wire.CreateAclsResponse), 3)
		client.ask(&wire.FindCoordinatorRequest{Key: "g"}, new(wire.FindCoordinatorResponse), 3)

		beat := &wire.ConsumerGroupHeartbeatRequest{GroupID: "g", MemberID: "m", RebalanceTimeoutMs: 60000, SubscribedTopicRegex: new("t-.*"),
			TopicPartitions: []wire.ConsumerGroupHeartbeatRequestTopicPartitions{}}
		expectTopics := func(want int) {
			t.Helper()
			assigned := 0
			for range 10 {
				time.Sleep(3 * time.Second)
				var response wire.ConsumerGroupHeartbeatResponse
				client.ask(beat, &response, 1)
				if response.ErrorCode != 0 {
					t.Fatal(response.ErrorCode)
				}
				if response.Assignment != nil {
					assigned = len(response.Assignment.TopicPartitions)
				}
				beat = &wire.ConsumerGroupHeartbeatRequest{GroupID: "g", MemberID: "m", MemberEpoch: response.MemberEpoch, RebalanceTimeoutMs: -1}
			}
			if assigned != want {
				t.Fatalf("%d topics are assigned, want %d", assigned, want)
			}
		}
		expectTopics(1)
		create("t-new")
		expectTopics(2)
	})
}
