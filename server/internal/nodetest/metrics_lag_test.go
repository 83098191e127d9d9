package nodetest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// lagSeries scrapes a node and returns its series of lag as "name/partition", with ages in whole hours.
func lagSeries(t *testing.T, c *kafkatest.Cluster, node int) map[string]int {
	t.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get("http://admin:other@" + c.Node(node).HTTPAddr().String() + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	series := map[string]int{}
	line := regexp.MustCompile(`(?m)^kafka_consumergroup_(lag(_seconds)?\w*)\{consumergroup="g",group="g",(?:partition="(\d)",)?topic="t"\} (\S+)$`)
	for _, m := range line.FindAllStringSubmatch(string(body), -1) {
		value, err := strconv.ParseFloat(m[4], 64)
		if err != nil {
			t.Fatal(err)
		}
		if m[2] != "" {
			value /= 3600
		}
		series[m[1]+"/"+m[3]] = int(value)
	}
	return series
}

// The coordinator alone reports the lag of a group, for the partitions of all leaders, in a cluster with logins and an authorizer.
func TestLagOfPartitionsOnOtherBrokers(t *testing.T) {
	t.Parallel()
	options, _ := nodesWith(t, "SASL_PLAINTEXT", "sasl.enabled.mechanisms", "PLAIN", "sasl.mechanism.inter.broker.protocol", "PLAIN",
		"sasl.mechanism.controller.protocol", "PLAIN", "super.users", "User:node;User:admin", "sasl.jaas.config",
		`org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="secret" user_node="secret" `+
			`user_admin="other" user_reader="r" user_peer="p";`,
		"http.listeners", "127.0.0.1:0", "offsets.topic.num.partitions", "1")
	c := kafkatest.Start(t, append(options, kafkatest.Brokers(3), kafkatest.InMemory())...)
	client, err := kgo.NewClient(append(c.KafkaOpts(), kgo.SASL(plainAuth("admin", "other")), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.UnknownTopicRetries(-1))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	until := func(what string, try func() error) {
		t.Helper()
		for err := try(); err != nil; err = try() {
			select {
			case <-ctx.Done():
				testrun.TimedOut(t, "%s: %v", what, err)
			case <-time.After(20 * time.Millisecond):
			}
		}
	}

	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "t", -1, -1
	for p := range int32(3) { // partition p is on broker p+1 alone
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: []int32{p + 1}})
	}
	until("create the topic", func() error {
		response, err := (&kmsg.CreateTopicsRequest{TimeoutMillis: 20_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}}).RequestWith(ctx, client)
		if err != nil || response.Topics[0].ErrorCode == kerr.TopicAlreadyExists.Code {
			return err
		}
		return kerr.ErrorForCode(response.Topics[0].ErrorCode)
	})
	offsets, want := kadm.Offsets{}, map[string]int{"lag_sum/": 6, "lag_seconds_max/": 3}
	var records []*kgo.Record
	for p := range 3 { // the group has read one record, and has p+1 left, of which the first is p+1 hours old
		for hours := p + 2; hours > 0; hours-- {
			records = append(records, &kgo.Record{Topic: "t", Partition: int32(p), Timestamp: time.Now().Add(-time.Duration(hours) * time.Hour)})
		}
		offsets.AddOffset("t", int32(p), 1, -1)
		want[fmt.Sprint("lag/", p)], want[fmt.Sprint("lag_seconds/", p)] = p+1, p+1
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	until("commit", func() error { return admin.CommitAllOffsets(ctx, "g", offsets) })

	coordinator, nodes := 0, map[int]bool{1: true, 2: true, 3: true}
	reported := func() error {
		found := map[int]map[string]int{}
		for node := range nodes {
			if series := lagSeries(t, c, node); len(series) > 0 {
				found[node], coordinator = series, node
			}
		}
		if len(found) != 1 || !maps.Equal(found[coordinator], want) {
			return fmt.Errorf("the nodes report %v, want %v on one of them", found, want)
		}
		return nil
	}
	until("all leaders answer", reported)

	// The private tag needs CLUSTER_ACTION, and no permission for the topic.
	for _, acl := range []*kadm.ACLBuilder{
		kadm.NewACLs().Allow("User:reader").Topics("t").Operations(kadm.OpDescribe),
		kadm.NewACLs().Allow("User:peer").Clusters().Operations(kadm.OpClusterAction),
	} {
		until("create an ACL", func() error {
			made, err := admin.CreateACLs(ctx, acl.AllowHosts().ResourcePatternType(kadm.ACLPatternLiteral))
			if err != nil {
				return err
			}
			return made[0].Err
		})
	}
	for user, want := range map[string]error{"reader": kerr.ClusterAuthorizationFailed, "peer": nil} {
		leader := over(t, c, nil, plainAuth(user, user[:1])).Broker(1)
		until("ask as "+user, func() error {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Timestamp = -1
			p.UnknownTags.Set(20000, []byte{2, 0, 0, 0, 0, 0, 0, 0, 1}) // the offset 1
			request := kmsg.NewPtrListOffsetsRequest()
			request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
			response, err := request.RequestWith(ctx, leader)
			if err != nil {
				return err
			}
			got := &response.Topics[0].Partitions[0]
			if err := kerr.ErrorForCode(got.ErrorCode); !errors.Is(err, want) || (got.UnknownTags.Len() == 1) != (want == nil) {
				return fmt.Errorf("%v with %d tags, want %v", err, got.UnknownTags.Len(), want)
			}
			return nil
		})
	}

	away := coordinator%3 + 1
	c.StopNode(away)
	delete(nodes, away)
	for _, series := range []string{"lag_sum/", "lag_seconds_max/", fmt.Sprint("lag/", away-1), fmt.Sprint("lag_seconds/", away-1)} {
		delete(want, series)
	}
	until("a leader is away", reported)
}
