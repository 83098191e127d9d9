package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// The log has offset 0 from epoch 0 and offset 1 from epoch 1, both above its high watermark. Epoch 2 has no leader.
func TestALeaderlessReplicaTakesAMissedStart(t *testing.T) {
	for name, row := range map[string]struct {
		leaderEpoch, lastEpoch int32
		entry, want            int64
		takes                  bool
	}{
		"from a shorter log":          {2, 0, 1, 1, true},
		"from an emptied log":         {2, kafka.NoEpoch, 2, 2, true},
		"not from a diverged log":     {2, 0, 2, 0, false},
		"not beyond its end":          {2, kafka.NoEpoch, 3, 0, false},
		"not from a delayed response": {1, 0, 1, 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := doubted{clique: cliqueOf(t, 0, nil)}
				defer c.close()
				c.start(1, vfs.NewMem(), nil)
				c.apply(topicRecords("t", idT, 0, "min.insync.replicas", "2")...)
				c.apply(partitionRecord(idT, 0, 0, 1, 2))
				n := c.nodes[1]
				check(t, "append", n.append("t", 0, 1, "a").Err, nil)
				c.elect(1, 1, 2)
				check(t, "append", n.append("t", 0, 1, "b").Err, nil)
				c.elect(kafka.NoNode, []int32{}...)
				n.m.TakeStarts([]wire.BrokerHeartbeatResponseLogStarts{
					{TopicID: idT, LeaderEpoch: row.leaderEpoch, LastEpoch: row.lastEpoch, StartOffset: row.entry},
				})
				time.Sleep(time.Second)
				var r wire.BrokerHeartbeatRequest
				n.m.FillHeartbeat(&r)
				check(t, "the report", r.LogEnds, []wire.BrokerHeartbeatRequestLogEnds{
					{TopicID: idT, LeaderEpoch: 2, LastEpoch: 1, StartOffset: row.want, EndOffset: 2, TakesStart: row.takes},
				})
			})
		})
	}
}
