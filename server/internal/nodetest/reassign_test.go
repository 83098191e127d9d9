package nodetest_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// assigned makes a topic whose partitions all have these replicas.
func assigned(t *testing.T, client *kgo.Client, topic string, partitions int, replicas ...int32) {
	t.Helper()
	one := kmsg.NewCreateTopicsRequestTopic()
	one.Topic, one.NumPartitions, one.ReplicationFactor = topic, -1, -1
	for i := range int32(partitions) {
		one.ReplicaAssignment = append(one.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: i, Replicas: replicas})
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.TimeoutMillis, request.Topics = 20_000, []kmsg.CreateTopicsRequestTopic{one}
	for begun := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		response, err := request.RequestWith(t.Context(), client)
		if err == nil {
			err = kerr.ErrorForCode(response.Topics[0].ErrorCode)
		}
		switch {
		case err == nil:
			return
		case err != kerr.InvalidReplicaAssignment: // a busy machine may have lost a broker for a moment
			t.Fatalf("create topic %s: %v", topic, err)
		case time.Since(begun) > time.Minute:
			testrun.TimedOut(t, "create topic %s: %v", topic, err)
		}
	}
}

// alter begins reassignments, or cancels them.
func alter(t *testing.T, client *kgo.Client, wanted kadm.AlterPartitionAssignmentsReq) {
	t.Helper()
	responses, err := kadm.NewClient(client).AlterPartitionAssignments(t.Context(), wanted)
	if err == nil {
		err = responses.Error()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// settled waits until no reassignment is under way.
func settled(t *testing.T, client *kgo.Client) {
	t.Helper()
	for begun := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		moving, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(t.Context(), client)
		if err == nil && moving.ErrorCode == 0 && len(moving.Topics) == 0 {
			return
		}
		if time.Since(begun) > 30*time.Second {
			testrun.TimedOut(t, "still moving: %v, %v", moving, err)
		}
	}
}

// holders are the brokers that have a directory of a partition, by their own word.
func holders(t *testing.T, client *kgo.Client, topic string) (ids []int32) {
	t.Helper()
	dirs, err := kadm.NewClient(client).DescribeAllLogDirs(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	dirs.Each(func(d kadm.DescribedLogDir) {
		if len(d.Topics[topic]) > 0 {
			ids = append(ids, d.Broker)
		}
	})
	slices.Sort(ids)
	return ids
}

// TestPartitionsMoveUnderLoad: partitions go round the brokers while a producer writes to them. All records are there afterwards, in
// order, each once, and the brokers that were left have nothing of them.
func TestPartitionsMoveUnderLoad(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Brokers(3))
	client := c.Client(kgo.MetadataMinAge(10*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	const partitions = 4
	assigned(t, client, "moving", partitions, 1, 2)

	stop, sent := make(chan struct{}), make(chan int, 1)
	go func() {
		n := 0
		defer func() { sent <- n }()
		for {
			select {
			case <-stop:
				return
			default:
			}
			var batch []*kgo.Record
			for p := range int32(partitions) {
				batch = append(batch, &kgo.Record{Topic: "moving", Partition: p, Value: fmt.Appendf(nil, "%d", n)})
			}
			if err := client.ProduceSync(context.Background(), batch...).FirstErr(); err != nil {
				t.Errorf("produce record %d: %v", n, err)
				return
			}
			n++
		}
	}()
	for _, to := range [][]int32{{3, 1}, {2, 3}, {1}, {3, 2, 1}, {3}} {
		var wanted kadm.AlterPartitionAssignmentsReq
		for p := range int32(partitions) {
			wanted.Assign("moving", p, to)
		}
		alter(t, client, wanted)
		settled(t, client)
	}
	close(stop)
	n := <-sent
	if n == 0 {
		t.Fatal("nothing was written")
	}
	t.Logf("%d records in each partition", n)

	reader := c.Client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"moving": {
		0: kgo.NewOffset().AtStart(), 1: kgo.NewOffset().AtStart(), 2: kgo.NewOffset().AtStart(), 3: kgo.NewOffset().AtStart()}}))
	next := make([]int, partitions)
	for slices.Min(next) < n {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		fetches := reader.PollFetches(ctx)
		cancel()
		if err := fetches.Err0(); err != nil {
			t.Fatalf("after %v of %d records: %v", next, n, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if want := fmt.Sprint(next[r.Partition]); string(r.Value) != want || r.Offset != int64(next[r.Partition]) {
				t.Fatalf("partition %d has %s at %d, want %s", r.Partition, r.Value, r.Offset, want)
			}
			next[r.Partition]++
		})
	}
	for begun := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		got := holders(t, client, "moving")
		if slices.Equal(got, []int32{3}) {
			return
		}
		if time.Since(begun) > 10*time.Second {
			testrun.TimedOut(t, "brokers %v have directories of it", got)
		}
	}
}

