package replica

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/wire"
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
		check(t, "the new leader knows its watermark", c.nodes[1].m.topics.byName("t").partition(0).knowsHigh(), true)
	})
}

// TestAFollowerThatFlushesMoreJoinsUnderLoad: the watermark does not wait for it, so it is always ahead of what the follower has flushed.
func TestAFollowerThatFlushesMoreJoinsUnderLoad(t *testing.T) {
	for name, file := range map[string]func(*Options){"flush.messages=1": ownFile(DurabilityCache, 1), "disk": ownFile(DurabilityDisk, 0)} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := cliqueOf(t, 1, ownFile(DurabilityCache, 0))
				defer c.close()
				disk := vfs.NewFail(vfs.NewMem())
				c.start(2, disk, file)
				for _, files := range []string{"*.log", "millrace-journal.*"} {
					disk.Add(&vfs.Rule{Ops: vfs.OpSync, Path: files, Hook: delay(10 * time.Millisecond)})
				}
				partition := partitionRecord(idT, 0, 0, 1, 2)
				partition.Isr = []int32{1}
				reach := func(reached bool) {
					c.mu.Lock()
					defer c.mu.Unlock()
					c.cut[2] = !reached
				}
				reach(false)
				c.apply(append(topicRecords("t", idT, 0), partition)...)
				for i := range 500 {
					check(t, "append", c.nodes[1].append("t", 0, -1, "a").Err, nil)
					reach(i > 0)
					time.Sleep(3 * time.Millisecond)
					if slices.Contains(c.nodes[1].m.topics.byName("t").partition(0).currentRole().isr, 2) {
						return
					}
				}
				t.Error("the follower has not joined the ISR")
			})
		})
	}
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
		for _, files := range []string{"*.log", "millrace-journal.*"} {
			disk.Add(&vfs.Rule{Ops: vfs.OpSync, Path: files, Hook: delay(100 * time.Millisecond)})
		}
		check(t, "append", c.nodes[1].append("t", 0, -1, "a").Err, nil)
		check(t, "flushed by the follower", c.nodes[2].m.topics.byName("t").partition(0).log.Flushed(), int64(1))
	})
}
