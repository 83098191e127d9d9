package mirror_test

import (
	"bytes"
	"crypto/rand"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/mirror"
)

const (
	plainFlow      = "A->B.enabled=true\ntopics=t\nemit.heartbeats.enabled=false\nheartbeats.replication.enabled=false"
	provenanceFlow = "A->B.enabled=true\ntopics=t\nprovenance.header.enable=true\nrefresh.topics.interval.seconds=600"
)

func fill(t *testing.T, c *kafkatest.Cluster, n int) {
	t.Helper()
	var records []*kgo.Record
	for range n {
		records = append(records, &kgo.Record{Topic: "t", Value: []byte("v")})
	}
	produce(t, c, records...)
}

func TestPromoteSkipsNothingOfACopyThatWasCreatedAgain(t *testing.T) {
	for name, refilled := range map[string]bool{"filled again": true, "empty": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := kafkatest.Start(t), kafkatest.Start(t)
			a.CreateTopic("t", 1)
			fill(t, a, 10)
			if err := kadm.NewClient(a.Client()).CommitAllOffsets(t.Context(), "g", kadm.Offsets{"t": {0: {Topic: "t", At: 6}}}); err != nil {
				t.Fatal(err)
			}
			const flow = plainFlow + "\nsync.group.offsets.enabled=false"
			r, stop := run(t, a, b, flow)
			read(t, b, "A.t", 10)
			read(t, b, "A.checkpoints.internal", 1)
			stop()
			remake(t, b, "A.t")
			if refilled {
				fill(t, a, 20)
				_, stop = run(t, a, b, flow)
				read(t, b, "A.t", 20)
				stop()
			}
			if _, err := r.Promote(t.Context(), "B", time.Minute); err != nil {
				t.Fatal(err)
			}
			offsets, _ := kadm.NewClient(b.Client()).FetchOffsets(t.Context(), "g") // a group without offsets begins at the start
			if o, _ := offsets.Lookup("A.t", 0); o.At > 0 {
				t.Errorf("the group has read nothing of the new copy, and goes on at %d", o.At)
			}
		})
	}
}

func TestAFlowReportsRecordsThatWereDeletedBeforeItCopiedThem(t *testing.T) {
	t.Parallel()
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("t", 1)
	fill(t, a, 2)
	_, stop := run(t, a, b, plainFlow)
	read(t, b, "A.t", 2)
	stop()
	fill(t, a, 4)
	if _, err := kadm.NewClient(a.Client()).DeleteRecords(t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 5}}}); err != nil {
		t.Fatal(err)
	}
	var log lines
	begin(t, &mirror.Runner{Layout: layout(t, a, b, plainFlow), Client: plain, Log: slog.New(slog.NewTextHandler(&log, nil))})
	await(t, "the warning", func() bool { return log.has("offsets 2 to 4 of t-0 were deleted before they were read") })
}

func TestARegionTakesSmallRecordsAndIsBehindWhenItsTopicIsCreatedAgain(t *testing.T) {
	t.Parallel()
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("t", 1)
	b.CreateTopic("t", 1, "max.message.bytes", "10000")
	var records []*kgo.Record
	for range 100 {
		value := make([]byte, 1000)
		rand.Read(value)
		records = append(records, &kgo.Record{Topic: "t", Value: value})
	}
	produce(t, a, records...)
	r, stop := run(t, a, b, provenanceFlow+"\nsync.topic.configs.enabled=false")
	read(t, b, "t", 100)
	stop()
	remake(t, b, "t")
	if flows, err := r.Status(t.Context()); err != nil || flows[0].Err != nil || flows[0].Records != 100 {
		t.Errorf("the status is %+v (%v), want 100 records behind", flows, err)
	}
}

func TestALayoutWithAnotherProgramsHandlerIsInspectedAndNotRun(t *testing.T) {
	props := map[string]string{"clusters": "A,B", "A.bootstrap.servers": "127.0.0.1:1", "B.bootstrap.servers": "127.0.0.1:1",
		"A->B.enabled": "true", "message.handler": "theirs"}
	if _, err := mirror.Parse(props); err == nil {
		t.Error("Parse took the unknown handler")
	}
	l, err := mirror.Inspect(props)
	if err != nil {
		t.Fatal(err)
	}
	if plan, err := l.Plan(); err != nil || !strings.Contains(plan.String(), "unknown here: theirs") {
		t.Errorf("the plan is %v (%v)", plan, err)
	}
	r := mirror.Runner{Layout: l, Client: plain}
	verified, err := r.Verify(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, err := range []error{verified[0].Err, r.Run(t.Context())} {
		if err == nil || !strings.Contains(err.Error(), "no handler theirs") {
			t.Errorf("got %v", err)
		}
	}
}

// The first record fits the limit only when it is compressed. Those behind it do not compress, and must still go in small
// batches.
func TestARegionsLimitIsForCompressedBytes(t *testing.T) {
	t.Parallel()
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("t", 1)
	b.CreateTopic("t", 1, "max.message.bytes", "10000")
	records := []*kgo.Record{{Topic: "t", Value: make([]byte, 100_000)}}
	for range 100 {
		value := make([]byte, 1000)
		rand.Read(value)
		records = append(records, &kgo.Record{Topic: "t", Value: value})
	}
	produce(t, a, records...)
	run(t, a, b, provenanceFlow+"\nsync.topic.configs.enabled=false")
	for n, r := range read(t, b, "t", len(records))[0] {
		if !bytes.Equal(r.Value, records[n].Value) {
			t.Fatalf("copy %d is of another record", n)
		}
	}
}