// TestANewReplicaOfALogThatBeginsWithinABatch: DeleteRecords may leave a log that starts in the midst of a batch, which is fetched
// whole.
func TestANewReplicaOfALogThatBeginsWithinABatch(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Brokers(3))
	client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(50*time.Millisecond))
	assigned(t, client, "cut", 1, 1)
	var batch []*kgo.Record
	for i := range 10 {
		batch = append(batch, &kgo.Record{Topic: "cut", Value: fmt.Append(nil, i)})
	}
	if err := client.ProduceSync(t.Context(), batch...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	admin := kadm.NewClient(client)
	if _, err := admin.DeleteRecords(t.Context(), kadm.Offsets{"cut": {0: {Topic: "cut", At: 6}}}); err != nil {
		t.Fatal(err)
	}
	var wanted kadm.AlterPartitionAssignmentsReq
	wanted.Assign("cut", 0, []int32{2})
	alter(t, client, wanted)
	settled(t, client)
	starts, err := admin.ListStartOffsets(t.Context(), "cut")
	if err != nil {
		t.Fatal(err)
	}
	if o, _ := starts.Lookup("cut", 0); o.Err != nil || o.Offset != 6 {
		t.Errorf("the log starts at %d, %v", o.Offset, o.Err)
	}
}

// TestReplicationThrottlesHold: a new replica comes as fast as the rate allows, whether the leaders or the followers have it, and a
// replica in sync is not held back.
func TestReplicationThrottlesHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Brokers(3))
		client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
		admin := kadm.NewClient(client)
		const rate, size = 1_000_000, 2_000_000
		for i, side := range []string{"leader", "follower"} {
			topic := side + "-throttled"
			assigned(t, client, topic, 2, 1)
			value := make([]byte, 100_000)
			for n := range size / len(value) {
				if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: int32(n % 2), Value: value}).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			set := func(alter func(context.Context, []kadm.AlterConfig, ...string) (kadm.AlterConfigsResponses, error), key, value string, of ...string) {
				t.Helper()
				responses, err := alter(t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, of...)
				if err == nil {
					_, err = responses.On(of[0], func(r *kadm.AlterConfigsResponse) error { return r.Err })
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			set(admin.AlterTopicConfigs, side+".replication.throttled.replicas", []string{"0:1,1:1", "*"}[i], topic)
			for broker := range int32(3) {
				set(func(ctx context.Context, configs []kadm.AlterConfig, _ ...string) (kadm.AlterConfigsResponses, error) {
					return admin.AlterBrokerConfigs(ctx, configs, broker+1)
				}, side+".replication.throttled.rate", fmt.Sprint(rate), fmt.Sprint(broker+1))
			}
			var wanted kadm.AlterPartitionAssignmentsReq
			wanted.Assign(topic, 0, []int32{1, 2})
			wanted.Assign(topic, 1, []int32{1, 2})
			begun := time.Now()
			alter(t, client, wanted)
			settled(t, client)
			took := time.Since(begun)
			t.Logf("%s: %d bytes at %d a second took %v", side, size, rate, took)
			if least := time.Duration(size-200_000) * time.Second / rate; took < least {
				t.Errorf("%s: %d bytes came in %v, faster than %d a second", side, size, took, rate)
			}
			begun = time.Now()
			if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: value}, &kgo.Record{Topic: topic, Value: value}, &kgo.Record{Topic: topic, Value: value}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(begun); took > time.Second {
				t.Errorf("%s: replicas in sync took %v", side, took)
			}
		}
	})
}
