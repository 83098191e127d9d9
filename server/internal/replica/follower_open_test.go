package replica

import (
	"sync"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Node 2 follows two partitions in one directory with one fetcher. The log of partition 0 is cold, and its opening hangs.
func TestOpeningAFollowersLogHoldsUpNoOtherPartition(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*testing.T, *clique)
		done   func(*Partition) bool
	}{
		"for new records": {
			func(t *testing.T, c *clique) { check(t, "append", c.nodes[1].append("t", 0, 1, "c").Err, nil) },
			func(p *Partition) bool { return p.log.EndOffset() == 3 },
		},
		"for a new log start": {
			func(t *testing.T, c *clique) {
				p, _ := c.nodes[1].m.find("t", kafka.TopicID{}, 0)
				check(t, "the leader's start has moved", p.advanceLogStart(1), true)
			},
			func(p *Partition) bool { return p.log.StartOffset() == 1 },
		},
	} {
		t.Run(name, func(t *testing.T) {
			disks := map[int32]*vfs.Fail{}
			all := cliqueOf(t, 2, func(o *Options) {
				disks[o.NodeID] = vfs.NewFail(o.FS)
				o.FS, o.Budget = disks[o.NodeID], nil
			})
			defer all.close()
			all.apply(topicRecords("t", idT, 0, "min.insync.replicas", "2")...)
			all.apply(partitionRecord(idT, 0, 0, 1, 2), partitionRecord(idT, 1, 0, 1, 2))
			check(t, "append", all.nodes[1].append("t", 0, -1, "a", "b").Err, nil)
			cold, _ := all.nodes[2].m.find("t", kafka.TopicID{}, 0)
			until(t, "a cold log", cold.log.Cool)

			begun, responds := make(chan struct{}), make(chan struct{})
			respond := sync.OnceFunc(func() { close(responds) })
			defer respond()
			disks[2].Add(&vfs.Rule{Ops: vfs.OpReadDir, Path: "t-0", Times: 1, Hook: func(vfs.Op, string) {
				close(begun)
				<-responds
			}})
			c.change(t, all)
			<-begun
			check(t, "an append to the other partition", all.nodes[1].append("t", 1, -1, "x").Err, nil)
			respond()
			until(t, "the change on the follower", func() bool { return c.done(cold) })
		})
	}
}

func TestWhichResponsesOpenAFollowersLog(t *testing.T) {
	c := cliqueOf(t, 2, nil)
	defer c.close()
	c.apply(topicRecords("t", idT, 0, "min.insync.replicas", "2")...)
	c.apply(partitionRecord(idT, 0, 0, 1, 2), partitionRecord(idT, 1, 0, 1, 2))
	check(t, "append", c.nodes[1].append("t", 0, -1, "a").Err, nil)
	cold, _ := c.nodes[2].m.find("t", kafka.TopicID{}, 0)
	unused, _ := c.nodes[2].m.find("t", kafka.TopicID{}, 1)
	until(t, "a cold log", cold.log.Cool)
	type response = wire.FetchResponsePartitions
	for name, row := range map[string]struct {
		change func(*response)
		opens  bool
	}{
		"a new watermark":     {func(r *response) { r.HighWatermark = 1 }, false},
		"another leader":      {func(r *response) { r.ErrorCode = kafka.NotLeaderOrFollower }, false},
		"records":             {func(r *response) { r.Records = batchOf("b") }, true},
		"a divergence":        {func(r *response) { r.DivergingEpoch.Epoch = 0 }, true},
		"a new log start":     {func(r *response) { r.LogStartOffset = 1 }, true},
		"offset out of range": {func(r *response) { r.ErrorCode = kafka.OffsetOutOfRange }, true},
	} {
		r := wire.NewFetchResponsePartitions()
		row.change(&r)
		check(t, name, follower{cold}.MustOpen(&r), row.opens)
		check(t, name+" for a log without records", follower{unused}.MustOpen(&r), false)
	}
}
