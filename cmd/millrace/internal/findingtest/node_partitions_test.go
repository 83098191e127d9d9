package findingtest_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/testhooks"
)

const ordersPartition = "topic/orders/partition/0"

// The rows of leaders, followers and coordinators.
func init() {
	add(scenario{
		code: finding.PartitionStalled, name: "a log wakes", stalls: "leader", realTime: true,
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 10)
			s.cluster.StopNode(1)
			s.disk(1).Stall(testhooks.DiskReads, "/data/orders-0")
			s.cluster.StartNode(1)
			s.produceAside("orders", 1)
			s.seeSaying(ordersPartition, "its idle log in /data to be opened")
			s.byHand("repair the disk", s.disk(1).Repair)
		},
	}, scenario{
		code: finding.PartitionStalled, name: "a follower does not sync", stalls: "leader", nodes: 2, controllers: 1,
		properties: settings{"replica.lag.time.max.ms": "600000", "log.sync.stall.timeout.ms": "600000", "metadata.log.dir": "/metadata"},
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 10)
			follower := 3 - s.leader("orders", 0)
			s.disk(follower).Stall(testhooks.DiskSyncs, "/data/*")
			s.produceAside("orders", 1)
			s.seeSaying(ordersPartition, fmt.Sprintf("its followers on the nodes %d to confirm offset 10", follower))
			s.byHand("repair the disk or the follower", s.disk(follower).Repair)
		},
	}, scenario{
		code: finding.ReplicaStalled, name: "follower", stalls: "follower", nodes: 3,
		play: func(s *scene) {
			s.shortenDelay()
			s.cluster.CreateTopic("orders", 1)
			leader := s.leader("orders", 0)
			follower := leader%3 + 1
			s.cluster.IsolateReplication(follower)
			s.produce("orders", 10)
			s.seeSaying(fmt.Sprintf("%s/node/%d", ordersPartition, follower), fmt.Sprintf("a response from its leader, node %d", leader))
			s.byHand("its connection to the leader", func() { s.cluster.RejoinNode(follower) })
		},
	}, scenario{
		code: finding.ReplicaStalled, name: "move", properties: twoDirs,
		play: func(s *scene) {
			s.shortenDelay()
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 10)
			to := s.otherDir("orders")
			s.disk(1).Stall(testhooks.DiskWrites, to+"/orders-0*")
			s.moveReplica("orders", to)
			s.seeSaying(ordersPartition+"/node/1", "its copy in "+to)
			s.byHand("repair the disk", s.disk(1).Repair)
		},
	}, scenario{
		code: finding.ReplicaDamaged, name: "a bad byte", properties: scrubsOften,
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 10)
			restore := s.damageFirstSegment("orders-0")
			s.seeSaying(ordersPartition+"/node/1", "is damaged in /data/orders-0/"+segmentZero)
			s.byHand("restore the log's directory from a copy", restore)
		},
	}, scenario{
		code: finding.ReplicaDamaged, name: "a lost directory",
		alerts: []string{"MillraceReplicasOffline"},
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 10)
			s.cluster.KillNode(1)
			s.must(s.disk(1).Remove("/data/orders-0"))
			s.cluster.StartNode(1)
			s.seeSaying(ordersPartition+"/node/1", "is offline")
			s.follow("topic delete orders")
		},
	}, scenario{
		code: finding.ReplicaRecordsCut, nodes: 2, controllers: 1,
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1, "min.insync.replicas", "1", "unclean.leader.election.enable", "true")
			s.produce("orders", 10)
			s.cluster.StopNode(2)
			s.produce("orders", 5)
			s.cluster.StopNode(1)
			s.cluster.StartNode(2)
			s.await("an unclean election", func() bool { return s.leader("orders", 0) == 2 })
			s.cluster.StartNode(1)
			f := s.seeSaying(ordersPartition+"/node/1", "the committed offsets 10 to 14")
			s.byHand("copy the directory that the finding names", func() {
				if _, dir, _ := strings.Cut(f.Text, "they are kept in "); dir == "" || len(s.disk(1).List(dir)) == 0 {
					s.Errorf("there are no files in %q", dir)
				}
			})
		},
	}, scenario{
		code: finding.PartitionTransactionHangs, properties: settings{"transaction.partition.verification.enable": "false"}, waits: time.Minute,
		alerts: []string{"MillraceTransactionHangs"},
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 3)
			s.beginTransactionWithoutCoordinator("orders", time.Now().Add(-time.Hour))
			s.see(ordersPartition + "/offset/3")
			if out := s.follow("txn list --hanging"); !strings.Contains(out, "orders/0") {
				s.Errorf("the list lacks the transaction:\n%s", out)
			}
			s.follow("txn abort orders/0 3")
		},
	}, scenario{
		code: finding.CoordinatorStalled, name: "a load hangs", stalls: "coordinator", realTime: true,
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.commit("billing", "orders", 0)
			s.cluster.StopNode(1)
			s.disk(1).Stall(testhooks.DiskReads, "/data/__consumer_offsets-0/*.log")
			s.cluster.StartNode(1)
			s.seeSaying("topic/__consumer_offsets/partition/0", "does not finish loading")
			s.byHand("repair the disk", s.disk(1).Repair)
		},
	}, scenario{
		code: finding.CoordinatorStalled, name: "a load fails",
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.commit("billing", "orders", 0)
			s.commit("billing", "orders", 0)
			restore := s.damageFirstSegment("__consumer_offsets-0")
			s.seeSaying("topic/__consumer_offsets/partition/0", "could not load")
			s.byHand("restart the node", restore)
		},
	})
}

