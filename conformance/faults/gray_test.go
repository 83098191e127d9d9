package faults_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// grayFailure is a state in which a node neither works nor is plainly down, or one that could be mistaken for that.
type grayFailure struct {
	name     string
	cause    func(*scenario)
	budget   time.Duration // the longest outage that an application may see
	expect   checks        // while the failure lasts
	duration time.Duration // at least; 20 s by default

	voters      int                   // three by default
	settings    []string              // of the nodes
	replicas    func(*scenario) []int // of a single partition; by default, each voter leads one with three replicas
	libraries   []library             // defaultLibraries by default
	freezesDisk bool
}

type checks []func(*scenario)

const (
	uninterrupted = 5 * time.Second // with a margin for a busy machine
	failover      = 15 * time.Second
	clientTimeout = 3 * time.Minute // no broker can shorten the wait for a silent one
	untilRepaired = 0
)

var grayFailures = []grayFailure{
	// One node fails.
	{name: "cut from the active controller", cause: cutFromController, budget: failover,
		expect: checks{victimIsReplaced, victimLogs(disconnecting), victimAnswersDoctor, victimBootstrapsClients}},
	{name: "cut with recommended settings", cause: cutFromController, libraries: recommendedLibraries, budget: failover,
		expect: checks{victimIsReplaced}},
	{name: "cut from both peers", cause: cutFromPeers, budget: failover, expect: checks{victimIsReplaced, victimAnswersDoctor}},
	{name: "frozen disk", cause: freezeVictim, freezesDisk: true, budget: failover, expect: checks{victimIsReplaced, victimAnswersDoctor}},
	{name: "followers cannot connect", cause: blockFollowers, budget: failover,
		expect: checks{victimIsReplaced, victimLogs(resigning), victimIsReported("node.resigned")}},
	{name: "followers lose the leader in turn", cause: blockFollowersInTurn, budget: failover, expect: checks{victimIsReplaced}},
	{name: "MTU black hole", cause: dropLargePackets, budget: untilRepaired, expect: checks{partitionIsReported, stoppingTheVictimHelps}},
	{name: "slow disk", cause: throttleVictim, budget: failover,
		expect: checks{victimIsReported("node.slow"), victimCanBeDemoted, stoppingTheVictimHelps}},
	{name: "flapping node", cause: flap, budget: clientTimeout, expect: checks{victimIsReported("node.flapping"), victimCanBeDemoted}},
	{name: "killed process", cause: func(s *scenario) { s.kill(s.victim) }, budget: failover, expect: checks{victimIsReplaced}},
	{name: "silent host", cause: isolateVictim, budget: clientTimeout, expect: checks{victimIsReplaced}},

	// A broker that resigned or sent its clients away would make these worse.
	{name: "quorum lost", cause: blockControllers, budget: uninterrupted, expect: checks{leadersStay, victimBootstrapsClients, noNodeGivesUp}},
	{name: "last survivor", cause: func(s *scenario) { s.kill(s.peers()...) }, replicas: victimAlone, budget: uninterrupted,
		settings: []string{"offsets.topic.replication.factor=1", "min.insync.replicas=1"},
		expect:   checks{leadersStay, victimAnswersDoctor, victimBootstrapsClients, noNodeGivesUp}},
	{name: "single node", cause: pauseVictim, voters: 1, replicas: victimAlone, budget: failover, expect: checks{noNodeGivesUp}},
	{name: "two replicas", cause: blockFollowers, replicas: victimAndWitness, budget: failover,
		settings: []string{"min.insync.replicas=1"}, expect: checks{leadersStay}},
	{name: "acks=1", cause: blockFollowers, libraries: leaderAckLibraries, budget: untilRepaired, expect: checks{leadersStay}},
	{name: "both followers frozen", cause: func(s *scenario) { s.freeze(addedBrokers...) }, replicas: victimAndAddedBrokers,
		freezesDisk: true, budget: untilRepaired, expect: checks{leadersStay}},
	{name: "both followers dead and unfenced", cause: loseFollowersAndController, replicas: victimAndAddedBrokers,
		budget: untilRepaired, expect: checks{leadersStay}},
	{name: "preferred leader unreachable", cause: blockFollowers, settings: []string{"leader.imbalance.check.interval.seconds=5"},
		duration: 45 * time.Second, budget: failover, expect: checks{victimIsReplaced}},
	{name: "leadership returns", cause: moveLeadersAndBack, libraries: idempotentLibraries, budget: failover, expect: checks{noNodeGivesUp}},
	{name: "distant replica", cause: moveVictimAway, budget: uninterrupted, expect: checks{leadersStay, replicasStayInSync, noNodeGivesUp}},
	{name: "all disks slow", cause: func(s *scenario) { s.throttle(20, s.voters...) }, budget: failover, expect: checks{leadersStay, noNodeGivesUp}},
	{name: "overload", cause: overload, duration: 30 * time.Second, budget: failover, expect: checks{noNodeGivesUp}},
}

