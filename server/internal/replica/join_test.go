package replica

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// trailing makes node 1 lead topic t alone. Node 2 is outside the ISR, and each of its syncs takes 10 ms.
func trailing(t *testing.T, leader, follower func(*Options)) *clique {
	c, disk := cliqueOf(t, 1, leader), vfs.NewFail(vfs.NewMem())
	c.start(2, disk, follower)
	slowSyncs(disk, 10*time.Millisecond)
	partition := partitionRecord(idT, 0, 0, 1, 2)
	partition.Isr = []int32{1}
	c.reach(2, false) // or it would join the empty log
	c.apply(append(topicRecords("t", idT, 0), partition)...)
	check(t, "the first append", c.nodes[1].append("t", 0, -1, "a").Err, nil)
	c.reach(2, true)
	return c
}

// TestASlowerFollowerJoinsUnderLoad: the watermark is ahead of each position that it reports, until it waits for the follower.
func TestASlowerFollowerJoinsUnderLoad(t *testing.T) {
	disk, cache, synced := ownFile(DurabilityDisk, 0), ownFile(DurabilityCache, 0), ownFile(DurabilityCache, 1)
	for name, files := range map[string]struct{ leader, follower func(*Options) }{
		"disk": {disk, disk}, "flush.messages=1": {synced, synced},
		"cache behind disk": {disk, cache}, "disk behind cache": {cache, disk}, "flush.messages=1 behind cache": {cache, synced},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := trailing(t, files.leader, files.follower)
				defer c.close()
				for begun := time.Now(); len(c.isr("t", 0)) < 2; time.Sleep(3 * time.Millisecond) {
					sent := time.Now()
					check(t, "append", c.nodes[1].append("t", 0, -1, "a").Err, nil)
					if took := time.Since(sent); took > 30*time.Millisecond || time.Since(begun) > 3*time.Second {
						t.Fatalf("%v after the start the follower has not joined, and an append takes %v", time.Since(begun), took)
					}
				}
			})
		})
	}
}

// TestTheWaitForAJoiningFollowerEnds: it is cut off while the watermark waits for it, and no fetch comes that could end the wait.
func TestTheWaitForAJoiningFollowerEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := trailing(t, nil, nil)
		defer c.close()
		for range 1000 {
			answer := c.nodes[1].appendAsync("t", 0, -1, batchOf("a"))
			if synctest.Wait(); len(answer) > 0 {
				time.Sleep(3 * time.Millisecond)
				continue
			}
			c.reach(2, false)
			begun := time.Now()
			check(t, "the append that waited", (<-answer).Err, nil)
			if took := time.Since(begun); took < 900*time.Millisecond || took > 1500*time.Millisecond {
				t.Errorf("it waited %v", took)
			}
			return
		}
		t.Error("the watermark never waited")
	})
}

// TestAThrottleDoesNotHoldAFollowerThatHasCaughtUp: the leader may be waiting for it already. Its last fetch used up a minute of the rate.
func TestAThrottleDoesNotHoldAFollowerThatHasCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := trailing(t, nil, nil)
		defer c.close()
		rate, all := "1000", "*"
		c.apply(
			&wire.ConfigRecord{ResourceType: int8(kafka.ResourceBroker), ResourceName: "2", Name: "follower.replication.throttled.rate", Value: &rate},
			&wire.ConfigRecord{ResourceType: int8(kafka.ResourceTopic), ResourceName: "t", Name: "follower.replication.throttled.replicas", Value: &all},
		)
		check(t, "the large append", c.nodes[1].append("t", 0, -1, strings.Repeat("x", 60_000)).Err, nil)
		time.Sleep(2 * time.Second)
		check(t, "members of the ISR", len(c.isr("t", 0)), 2)
	})
}
