package share

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// rawMember sends requests of one member of a share group.
type rawMember struct {
	t      *testing.T
	client *kgo.Client
	topic  [16]byte
	group  string
	name   string
}

// batches parses acknowledgements: "0-9=1" or "10-12=1,2,3".
func batches(t *testing.T, words []string) (all []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch) {
	for _, w := range words {
		var b kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch
		span, types, _ := strings.Cut(w, "=")
		if _, err := fmt.Sscanf(span, "%d-%d", &b.FirstOffset, &b.LastOffset); err != nil {
			t.Fatal(w, err)
		}
		for kind := range strings.SplitSeq(types, ",") {
			n, err := strconv.Atoi(kind)
			if err != nil {
				t.Fatal(w, err)
			}
			b.AcknowledgeTypes = append(b.AcknowledgeTypes, int8(n))
		}
		all = append(all, b)
	}
	return all
}

func code(prefix string, c int16) string {
	if c == 0 {
		return ""
	}
	return " " + prefix + kerr.TypedErrorForCode(c).Message
}

// fetch sends a ShareFetch with a session epoch, "exact" for KIP-1206, "renew" for KIP-1222, the number of records, and acknowledgements.
func (m *rawMember) fetch(epoch int32, records int32, words ...string) string {
	r := kmsg.NewPtrShareFetchRequest()
	r.GroupID, r.MemberID, r.ShareSessionEpoch, r.MaxWaitMillis, r.MinBytes, r.MaxBytes, r.MaxRecords, r.BatchSize = &m.group, &m.name, epoch, 700, 1, 1<<20, records, 100
	for len(words) > 0 && !strings.Contains(words[0], "=") {
		switch words[0] {
		case "exact":
			r.ShareAcquireMode = 1
		case "renew":
			r.IsRenewAck, r.MaxWaitMillis, r.MinBytes, r.MaxBytes, r.MaxRecords = true, 0, 0, 0, 0
		}
		words = words[1:]
	}
	topic, partition := kmsg.NewShareFetchRequestTopic(), kmsg.NewShareFetchRequestTopicPartition()
	topic.TopicID, partition.AcknowledgementBatches = m.topic, batches(m.t, words)
	topic.Partitions = append(topic.Partitions, partition)
	if epoch == 0 || len(words) > 0 {
		r.Topics = append(r.Topics, topic)
	}
	response, err := m.client.Broker(1).Request(m.t.Context(), r)
	if err != nil {
		return err.Error()
	}
	in := response.(*kmsg.ShareFetchResponse)
	out := "fetch" + code("", in.ErrorCode)
	for _, t := range in.Topics {
		for _, p := range t.Partitions {
			out += code("", p.ErrorCode) + code("acknowledgement: ", p.AcknowledgeErrorCode)
			for _, a := range p.AcquiredRecords {
				out += fmt.Sprintf(" %d-%d*%d", a.FirstOffset, a.LastOffset, a.DeliveryCount)
			}
		}
	}
	return out
}

// acknowledge sends a ShareAcknowledge.
func (m *rawMember) acknowledge(epoch int32, words ...string) string {
	r := kmsg.NewPtrShareAcknowledgeRequest()
	r.GroupID, r.MemberID, r.ShareSessionEpoch = &m.group, &m.name, epoch
	topic, partition := kmsg.NewShareAcknowledgeRequestTopic(), kmsg.NewShareAcknowledgeRequestTopicPartition()
	if len(words) > 0 && words[0] == "renew" {
		r.IsRenewAck, words = true, words[1:]
	}
	topic.TopicID = m.topic
	for _, b := range batches(m.t, words) {
		partition.AcknowledgementBatches = append(partition.AcknowledgementBatches, kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{FirstOffset: b.FirstOffset, LastOffset: b.LastOffset, AcknowledgeTypes: b.AcknowledgeTypes})
	}
	topic.Partitions = append(topic.Partitions, partition)
	if len(words) > 0 {
		r.Topics = append(r.Topics, topic)
	}
	response, err := m.client.Broker(1).Request(m.t.Context(), r)
	if err != nil {
		return err.Error()
	}
	in := response.(*kmsg.ShareAcknowledgeResponse)
	out := "acknowledge" + code("", in.ErrorCode)
	for _, t := range in.Topics {
		for _, p := range t.Partitions {
			out += code("", p.ErrorCode)
		}
	}
	return out
}

// join sends heartbeats until the member has the partition, which initializes the share partition.
func (m *rawMember) join() {
	epoch := int32(0)
	for deadline := time.Now().Add(within); time.Now().Before(deadline); time.Sleep(300 * time.Millisecond) {
		r := kmsg.NewPtrShareGroupHeartbeatRequest()
		r.GroupID, r.MemberID, r.MemberEpoch = m.group, m.name, epoch
		if epoch == 0 {
			r.SubscribedTopicNames = []string{"requests"}
		}
		response, err := r.RequestWith(m.t.Context(), m.client)
		if err == nil && response.ErrorCode == 0 {
			if epoch = response.MemberEpoch; response.Assignment != nil && len(response.Assignment.TopicPartitions) > 0 {
				return
			}
		}
	}
	testrun.TimedOut(m.t, "%s has no assignment", m.name)
}

