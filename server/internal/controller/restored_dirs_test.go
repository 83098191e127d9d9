package controller

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// restores is a cluster whose brokers 1 and 2 have the partition t-0, with 2 as its leader.
type restores struct{ *cluster }

func newRestores(t *testing.T, minISR string, elr bool) restores {
	k := restores{newCluster(t, 1, map[string]string{"min.insync.replicas": minISR})}
	if !elr {
		k.commitDirectly(&wire.FeatureLevelRecord{Name: featureELR})
		k.elect()
	}
	k.join(1, 1, "")
	k.join(2, 1, "")
	request := createRequest("t", -1, -1)
	request.Topics[0].Assignments = []wire.CreateTopicsRequestAssignments{{BrokerIDs: []int32{2, 1}}}
	k.must(request)
	return k
}

func (k restores) must(request wire.Message) {
	k.t.Helper()
	if _, err := k.ask(request); err != nil {
		k.t.Fatal(err)
	}
}

// heartbeat sends one that say has completed.
func (k restores) heartbeat(id int32, say func(*wire.BrokerHeartbeatRequest)) {
	r := &wire.BrokerHeartbeatRequest{BrokerID: id, BrokerEpoch: k.log.committed.Broker(id).Epoch, CurrentMetadataOffset: k.log.end}
	say(r)
	k.must(r)
}

func (k restores) stamp(id int32, stamp int64) {
	k.heartbeat(id, func(r *wire.BrokerHeartbeatRequest) {
		r.Stamps = []wire.BrokerHeartbeatRequestStamps{{Directory: directory(id, 1), Stamp: stamp}}
	})
}

// stop fences a broker, whose directory has the stamp 100.
func (k restores) stop(id int32) {
	k.heartbeat(id, func(r *wire.BrokerHeartbeatRequest) {
		r.WantFence, r.Stamps = true, []wire.BrokerHeartbeatRequestStamps{{Directory: directory(id, 1), Stamp: 100}}
	})
}

// start registers a broker on a directory with a stamp, and unfences it. previous is the epoch of its clean stop, or -1.
func (k restores) start(id int32, stamp, previous int64) {
	r := k.registration(id, 1, "")
	r.PreviousBrokerEpoch, r.Stamps = previous, []wire.BrokerRegistrationRequestStamps{{Directory: directory(id, 1), Stamp: stamp}}
	k.c.active.sessions.forget(id)
	k.must(r)
	k.beat(id, false, false)
}

func (k restores) reportEnd(id, lastEpoch int32, end int64) {
	t := k.log.committed.Topic("t")
	k.heartbeat(id, func(r *wire.BrokerHeartbeatRequest) {
		r.LogEnds = []wire.BrokerHeartbeatRequestLogEnds{
			{TopicID: t.ID, LeaderEpoch: t.Partitions[0].LeaderEpoch, LastEpoch: lastEpoch, EndOffset: end},
		}
	})
}

func (k restores) expect(when, want string) {
	k.t.Helper()
	_, got, _ := strings.Cut(strings.TrimSpace(k.state()), " ")
	leader, rest, _ := strings.Cut(got, " ")
	if got = leader + rest[strings.Index(rest, " isr="):]; got != want {
		k.t.Errorf("%s: %s, want %s", when, got, want)
	}
}

