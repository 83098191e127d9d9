package api

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/sharepartition"
)

// zeroPersister returns the start offset 0 for every share partition, and accepts all writes.
type zeroPersister struct{}

func (zeroPersister) Read(r *wire.ReadShareGroupStateRequest, done func(*wire.ReadShareGroupStateResponse)) {
	t := &r.Topics[0]
	done(&wire.ReadShareGroupStateResponse{Results: []wire.ReadShareGroupStateResponseResults{{TopicID: t.TopicID, Partitions: []wire.ReadShareGroupStateResponsePartitions{{Partition: t.Partitions[0].Partition}}}}})
}

func (zeroPersister) Write(r *wire.WriteShareGroupStateRequest, done func(*wire.WriteShareGroupStateResponse)) {
	t := &r.Topics[0]
	done(&wire.WriteShareGroupStateResponse{Results: []wire.WriteShareGroupStateResponseResults{{TopicID: t.TopicID, Partitions: []wire.WriteShareGroupStateResponsePartitions{{Partition: t.Partitions[0].Partition}}}}})
}

// enableShares adds share groups to a gate.
func enableShares(t *testing.T, g *gate) {
	t.Helper()
	config, err := sharepartition.ParseConfig(func(string) string { return "" })
	if err != nil {
		t.Fatal(err)
	}
	g.o.Shares = sharepartition.NewManager(sharepartition.Options{NodeID: 1, Config: config, Replicas: g.o.Replicas, Persister: zeroPersister{}})
	t.Cleanup(g.o.Shares.Close)
	delta := g.apply(&wire.FeatureLevelRecord{Name: metadata.ShareVersionFeature, FeatureLevel: 1})
	g.o.Shares.Publish(g.image, delta)
}

// shareRequest returns a request of member m of group g for partitions of topic t. A partition can have an acknowledgement: "0", "1 0-4=1".
func shareRequest(epoch int32, partitions ...string) *wire.ShareFetchRequest {
	group, member := "g", "m"
	r := wire.NewShareFetchRequest()
	r.GroupID, r.MemberID, r.ShareSessionEpoch, r.MaxWaitMs, r.MinBytes, r.MaxRecords, r.BatchSize = &group, &member, epoch, 5000, 1, 100, 100
	topic := wire.ShareFetchRequestTopics{TopicID: kafka.TopicID{6: 0x40, 15: 1}}
	for _, text := range partitions {
		var p wire.ShareFetchRequestPartitions
		var a wire.ShareFetchRequestAcknowledgementBatches
		var kind int8
		if n, _ := fmt.Sscanf(text, "%d %d-%d=%d", &p.PartitionIndex, &a.FirstOffset, &a.LastOffset, &kind); n == 4 {
			a.AcknowledgeTypes = []int8{kind}
			p.AcknowledgementBatches = []wire.ShareFetchRequestAcknowledgementBatches{a}
		}
		topic.Partitions = append(topic.Partitions, p)
	}
	if len(partitions) > 0 {
		r.Topics = []wire.ShareFetchRequestTopics{topic}
	}
	return r
}

// shareResult returns a response as text.
func shareResult(r *wire.ShareFetchResponse) string {
	var words []string
	if r.ErrorCode != kafka.None {
		words = append(words, r.ErrorCode.String())
	}
	for _, t := range r.Responses {
		for _, p := range t.Partitions {
			text := fmt.Sprintf("#%d/%d", t.TopicID[15], p.PartitionIndex)
			for _, a := range p.AcquiredRecords {
				text += fmt.Sprintf(" %d-%d*%d", a.FirstOffset, a.LastOffset, a.DeliveryCount)
			}
			if len(p.Records) > 0 {
				text += " with records"
			}
			if p.ErrorCode != kafka.None {
				text += " " + p.ErrorCode.String()
			}
			if p.AcknowledgeErrorCode != kafka.None {
				text += " acknowledged: " + p.AcknowledgeErrorCode.String()
			}
			if p.ErrorCode != kafka.None && p.CurrentLeader.LeaderID != kafka.NoNode { // clients go there
				text += fmt.Sprintf(" leader %d", p.CurrentLeader.LeaderID)
			}
			words = append(words, text)
		}
	}
	for _, n := range r.NodeEndpoints {
		words = append(words, fmt.Sprintf("%d is %s:%d", n.NodeID, n.Host, n.Port))
	}
	return strings.Join(words, "; ")
}

