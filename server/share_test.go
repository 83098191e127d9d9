package server

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/share"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// The state of a share group is stored when it is acknowledged: a power cut takes nothing of it away.
func TestStateOfShareGroupsSurvivesAPowerCut(t *testing.T) {
	disk := vfs.NewMem()
	s := memoryNode(t, disk)
	if _, err := kadm.NewClient(clientOf(t, s)).CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	id := s.node.loader.Image().Topic("t").ID
	initialized := make(chan *wire.InitializeShareGroupStateResponse, 1)
	s.node.shareState.Initialize(&wire.InitializeShareGroupStateRequest{GroupID: "g", Topics: []wire.InitializeShareGroupStateRequestTopics{{TopicID: id, Partitions: []wire.InitializeShareGroupStateRequestPartitions{{}}}}},
		func(r *wire.InitializeShareGroupStateResponse) { initialized <- r })
	if r := <-initialized; r.Results[0].Partitions[0].ErrorCode != kafka.None {
		t.Fatalf("%+v", r)
	}
	written := make(chan *wire.WriteShareGroupStateResponse, 1)
	s.node.shareState.Write(&wire.WriteShareGroupStateRequest{GroupID: "g", Topics: []wire.WriteShareGroupStateRequestTopics{{TopicID: id, Partitions: []wire.WriteShareGroupStateRequestPartitions{{StartOffset: 7}}}}},
		func(r *wire.WriteShareGroupStateResponse) { written <- r })
	if r := <-written; r.Results[0].Partitions[0].ErrorCode != kafka.None {
		t.Fatalf("%+v", r)
	}
	configs := s.node.loader.Image().Config(kafka.ResourceTopic, share.Topic)
	for key, want := range map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "min.insync.replicas": "1", "segment.bytes": "104857600"} {
		if configs[key] != want {
			t.Errorf("%s of %s is %q, want %q", key, share.Topic, configs[key], want)
		}
	}

	after := memoryNode(t, disk.CrashClone(vfs.CrashOptions{}))
	read := make(chan *wire.ReadShareGroupStateResponse, 1)
	after.node.shareState.Read(&wire.ReadShareGroupStateRequest{GroupID: "g", Topics: []wire.ReadShareGroupStateRequestTopics{{TopicID: id, Partitions: []wire.ReadShareGroupStateRequestPartitions{{LeaderEpoch: 9}}}}},
		func(r *wire.ReadShareGroupStateResponse) { read <- r })
	if p := (<-read).Results[0].Partitions[0]; p.ErrorCode != kafka.None || p.StartOffset != 7 {
		t.Errorf("after a power cut: %+v", p)
	}
}

// A cluster of a release without share groups opens as it is. They begin to work with the upgrade of share.version, as in Kafka.
func TestShareGroupsWorkAfterTheUpgrade(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := memoryNode(t, formerCluster(t, map[string]int16{"group.version": 1}))
	admin := clientOf(t, s)
	if _, err := kadm.NewClient(admin).CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	join := kmsg.NewPtrShareGroupHeartbeatRequest()
	join.GroupID, join.MemberID, join.SubscribedTopicNames = "g", kafka.NewUUID().String(), []string{"t"}
	response, err := join.RequestWith(t.Context(), admin)
	for errors.Is(err, kerr.CoordinatorNotAvailable) { // its topic is being created
		response, err = join.RequestWith(t.Context(), admin)
	}
	if err != nil || kerr.ErrorForCode(response.ErrorCode) != kerr.UnsupportedVersion {
		t.Fatalf("with share.version 0 a member is answered %+v, %v", response, err)
	}

	raiseFeature(t, admin, "share.version", 2)
	b := (&bench{node: s, client: admin}).on(t)
	if err := b.tryAlterOf(kmsg.ConfigResourceTypeGroupConfig, "g", "share.auto.offset.reset", "earliest"); err != nil {
		t.Fatal(err)
	}
	b.produce("t", &kgo.Record{Value: []byte("hello")})
	consumer, err := kgo.NewClient(kgo.SeedBrokers(s.Addr("PLAINTEXT").String()), kgo.ConsumeTopics("t"), kgo.ShareGroup("g"))
	if err != nil {
		t.Fatal(err)
	}
	defer consumer.Close()
	if got := consumer.PollFetches(t.Context()).Records(); len(got) == 0 || string(got[0].Value) != "hello" || got[0].DeliveryCount() != 1 {
		t.Errorf("the share consumer gets %v", got)
	}
}

