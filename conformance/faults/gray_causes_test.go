package faults_test

import (
	"crypto/rand"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/apart"
)

// addedBrokers do not vote, so the quorum survives their failure.
var addedBrokers = []int{4, 5}

func victimAlone(s *scenario) []int { return []int{s.victim} }

func victimAndWitness(s *scenario) []int { return []int{s.victim, s.witness} }

func victimAndAddedBrokers(s *scenario) []int {
	for _, id := range addedBrokers {
		s.install(id)
		s.start(id)
	}
	s.awaitBrokers()
	return append(victimAlone(s), addedBrokers...)
}

// addedBrokersAndVictim has a leader that does not vote, so that the quorum survives its failure and the active controller's.
func addedBrokersAndVictim(s *scenario) []int {
	replicas := victimAndAddedBrokers(s)
	return append(replicas[1:], s.victim)
}

func blockHeartbeatsOfAddedLeader(s *scenario) {
	s.repairWith(s.net.Drop(s.net.hosts(addedBrokers[0]), s.net.hosts(s.voters...), apart.ToPort(9093)))
}

func freezeAddedLeader(s *scenario) { s.freeze(addedBrokers[0]) }

func (s *scenario) cutVictim(match apart.Match, from ...int) {
	s.repairWith(s.net.Cut(s.net.hosts(s.victim), s.net.hosts(from...), match))
}

func cutFromController(s *scenario) { s.cutVictim(apart.All, s.active) }

func cutFromPeers(s *scenario) { s.cutVictim(apart.All, s.peers()...) }

func dropLargePackets(s *scenario) { s.cutVictim(apart.LargerThan(1400), s.peers()...) }

func isolateVictim(s *scenario) { s.repairWith(s.net.isolate(s.victim)) }

func (s *scenario) block(followers ...int) {
	s.repairWith(s.net.Drop(s.net.hosts(followers...), s.net.hosts(s.victim), apart.ToPort(9092)))
}

func blockFollowers(s *scenario) { s.block(s.peers()...) }

func blockAddedBrokers(s *scenario) { s.block(addedBrokers...) }

func blockFollowersInTurn(s *scenario) {
	s.block(s.active)
	time.Sleep(time.Second)
	s.block(s.witness)
}

func blockControllers(s *scenario) {
	voters := s.net.hosts(s.voters...)
	s.repairWith(s.net.Drop(voters, voters, apart.ToPort(9093)))
}

func flap(s *scenario) {
	for range 5 {
		heal := s.net.isolate(s.victim)
		time.Sleep(4 * time.Second)
		heal()
		time.Sleep(5 * time.Second)
	}
}

func moveVictimAway(s *scenario) {
	s.net.Connect(s.net.hosts(s.victim), s.net.hosts(s.peers()...), apart.Link{RoundTrip: 150 * time.Millisecond, Megabits: 10})
}

// writeBacklog writes 30 MB to another topic, which the victim needs half a minute to copy at 10 Mbit/s.
func writeBacklog(s *scenario) {
	s.createAssigned("backlog", slices.Repeat([][]int{{s.witness, s.active, s.victim}}, 12))
	client := s.client(kgo.DefaultProduceTopic("backlog"), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	defer client.Close()
	records := make([]*kgo.Record, 60)
	for i := range records {
		records[i] = kgo.SliceRecord(make([]byte, 500_000))
		rand.Read(records[i].Value)
	}
	require(s.t, client.ProduceSync(s.t.Context(), records...).FirstErr())
}

func both(first, second func(*scenario)) func(*scenario) {
	return func(s *scenario) {
		first(s)
		second(s)
	}
}

func killActive(s *scenario) { s.kill(s.active) }

// changeControllerUnevenly keeps one broker from the new controller for a while. Brokers find it up to 5 s apart anyway, but by chance.
func changeControllerUnevenly(s *scenario) {
	heal := s.net.Drop(s.net.hosts(addedBrokers[1]), s.net.hosts(s.voters...), apart.ToPort(9093))
	killActive(s)
	time.Sleep(lateHeartbeat)
	heal()
}

// loseFollowersAndController delays the fencing of the followers, because a new controller gives each broker a new session.
func loseFollowersAndController(s *scenario) {
	s.repairWith(s.net.Cut(s.net.hosts(addedBrokers...), s.net.Except(), apart.All))
	time.Sleep(time.Second)
	s.kill(s.active)
}

func (s *scenario) kill(ids ...int) {
	for _, id := range ids {
		s.proc[id].Kill()
		s.repairWith(func() { s.start(id) })
	}
}

// pauseVictim lets its lease expire.
func pauseVictim(s *scenario) {
	require(s.t, s.proc[s.victim].Signal(syscall.SIGSTOP))
	time.Sleep(5 * time.Second)
	require(s.t, s.proc[s.victim].Signal(syscall.SIGCONT))
}

func (s *scenario) freeze(ids ...int) {
	for _, id := range ids {
		s.disk[id].Freeze(s.data(id))
		s.repairWith(func() { require(s.t, s.disk[id].Resume()) })
	}
}

func freezeVictim(s *scenario) { s.freeze(s.victim) }

func (s *scenario) throttle(syncsPerSecond int, ids ...int) {
	for _, id := range ids {
		s.disk[id].Throttle(s.data(id), syncsPerSecond)
		s.repairWith(func() { require(s.t, s.disk[id].Resume()) })
	}
}

func throttleVictim(s *scenario) { s.throttle(5, s.victim) }

// overload writes to 100 more partitions as fast as the machine can.
func overload(s *scenario) {
	s.create(nodes, map[string]*string{})
	w := s.write(500, 0)
	s.repairWith(func() {
		w.stop()
		require(s.t, w.err)
		s.t.Logf("the overload had %d records", w.written())
	})
}

func moveLeadersAndBack(s *scenario) {
	replicas := []int32{int32(s.victim), int32(s.witness), int32(s.active)}
	for range 4 {
		replicas[0], replicas[1] = replicas[1], replicas[0]
		var moves kadm.AlterPartitionAssignmentsReq
		for _, a := range s.applications {
			moves.Assign(a.name, 0, replicas)
		}
		moved, err := kadm.NewClient(s.admin).AlterPartitionAssignments(s.t.Context(), moves)
		require(s.t, err)
		require(s.t, moved.Error())
		s.awaitPreferredLeaders()
		s.awaitApplications()
	}
}

// upgrade restarts nodes with this commit, one after the other.
func (s *scenario) upgrade(ids ...int) {
	s.product = millrace(s.t)
	for _, id := range ids {
		require(s.t, s.proc[id].Stop(s.t, time.Minute))
		s.start(id)
		s.awaitInSync(id)
		s.awaitPreferredLeaders()
		s.awaitApplications()
	}
	s.before = s.topics(s.active)
}

func upgradeVictimAndBlockFollowers(s *scenario) {
	s.upgrade(s.victim)
	blockFollowers(s)
}
