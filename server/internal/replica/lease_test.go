package replica

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// leasedCluster is a Cluster with a lease that the test ends and renews.
type leasedCluster struct {
	Cluster
	expired atomic.Bool
	term    time.Duration
}

func (c *leasedCluster) LongestTerm() time.Duration { return c.term }

func (c *leasedCluster) Current() bool { return !c.expired.Load() }

// leasedLeader returns node 1 with three records in each of the topics t, which node 2 follows, and u, which has no other replica.
// t is in leader epoch 1, and its records are from epoch 0.
func leasedLeader(t *testing.T) (*node, *leasedCluster) {
	lease := new(leasedCluster)
	n := newNode(t, vfs.NewMem(), func(o *Options) { lease.Cluster, o.Cluster = o.Cluster, lease }).load()
	t.Cleanup(func() { n.close() })
	n.apply(topicRecords("u", idU, 1)...)
	n.apply(&wire.TopicRecord{Name: "t", TopicID: idT}, partitionRecord(idT, 0, 0, 1, 2))
	for _, topic := range []string{"t", "u"} {
		check(t, "append", n.append(topic, 0, 1, "a", "b", "c").Err, nil)
	}
	n.apply(partitionRecord(idT, 0, 1, 1, 2))
	return n, lease
}

// followTo has node 2 report that it has t up to an offset.
func followTo(t *testing.T, n *node, offset int64) {
	until(t, "the watermark", func() bool {
		r := fetchOf("t", offset)
		r.ReplicaID, r.ReplicaEpoch, r.Partitions[0].FlushedOffset = 2, -1, offset
		return n.fetch(r).Responses[0].HighWatermark == offset
	})
}

// absences asks a replica of a log of three records everything whose answer says that something does not exist.
func absences(n *node, topic string, epoch int32) map[string]any {
	list := func(timestamp int64) kafka.ErrorCode {
		_, err := n.m.ListOffsets(OffsetQuery{Topic: topic, CurrentLeaderEpoch: -1, Timestamp: timestamp, ReplicaID: consumerReplica})
		return kafka.CodeOf(err)
	}
	endOf := func(epoch int32) kafka.ErrorCode {
		_, err := n.m.OffsetForLeaderEpoch(topic, 0, -1, epoch)
		return kafka.CodeOf(err)
	}
	diverging := fetchOf(topic, 9)
	diverging.Partitions[0].LastFetchedEpoch = epoch
	deleted := make(chan error, 1)
	n.m.DeleteRecords(topic, 0, 9, time.Second, func(_ int64, err error) { deleted <- err })
	return map[string]any{
		"fetch beyond the end":  kafka.CodeOf(n.fetch(fetchOf(topic, 9)).Responses[0].Err),
		"where the log differs": n.fetch(diverging).Responses[0].Diverging.Offset,
		"watermark at the end":  n.fetch(fetchOf(topic, 3)).Responses[0].HighWatermark,
		"latest":                list(kafka.TimestampLatest),
		"largest timestamp":     list(kafka.TimestampMax),
		"late timestamp":        list(1 << 60),
		"end of the epoch":      endOf(epoch),
		"end of a later epoch":  endOf(epoch + 1),
		"delete beyond the end": kafka.CodeOf(<-deleted),
		"has all":               n.m.CheckLeader(topic, 0) == nil,
	}
}

func TestALeaderWithoutALeaseReportsNothingAsMissing(t *testing.T) {
	n, lease := leasedLeader(t)
	followTo(t, n, 3)
	sure := map[string]any{
		"fetch beyond the end": kafka.OffsetOutOfRange, "where the log differs": int64(3), "watermark at the end": int64(3),
		"latest": kafka.None, "largest timestamp": kafka.None, "late timestamp": kafka.None,
		"end of the epoch": kafka.None, "end of a later epoch": kafka.None, "delete beyond the end": kafka.OffsetOutOfRange, "has all": true,
	}
	check(t, "with a lease", absences(n, "t", 1), sure)

	lease.expired.Store(true)
	check(t, "without", absences(n, "t", 1), map[string]any{
		"fetch beyond the end": kafka.NotLeaderOrFollower, "where the log differs": int64(-1), "watermark at the end": int64(-1),
		"latest": kafka.OffsetNotAvailable, "largest timestamp": kafka.OffsetNotAvailable, "late timestamp": kafka.OffsetNotAvailable,
		"end of the epoch": kafka.NotLeaderOrFollower, "end of a later epoch": kafka.NotLeaderOrFollower, "delete beyond the end": kafka.NotLeaderOrFollower, "has all": false,
	})
	check(t, "a hint that names this broker", n.fetch(fetchOf("t", 9)).Responses[0].Leader.Known, false)
	check(t, "the only replica", absences(n, "u", 0), sure)

	check(t, "the records that it has", values(t, &n.fetch(fetchOf("t", 0)).Responses[0]), []string{"a", "b", "c"})
	for _, timestamp := range []int64{kafka.TimestampEarliest, 0} {
		found, err := n.m.ListOffsets(OffsetQuery{Topic: "t", CurrentLeaderEpoch: -1, Timestamp: timestamp, ReplicaID: consumerReplica})
		check(t, "an offset that it has", []any{found.Offset, err}, []any{int64(0), nil})
	}
	end, err := n.m.OffsetForLeaderEpoch("t", 0, -1, 0)
	check(t, "the end of an earlier epoch", []any{end, err}, []any{EpochEnd{0, 3}, nil})

	lease.expired.Store(false)
	check(t, "with a lease again", absences(n, "t", 1), sure)
}

