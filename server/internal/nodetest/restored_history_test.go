package nodetest_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/testhooks"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// files returns the names in the log directory of a disk that have a part.
func (c *replicaPair) files(disk vfs.FS, part string) (names []string) {
	entries, err := disk.ReadDir("/data")
	if err != nil {
		c.t.Fatal(err)
	}
	for _, e := range entries {
		if strings.Contains(e.Name(), part) {
			names = append(names, e.Name())
		}
	}
	return names
}

// writeAlone writes records that the leader acknowledges by itself. Their key and value are a word.
func (c *replicaPair) writeAlone(word string, records int) {
	client := c.Client(kgo.DefaultProduceTopic("t"), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	for range records {
		if err := client.ProduceSync(c.t.Context(), kgo.KeyStringRecord(word, word)).FirstErr(); err != nil {
			c.t.Fatal(err)
		}
	}
}

// segments returns all bytes of the log on a disk.
func (c *replicaPair) segments(disk vfs.FS) (all []byte) {
	entries, err := disk.ReadDir("/data/t-0")
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".log") {
			data, unread := vfs.ReadFile(disk, "/data/t-0/"+e.Name())
			all, err = append(all, data...), errors.Join(err, unread)
		}
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return all
}

// compact has the only replica that runs remove all but the last of its records with a key.
func (c *replicaPair) compact(key string) {
	var settings []kadm.AlterConfig
	for name, value := range map[string]string{
		"cleanup.policy": "compact", "min.insync.replicas": "1", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0.01",
	} {
		settings = append(settings, kadm.AlterConfig{Name: name, Value: &value})
	}
	if _, err := kadm.NewClient(c.Client()).AlterTopicConfigs(c.t.Context(), settings, "t"); err != nil {
		c.t.Fatal(err)
	}
	time.Sleep(2 * time.Second)
	c.writeAlone(key, 1)
	time.Sleep(time.Minute)
}

// Broker 2 leads in an epoch before the controller is restored, and broker 1 in the same epoch after it.
func TestALeaderEpochThatIsUsedTwice(t *testing.T) {
	for name, test := range map[string]struct {
		written            int
		crashes, compacted bool
	}{
		"the leader has fewer records":         {written: 3},
		"the leader has as many":               {written: 5},
		"the leader has more":                  {written: 8},
		"the leader has compacted the batch":   {written: 8, compacted: true},
		"the broker crashes before it can ask": {written: 5, crashes: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := newReplicaPair(t, "2")
				c.writeAlone("common", 3)
				time.Sleep(time.Second)
				one, two, controller, backup := filesOf(c.Node(1)), filesOf(c.Node(2)), filesOf(c.Node(3)), vfs.NewMem()
				c.StopNode(1)
				c.StopNode(2)
				synctest.Wait()
				copyDir(t, controller, backup, "/data")
				c.StartNode(2)
				c.writeAlone("forgotten", 5)
				epoch := partition(t, c.Client(), "t").LeaderEpoch
				c.StopNode(2)
				c.StopNode(3)

				if err := errors.Join(controller.RemoveAll("/data"), two.RemoveAll("/data/__cluster_metadata-0")); err != nil {
					t.Fatal(err)
				}
				copyDir(t, backup, controller, "/data")
				c.StartNode(3)
				c.StartNode(1)
				c.writeAlone("current", test.written)
				if now := partition(t, c.Client(), "t").LeaderEpoch; now != epoch {
					t.Fatalf("the leader epoch is %d, and was %d", now, epoch)
				}
				if test.compacted {
					c.compact("current")
				}
				if test.crashes {
					c.StopNode(1)
					c.StartNode(2)
					time.Sleep(time.Minute)
					c.KillNode(2)
					c.StartNode(1)
				}
				c.StartNode(2)
				c.client = c.Client()
				c.awaitISR()
				time.Sleep(10 * time.Second)
				two = filesOf(c.Node(2))
				c.StopNode(1)
				c.StopNode(2)
				log := c.segments(two)
				if bytes.Contains(log, []byte("forgotten")) || !bytes.Contains(log, []byte("current")) ||
					!test.compacted && !bytes.Equal(log, c.segments(one)) {
					t.Error("the replicas differ")
				}
				if left := append(c.files(two, "uncompared"), c.files(two, "without-metadata")...); len(left) > 0 {
					t.Errorf("%v stays", left)
				}
				if logs := c.files(two, "t-0"); len(logs) < 2 {
					t.Errorf("the other history's log is not set aside: %v", logs)
				}
			})
		})
	}
}

