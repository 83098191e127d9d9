package replica

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// slowSyncs makes each sync of records take the given time.
func slowSyncs(disk *vfs.Fail, sync time.Duration) {
	for _, files := range []string{"*.log", "millrace-journal.*"} {
		disk.Add(&vfs.Rule{Ops: vfs.OpSync, Path: files, Hook: delay(sync)})
	}
}

// slowFollower makes node 1 lead topic t. Node 2 follows, and each sync of its records takes the given time. The first record is written.
func slowFollower(t *testing.T, sync time.Duration, settings ...string) *clique {
	c := cliqueOf(t, 1, nil)
	disk := vfs.NewFail(vfs.NewMem())
	c.start(2, disk, nil)
	c.apply(topicRecords("t", idT, 0, settings...)...)
	c.apply(partitionRecord(idT, 0, 0, 1, 2))
	check(t, "the first append", c.nodes[1].append("t", 0, -1, "a").Err, nil)
	time.Sleep(time.Second)
	slowSyncs(disk, sync)
	return c
}

// TestAnAcknowledgementComesWithTheFollowersFlush: it comes neither before a flush that the settings promise, nor any later.
func TestAnAcknowledgementComesWithTheFollowersFlush(t *testing.T) {
	for name, topic := range map[string]struct {
		settings []string
		every    int // of the records, one in so many waits for the flush; 0: none
	}{
		"disk":             {[]string{"durability", "disk"}, 1},
		"cache":            {[]string{"durability", "cache"}, 0},
		"flush.messages=1": {[]string{"durability", "cache", "flush.messages", "1"}, 1},
		"flush.messages=3": {[]string{"durability", "cache", "flush.messages", "3"}, 3},
	} {
		for _, ms := range []time.Duration{5, 25, 45, 130, 700} {
			sync := ms * time.Millisecond
			t.Run(fmt.Sprint(name, "/", sync), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := slowFollower(t, sync, topic.settings...)
					defer c.close()
					for record := 2; record <= 7; record++ {
						begun, want := time.Now(), time.Duration(0)
						if topic.every > 0 && record%topic.every == 0 {
							want = sync
						}
						check(t, "append", c.nodes[1].append("t", 0, -1, "b").Err, nil)
						check(t, fmt.Sprint("the wait of record ", record), time.Since(begun), want)
					}
				})
			})
		}
	}
}

// TestAFollowerAsksSeldomAtRest: it stops asking every few milliseconds once no flush is awaited.
func TestAFollowerAsksSeldomAtRest(t *testing.T) {
	for _, durability := range []string{"disk", "cache"} {
		t.Run(durability, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := slowFollower(t, 130*time.Millisecond, "durability", durability)
				defer c.close()
				check(t, "append", c.nodes[1].append("t", 0, -1, "b").Err, nil)
				reads := &c.nodes[1].m.topics.byName("t").fetchRequests
				before := reads.Load()
				time.Sleep(5 * time.Second)
				if n := reads.Load() - before; n > 25 { // a parked request reads twice
					t.Errorf("the leader read %d times in five seconds", n)
				}
			})
		})
	}
}

// TestALowerFlushMessagesStartsTheFlush: the replicas no longer count what they have appended, and no append may come to start the flush.
func TestALowerFlushMessagesStartsTheFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := slowFollower(t, 5*time.Millisecond, "durability", "cache")
		defer c.close()
		c.apply(topicRecords("t", idT, 0, "flush.messages", "1")[1])
		time.Sleep(time.Second)
		for id, n := range c.nodes {
			check(t, fmt.Sprint("flushed by node ", id), n.m.topics.byName("t").partition(0).log.Flushed(), int64(1))
		}
	})
}

// TestAnAppendInClassCacheIsReportedAtOnce: the report does not wait for the flush of another partition.
func TestAnAppendInClassCacheIsReportedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := slowFollower(t, time.Second, "durability", "disk")
		defer c.close()
		other := kafka.TopicID{15: 99}
		c.apply(append(topicRecords("other", other, 0, "durability", "cache"), partitionRecord(other, 0, 0, 1, 2))...)
		check(t, "append", c.nodes[1].append("other", 0, -1, "a").Err, nil)
		time.Sleep(5 * time.Second)
		slow := c.nodes[1].appendAsync("t", 0, -1, batchOf("b"))
		time.Sleep(101 * time.Millisecond)
		begun := time.Now()
		check(t, "append", c.nodes[1].append("other", 0, -1, "b").Err, nil)
		if took := time.Since(begun); took > 20*time.Millisecond { // until the next request
			t.Errorf("the acknowledgement took %v", took)
		}
		check(t, "the append in class disk", (<-slow).Err, nil)
	})
}
