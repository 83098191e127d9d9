package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// doubted is a partition whose leader, node 1, has started again with "a". Node 2 is in sync, has "b" above its watermark, and is cut off.
type doubted struct {
	*clique
	longer *vfs.Mem // the disk of node 2
}

func inDoubt(t *testing.T, name string, run func(*testing.T, doubted)) {
	inDoubtWith(t, name, nil, run)
}

// inDoubtWith changes the options of the leader.
func inDoubtWith(t *testing.T, name string, change func(*Options), run func(*testing.T, doubted)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			disk := vfs.NewMem()
			c := doubted{cliqueOf(t, 0, nil), vfs.NewMem()}
			defer c.close()
			c.start(1, disk, nil)
			c.start(2, c.longer, nil)
			c.apply(topicRecords("t", idT, 0, "min.insync.replicas", "2")...)
			c.apply(partitionRecord(idT, 0, 0, 2, 1))
			check(t, "append", c.nodes[2].append("t", 0, -1, "a").Err, nil)
			c.reach(false)
			check(t, "append", c.nodes[2].append("t", 0, 1, "b").Err, nil)
			c.nodes[1].close()
			c.start(1, disk, change)
			c.elect(1, 1, 2)
			run(t, c)
		})
	})
}

func (c doubted) reach(reached bool) {
	c.mu.Lock()
	c.cut[2] = !reached
	c.mu.Unlock()
	time.Sleep(1500 * time.Millisecond)
}

func (c doubted) elect(leader int32, isr ...int32) {
	change := wire.NewPartitionChangeRecord()
	change.TopicID, change.PartitionID, change.Leader, change.Isr = idT, 0, leader, isr
	c.apply(change)
}

// beyond returns the leader's answer to a consumer that has read "b".
func (c doubted) beyond() kafka.ErrorCode {
	return kafka.CodeOf(c.nodes[1].fetch(fetchOf("t", 2)).Responses[0].Err)
}

// expect checks the log of a follower, its objections, and how often it has set records aside.
func (c doubted) expect(node int32, objections int, cuts int64, log ...string) {
	c.t.Helper()
	var r wire.BrokerHeartbeatRequest
	m := c.nodes[node].m
	m.FillHeartbeat(&r)
	check(c.t, "objections", len(r.Objections), objections)
	check(c.t, "cuts", m.dirs[0].strays.truncations.Load(), cuts)
	check(c.t, "logs set aside", int64(len(m.dirs[0].strayLogs())), cuts)
	check(c.t, "the log", c.nodes[node].stored("t", 0), log)
}

func TestALeaderThatHasJustStarted(t *testing.T) {
	inDoubt(t, "yields to a longer log, and acknowledges nothing alone meanwhile", func(t *testing.T, c doubted) {
		c.reach(true)
		c.expect(2, 1, 0, "a", "b")
		check(t, "acks=1", c.nodes[1].append("t", 0, 1, "c").Err, kafka.NotLeaderOrFollower)
		c.elect(2, 2)
		until(t, "a full ISR", func() bool { return len(c.isr("t", 0)) == 2 })
		c.expect(1, 0, 0, "a", "b")
	})
	inDoubt(t, "stays if the longer log is damaged", func(t *testing.T, c doubted) {
		const name = "d1/t-0/00000000000000000000.log"
		c.stop(2)
		data, err := vfs.ReadFile(c.longer, name)
		check(t, "read the segment", err, nil)
		data[len(data)-2] ^= 1
		check(t, "write the segment", vfs.WriteFile(c.longer, name, data), nil)
		m := c.start(2, c.longer, nil).m
		c.reach(true)
		var heartbeat wire.BrokerHeartbeatRequest
		m.FillHeartbeat(&heartbeat)
		check(t, "objections", len(heartbeat.Objections), 0)
		check(t, "the repair has begun", m.corrupt.pending(), true)
	})
	inDoubt(t, "reports nothing as missing while a follower objects", func(t *testing.T, c doubted) {
		c.reach(true)
		check(t, "during the objection", c.beyond(), kafka.NotLeaderOrFollower)
		time.Sleep(6 * time.Second)
		check(t, "after the follower has agreed", c.beyond(), kafka.OffsetOutOfRange)
	})
	inDoubt(t, "reports nothing as missing when a follower without an epoch is ahead", func(t *testing.T, c doubted) {
		ahead := fetchOf("t", 5)
		ahead.ReplicaID, ahead.ReplicaEpoch = 2, -1
		c.nodes[1].fetch(ahead)
		check(t, "a consumer", kafka.CodeOf(c.nodes[1].fetch(fetchOf("t", 5)).Responses[0].Err), kafka.NotLeaderOrFollower)
	})
	const session = 18 * time.Second
	longLease := func(o *Options) { o.Cluster = &leasedCluster{Cluster: o.Cluster, term: session} }
	inDoubtWith(t, "reports nothing as missing for a whole lease after an objection", longLease, func(t *testing.T, c doubted) {
		c.reach(true)
		c.reach(false)
		time.Sleep(session - time.Second)
		check(t, "at the end of the lease", c.beyond(), kafka.NotLeaderOrFollower)
		time.Sleep(5 * time.Second)
		check(t, "with a later lease", c.beyond(), kafka.OffsetOutOfRange)
	})
	inDoubt(t, "keeps what it has acknowledged with acks=1", func(t *testing.T, c doubted) {
		check(t, "acks=1", c.nodes[1].append("t", 0, 1, "c").Err, nil)
		c.reach(true)
		c.expect(2, 0, 1, "a", "c")
	})
	inDoubt(t, "goes on if the controller does not replace it", func(t *testing.T, c doubted) {
		c.reach(true)
		time.Sleep(6 * time.Second)
		check(t, "acks=1", c.nodes[1].append("t", 0, 1, "c").Err, nil)
		until(t, "a full ISR", func() bool { return len(c.isr("t", 0)) == 2 })
		time.Sleep(time.Second)
		c.expect(2, 0, 1, "a", "c")
	})
	for name, isr := range map[string][]int32{"has joined the ISR": {2}, "has followed from within the ISR": {2, 1}} {
		inDoubt(t, "is like any other when it "+name, func(t *testing.T, c doubted) {
			c.elect(2, isr...)
			c.reach(true)
			if len(isr) == 2 {
				check(t, "append", c.nodes[2].append("t", 0, -1, "c").Err, nil)
			}
			c.reach(false)
			kept := c.nodes[1].stored("t", 0)
			check(t, "acks=1", c.nodes[2].append("t", 0, 1, "d").Err, nil)
			c.elect(1, 1, 2)
			c.reach(true)
			c.expect(2, 0, 0, kept...)
		})
	}
}