func TestAnOlderCopyIsNotEligible(t *testing.T) {
	const waits, leads = "leader=-1 isr=[] elr=[2] last=[2]", "leader=1 isr=[1] elr=[2]"
	for name, c := range map[string]struct {
		stamp    int64
		previous func(epoch int64) int64
		want     string
	}{
		"a copy of a running broker":             {99, func(int64) int64 { return -1 }, waits},
		"a copy without a stamp":                 {0, func(int64) int64 { return -1 }, waits},
		"a copy of an earlier clean stop":        {100, func(epoch int64) int64 { return epoch - 1 }, waits},
		"the disk after a crash":                 {100, func(int64) int64 { return -1 }, leads},
		"the disk with a stamp not yet reported": {101, func(int64) int64 { return -1 }, leads},
		"Kafka's files after the last stop":      {0, func(epoch int64) int64 { return epoch }, leads},
		"a disk that is newer than the metadata": {200, func(epoch int64) int64 { return epoch + 9 }, leads},
	} {
		t.Run(name, func(t *testing.T) {
			k := newRestores(t, "2", true)
			k.stop(1)
			k.stop(2)
			k.boot() // the stamps are in the metadata
			k.elect()
			k.start(1, c.stamp, c.previous(k.log.committed.Broker(1).Epoch))
			k.expect("after the start", c.want)
			if warned := strings.Contains(k.warned.String(), "older copy"); warned != (c.want == waits) {
				t.Errorf("the controller has logged %q", k.warned.String())
			}
		})
	}
}

// The stamps outlast a controller that fails together with the broker.
func TestStampsAreSavedWhileABrokerRuns(t *testing.T) {
	k := newRestores(t, "1", true)
	for _, step := range []struct {
		after           time.Duration
		reported, saved int64
	}{{0, 100, 100}, {stampInterval - time.Second, 101, 100}, {time.Second, 101, 101}} {
		k.now = k.now.Add(step.after)
		k.stamp(1, step.reported)
		k.stamp(2, 0)
		k.c.Tick(k.now)
		k.deliver()
		if got := stampOf(k.log.committed.Broker(1).Stamps, directory(1, 1)); got != step.saved {
			t.Errorf("after a report of %d the metadata has %d, want %d", step.reported, got, step.saved)
		}
	}
}

// Heartbeats leave out a directory that has failed, which is the one that gets its backup.
func TestAFailedDirectoryKeepsItsStamp(t *testing.T) {
	k := newRestores(t, "1", true)
	k.stop(1)
	k.stamp(2, 100)
	k.heartbeat(2, func(r *wire.BrokerHeartbeatRequest) {
		r.WantFence, r.Stamps = true, []wire.BrokerHeartbeatRequestStamps{{Directory: directory(2, 2), Stamp: 200}}
	})
	k.start(2, 50, -1)
	k.expect("on the backup", "leader=-1 isr=[] recovering")
}

// A broker of an earlier release reports no log end. The restored replica is not preferred just because it does.
func TestAnUncleanElectionComparesAllLiveLogsOrNone(t *testing.T) {
	k := newRestores(t, "1", true)
	k.stop(2)
	k.stop(1)
	k.start(1, 50, -1)
	k.start(2, 100, -1)
	k.reportEnd(1, 0, 10)
	k.must(&wire.ElectLeadersRequest{ElectionType: electionUnclean})
	k.expect("by the assignment", "leader=2 isr=[2] recovering")
}

// Broker 1 stops, and broker 2 writes on alone. Then broker 2 is restored, and starts first.
func TestTheLongestLogLeadsAfterARestore(t *testing.T) {
	for name, c := range map[string]struct {
		lastEpoch int32
		end       int64
		want      string
	}{
		"the other replica is longer":       {0, 110, "leader=1 isr=[1] recovering"},
		"the other replica has a new epoch": {1, 5, "leader=1 isr=[1] recovering"},
		"the copy is longer":                {0, 9, "leader=2 isr=[2] recovering"},
	} {
		for _, elr := range []bool{true, false} {
			t.Run(name, func(t *testing.T) {
				k := newRestores(t, "1", elr)
				k.stop(1)
				k.stop(2)
				k.start(2, 50, -1)
				k.reportEnd(2, 0, 10)
				k.expect("while broker 1 is away", "leader=-1 isr=[] recovering")
				k.boot()
				k.elect()
				k.start(1, 100, -1)
				k.reportEnd(1, c.lastEpoch, c.end)
				k.expect("before the new controller has both ends", "leader=-1 isr=[] recovering")
				k.reportEnd(2, 0, 10)
				k.expect("with both ends", c.want)
				if n := k.c.UncleanElections(); n != 1 {
					t.Errorf("%d unclean elections are counted", n)
				}
			})
		}
	}
}

