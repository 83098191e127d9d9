package mirror_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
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
	testrun.NeedsWhole(t)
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
			read(t, b, "mm2-offset-index.A.internal", 1)
			stop()
			remake(t, b, "A.t")
			if refilled {
				fill(t, a, 20)
				_, stop = run(t, a, b, flow)
				read(t, b, "A.t", 20)
				await(t, "the new copies in the index", func() bool {
					flows, err := r.Status(t.Context())
					return err == nil && flows[0].Lost() > 0
				})
				stop()
			}
			took, err := r.Promote(t.Context(), "B", time.Minute)
			if err != nil {
				t.Fatal(err)
			}
			if got := fmt.Sprint(took.Flows[0].Gaps); !strings.HasPrefix(got, "[t-0: the target has lost the copies of offsets 0 to ") {
				t.Errorf("the gaps are %s", got)
			}
			offsets, _ := kadm.NewClient(b.Client()).FetchOffsets(t.Context(), "g") // a group without offsets begins at the start
			if o, _ := offsets.Lookup("A.t", 0); o.At > 0 {
				t.Errorf("the group has read nothing of the new copy, and goes on at %d", o.At)
			}
		})
	}
}

func trim(t *testing.T, c *kafkatest.Cluster, topic string, start int64) {
	t.Helper()
	deleted, err := kadm.NewClient(c.Client()).DeleteRecords(t.Context(), kadm.Offsets{topic: {0: {Topic: topic, At: start}}})
	if err = errors.Join(err, deleted.Error()); err != nil {
		t.Fatal(err)
	}
}

// reportsGaps checks that status and verify report these gaps, and no other difference.
func reportsGaps(t *testing.T, r *mirror.Runner, when, want string) {
	t.Helper()
	flows, err := r.Status(t.Context())
	if err != nil || flows[0].Err != nil || fmt.Sprint(flows[0].Gaps) != want {
		t.Errorf("%s the status is %+v (%v), want the gaps %s", when, flows, err, want)
	}
	verified, err := r.Verify(t.Context())
	if err != nil || verified[0].Err != nil || fmt.Sprint(verified[0].Differences) != want {
		t.Errorf("%s verify finds %+v (%v), want %s", when, verified, err, want)
	}
}

func TestRecordsThatWereDeletedBeforeTheyWereCopiedAreReported(t *testing.T) {
	testrun.NeedsWhole(t)
	for copies, flow := range map[string]string{"A.t": plainFlow, "t": provenanceFlow + "\nprovenance.accept.gaps=true"} {
		t.Run(copies, func(t *testing.T) {
			t.Parallel()
			a, b := kafkatest.Start(t), kafkatest.Start(t)
			a.CreateTopic("t", 1)
			fill(t, a, 2)
			r, stop := run(t, a, b, flow)
			read(t, b, copies, 2)
			awaitCopied(t, r)
			stop()
			fill(t, a, 3)
			trim(t, a, "t", 5)
			const gap = "[t-0: offsets 2 to 4 were deleted before they were copied]"
			reportsGaps(t, r, "before the flow meets the gap", gap)

			fill(t, a, 1)
			var log lines
			stop = begin(t, &mirror.Runner{Layout: r.Layout, Client: plain, Log: slog.New(slog.NewTextHandler(&log, nil))})
			last := read(t, b, copies, 3)[0][2].Offset
			awaitCopied(t, r)
			stop()
			if !log.has("offsets 2 to 4") {
				t.Error("the log does not name the gap")
			}
			reportsGaps(t, r, "after the flow has passed the gap", gap)
			trim(t, b, copies, last+1)
			reportsGaps(t, r, "after the target has deleted the records around the gap", "[]")
		})
	}
}

// awaitCopied waits until the first flow has stored that nothing is behind.
func awaitCopied(t *testing.T, r *mirror.Runner) {
	t.Helper()
	await(t, "the position", func() bool {
		flows, err := r.Status(t.Context())
		return err == nil && flows[0].Err == nil && flows[0].Records == 0
	})
}

