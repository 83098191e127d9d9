package nodetest_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/testhooks"
	"github.com/millrace-io/millrace/kafkatest"
)

// startWithBreakableDisks starts the brokers 1 and 2, which both have the topic t, and the controller 3.
func startWithBreakableDisks(t *testing.T, more ...kafkatest.Option) (*kafkatest.Cluster, testhooks.Cluster) {
	rigs := testhooks.OfKafkatest.(testhooks.Kafkatest[kafkatest.Option, *kafkatest.Cluster])
	setup := testhooks.Setup{Addresses: []string{testrun.Address(t), testrun.Address(t), testrun.Address(t)}}
	setup.Release = func() string { return "" }
	setup.Store = rigs.NewDisk()
	c := kafkatest.Start(t, append(more, kafkatest.Brokers(2), kafkatest.Controllers(1), kafkatest.InMemory(), rigs.With(setup),
		kafkatest.Property("default.replication.factor", "2"), kafkatest.Property("log.sync.stall.timeout.ms", "1000"))...)
	c.CreateTopic("t", 1, "min.insync.replicas", "1")
	return c, rigs.Control(c)
}

// The broker keeps its lease, but the producer's connection is blocked in the write.
func TestAHungLogDirectoryReleasesItsProducers(t *testing.T) {
	t.Parallel()
	c, controls := startWithBreakableDisks(t, kafkatest.Property("log.dirs", "/a,/b"), kafkatest.Property("metadata.log.dir", "/data"))
	producer := c.Client(kgo.RequestTimeoutOverhead(10*time.Minute), kgo.MetadataMinAge(100*time.Millisecond))
	produceOne(t, producer, "t")
	disk := controls.Disk(int(partsOf(c.Node(3)).Loader.Image().Topic("t").Partitions[0].Leader))
	defer disk.Repair()
	disk.Stall(testhooks.DiskWrites, "/*/t-0/*")
	produceOne(t, producer, "t")
	if disk.Stalled() == 0 {
		t.Error("no write hangs")
	}
}

// A broker whose disk hangs is fenced, and cannot store the metadata that says so.
func TestAReplacedBrokerSendsItsClientsAway(t *testing.T) {
	t.Parallel()
	c, controls := startWithBreakableDisks(t, kafkatest.Property("offsets.topic.num.partitions", "2"),
		kafkatest.Property("transaction.state.log.num.partitions", "2"))
	producer := c.Client()
	produceOne(t, producer, "t")
	topic := partsOf(c.Node(3)).Loader.Image().Topic("t")
	sick := topic.Partitions[0].Leader
	group, transaction := coordinatedBy(t, producer, sick, 0), coordinatedBy(t, producer, sick, 1)
	client := c.Client(kgo.SeedBrokers(c.Addrs()[sick-1]), kgo.ClientID("node-application")).SeedBrokers()[0]

	fetch := kmsg.NewPtrFetchRequest()
	fetch.MaxWaitMillis, fetch.MinBytes = 600_000, 1<<20
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.PartitionMaxBytes = 1 << 20
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: "t", TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	parked := make(chan error, 1)
	go func() {
		_, err := fetch.RequestWith(t.Context(), client)
		parked <- err
	}()
	disk := controls.Disk(int(sick))
	defer disk.Repair()
	disk.Stall(testhooks.DiskWrites|testhooks.DiskSyncs, "")
	producer.Produce(t.Context(), &kgo.Record{Topic: "t"}, nil)
	await(t, "the end of a parked fetch", func() bool { return len(parked) > 0 })
	if <-parked == nil {
		t.Error("the consumer was not disconnected")
	}
	if _, err := kmsg.NewPtrFetchRequest().RequestWith(t.Context(), client); err == nil {
		t.Error("the broker serves a new fetch")
	}
	requireRedirection(t, client, group, transaction)
	namesItself := func() bool {
		r, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}}).RequestWith(t.Context(), client)
		if err != nil {
			t.Fatal(err)
		}
		listed := slices.ContainsFunc(r.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == sick })
		return listed || r.Topics[0].Partitions[0].Leader == sick
	}
	if namesItself() {
		t.Error("the broker names itself in its metadata")
	}
	produceOne(t, producer, "t")
	disk.Repair()
	await(t, "the return of the broker", namesItself)
}

// coordinatedBy returns a key of a type whose coordinator is a given broker.
func coordinatedBy(t *testing.T, client *kgo.Client, broker int32, keyType int8) (key string) {
	tried := 0
	await(t, "a key of the broker", func() bool {
		tried++
		key = fmt.Sprint("key-", tried)
		r, err := (&kmsg.FindCoordinatorRequest{CoordinatorType: keyType, CoordinatorKeys: []string{key}}).RequestWith(t.Context(), client)
		return err == nil && r.Coordinators[0].ErrorCode == 0 && r.Coordinators[0].NodeID == broker
	})
	return key
}

// requireRedirection requires error codes of a replaced broker, because franz-go does not retry after the end of a new connection.
func requireRedirection(t *testing.T, broker *kgo.Broker, group, transaction string) {
	heartbeat, err := (&kmsg.HeartbeatRequest{Group: group, MemberID: "m"}).RequestWith(t.Context(), broker)
	if err != nil || kafka.ErrorCode(heartbeat.ErrorCode) != kafka.NotCoordinator {
		t.Errorf("Heartbeat: %+v, %v", heartbeat, err)
	}
	end, err := (&kmsg.EndTxnRequest{TransactionalID: transaction}).RequestWith(t.Context(), broker)
	if err != nil || kafka.ErrorCode(end.ErrorCode) != kafka.NotCoordinator {
		t.Errorf("EndTxn: %+v, %v", end, err)
	}
	find := &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{group}}
	found, err := find.RequestWith(t.Context(), broker)
	if err != nil || kafka.ErrorCode(found.Coordinators[0].ErrorCode) != kafka.CoordinatorNotAvailable {
		t.Errorf("the first FindCoordinator: %+v, %v", found, err)
	}
	if found, err := find.RequestWith(t.Context(), broker); err == nil {
		t.Errorf("the second FindCoordinator must close the connection, but got %+v", found)
	}
}