func TestAnUnregisteredBrokerIsNotAwaited(t *testing.T) {
	k := newRestores(t, "1", true)
	k.stop(1)
	k.stop(2)
	k.start(2, 50, -1)
	k.must(&wire.UnregisterBrokerRequest{BrokerID: 1})
	k.reportEnd(2, 0, 10)
	k.expect("alone", "leader=2 isr=[2] recovering")
}

// A missing directory may only be unmounted, so the operator decides. The empty replica is first in the assignment.
func TestAnEmptyDiskDoesNotLead(t *testing.T) {
	for _, elr := range []bool{true, false} {
		k := newRestores(t, "1", elr)
		k.stop(1)
		k.stop(2)
		r := k.registration(2, 1, "")
		r.LogDirs[0] = directory(2, 7)
		k.must(r)
		k.beat(2, false, false)
		k.must(&wire.AssignReplicasToDirsRequest{BrokerID: 2, BrokerEpoch: k.log.committed.Broker(2).Epoch,
			Directories: []wire.AssignReplicasToDirsRequestDirectories{{ID: r.LogDirs[0], Topics: []wire.AssignReplicasToDirsRequestTopics{
				{TopicID: k.log.committed.Topic("t").ID, Partitions: []wire.AssignReplicasToDirsRequestPartitions{{}}},
			}}}})
		k.start(1, 100, -1)
		k.reportEnd(1, 0, 110)
		k.reportEnd(2, kafka.NoEpoch, 0)
		k.expect("with both ends", "leader=-1 isr=[]")
		k.must(&wire.ElectLeadersRequest{ElectionType: electionUnclean})
		k.expect("after an unclean election", "leader=1 isr=[1] recovering")
	}
}

func TestOnlyAnElectableFollowerDeposesItsLeader(t *testing.T) {
	object := func(k restores, epochsBack int32) {
		t := k.log.committed.Topic("t")
		k.heartbeat(1, func(r *wire.BrokerHeartbeatRequest) {
			r.Objections = []wire.BrokerHeartbeatRequestObjections{{TopicID: t.ID, LeaderEpoch: t.Partitions[0].LeaderEpoch - epochsBack}}
		})
	}
	k := newRestores(t, "2", true)
	object(k, 1)
	k.expect("to an earlier leader", "leader=2 isr=[2 1]")
	object(k, 0)
	k.expect("from the ISR", "leader=1 isr=[1]")

	k = newRestores(t, "2", true)
	k.stop(1)
	k.start(1, 100, -1)
	object(k, 0)
	k.expect("from the ELR", "leader=1 isr=[1]")

	k = newRestores(t, "1", true)
	k.stop(1)
	k.start(1, 100, -1)
	object(k, 0) // its watermark may be from before an unclean election
	k.expect("from outside both", "leader=2 isr=[2]")
}

func TestOfEqualLogsTheOneAfterADeletionLeads(t *testing.T) {
	k := newRestores(t, "1", true)
	k.stop(1)
	k.stop(2)
	k.start(2, 50, -1)
	k.start(1, 100, -1)
	k.reportEnd(2, 0, 100)
	topic := k.log.committed.Topic("t")
	k.heartbeat(1, func(r *wire.BrokerHeartbeatRequest) {
		r.LogEnds = []wire.BrokerHeartbeatRequestLogEnds{
			{TopicID: topic.ID, LeaderEpoch: topic.Partitions[0].LeaderEpoch, StartOffset: 60, EndOffset: 100},
		}
	})
	k.expect("with both ends", "leader=1 isr=[1] recovering")
}