// The rows of compaction.
func init() {
	add(scenario{
		code: finding.PartitionCompactionStalled, name: "hangs", stalls: "cleaner",
		play: func(s *scene) {
			s.shortenDelay()
			s.disk(1).Stall(testhooks.DiskWrites, "*.cleaned")
			s.cluster.CreateTopic("orders", 1, "cleanup.policy", "compact", "segment.ms", "1000")
			s.writeSegments("orders", 5, time.Time{})
			s.await("a write of the cleaner", func() bool { return s.disk(1).Stalled() > 0 })
			s.seeSaying(ordersPartition+"/node/1", "is stalled")
			s.byHand("repair the disk", s.disk(1).Repair)
		},
	}, scenario{
		code: finding.PartitionCompactionStalled, name: "fails",
		alerts: []string{"MillraceCompactionFails"},
		play: func(s *scene) {
			s.shortenDelay()
			s.cluster.CreateTopic("orders", 1, "segment.ms", "1000")
			s.writeSegments("orders", 3, time.Time{})
			restore := s.damageFirstSegment("orders-0")
			s.millrace("config", "set", "topic", "orders", "cleanup.policy=compact")
			s.seeSaying(ordersPartition+"/node/1", segmentZero)
			s.byHand("restore the file", restore)
		},
	}, scenario{
		code: finding.PartitionCompactionLate, properties: settings{"log.cleaner.io.max.bytes.per.second": "1"},
		alerts: []string{"MillraceCompactionLate"},
		play: func(s *scene) {
			s.shortenDelay()
			s.cluster.CreateTopic("orders", 1, "cleanup.policy", "compact", "segment.ms", "1000", "max.compaction.lag.ms", "60000")
			s.writeSegments("orders", 3, time.Now().Add(-2*time.Hour))
			s.see(ordersPartition + "/node/1")
			s.follow("config set broker 1", "KEY=VALUE", "log.cleaner.io.max.bytes.per.second=100000000")
		},
	})
}

// The rows of tiered storage.
func init() {
	often := settings{"remote.log.manager.task.interval.ms": "1000", "log.retention.check.interval.ms": "1000"}
	add(scenario{
		code: finding.TierHole, tiered: true, properties: often, waits: time.Minute,
		play: func(s *scene) {
			objects := s.tierSegments("orders", 3)
			restore := s.keepFiles(func() testhooks.Disk { return s.store }, storeRoot)
			s.cluster.StopNode(1)
			s.must(s.store.Remove(objects[1]))
			s.cluster.StartNode(1)
			s.seeSaying(ordersPartition, "lacks the offsets 1 to 1 of orders-0")
			s.byHand("put the objects back", restore)
			time.Sleep(time.Minute) // until the leader has listed its objects again
			s.follow("cluster verify")
		},
	}, scenario{
		code: finding.TierStartMissing, tiered: true, properties: often,
		play: func(s *scene) {
			s.tierSegments("orders", 2)
			s.cluster.StopNode(1)
			for _, name := range s.store.List(storeRoot) {
				if strings.HasSuffix(name, ".start") || strings.HasSuffix(name, ".log") || strings.HasSuffix(name, ".index") {
					s.must(s.store.Remove(name))
				}
			}
			s.cluster.StartNode(1)
			s.seeSaying(ordersPartition, "begins at offset 2")
			s.byHand("exempt them from the store's lifecycle rules", func() {})
		},
	}, scenario{
		code: finding.TierLocationsDiffer, nodes: 2, controllers: 1, tiered: true, properties: often,
		play: func(s *scene) {
			s.cluster.StopNode(2)
			s.cluster.SetProperty(2, "rsm.config.key.prefix", "other")
			s.cluster.CreateTopic("orders", 1, "remote.storage.enable", "true", "segment.ms", "1000") // node 1 leads
			s.cluster.StartNode(2)
			s.writeSegments("orders", 2, time.Time{})
			s.seeSaying("node/2", storeRoot+"/other")
			s.byHand("give all brokers the same object storage settings", func() {
				s.cluster.StopNode(2)
				s.cluster.SetProperty(2, "rsm.config.key.prefix", "")
				s.cluster.StartNode(2)
			})
		},
	}, scenario{
		code: finding.TierUploadStalled, name: "hangs", stalls: "uploader", tiered: true, properties: often,
		play: func(s *scene) {
			s.shortenDelay()
			s.tierSegments("orders", 1)
			s.store.Stall(testhooks.DiskWrites, "")
			s.writeSegments("orders", 1, time.Time{})
			s.await("a copy", func() bool { return s.store.Stalled() > 0 })
			s.seeSaying(ordersPartition, "object storage to take an object")
			s.byHand("repair object storage", s.store.Repair)
		},
	}, scenario{
		code: finding.TierUploadStalled, name: "never begins", tiered: true,
		play: func(s *scene) {
			s.shortenDelay()
			s.cluster.CreateTopic("orders", 1, "remote.storage.enable", "true", "segment.ms", "1000")
			s.writeSegments("orders", 2, time.Time{})
			restore := s.damageFirstSegment("orders-0")
			s.seeSaying(ordersPartition, "the copy of its segment that ends at offset 1 to begin")
			s.byHand("restore a damaged segment", restore)
		},
	}, scenario{
		code: finding.TierUploadStalled, name: "fails", tiered: true, properties: often,
		play: func(s *scene) {
			s.shortenDelay()
			s.tierSegments("orders", 1)
			s.store.Fail(testhooks.DiskWrites, "")
			s.writeSegments("orders", 1, time.Time{})
			s.seeSaying(ordersPartition, "fails its requests")
			s.byHand("repair object storage", s.store.Repair)
		},
	}, scenario{
		code: finding.TierNotConfigured, tiered: true, properties: often,
		play: func(s *scene) {
			restartWithTier := func(enabled string) {
				s.cluster.StopNode(1)
				s.cluster.SetProperty(1, "remote.log.storage.system.enable", enabled)
				s.cluster.StartNode(1)
			}
			s.cluster.CreateTopic("orders", 1, "remote.storage.enable", "true")
			restartWithTier("false")
			s.see("topic/orders/node/1")
			s.byHand("set remote.log.storage.system.enable=true on node 1", func() { restartWithTier("true") })
		},
	})
}

