package replica

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// slowPeers fetches one batch at a time, and fails from the offset in limit on.
type slowPeers struct {
	Peers
	limit *atomic.Int64
}

func (p slowPeers) Fetch(ctx context.Context, to int32, n, lane int, r *wire.FetchRequest) (*wire.FetchResponse, func(), error) {
	for _, topic := range r.Topics {
		for i := range topic.Partitions {
			if limit := p.limit.Load(); limit >= 0 && topic.Partitions[i].FetchOffset >= limit {
				return nil, nil, kafka.NetworkException
			}
			topic.Partitions[i].PartitionMaxBytes = 1
		}
	}
	return p.Peers.Fetch(ctx, to, n, lane, r)
}

// Node 3 has copied the beginning of a log in which node 1 has compacted "a" away. Node 2 has "a" and not the record that
// replaced it.
func TestAPartialCopyOfACompactedLog(t *testing.T) {
	for _, leader := range []int32{1, 2} {
		for _, stop := range []string{"none", "clean", "power cut"} {
			t.Run(fmt.Sprintf("next leader %d, stop %s", leader, stop), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { partialCopy(t, leader, stop) })
			})
		}
	}
}

func partialCopy(t *testing.T, leader int32, stop string) {
	var limit atomic.Int64
	slow := func(o *Options) {
		if o.NodeID == 3 {
			o.Peers = slowPeers{o.Peers, &limit}
		}
	}
	c := cliqueOf(t, 3, slow)
	defer c.close()
	afterTruncation := func(node int32, is bool) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.cut[node] = is
	}
	c.apply(topicRecords("t", idT, 0, compactedTopic...)...)
	c.apply(partitionRecord(idT, 0, 0, 1, 2, 3))
	for _, key := range []string{"a", "b", "c"} {
		c.nodes[1].put(0, key, key)
	}
	afterTruncation(2, true)
	for range 20 {
		c.nodes[1].put(0, "a", "later")
	}
	time.Sleep(time.Minute)
	limit.Store(1)
	time.Sleep(time.Minute)
	check(t, "the partial copy", c.nodes[3].keys(), []string{"b"})

	if stop != "none" {
		disk := c.nodes[3].fs.(*vfs.Mem)
		if stop == "power cut" {
			disk = disk.CrashClone(vfs.CrashOptions{})
		}
		c.nodes[3].close()
		c.start(3, disk, slow)
	}
	change := wire.NewPartitionChangeRecord()
	change.TopicID, change.PartitionID, change.Leader, change.Isr = idT, 0, leader, []int32{leader}
	c.apply(change)
	afterTruncation(2, false)
	limit.Store(-1)
	time.Sleep(time.Minute)
	check(t, "ISR", c.isr("t", 0), []int32{1, 2, 3})
	if leader == 2 {
		for id := range c.nodes {
			check(t, fmt.Sprint("the log of ", id), c.nodes[id].keys(), []string{"a", "b", "c"})
		}
	}
	check(t, "the copy began again", strings.Contains(c.nodes[3].logs.String(), "emptied a replica"), leader == 2)
}

// keys returns the keys of the records in the first segment of partition 0 of "t".
func (n *node) keys() (keys []string) {
	n.t.Helper()
	data, err := vfs.ReadFile(n.fs, "d1/t-0/00000000000000000000.log")
	for err == nil && len(data) > 0 {
		var batch record.Batch
		if batch, data, err = record.Next(data); err == nil {
			for r := range batch.Records(nil) {
				keys = append(keys, string(r.Key))
			}
		}
	}
	check(n.t, "read", err, nil)
	return keys
}

// Node 3 copies the gaps and an uncommitted record in one answer, and is eligible (ELR) when node 2 is elected without that record.
// The controller may elect node 3 at any moment, so it must keep the committed records.
func TestAnEligibleReplicaKeepsItsCompactedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var from atomic.Int64
		c := cliqueOf(t, 3, func(o *Options) { o.Peers = peersFrom{o.Peers, &from} })
		defer c.close()
		afterTruncation := func(nodes ...int32) {
			c.mu.Lock()
			defer c.mu.Unlock()
			for id := range c.nodes {
				c.cut[id] = slices.Contains(nodes, id)
			}
		}
		elect := func(leader int32, eligible ...int32) {
			change := wire.NewPartitionChangeRecord()
			change.TopicID, change.PartitionID = idT, 0
			change.Leader, change.Isr, change.EligibleLeaderReplicas = leader, []int32{leader}, eligible
			c.apply(change)
		}
		c.apply(topicRecords("t", idT, 0, compactedTopic...)...)
		c.apply(partitionRecord(idT, 0, 0, 2, 1, 3))
		afterTruncation(1, 3)
		c.nodes[2].put(0, "b", "b")
		for range 20 {
			c.nodes[2].put(0, "a", "a")
		}
		time.Sleep(time.Minute)
		c.apply(topicRecords("t", idT, 0, "internal.segment.bytes", "100000", "min.insync.replicas", "3")[1:]...)
		afterTruncation(3)
		time.Sleep(time.Minute) // node 1 has the gaps in its active segment

		afterTruncation(2)
		elect(1, 2)
		check(t, "append", (<-c.nodes[1].appendAsync("t", 0, 1, keyedBatch("uncommitted", ""))).Err, nil)
		time.Sleep(time.Minute)
		check(t, "ISR", c.isr("t", 0), []int32{1, 3})

		afterTruncation(1, 2, 3)
		from.Store(1) // node 2 fails before it could be copied anew
		elect(2, 1, 3)
		afterTruncation(1)
		time.Sleep(time.Minute)
		afterTruncation(1, 2)
		elect(3, 1, 2)
		time.Sleep(time.Minute)
		table, _ := c.nodes[3].table(0)
		check(t, "the committed records", table, map[string]string{"a": "a", "b": "b"})
	})
}

