package nodetest_test

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// replicaPair is a topic t whose one partition lies on the brokers 1 and 2. Node 3 is the controller.
type replicaPair struct {
	*kafkatest.Cluster
	t       *testing.T
	client  *kgo.Client
	written int
}

func newReplicaPair(t *testing.T, minISR string, options ...kafkatest.Option) *replicaPair {
	c := kafkatest.Start(t, append(options, kafkatest.InMemory(), kafkatest.Controllers(1), kafkatest.Brokers(2),
		kafkatest.Property("default.replication.factor", "2"), kafkatest.Property("min.insync.replicas", minISR))...)
	c.CreateTopic("t", 1)
	return &replicaPair{Cluster: c, t: t, client: c.Client(kgo.DefaultProduceTopic("t"), kgo.MetadataMinAge(100*time.Millisecond))}
}

func (c *replicaPair) write(records int) {
	for range records {
		if err := c.client.ProduceSync(c.t.Context(), kgo.StringRecord(fmt.Sprintf("%0200d", c.written))).FirstErr(); err != nil {
			c.t.Fatal(err)
		}
		c.written++
	}
}

func (c *replicaPair) awaitISR() {
	await(c.t, "a full ISR", func() bool { return len(partition(c.t, c.client, "t").ISR) == 2 })
}

// copyDir copies a directory with all that is in it.
func copyDir(t *testing.T, from, to vfs.FS, dir string) {
	entries, err := from.ReadDir(dir)
	if err == nil {
		err = to.MkdirAll(dir, 0o755)
	}
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		if e.IsDir() {
			copyDir(t, from, to, name)
			continue
		}
		var data []byte
		if data, err = vfs.ReadFile(from, name); err == nil {
			err = vfs.WriteFile(to, name, data)
		}
		if err != nil {
			break
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Both brokers stop. The one that stopped last gets an older copy of its directory back, and starts first.
func TestABrokerOnAnOlderCopyErasesNothing(t *testing.T) {
	for _, minISR := range []string{"1", "2"} {
		for _, copied := range []string{"stopped", "running"} {
			t.Run("min.insync.replicas="+minISR+" "+copied, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					c := newReplicaPair(t, minISR)
					c.write(10)
					disk, backup := filesOf(c.Node(2)), vfs.NewMem()
					if copied == "stopped" {
						c.StopNode(2)
						copyDir(t, disk, backup, "/data")
						c.StartNode(2)
						c.awaitISR()
					} else {
						synctest.Wait()
						copyDir(t, disk, backup, "/data")
					}
					c.write(100)
					c.StopNode(1)
					c.StopNode(2)
					if err := disk.RemoveAll("/data"); err != nil {
						t.Fatal(err)
					}
					copyDir(t, backup, disk, "/data")
					c.StartNode(2)
					time.Sleep(5 * time.Second)
					if leader := partition(t, c.Client(), "t").Leader; leader != -1 {
						t.Errorf("broker %d leads while the one that has the records is away", leader)
					}
					c.StartNode(1)
					c.awaitISR()
					readWhole(t, c.Cluster, "t", c.written)
				})
			})
		}
	}
}

// A broker lacks records above the other's watermark, as on a copy of its disk from its last moment. It is elected, and gives way.
func TestABrokerThatHasJustStartedGivesWayToALongerLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReplicaPair(t, "2")
		c.write(10)
		longer := int(partition(t, c.client, "t").Leader)
		shorter := 3 - longer
		c.KillNode(shorter)
		c.client = c.Client(kgo.DefaultProduceTopic("t"), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
		c.write(5)
		c.KillNode(longer)
		time.Sleep(5 * time.Second)
		c.StartNode(shorter)
		await(t, "the election of the shorter log", func() bool { return int(partition(t, c.Client(), "t").Leader) == shorter })
		c.StartNode(longer)
		c.awaitISR()
		readWhole(t, c.Cluster, "t", c.written)
	})
}