// A broker has lost its metadata, and the cluster has only one history. It keeps its log.
func TestABrokerWithoutMetadataKeepsALogThatAgrees(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newReplicaPair(t, "2")
		c.write(10)
		disk := filesOf(c.Node(2))
		c.StopNode(2)
		c.StopNode(1)
		if err := disk.RemoveAll("/data/__cluster_metadata-0"); err != nil {
			t.Fatal(err)
		}
		c.StartNode(2)
		time.Sleep(5 * time.Second)
		if leader := partition(t, c.Client(), "t").Leader; leader != -1 {
			t.Errorf("broker %d leads with a log that was not compared", leader)
		}
		c.StartNode(1)
		c.awaitISR()
		readWhole(t, c.Cluster, "t", c.written)
		if logs := c.files(disk, "t-0"); len(logs) != 1 {
			t.Errorf("the broker has %v", logs)
		}
	})
}

// A start does not find the metadata, as with a wrong metadata.log.dir, and ends before it has any other. The next start finds it.
func TestABrokerThatFindsItsMetadataAgainVouchesForItsLogs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const metadata = "/data/__cluster_metadata-0"
		c := newReplicaPair(t, "2")
		c.write(10)
		disk, elsewhere := filesOf(c.Node(2)), vfs.NewMem()
		for _, id := range []int{1, 2, 3} {
			c.StopNode(id)
		}
		copyDir(t, disk, elsewhere, metadata)
		if err := disk.RemoveAll(metadata); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		nodes := testhooks.OfKafkatest.(testhooks.Kafkatest[kafkatest.Option, *kafkatest.Cluster]).Control(c.Cluster)
		if err := nodes.LaunchNode(2)(ctx); err == nil {
			t.Fatal("the broker has started without a controller")
		}
		if err := disk.RemoveAll(metadata); err != nil {
			t.Fatal(err)
		}
		copyDir(t, elsewhere, disk, metadata)
		c.StartNode(3)
		c.StartNode(2)
		time.Sleep(5 * time.Second)
		if leader := partition(t, c.Client(), "t").Leader; leader != 2 {
			t.Errorf("the leader is %d", leader)
		}
	})
}

// Each replica of a broker without metadata comes back in sync, although nobody writes.
func TestIdleLogsOfEveryKindPassTheComparison(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newReplicaPair(t, "1", kafkatest.Property("replica.fetch.max.bytes", "1000"))
		topics := map[string][]string{"empty": nil, "deleted": nil, "large": nil, "larger": nil, "compacted": {"cleanup.policy", "compact"}}
		client := c.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
		for name, settings := range topics {
			c.CreateTopic(name, 1, settings...)
			if name == "empty" {
				continue
			}
			r := &kgo.Record{Topic: name, Key: []byte("k"), Value: make([]byte, 1000*len(name))}
			if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		disk := filesOf(c.Node(2))
		c.StopNode(2)
		var before kadm.Offsets
		before.AddOffset("deleted", 0, 1, -1)
		if deleted, err := kadm.NewClient(c.Client()).DeleteRecords(t.Context(), before); errors.Join(err, deleted.Error()) != nil {
			t.Fatal(deleted, err)
		}
		if err := disk.RemoveAll("/data/__cluster_metadata-0"); err != nil {
			t.Fatal(err)
		}
		c.StartNode(2)
		time.Sleep(20 * time.Second)
		for name := range topics {
			if isr, logs := partition(t, c.Client(), name).ISR, c.files(disk, name+"-0"); len(isr) != 2 || len(logs) != 1 {
				t.Errorf("%s has the ISR %v and the logs %v", name, isr, logs)
			}
		}
		if left := c.files(disk, "uncompared"); len(left) > 0 {
			t.Errorf("%v stays", left)
		}
	})
}

// Both brokers crash. The one that starts first lacks records, as on a copy of its disk from its last moment.
func TestABrokerThatDoesNotTrustAnUncleanStop(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newReplicaPair(t, "2", kafkatest.Property("unclean.shutdown.trust.enable", "false"))
		c.write(10)
		longer := int(partition(t, c.client, "t").Leader)
		shorter := 3 - longer
		c.KillNode(shorter)
		c.client = c.Client(kgo.DefaultProduceTopic("t"), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
		c.write(5)
		c.KillNode(longer)
		time.Sleep(5 * time.Second)
		c.StartNode(shorter)
		time.Sleep(5 * time.Second)
		if leader := partition(t, c.Client(), "t").Leader; leader != -1 {
			t.Errorf("broker %d leads while the one that has the records is away", leader)
		}
		c.StartNode(longer)
		c.awaitISR()
		readWhole(t, c.Cluster, "t", c.written)
		time.Sleep(time.Second) // the next heartbeats end the distrust

		c.StopNode(1)
		c.StopNode(2)
		c.StartNode(2)
		await(t, "a leader after a clean stop", func() bool { return partition(t, c.Client(), "t").Leader == 2 })
	})
}