// damageFirstSegment restarts node 1 with a bad byte in a log, and returns a function that restarts it with the log as it was.
func (s *scene) damageFirstSegment(log string) (restore func()) {
	s.cluster.StopNode(1)
	putBack := s.keepFiles(func() testhooks.Disk { return s.disk(1) }, "/data/"+log)
	s.must(s.disk(1).Damage("/data/"+log+"/"+segmentZero, 80))
	s.cluster.StartNode(1)
	return func() {
		s.cluster.StopNode(1)
		putBack()
		s.cluster.StartNode(1)
	}
}

// writeSegments writes records with one key, each in a segment of its own if segment.ms is a second. Their timestamps begin at a time,
// or now if that is zero.
func (s *scene) writeSegments(topic string, n int, from time.Time) {
	for i := range n {
		time.Sleep(2 * time.Second)
		r := &kgo.Record{Topic: topic, Key: []byte("key"), Value: make([]byte, 100)}
		if !from.IsZero() {
			r.Timestamp = from.Add(time.Duration(i) * 2 * time.Second)
		}
		s.must(s.writer.ProduceSync(s.Context(), r).FirstErr())
	}
}

// tierSegments creates a tiered topic, and returns the objects of its first segments once only object storage has these.
func (s *scene) tierSegments(topic string, n int) (objects []string) {
	s.cluster.CreateTopic(topic, 1, "remote.storage.enable", "true", "segment.ms", "1000", "local.retention.bytes", "1", "file.delete.delay.ms", "0")
	s.writeSegments(topic, n+1, time.Time{})
	segments := func(d testhooks.Disk, dir string) []string {
		return slices.DeleteFunc(d.List(dir), func(name string) bool { return !strings.HasSuffix(name, ".log") })
	}
	s.await("the copies", func() bool {
		objects = segments(s.store, storeRoot)
		return len(objects) == n && len(segments(s.disk(1), "/data/"+topic+"-0")) == 1
	})
	return objects
}

// commit commits an offset in partition 0 for a group without members.
func (s *scene) commit(group, topic string, offset int64) {
	s.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	s.await("a commit", func() bool { return s.admin.CommitAllOffsets(s.Context(), group, offsets) == nil })
}

// beginTransactionWithoutCoordinator writes a transactional batch to partition 0 on node 1, as a late write through an old broker could.
func (s *scene) beginTransactionWithoutCoordinator(topic string, at time.Time) {
	options := record.NewBuilderOptions()
	options.ProducerID, options.ProducerEpoch, options.BaseSequence, options.Transactional = 4711, 0, 0, true
	batch := record.NewBuilder(options)
	batch.Append(record.Record{Timestamp: at.UnixMilli()})
	request := &kmsg.ProduceRequest{TransactionID: new("gone"), Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.Build(nil)}}},
	}}
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(request.Key(), 11) // later ones add the partition to a transaction
	response, err := request.RequestWith(s.Context(), s.cluster.Client(kgo.MaxVersions(versions)).Broker(1))
	s.must(err)
	if code := response.Topics[0].Partitions[0].ErrorCode; code != 0 {
		s.Fatalf("the write is refused with the code %d", code)
	}
}