// After a start, or an election, the watermark is lower than what consumers have read until the followers have fetched.
func TestANewLeaderReportsNoWatermarkBeforeItKnowsIt(t *testing.T) {
	n, _ := leasedLeader(t)
	for _, offset := range []int64{0, 3} {
		got := n.fetch(fetchOf("t", offset)).Responses[0]
		check(t, "before", []any{got.Err, got.HighWatermark, got.LastStableOffset}, []any{nil, int64(-1), int64(-1)})
	}
	followTo(t, n, 3)
	check(t, "after", n.fetch(fetchOf("t", 3)).Responses[0].HighWatermark, int64(3))
}

// A consumer that names no leader epoch comes to a former leader, which has the new metadata and not yet the new records.
func TestAFollowerReportsNoOffsetAsBeyondTheEnd(t *testing.T) {
	n, _ := leasedLeader(t)
	followTo(t, n, 2)
	n.apply(partitionRecord(idT, 0, 2, 2, 1))
	check(t, "beyond its end", kafka.CodeOf(n.fetch(fetchOf("t", 9)).Responses[0].Err), kafka.NotLeaderOrFollower)
	check(t, "beyond its watermark", n.fetch(fetchOf("t", 3)).Responses[0].HighWatermark, int64(-1))
	check(t, "at its watermark", n.fetch(fetchOf("t", 2)).Responses[0].HighWatermark, int64(2))
}

// The successor may acknowledge records before the former leader, whose lease is still valid, gets the metadata.
func TestALeaderThatHasResignedReportsNothingAsMissing(t *testing.T) {
	handOver := func(code kafka.ErrorCode) func(*node) {
		return func(n *node) {
			n.cluster.alter = func(context.Context, *wire.AlterPartitionRequest) (*wire.AlterPartitionResponse, error) {
				partitions := []wire.AlterPartitionResponsePartitions{{ErrorCode: code}}
				return &wire.AlterPartitionResponse{Topics: []wire.AlterPartitionResponseTopics{{TopicID: idT, Partitions: partitions}}}, nil
			}
			n.m.HandOver([]wire.BrokerHeartbeatResponseHandOvers{{TopicID: idT, LeaderEpoch: 1, Successor: 2}})
		}
	}
	damage := func(n *node) {
		p, _ := n.m.find("t", idT, 0)
		n.m.markCorrupt(p)
		n.m.forgetCorrupt(p) // or the next image would repeat the report
	}
	for name, c := range map[string]struct {
		resign  func(*node)
		inDoubt bool
	}{
		"an accepted handover":        {handOver(kafka.NewLeaderElected), true},
		"a handover that timed out":   {handOver(kafka.RequestTimedOut), true},
		"a repeated handover":         {handOver(kafka.FencedLeaderEpoch), true},
		"a refused handover":          {handOver(kafka.IneligibleReplica), false},
		"a handover that was ignored": {handOver(kafka.None), false},
		"a damaged log":               {damage, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, lease := leasedLeader(t)
				followTo(t, n, 3)
				lease.expired.Store(c.inDoubt)
				want := absences(n, "t", 1)
				lease.expired.Store(false)
				synctest.Wait()
				c.resign(n)
				synctest.Wait()
				check(t, "before the metadata", absences(n, "t", 1), want)

				stays := wire.NewPartitionChangeRecord()
				stays.TopicID, stays.PartitionID, stays.Isr = idT, 0, []int32{1, 2}
				n.apply(stays)
				check(t, "as the leader of the next partition epoch", n.m.CheckLeader("t", 0), nil)
			})
		})
	}
}
