package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Brokers whose files differ, as during a rolling change.

// ownFile gives a broker its own log.durability, and its own log.flush.interval.messages unless that is 0.
func ownFile(class Durability, flushMessages int64) func(*Options) {
	return func(o *Options) {
		o.TopicConfig = func(image *metadata.Image, topic string) (commitlog.Config, TopicConfig) {
			log, own := configOf(image, topic)
			if own.Durability = class; flushMessages > 0 {
				log.FlushMessages = flushMessages
			}
			return log, own
		}
	}
}

// TestAFormerLeaderFlushesForALeaderInClassDisk: it has followed such a leader before, and no append comes to start the flush.
func TestAFormerLeaderFlushesForALeaderInClassDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cliqueOf(t, 1, nil)
		defer c.close()
		c.start(2, vfs.NewMem(), ownFile(DurabilityCache, 0))
		c.apply(append(topicRecords("t", idT, 0), partitionRecord(idT, 0, 0, 1, 2))...)
		for _, next := range []int32{2, 1} {
			time.Sleep(time.Second)
			check(t, "append", c.nodes[3-next].append("t", 0, -1, "a").Err, nil)
			change := wire.NewPartitionChangeRecord()
			change.TopicID, change.PartitionID, change.Leader = idT, 0, next
			c.apply(change)
		}
		time.Sleep(2 * time.Second)
		check(t, "the new leader knows its watermark", c.nodes[1].m.topics.byName("t").partition(0).highWatermarkKnown(), true)
	})
}

// TestALeaderInClassCacheWaitsForAFollowerInClassDisk: after a power failure, that follower claims to have all that was acknowledged.
func TestALeaderInClassCacheWaitsForAFollowerInClassDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cliqueOf(t, 1, ownFile(DurabilityCache, 0))
		defer c.close()
		disk := vfs.NewFail(vfs.NewMem())
		c.start(2, disk, ownFile(DurabilityDisk, 0))
		c.apply(append(topicRecords("t", idT, 0), partitionRecord(idT, 0, 0, 1, 2))...)
		time.Sleep(time.Second)
		slowSyncs(disk, 100*time.Millisecond)
		check(t, "append", c.nodes[1].append("t", 0, -1, "a").Err, nil)
		check(t, "flushed by the follower", c.nodes[2].m.topics.byName("t").partition(0).log.Flushed(), int64(1))
	})
}

// TestAFollowerFlushesForALeaderInClassDisk: log.durability differs between the brokers, as during a rolling change of their files.
func TestAFollowerFlushesForALeaderInClassDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cliqueOf(t, 1, nil)
		defer c.close()
		for id := int32(2); id <= 3; id++ {
			c.start(id, vfs.NewMem(), ownFile(DurabilityCache, 0))
		}
		c.apply(topicRecords("t", idT, 0)...)
		c.apply(partitionRecord(idT, 0, 0, 2, 1, 3))
		replica := func(id int32) *Partition { return c.nodes[id].m.topics.byName("t").partition(0) }
		appendTo := func(leader int32, flushed int64) {
			t.Helper()
			begun := time.Now()
			check(t, "append", c.nodes[leader].append("t", 0, -1, "a").Err, nil)
			check(t, "its wait", time.Since(begun), time.Duration(0))
			time.Sleep(time.Second)
			check(t, "flushed by the follower", replica(3).log.Flushed(), flushed)
		}
		elect := func(leader int32) {
			change := wire.NewPartitionChangeRecord()
			change.TopicID, change.PartitionID, change.Leader = idT, 0, leader
			c.apply(change)
			time.Sleep(2 * time.Second)
		}
		time.Sleep(time.Second)
		appendTo(2, 0)
		elect(1)
		check(t, "the new leader knows its watermark", replica(1).highWatermarkKnown(), true)
		appendTo(1, 2)
		elect(2)
		appendTo(2, 2)
	})
}