// TestRequests checks the responses to ShareFetch and ShareAcknowledge. Those of Apache Kafka 4.4 are the same.
func TestRequests(t *testing.T) {
	settings := map[string]string{"group.share.record.lock.duration.ms": "60000"}
	var addr string
	if os.Getenv("SHARE_SERVER") == "kafka" {
		addr = oracle.Start(t, settings).Addr
	} else {
		addr = node.Start(t, settings).Addr
	}
	q := newQueue(t, addr, "requests", 1)
	topics, err := kadm.NewClient(q.client).ListTopics(t.Context(), "requests")
	if err != nil {
		t.Fatal(err)
	}
	newMember := func(name string) *rawMember {
		client, err := kgo.NewClient(kgo.SeedBrokers(addr))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		return &rawMember{t, client, topics["requests"].ID, q.group, name}
	}
	a, b := newMember("AAAAAAAAAAAAAAAAAAAAAA"), newMember("BBBBBBBBBBBBBBBBBBBBBB")
	a.join()
	b.join()
	for range 4 {
		q.write(t, "record", 10)
	}
	first := ""
	epoch := int32(0)
	for first = "fetch"; first == "fetch" && epoch < 20; epoch++ { // the first fetches may read the state
		first = a.fetch(epoch, 5)
	}
	steps := []struct{ got, want string }{{first, "fetch 0-9*1"}}
	step := func(got, want string) { steps = append(steps, struct{ got, want string }{got, want}) }
	step(b.fetch(1, 5), "fetch SHARE_SESSION_NOT_FOUND")
	step(b.acknowledge(1, "0-9=1"), "acknowledge SHARE_SESSION_NOT_FOUND")
	step(b.fetch(0, 5, "0-9=1"), "fetch INVALID_REQUEST")
	step(b.fetch(0, 15), "fetch 10-29*1")
	step(a.fetch(epoch+1, 5), "fetch INVALID_SHARE_SESSION_EPOCH")
	step(a.acknowledge(0, "0-9=1"), "acknowledge INVALID_SHARE_SESSION_EPOCH")
	step(a.acknowledge(epoch, "0-9=5"), "acknowledge INVALID_REQUEST")
	step(a.acknowledge(epoch+1, "0-9=4"), "acknowledge INVALID_REQUEST")
	step(a.acknowledge(epoch+2, "0-9=1,1"), "acknowledge INVALID_REQUEST")
	step(a.acknowledge(epoch+3, "5-6=1", "1-2=1"), "acknowledge INVALID_REQUEST")
	step(a.acknowledge(epoch+4, "10-19=1"), "acknowledge INVALID_RECORD_STATE")
	step(a.acknowledge(epoch+5, "100-101=1"), "acknowledge INVALID_REQUEST")
	step(a.acknowledge(epoch+6, "8-12=1"), "acknowledge INVALID_RECORD_STATE")
	step(a.acknowledge(epoch+7, "renew", "0-9=4"), "acknowledge")
	step(a.acknowledge(epoch+8, "0-4=1"), "acknowledge")
	step(a.acknowledge(epoch+9, "0-4=1"), "acknowledge")
	step(a.acknowledge(epoch+10, "3-6=1"), "acknowledge")
	step(a.acknowledge(epoch+11, "7-9=1,2,3"), "acknowledge")
	step(a.acknowledge(epoch+12, "9-9=1"), "acknowledge INVALID_RECORD_STATE")
	step(a.fetch(epoch+13, 5), "fetch 8-8*2 30-39*1")
	q.write(t, "record", 10)
	q.write(t, "record", 10)
	step(a.fetch(epoch+14, 3, "exact"), "fetch 40-42*1")
	step(a.fetch(epoch+15, 3, "exact", "40-42=1"), "fetch 43-45*1")
	step(a.fetch(epoch+16, 0, "renew", "43-45=4"), "fetch")
	step(a.fetch(epoch+17, 3, "43-45=4"), "fetch acknowledgement: INVALID_REQUEST 46-49*1")
	step(a.fetch(epoch+18, 100), "fetch 50-59*1")
	step(b.fetch(-1, 0, "10-19=1"), "fetch")
	step(b.fetch(-1, 0), "fetch SHARE_SESSION_NOT_FOUND")
	step(a.fetch(epoch+19, 100), "fetch 20-29*2")
	for i, s := range steps {
		if s.got != s.want {
			t.Errorf("step %d: %s, want %s", i, s.got, s.want)
		}
	}
}
