package replica

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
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
			response := c.nodes[1].appendAsync("t", 0, -1, batchOf("a"))
			if synctest.Wait(); len(response) > 0 {
				time.Sleep(3 * time.Millisecond)
				continue
			}
			c.reach(2, false)
			begun := time.Now()
			check(t, "the append that waited", (<-response).Err, nil)
			if took := time.Since(begun); took < 900*time.Millisecond || took > 1500*time.Millisecond {
				t.Errorf("it waited %v", took)
			}
			return
		}
		t.Error("the watermark never waited")
	})
}

// throttleSide limits what node 1 sends of topic t as "leader", or what node 2 fetches of it as "follower".
func throttleSide(c *clique, side, rate string) {
	node, all := map[string]string{"leader": "1", "follower": "2"}[side], "*"
	c.apply(
		&wire.ConfigRecord{ResourceType: int8(kafka.ResourceBroker), ResourceName: node, Name: side + ".replication.throttled.rate", Value: &rate},
		&wire.ConfigRecord{ResourceType: int8(kafka.ResourceTopic), ResourceName: "t", Name: side + ".replication.throttled.replicas", Value: &all},
	)
}

// TestAThrottleDoesNotHoldAFollowerThatHasCaughtUp: the leader may be waiting for it already. Its last fetch used up a minute of the rate.
func TestAThrottleDoesNotHoldAFollowerThatHasCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := trailing(t, nil, nil)
		defer c.close()
		throttleSide(c, "follower", "1000")
		check(t, "the large append", c.nodes[1].append("t", 0, -1, strings.Repeat("x", 60_000)).Err, nil)
		time.Sleep(2 * time.Second)
		check(t, "members of the ISR", len(c.isr("t", 0)), 2)
	})
}

// TestAThrottleDoesNotHoldAProposedFollower: writes wait for it, and without a controller no image shows it in the ISR.
func TestAThrottleDoesNotHoldAProposedFollower(t *testing.T) {
	for _, side := range []string{"leader", "follower"} {
		t.Run(side, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := trailing(t, nil, nil)
				defer c.close()
				c.nodes[1].cluster.alter = failAlter
				throttleSide(c, side, "1000")
				time.Sleep(2 * time.Second)
				for _, size := range []int{60_000, 1, 1} {
					sent := time.Now()
					check(t, "append", c.nodes[1].append("t", 0, -1, strings.Repeat("x", size)).Err, nil)
					if took := time.Since(sent); took != 10*time.Millisecond {
						t.Fatalf("an append of %d bytes takes %v, and not the time of the follower's sync", size, took)
					}
				}
			})
		})
	}
}

// TestAThrottleDoesNotHoldAnAwaitedFollower: producers write more than the rate, so it is used up as the watermark begins to wait.
func TestAThrottleDoesNotHoldAnAwaitedFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := trailing(t, nil, nil)
		defer c.close()
		throttleSide(c, "leader", "250000")
		for begun := time.Now(); len(c.isr("t", 0)) < 2; time.Sleep(3 * time.Millisecond) {
			sent := time.Now()
			check(t, "append", c.nodes[1].append("t", 0, -1, strings.Repeat("x", 1000)).Err, nil)
			if took := time.Since(sent); took > 100*time.Millisecond || time.Since(begun) > 12*time.Second {
				t.Fatalf("%v after the start the follower has not joined, and an append takes %v", time.Since(begun), took)
			}
		}
	})
}

// TestAThrottleDoesNotHoldTheFollowerOfAnIdlePartition: it joins without a record of the leader epoch, while partition 0 uses up the rate.
func TestAThrottleDoesNotHoldTheFollowerOfAnIdlePartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cliqueOf(t, 2, nil)
		defer c.close()
		c.apply(append(topicRecords("t", idT, 0), partitionRecord(idT, 0, 0, 1, 2), partitionRecord(idT, 1, 0, 1, 2))...)
		check(t, "the first append", c.nodes[1].append("t", 1, -1, "a").Err, nil)
		c.reach(2, false)
		time.Sleep(6 * time.Second)
		for _, leader := range []int32{-1, 1} {
			change := wire.NewPartitionChangeRecord()
			change.TopicID, change.PartitionID, change.Leader = idT, 1, leader
			c.apply(change)
			time.Sleep(time.Second)
		}
		throttleSide(c, "follower", "1000")
		check(t, "the large append", c.nodes[1].append("t", 0, -1, strings.Repeat("x", 20_000)).Err, nil)
		c.nodes[1].cluster.alter = failAlter
		c.reach(2, true)
		time.Sleep(2 * time.Second)
		sent := time.Now()
		check(t, "append", c.nodes[1].append("t", 1, -1, "b").Err, nil)
		check(t, "its time", time.Since(sent), time.Duration(0))
	})
}

func failAlter(context.Context, *wire.AlterPartitionRequest) (*wire.AlterPartitionResponse, error) {
	return nil, kafka.NetworkException
}