// peersFrom fails the fetches below an offset.
type peersFrom struct {
	Peers
	from *atomic.Int64
}

func (p peersFrom) Fetch(ctx context.Context, to int32, n, lane int, r *wire.FetchRequest) (*wire.FetchResponse, func(), error) {
	for _, topic := range r.Topics {
		if topic.Partitions[0].FetchOffset < p.from.Load() {
			return nil, nil, kafka.NetworkException
		}
	}
	return p.Peers.Fetch(ctx, to, n, lane, r)
}

// Node 1 has a record at offset 1 that no other replica got. The next leader's record at that offset is compacted away, and its epoch
// seems to begin at 2 in the batches. A broker that starts after a crash reads its epochs from them, and so does a new replica.
func TestDivergenceInAGap(t *testing.T) {
	for _, next := range []string{
		"the same leader", "a crashed leader", "a new replica", "a new replica that compacts", "a new replica, and compaction ends",
	} {
		t.Run(next, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := cliqueOf(t, 3, func(*Options) {})
				defer c.close()
				afterTruncation := func(nodes ...int32) {
					c.mu.Lock()
					defer c.mu.Unlock()
					for id := range c.nodes {
						c.cut[id] = slices.Contains(nodes, id)
					}
				}
				elect := func(leader int32) {
					change := wire.NewPartitionChangeRecord()
					change.TopicID, change.PartitionID, change.Leader, change.Isr = idT, 0, leader, []int32{leader}
					c.apply(change)
				}
				c.apply(topicRecords("t", idT, 0, compactedTopic...)...)
				c.apply(partitionRecord(idT, 0, 0, 1, 2, 3))
				afterTruncation(3)
				c.nodes[1].put(0, "first", "kept")
				afterTruncation(2, 3)
				check(t, "append", (<-c.nodes[1].appendAsync("t", 0, 1, keyedBatch("diverged", "x"))).Err, nil)
				afterTruncation(1, 2, 3)
				elect(2)
				c.nodes[2].put(0, "a", "replaced")
				c.nodes[2].put(0, "b", "kept")
				for range 20 {
					c.nodes[2].put(0, "a", "kept")
				}
				time.Sleep(time.Minute)
				switch next {
				case "a crashed leader":
					disk := c.nodes[2].fs.(*vfs.Mem).CrashClone(vfs.CrashOptions{All: true})
					check(t, "forget the recovery point", disk.Remove("d1/recovery-point-offset-checkpoint"), nil)
					c.nodes[2].close()
					c.start(2, disk, func(*Options) {})
				case "a new replica", "a new replica that compacts", "a new replica, and compaction ends":
					afterTruncation(1)
					time.Sleep(time.Minute)
					elect(3)
				}
				if next == "a new replica that compacts" { // the batch at 2 goes too
					for range 20 {
						c.nodes[3].put(0, "b", "kept")
					}
					time.Sleep(time.Minute)
				}
				if next == "a new replica, and compaction ends" {
					c.apply(setting("cleanup.policy", "delete"))
				}
				afterTruncation()
				time.Sleep(time.Minute)
				check(t, "only that record is cut", strings.Contains(c.nodes[1].logs.String(), "from=2 to=1"), !strings.Contains(next, "new"))
				elect(1)
				time.Sleep(time.Minute)
				table, _ := c.nodes[1].table(0)
				check(t, "the table", table, map[string]string{"first": "kept", "a": "kept", "b": "kept"})
			})
		})
	}
}

// Node 1 is away while its last record is compacted away. The leader knows where its own epoch began, so node 1 keeps its log.
func TestAFollowerThatEndsInAGapKeepsItsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cliqueOf(t, 2, func(*Options) {})
		defer c.close()
		afterTruncation := func(is bool) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.cut[1] = is
		}
		c.apply(topicRecords("t", idT, 0, compactedTopic...)...)
		c.apply(partitionRecord(idT, 0, 0, 1, 2))
		c.nodes[1].put(0, "first", "kept")
		c.nodes[1].put(0, "a", "replaced")
		afterTruncation(true)
		change := wire.NewPartitionChangeRecord()
		change.TopicID, change.PartitionID, change.Leader, change.Isr = idT, 0, 2, []int32{2}
		c.apply(change)
		c.nodes[2].put(0, "b", "kept")
		for range 20 {
			c.nodes[2].put(0, "a", "kept")
		}
		time.Sleep(time.Minute)
		afterTruncation(false)
		time.Sleep(time.Minute)
		check(t, "ISR", c.isr("t", 0), []int32{1, 2})
		check(t, "the copy began again", strings.Contains(c.nodes[1].logs.String(), "emptied a replica"), false)
	})
}
