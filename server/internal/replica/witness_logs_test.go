package replica

import (
	"testing"
	"testing/synctest"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// The metadata has no mark of a crash, as after a snapshot that 0.10.0 has written.
func TestALeaderlessReplicaReportsAsAWitness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := doubted{clique: cliqueOf(t, 0, nil)}
		defer c.close()
		c.start(1, vfs.NewMem(), nil)
		c.apply(topicRecords("t", idT, 0, "min.insync.replicas", "2")...)
		c.apply(partitionRecord(idT, 0, 0, 1, 2))
		n := c.nodes[1]
		check(t, "append", n.append("t", 0, 1, "a").Err, nil)
		synctest.Wait()
		heartbeat := func() (r wire.BrokerHeartbeatRequest) {
			n.m.FillHeartbeat(&r)
			return r
		}
		check(t, "reports with a leader", len(heartbeat().WitnessLogs), 0)
		c.elect(kafka.NoNode, 2)
		for range 2 { // the controller may have changed
			r := heartbeat()
			check(t, "the reports that 0.10.0 reads", len(r.LogEnds), 0)
			check(t, "the report", r.WitnessLogs,
				[]wire.BrokerHeartbeatRequestWitnessLogs{{TopicID: idT, LeaderEpoch: 1, EndOffset: 1, TakesStart: true}})
		}
	})
}

func TestThePagesOfReportsGoThroughAllLeaderlessReplicas(t *testing.T) {
	s := heartbeatReports{leaderless: map[kafka.TopicIDPartition]*Partition{}}
	for i := range int32(6) {
		s.leaderless[kafka.TopicIDPartition{Partition: i}] = &Partition{index: i}
	}
	next := func() (indexes []int32) {
		for _, p := range s.nextPage(2) {
			indexes = append(indexes, p.index)
		}
		return indexes
	}
	check(t, "the first page", next(), []int32{0, 1})
	delete(s.leaderless, kafka.TopicIDPartition{Partition: 2})
	check(t, "the second page", next(), []int32{3, 4})
	check(t, "the last page", next(), []int32{5})
	check(t, "the first page again", next(), []int32{0, 1})
}

func TestAnEligibleReplicaPromptsAControllerOfTheLastRelease(t *testing.T) {
	for eligible, prompts := range map[int32]int{1: 1, 2: 0} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, vfs.NewMem(), nil).load()
			defer n.close()
			partition := partitionRecord(idT, 0, 0, 1, 2)
			partition.Leader, partition.Isr = kafka.NoNode, []int32{eligible}
			partition.Directories = []kafka.DirectoryID{n.m.dirs[0].ID, kafka.UnassignedDirectory}
			n.apply(append(topicRecords("t", idT, 0), &wire.RegisterBrokerRecord{BrokerID: 1}, partition)...)
			synctest.Wait()
			cluster := &fakeCluster{}
			n.m.cluster = cluster
			n.m.PromptElections([]wire.BrokerHeartbeatRequestWitnessLogs{{TopicID: idT}})
			check(t, "directories reported", len(cluster.assigned), prompts)
		})
	}
}