func TestShareFetch(t *testing.T) {
	g := fetchGate(t)
	enableShares(t, g)
	ask := g.serve(New(g.o))
	fetch := func(version int16, r *wire.ShareFetchRequest) string {
		t.Helper()
		response := wire.NewShareFetchResponse()
		if err := ask(r, response, version); err != nil {
			t.Fatal(err)
		}
		if response.ErrorCode == kafka.None && response.AcquisitionLockTimeoutMs != 30000 {
			t.Errorf("acquisition lock timeout %d ms", response.AcquisitionLockTimeoutMs)
		}
		return shareResult(response)
	}
	change := func(r *wire.ShareFetchRequest, f func(*wire.ShareFetchRequest)) *wire.ShareFetchRequest {
		f(r)
		return r
	}
	otherLeader := func(r *wire.ShareFetchRequest) {
		r.Topics = append(r.Topics, wire.ShareFetchRequestTopics{TopicID: kafka.TopicID{6: 0x40, 15: 2}, Partitions: make([]wire.ShareFetchRequestPartitions, 1)})
	}
	unknown := func(r *wire.ShareFetchRequest) {
		r.Topics = append(r.Topics, wire.ShareFetchRequestTopics{TopicID: kafka.TopicID{6: 0x40, 15: 9}, Partitions: make([]wire.ShareFetchRequestPartitions, 1)})
	}
	renew := func(r *wire.ShareFetchRequest) {
		r.IsRenewAck, r.MaxWaitMs, r.MinBytes, r.MaxBytes, r.MaxRecords = true, 0, 0, 0, 0
	}
	noRecords := func(r *wire.ShareFetchRequest) { r.MaxRecords = 0 }
	for i, step := range []struct {
		version int16
		request *wire.ShareFetchRequest
		want    string
	}{
		{1, shareRequest(1), "SHARE_SESSION_NOT_FOUND"},
		{2, shareRequest(0, "0 0-0=1"), "INVALID_REQUEST"},
		{2, change(shareRequest(0), func(r *wire.ShareFetchRequest) { r.GroupID = nil }), "INVALID_REQUEST"},
		{2, change(shareRequest(0), func(r *wire.ShareFetchRequest) { *r.MemberID = strings.Repeat("m", 37) }), "INVALID_REQUEST"},
		{2, change(shareRequest(0), func(r *wire.ShareFetchRequest) { r.ShareAcquireMode = 2 }), "INVALID_REQUEST"},
		{1, shareRequest(0, "0"), "#1/0 0-0*1 with records"},
		{2, shareRequest(1, "0 0-0=4"), "#1/0 acknowledged: INVALID_REQUEST"},
		{2, change(shareRequest(2, "0 0-0=4"), func(r *wire.ShareFetchRequest) { r.IsRenewAck = true }), "INVALID_REQUEST"},
		{2, change(shareRequest(2, "0 0-0=4"), renew), "#1/0"},
		{2, change(shareRequest(3, "0 0-0=1", "7", "8 0-0=1"), unknown), "#1/7 UNKNOWN_TOPIC_OR_PARTITION; #1/8 UNKNOWN_TOPIC_OR_PARTITION acknowledged: UNKNOWN_TOPIC_OR_PARTITION; #1/0; #9/0 UNKNOWN_TOPIC_ID"},
		{2, change(shareRequest(4, "0 0-0=1"), otherLeader), "#1/7 UNKNOWN_TOPIC_OR_PARTITION; #1/8 UNKNOWN_TOPIC_OR_PARTITION; #9/0 UNKNOWN_TOPIC_ID; #2/0 NOT_LEADER_OR_FOLLOWER leader 2; #1/0; 2 is two:9092"},
		{2, shareRequest(4), "INVALID_SHARE_SESSION_EPOCH"},
		{2, shareRequest(-1), ""},
		{2, shareRequest(-1), "SHARE_SESSION_NOT_FOUND"},
		// A partition without records is listed once, after it was added to the session.
		{2, change(shareRequest(0, "0"), noRecords), "#1/0"},
		{2, change(shareRequest(1, "0"), noRecords), ""},
	} {
		step.request.MaxWaitMs = min(step.request.MaxWaitMs, 100)
		if i == 5 {
			step.request.MaxWaitMs = 5000 // the first fetch reads the state
		}
		got := fetch(step.version, step.request)
		if !sameParts(got, step.want) {
			t.Errorf("request %d: %s, want %s", i, got, step.want)
		}
	}
}