// weakEvidenceFailures try the rules that act on silence or slowness where their evidence is weakest: right after a controller change, when
// every session is fresh, and on a line of 10 Mbit/s.
var weakEvidenceFailures = []grayFailure{
	{name: "new controller", cause: killActive, budget: failover, expect: checks{victimStillLeads, noNodeGivesUp}},
	{name: "new controller, followers cannot connect", cause: both(blockAddedBrokers, killActive), replicas: victimAndAddedBrokers,
		budget: failover, expect: checks{victimIsReplaced}},
	{name: "new controller, thin line", cause: both(moveVictimAway, killActive), budget: failover, expect: checks{noNodeGivesUp}},
	{name: "thin line, backlog", cause: both(moveVictimAway, writeBacklog), duration: time.Minute, budget: clientTimeout},
	{name: "thin line, followers cannot connect", cause: both(moveVictimAway, blockFollowers), budget: failover,
		expect: checks{victimIsReplaced, victimLogs(resigning)}},
	{name: "thin line, cut from the active controller", cause: both(moveVictimAway, cutFromController), budget: failover,
		expect: checks{victimIsReplaced, victimLogs(disconnecting)}},
}

// upgradeFailures start on the last release.
var upgradeFailures = []grayFailure{
	{name: "rolling upgrade", cause: func(s *scenario) { s.upgrade(s.victim, s.witness, s.active) }, budget: failover,
		expect: checks{replicasStayInSync, noNodeGivesUp}},
	// A controller that does not check the followers refuses the resignation, so only the repair ends this outage for certain.
	{name: "only the victim is upgraded", cause: upgradeVictimAndBlockFollowers, duration: 30 * time.Second, budget: untilRepaired},
}

var (
	leaderAckLibraries = []library{
		{name: "librdkafka", driver: "confluent-kafka", settings: []string{"acks=1"}},
		{name: "Java", driver: "java", settings: []string{"acks=1"}},
		{name: "franz-go", options: []kgo.Opt{kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()}},
	}
	idempotentLibraries = append([]library{
		{name: "librdkafka-idempotent", driver: "confluent-kafka", settings: []string{"enable.idempotence=true"}},
	}, defaultLibraries...)
)

func TestGrayFailures(t *testing.T) {
	testrun.NeedsLong(t)
	testFailures(t, millrace(t), grayFailures)
}

func TestGrayFailuresWithWeakEvidence(t *testing.T) {
	testrun.NeedsLong(t)
	testFailures(t, millrace(t), weakEvidenceFailures)
}

func TestGrayFailuresDuringAnUpgrade(t *testing.T) {
	previous := testrun.NeedsVariable(t, "MILLRACE_PREVIOUS")
	node.Binary(t) // the namespaces cannot download modules
	testFailures(t, release(previous), upgradeFailures)
}

// testFailures requires of every row that the applications recover after the repair, and that no acknowledged record is lost.
func testFailures(t *testing.T, p product, failures []grayFailure) {
	installDrivers(t)
	for _, f := range failures {
		t.Run(f.name, func(t *testing.T) {
			if !apart.Run(t) {
				return
			}
			libraries := f.libraries
			if libraries == nil {
				libraries = defaultLibraries
			}
			s := newScenario(t, p, f, libraries)
			if outage := s.observe(f, 3*f.budget); f.budget != untilRepaired && outage > f.budget {
				t.Errorf("an application had an outage of %v; the budget is %v", outage, f.budget)
			}
			for _, check := range f.expect {
				check(s)
			}
			s.repair()
			await(t, "all replicas are in sync", func() bool { return s.everyPartition(inSync) })
			for _, a := range s.applications {
				a.requireNoLoss(t, s.seeds()...)
			}
			node.Verify(t, node.Binary(t), s.seeds()[0])
		})
	}
}

