package share

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/kafka"
)

// TestDeadLetterQueue rejects records, and reads them from the dead-letter queue of the group (KIP-1191).
func TestDeadLetterQueue(t *testing.T) {
	settings := map[string]string{"errors.deadletterqueue.auto.create.topics.enable": "true"}
	var addr string
	if os.Getenv("SHARE_SERVER") == "kafka" {
		addr = oracle.Start(t, settings).Addr
	} else {
		addr = node.Start(t, settings).Addr
	}
	q := newQueue(t, addr, "requests", 1)
	admin := kadm.NewClient(q.client)
	features, err := admin.UpdateFeatures(t.Context(), false, kadm.FeatureUpdate{Feature: "share.version", MaxVersionLevel: 2, UpgradeType: 1})
	if err == nil {
		err = features["share.version"].Err
	}
	if err != nil {
		t.Fatal(err)
	}
	request, resource := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource()
	for key, value := range map[string]string{"errors.deadletterqueue.topic.name": "dlq.requests", "errors.deadletterqueue.copy.record.enable": "true"} {
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name, c.Value = key, &value
		resource.Configs = append(resource.Configs, c)
	}
	resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeGroupConfig, q.group
	request.Resources = append(request.Resources, resource)
	response, err := request.RequestWith(t.Context(), q.client)
	if err == nil {
		err = kerr.ErrorForCode(response.Resources[0].ErrorCode)
	}
	if err != nil {
		t.Fatal(err)
	}
	topics, err := admin.ListTopics(t.Context(), "requests")
	if err != nil {
		t.Fatal(err)
	}
	m := &rawMember{t, q.client, topics["requests"].ID, q.group, "AAAAAAAAAAAAAAAAAAAAAA"}
	m.join()
	q.write(t, "record", 10)
	epoch, got := int32(0), "fetch"
	for ; got == "fetch" && epoch < 20; epoch++ {
		got = m.fetch(epoch, 10)
	}
	if got != "fetch 0-9*1" {
		t.Fatal(got)
	}
	if got := m.acknowledge(epoch, "0-2=1", "3-4=3", "5-9=1"); got != "acknowledge" {
		t.Fatal(got)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics("dlq.requests"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.MetadataMinAge(100*time.Millisecond), kgo.UnknownTopicRetries(-1))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var records []string
	for len(records) < 2 && t.Context().Err() == nil {
		client.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) {
			text := string(r.Value)
			for _, h := range r.Headers {
				text += fmt.Sprintf(" %s=%s", strings.TrimPrefix(h.Key, "__dlq.errors."), h.Value)
			}
			records = append(records, text)
		})
	}
	var extra string // behind Kafka's headers
	if os.Getenv("SHARE_SERVER") != "kafka" {
		extra = " topic.id=" + kafka.TopicID(topics["requests"].ID).String()
	}
	for i, got := range records {
		if want := fmt.Sprintf("record-%d topic=requests partition=0 offset=%[1]d group=of.requests delivery.count=1 message=Offset rejected by client.", i+3) + extra; got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