func TestADeletedMarkerIsNoGap(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("t", 1)
	producer := a.Client(kgo.TransactionalID("x"))
	if err := errors.Join(producer.BeginTransaction(), producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(),
		producer.EndTransaction(t.Context(), kgo.TryCommit)); err != nil {
		t.Fatal(err)
	}
	r, stop := run(t, a, b, plainFlow)
	positions := b.Client(kgo.ConsumeTopics("mm2-offsets.A.internal"), kgo.MetadataMinAge(50*time.Millisecond))
	read(t, b, "A.t", 1)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	for passed := false; !passed; {
		positions.PollFetches(ctx).EachRecord(func(r *kgo.Record) { passed = passed || bytes.Contains(r.Value, []byte(`"offset":1`)) })
		if ctx.Err() != nil {
			testrun.TimedOut(t, "the position does not pass the marker")
		}
	}
	stop()
	trim(t, a, "t", 2)
	reportsGaps(t, r, "with only a marker deleted", "[]")
}

func TestARegionTakesSmallRecordsAndIsBehindWhenItsTopicIsCreatedAgain(t *testing.T) {
	testrun.NeedsWhole(t)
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
	testrun.NeedsWhole(t)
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

func TestAPartitionThatWasEmptyHasAGapToo(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("t", 1)
	r, stop := run(t, a, b, plainFlow)
	awaitTopic(t, b, "mm2-offsets.A.internal")
	stored := read(t, b, "mm2-offsets.A.internal", 1)[0][0]
	stop()
	position, _ := connect.ParseFields(stored.Value)
	partition := connect.NewPartition(connect.Fields{"cluster": "A", "topic": "t", "partition": int64(0)}, nil)
	source := new(mirror.Connectors).Plugins()[0].(connect.Source)
	if err := source.CheckOffsets(connect.Config{}, map[*connect.Partition]connect.Fields{partition: position}); err != nil {
		t.Errorf("the stored position cannot be set again: %v", err)
	}
	fill(t, a, 3)
	trim(t, a, "t", 3)
	reportsGaps(t, r, "while the flow is stopped", "[t-0: offsets 0 to 2 were deleted before they were copied]")
}

func TestAMeshHasAGapBeforeItsFirstCopy(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	a, b := kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("t", 1)
	fill(t, a, 2)
	trim(t, a, "t", 2) // before the mirror's time, so no gap
	r, stop := run(t, a, b, provenanceFlow)
	awaitTopic(t, b, "mm2-provenance.internal")
	read(t, b, "mm2-provenance.internal", 1)
	stop()
	reportsGaps(t, r, "before any record", "[]")
	fill(t, a, 4)
	trim(t, a, "t", 5)
	const gap = "[t-0: offsets 2 to 4 were deleted before they were copied]"
	reportsGaps(t, r, "while the flow is stopped", gap)

	r, stop = run(t, a, b, provenanceFlow+"\nprovenance.accept.gaps=true")
	read(t, b, "t", 1)
	stop()
	reportsGaps(t, r, "after the flow has passed the gap", gap)
}

// C joins A and B, and reads the longer log of A first. Meanwhile the retention of B deletes copies of A's records.
func TestRetentionInAnUpstreamThatWaitsForItsTurnIsNoGap(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	a, b, c := kafkatest.Start(t), kafkatest.Start(t), kafkatest.Start(t)
	a.CreateTopic("t", 1)
	fill(t, a, 2)
	_, stop := run(t, a, b, provenanceFlow)
	read(t, b, "t", 2)
	stop()
	fill(t, a, 8)

	joined := layout(t, a, b, "clusters=A,B,C\nC.bootstrap.servers="+c.Addrs()[0]+"\nA->C.enabled=true\nB->C.enabled=true\n"+
		"topics=t\nprovenance.header.enable=true\nA.consumer.client.id=slow")
	slow := func(props map[string]string) ([]kgo.Opt, error) {
		options, err := plain(props)
		if props["client.id"] == "slow" {
			options = append(options, kgo.Dialer(func(context.Context, string, string) (net.Conn, error) { return nil, io.EOF }))
		}
		return options, err
	}
	stop = begin(t, &mirror.Runner{Layout: joined, Client: slow, Log: slog.New(slog.DiscardHandler)})
	awaitTopic(t, c, "mm2-provenance.internal")
	read(t, c, "mm2-provenance.internal", 1)
	stop()
	trim(t, b, "t", 1)
	produce(t, b, &kgo.Record{Topic: "t", Value: []byte("of B")})

	log := &lines{}
	begin(t, &mirror.Runner{Layout: joined, Client: plain, Log: slog.New(slog.NewTextHandler(log, nil))})
	read(t, c, "t", 10)
	if log.has("were deleted before they were copied") {
		t.Fatal("the flow from B has stopped for a record that C has from A")
	}
	read(t, c, "t", 11)
}