// sameParts compares two lists and ignores the order.
func sameParts(a, b string) bool {
	count := map[string]int{}
	for _, s := range strings.Split(a, "; ") {
		count[s]++
	}
	for _, s := range strings.Split(b, "; ") {
		count[s]--
	}
	for _, n := range count {
		if n != 0 {
			return false
		}
	}
	return true
}

func TestShareAcknowledge(t *testing.T) {
	g := fetchGate(t)
	enableShares(t, g)
	ask := g.serve(New(g.o))
	response := wire.NewShareFetchResponse()
	if err := ask(shareRequest(0, "0"), response, 2); err != nil || shareResult(response) != "#1/0 0-0*1 with records" {
		t.Fatal(err, shareResult(response))
	}
	group, member := "g", "m"
	acknowledge := func(version int16, epoch int32, partition int32, kinds ...int8) string {
		t.Helper()
		r, response := wire.NewShareAcknowledgeRequest(), wire.NewShareAcknowledgeResponse()
		r.GroupID, r.MemberID, r.ShareSessionEpoch = &group, &member, epoch
		r.Topics = []wire.ShareAcknowledgeRequestTopics{{TopicID: kafka.TopicID{6: 0x40, 15: 1}, Partitions: []wire.ShareAcknowledgeRequestPartitions{{PartitionIndex: partition,
			AcknowledgementBatches: []wire.ShareAcknowledgeRequestAcknowledgementBatches{{AcknowledgeTypes: kinds}}}}}}
		if err := ask(r, response, version); err != nil {
			t.Fatal(err)
		}
		for _, topic := range response.Responses {
			if p := topic.Partitions[0]; p.ErrorCode != kafka.None && p.CurrentLeader.LeaderID != kafka.NoNode {
				t.Errorf("%s names the leader %d", p.ErrorCode, p.CurrentLeader.LeaderID)
			}
		}
		return codes(response)
	}
	for _, test := range []struct{ got, want string }{
		{acknowledge(2, 0, 0, 1), "ErrorCode INVALID_SHARE_SESSION_EPOCH"},
		{acknowledge(2, 1, 9, 1), "Responses.Partitions.ErrorCode UNKNOWN_TOPIC_OR_PARTITION"},
		{acknowledge(1, 2, 0, 1, 1), "Responses.Partitions.ErrorCode INVALID_REQUEST"},
		{acknowledge(1, 3, 0, 1), ""},
		{acknowledge(2, 4, 0, 1), ""}, // already acknowledged
		{acknowledge(2, -1, 0, 1), ""},
		{acknowledge(2, 5, 0, 1), "ErrorCode SHARE_SESSION_NOT_FOUND"},
	} {
		if test.got != test.want {
			t.Errorf("%q, want %q", test.got, test.want)
		}
	}
}