// Apache Kafka's checkpoint has no entry for a log whose start only retention has moved.
func TestAFollowerWithoutASavedStartJoins(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newReplicaPair(t, "1", kafkatest.Property("log.roll.ms", "1000"), kafkatest.Property("log.segment.delete.delay.ms", "1"))
		c.write(10)
		time.Sleep(2 * time.Second)
		c.write(10)
		if err := c.deleteBefore(10); err != nil {
			t.Fatal(err)
		}
		disk := filesOf(c.Node(2))
		c.StopNode(2)
		for _, name := range []string{"log-start-offset-checkpoint", "millrace-manifest", "millrace-durable-floor"} {
			if err := disk.Remove("/data/" + name); err != nil {
				t.Fatal(err)
			}
		}
		c.StartNode(2)
		time.Sleep(5 * time.Second)
		if isr := partition(t, c.Client(), "t").ISR; len(isr) != 2 {
			t.Errorf("the ISR is %v", isr)
		}
	})
}

func (c *replicaPair) deleteBefore(offset int64) error {
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, offset, -1)
	admin := kadm.NewClient(c.Client(kgo.RequestRetries(0)))
	admin.SetTimeoutMillis(1000)
	responses, err := admin.DeleteRecords(c.t.Context(), offsets)
	if err != nil {
		return err
	}
	return responses.Error()
}

func TestDeletedRecordsStayDeleted(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newReplicaPair(t, "2")
		c.write(100)
		replicas := partition(t, c.client, "t").Replicas
		leader, follower := int(replicas[0]), int(replicas[1])
		begun := time.Now()
		if err := c.deleteBefore(60); err != nil || time.Since(begun) > 100*time.Millisecond {
			t.Fatalf("after %v: %v; the follower's parked fetch must not delay the answer", time.Since(begun), err)
		}
		c.KillNode(follower)
		c.KillNode(leader)
		time.Sleep(3 * time.Second)
		c.StartNode(follower)
		await(t, "the follower as the leader", func() bool { return slices.Equal(partition(t, c.Client(), "t").ISR, replicas[1:]) })
		starts, err := kadm.NewClient(c.Client()).ListStartOffsets(t.Context(), "t")
		if got := starts["t"][0]; err != nil || got.Offset != 60 {
			t.Errorf("the log begins at %+v, %v", got, err)
		}
		if err := c.deleteBefore(70); err == nil {
			t.Error("a deletion is acknowledged while a replica that could be elected is away")
		}
		c.StartNode(leader)
		c.awaitISR()
		if err := c.deleteBefore(70); err != nil {
			t.Error(err)
		}
	})
}

// The controller starts on an older copy, and the brokers give up their metadata as the manual says. Their logs have later leader epochs,
// and the producer id that the controller would give out next.
func TestLogsThatAreNewerThanTheMetadataTakeWrites(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))) // a bubble begins before producer ids follow the clock
		c := newReplicaPair(t, "1")
		disk, backup := filesOf(c.Node(3)), vfs.NewMem()
		synctest.Wait()
		copyDir(t, disk, backup, "/data")
		for range 3 {
			for _, id := range []int{1, 2} {
				c.write(1)
				c.StopNode(id)
				c.StartNode(id)
				c.awaitISR()
			}
		}
		brokers := []vfs.FS{filesOf(c.Node(1)), filesOf(c.Node(2))}
		for _, id := range []int{1, 2, 3} {
			c.StopNode(id)
		}
		err := errors.Join(disk.RemoveAll("/data"), brokers[0].RemoveAll("/data/__cluster_metadata-0"),
			brokers[1].RemoveAll("/data/__cluster_metadata-0"))
		if err != nil {
			t.Fatal(err)
		}
		copyDir(t, backup, disk, "/data")
		time.Sleep(time.Minute)
		for _, id := range []int{3, 1, 2} {
			c.StartNode(id)
		}
		c.client = c.Client(kgo.DefaultProduceTopic("t"), kgo.MetadataMinAge(100*time.Millisecond))
		c.write(1)
		c.awaitISR()
		if epoch := partition(t, c.client, "t").LeaderEpoch; epoch < 1000 {
			t.Errorf("the leader epoch is %d", epoch)
		}
		readWhole(t, c.Cluster, "t", c.written)
	})
}