// victimIsReplaced also requires that the leadership has not moved back and forth.
func victimIsReplaced(s *scenario) {
	topics := s.topics(s.witness)
	for _, a := range s.applications {
		before, now := s.before[a.name].Partitions[0], topics[a.name].Partitions[0]
		if now.Leader < 0 || int(now.Leader) == s.victim || now.LeaderEpoch > before.LeaderEpoch+2 {
			s.t.Errorf("another node must take over once: the partition was %+v, and is %+v", before, now)
		}
	}
}

func victimStillLeads(s *scenario) {
	topics := s.topics(s.witness)
	for _, a := range s.applications {
		if now := topics[a.name].Partitions[0]; int(now.Leader) != s.victim {
			s.t.Errorf("the victim must still lead: the partition is %+v", now)
		}
	}
}

func leadersStay(s *scenario) {
	topics := s.topics(s.victim)
	for _, a := range s.applications {
		for p, before := range s.before[a.name].Partitions {
			if now := topics[a.name].Partitions[p]; now.Leader != before.Leader {
				s.t.Errorf("the leader must stay: the partition was %+v, and is %+v", before, now)
			}
		}
	}
}

func replicasStayInSync(s *scenario) {
	s.topics(s.active).EachPartition(func(p kadm.PartitionDetail) {
		if !inSync(p) {
			s.t.Errorf("a replica has left the ISR: %+v", p)
		}
	})
	s.awaitInSync(s.victim)
}

// awaitInSync waits for the probe that lets a rolling restart continue.
func (s *scenario) awaitInSync(id int) {
	await(s.t, fmt.Sprintf("node %d is in sync", id), func() bool {
		response, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get("http://" + address(id) + ":9644/insync")
		if err != nil {
			return false
		}
		response.Body.Close()
		return response.StatusCode == http.StatusOK
	})
}

func victimAnswersDoctor(s *scenario) {
	s.awaitFinding(s.victim, func(c node.Check) bool { return c.Level == "error" || (c.Level == "warning" && c.About != "access") })
}

func victimBootstrapsClients(s *scenario) {
	s.applications[0].requireNoLoss(s.t, address(s.victim)+":9092")
}

// victimIsReported requires a finding with the victim as its subject.
func victimIsReported(code string) func(*scenario) {
	return func(s *scenario) {
		s.awaitFinding(s.active, func(c node.Check) bool {
			return c.Code == code && strings.HasPrefix(c.Subject+"/", fmt.Sprintf("node/%d/", s.victim))
		})
	}
}

func partitionIsReported(s *scenario) {
	s.awaitFinding(s.active, func(c node.Check) bool { return c.Level == "error" && c.About == "partitions" })
}

func stoppingTheVictimHelps(s *scenario) {
	require(s.t, s.proc[s.victim].Stop(s.t, 2*time.Minute))
	s.repairWith(func() { s.start(s.victim) })
	s.awaitApplications()
}

func victimCanBeDemoted(s *scenario) {
	_, err := s.command(s.active, "cluster", "demote", fmt.Sprint(s.victim))
	require(s.t, err)
	await(s.t, "the victim leads nothing", func() bool {
		return s.everyPartition(func(p kadm.PartitionDetail) bool { return p.Leader >= 0 && int(p.Leader) != s.victim })
	})
	s.awaitApplications()
}

// Some rows require each of these phrases in a log, so that rewording one cannot disable noNodeGivesUp.
const (
	disconnecting = "disconnecting clients"
	resigning     = "resigned as the leader"
)

func victimLogs(phrase string) func(*scenario) {
	return func(s *scenario) { s.proc[s.victim].AwaitOutput(s.t, phrase, time.Minute) }
}

// noNodeGivesUp requires that no running node has resigned or sent its clients away.
func noNodeGivesUp(s *scenario) {
	for id, p := range s.proc {
		for _, phrase := range []string{disconnecting, resigning} {
			if strings.Contains(p.Output(), phrase) {
				s.t.Errorf("node %d has logged %q", id, phrase)
			}
		}
	}
}