// slowPersister responds to writes when it is told to.
type slowPersister struct {
	zeroPersister
	goOn chan struct{}
}

func (p slowPersister) Write(r *wire.WriteShareGroupStateRequest, done func(*wire.WriteShareGroupStateResponse)) {
	go func() {
		<-p.goOn
		p.zeroPersister.Write(r, done)
	}()
}

// If the share coordinator does not respond, a ShareFetch does after its max_wait_ms, or minAckWait. The acknowledgement can still take effect.
func TestShareFetchWithASlowCoordinator(t *testing.T) {
	for _, wait := range []time.Duration{0, 7 * time.Second} {
		synctest.Test(t, func(t *testing.T) { fetchWithASlowCoordinator(t, wait) })
	}
}

func fetchWithASlowCoordinator(t *testing.T, wait time.Duration) {
	time.Sleep(time.Until(time.UnixMilli(1_600_000_000_000))) // when the record of fetchGate was written
	g := fetchGate(t)
	enableShares(t, g)
	config, err := sharepartition.ParseConfig(func(string) string { return "" })
	if err != nil {
		t.Fatal(err)
	}
	persister := slowPersister{goOn: make(chan struct{})}
	g.o.Shares = sharepartition.NewManager(sharepartition.Options{NodeID: 1, Config: config, Replicas: g.o.Replicas, Persister: persister})
	defer g.o.Shares.Close()
	g.o.Shares.Publish(g.image, metadata.NewDelta(g.image))
	ask := g.serve(New(g.o))
	response := wire.NewShareFetchResponse()
	if err := ask(shareRequest(0, "0"), response, 2); err != nil || shareResult(response) != "#1/0 0-0*1 with records" {
		t.Fatal(err, shareResult(response))
	}
	request, begun := shareRequest(1, "0 0-0=1"), time.Now()
	request.MaxWaitMs, response = int32(wait.Milliseconds()), wire.NewShareFetchResponse()
	if err := ask(request, response, 2); err != nil || shareResult(response) != "#1/0 acknowledged: COORDINATOR_NOT_AVAILABLE" {
		t.Error(err, shareResult(response))
	}
	if took := time.Since(begun); took != max(wait, minAckWait) {
		t.Errorf("with max_wait_ms %d the response came after %s", request.MaxWaitMs, took)
	}
	close(persister.goOn)
	synctest.Wait()
	if got := g.o.Shares.Stats().Accepted; got != 1 {
		t.Errorf("%d records are accepted", got)
	}
}

// TestShareSessionLimit checks that the error is returned after max_wait_ms.
func TestShareSessionLimit(t *testing.T) {
	g := fetchGate(t)
	enableShares(t, g)
	config, err := sharepartition.ParseConfig(func(string) string { return "" })
	if err != nil {
		t.Fatal(err)
	}
	config.Sessions = 0
	g.o.Shares = sharepartition.NewManager(sharepartition.Options{NodeID: 1, Config: config, Replicas: g.o.Replicas, Persister: zeroPersister{}})
	ask := g.serve(New(g.o))
	request, response := shareRequest(0, "0"), wire.NewShareFetchResponse()
	request.MaxWaitMs = 50
	begun := time.Now()
	if err := ask(request, response, 2); err != nil || shareResult(response) != "SHARE_SESSION_LIMIT_REACHED" || time.Since(begun) < 50*time.Millisecond {
		t.Error(err, shareResult(response), time.Since(begun))
	}
}

// TestNoShareGroups checks the error if share.version is 0.
func TestNoShareGroups(t *testing.T) {
	g := fetchGate(t)
	ask := g.serve(New(g.o))
	response := wire.NewShareFetchResponse()
	if err := ask(shareRequest(0, "0"), response, 2); err != nil || shareResult(response) != "UNSUPPORTED_VERSION" {
		t.Error(err, shareResult(response))
	}
}