// deadLetterQueue: a topic takes the records that a share group rejects once errors.deadletterqueue.group.enable is true.
func deadLetterQueue(t *testing.T, b *bench) {
	topic, queue := b.topic("jobs"), b.topic("dlq.jobs")
	for key, value := range map[string]string{"share.auto.offset.reset": "earliest", "errors.deadletterqueue.topic.name": queue} {
		if err := b.tryAlterOf(kmsg.ConfigResourceTypeGroupConfig, "workers", key, value); err != nil {
			t.Fatal(err)
		}
	}
	member, err := kgo.NewClient(kgo.SeedBrokers(b.node.Addr("PLAINTEXT").String()), kgo.ConsumeTopics(topic), kgo.ShareGroup("workers"))
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	reject := func(value string) {
		b.produce(topic, &kgo.Record{Value: []byte(value)})
		rejected := 0
		for rejected == 0 && t.Context().Err() == nil {
			member.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) {
				rejected++
				r.Ack(kgo.AckReject)
			})
		}
		if err := member.FlushAcks(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	reject("a")
	for admin := kadm.NewClient(b.client); ; { // until the group is done with the record
		groups, err := admin.DescribeShareGroupOffsets(t.Context(), "workers")
		if err != nil {
			t.Fatal(err)
		}
		if at, ok := groups["workers"].Offsets.Lookup(topic, 0); ok && at.StartOffset == 1 {
			break
		}
	}
	if end := b.offset(queue, -1); end != 0 {
		t.Errorf("the queue has %d records before it is one", end)
	}
	b.alter(queue, "errors.deadletterqueue.group.enable", "true")
	reject("b")
	for b.offset(queue, -1) == 0 && t.Context().Err() == nil { // until it has the record
	}
}

// What share groups do with records is told by type and delivery for the node, and by group and topic as Kafka tells it; by partition on
// demand.
func TestFiguresOfShareGroups(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for _, partitions := range []string{"false", "true"} {
		s := started(t, on(t, vfs.NewMem(), "metrics.partitions", partitions, "offsets.topic.replication.factor", "1", "offsets.topic.num.partitions", "1"))
		b := (&bench{node: s, client: clientOf(t, s)}).on(t)
		topic := b.topic("t")
		if err := b.tryAlterOf(kmsg.ConfigResourceTypeGroupConfig, "g", "share.auto.offset.reset", "earliest"); err != nil {
			t.Fatal(err)
		}
		b.produce(topic, &kgo.Record{Value: []byte("a")}, &kgo.Record{Value: []byte("b")})
		member, err := kgo.NewClient(kgo.SeedBrokers(s.Addr("PLAINTEXT").String()), kgo.ConsumeTopics(topic), kgo.ShareGroup("g"))
		if err != nil {
			t.Fatal(err)
		}
		defer member.Close()
		records := member.PollFetches(t.Context()).Records()
		if len(records) != 2 {
			t.Fatalf("%d records", len(records))
		}
		records[1].Ack(kgo.AckAccept)
		if err := member.FlushAcks(t.Context()); err != nil {
			t.Fatal(err)
		}
		labels := map[string]string{"false": `{group="g",topic="t"}`, "true": `{group="g",partition="0",topic="t"}`}[partitions]
		for what, want := range map[string]float64{
			`kafka_server_sharegroupmetrics_recordacknowledgements_total{ack_type="Accept"}`: 1,
			`kafka_server_sharegroupmetrics_recordacknowledgements_total{ack_type="Reject"}`: 0,
			`kafka_server_sharegroupmetrics_partitionloadtime_seconds_count`:                 1,
			`kafka_server_sharesessioncache_sharesessionscount`:                              1,
			`kafka_server_sharesessioncache_sharepartitionscount`:                            1,
			`millrace_share_records_acquired_total{delivery="1"}`:                            2,
			`kafka_server_sharepartitionmetrics_inflightmessagecount` + labels:               2,
			`kafka_server_sharepartitionmetrics_inflightbatchcount` + labels:                 2,
			`kafka_server_sharepartitionmetrics_acquisitionlocktimeout_total` + labels:       0,
		} {
			if got := figure(t, s, what); got != want {
				t.Errorf("%s is %v, want %v", what, got, want)
			}
		}
	}
}
