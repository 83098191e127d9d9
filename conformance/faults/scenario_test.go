package faults_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/conformance/faults"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// scenario is a new cluster with default timeouts, and the applications that a gray failure hits.
type scenario struct {
	*trio
	active  int // the active controller
	victim  int // leads partition 0 of each topic, and coordinates every group
	witness int // the third voter

	applications []*application
	before       kadm.TopicDetails
	repairs      []func()
}

func newScenario(t *testing.T, p product, f grayFailure, libraries []library) *scenario {
	if f.freezesDisk {
		faults.WatchAllWrites(t)
	}
	voters := cmp.Or(f.voters, nodes)
	settings := append([]string{
		"offsets.topic.num.partitions=3", fmt.Sprint("offsets.topic.replication.factor=", voters),
		fmt.Sprint("min.insync.replicas=", min(2, voters)),
	}, f.settings...)
	if f.replicas != nil {
		settings = append(settings, "balance.mode=off") // the balancer would spread them
	}
	s := &scenario{trio: &trio{cluster: p.clusterOf(t, voters, process.Scratch(t), settings...)}}
	s.admin = s.client()
	t.Cleanup(s.admin.Close)
	s.awaitBrokers()
	s.active, _ = s.controller()
	s.victim, s.witness = 1+s.active%voters, 1+(s.active+1)%voters
	t.Logf("node %d is the active controller, and node %d the victim", s.active, s.victim)
	groups := s.groupsOfVictim(len(libraries))
	assignment := [][]int{{s.victim, s.witness, s.active}, {s.witness, s.active, s.victim}, {s.active, s.victim, s.witness}}
	if f.replicas != nil {
		assignment = [][]int{f.replicas(s)}
	}
	for _, l := range libraries {
		s.createAssigned(l.name, assignment)
	}
	s.awaitPreferredLeaders()
	for i, l := range libraries {
		s.applications = append(s.applications, l.start(t, s.seeds(), len(assignment), groups[i]))
	}
	s.awaitApplications()
	s.awaitPreferredLeaders()
	s.before = s.topics(s.active)
	return s
}

func (s *scenario) peers() []int { return []int{s.active, s.witness} }

func (s *scenario) awaitBrokers() {
	testrun.Await(s.t, setupTimeout, "all brokers are registered", func() bool {
		all, err := kadm.NewClient(s.admin).ListBrokers(s.t.Context())
		return err == nil && len(all) == len(s.proc)
	})
}

func (s *scenario) groupsOfVictim(count int) (groups []string) {
	tried := 0
	testrun.Await(s.t, setupTimeout, "the victim coordinates groups", func() bool {
		tried++
		group := fmt.Sprint("group-", tried)
		found := kadm.NewClient(s.admin).FindGroupCoordinators(s.t.Context(), group)[group]
		if found.Err == nil && int(found.NodeID) == s.victim {
			groups = append(groups, group)
		}
		return len(groups) == count
	})
	return groups
}

// createAssigned creates a topic that tolerates the loss of one replica, unless it has only one.
func (s *scenario) createAssigned(name string, assignment [][]int) {
	minISR := kmsg.CreateTopicsRequestTopicConfig{Name: "min.insync.replicas", Value: new(fmt.Sprint(max(1, len(assignment[0])-1)))}
	wanted := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	wanted.Configs = append(wanted.Configs, minISR)
	for p, ids := range assignment {
		partition := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p)}
		for _, id := range ids {
			partition.Replicas = append(partition.Replicas, int32(id))
		}
		wanted.ReplicaAssignment = append(wanted.ReplicaAssignment, partition)
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, wanted)
	response, err := request.RequestWith(s.t.Context(), s.admin)
	require(s.t, err)
	require(s.t, kerr.ErrorForCode(response.Topics[0].ErrorCode))
}

// topics returns the leaders and replicas of all topics, as one node knows them.
func (s *scenario) topics(id int) kadm.TopicDetails {
	var response *kmsg.MetadataResponse
	await(s.t, fmt.Sprintf("node %d returns metadata", id), func() bool {
		var err error
		response, err = kmsg.NewPtrMetadataRequest().RequestWith(s.t.Context(), s.admin.SeedBrokers()[id-1])
		return err == nil
	})
	topics := kadm.TopicDetails{}
	for _, t := range response.Topics {
		topics[*t.Topic] = kadm.TopicDetail{Partitions: kadm.PartitionDetails{}}
		for _, p := range t.Partitions {
			topics[*t.Topic].Partitions[p.Partition] = kadm.PartitionDetail{
				Topic: *t.Topic, Partition: p.Partition, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch, Replicas: p.Replicas, ISR: p.ISR,
			}
		}
	}
	return topics
}

func (s *scenario) everyPartition(holds func(kadm.PartitionDetail) bool) bool {
	all := true
	for _, id := range s.voters {
		s.topics(id).EachPartition(func(p kadm.PartitionDetail) { all = all && holds(p) })
	}
	return all
}

func inSync(p kadm.PartitionDetail) bool { return len(p.ISR) == len(p.Replicas) }

func (s *scenario) awaitPreferredLeaders() {
	testrun.Await(s.t, setupTimeout, "all replicas are in sync, and the preferred ones lead", func() bool {
		time.Sleep(500 * time.Millisecond)
		kadm.NewClient(s.admin).ElectLeaders(s.t.Context(), kadm.ElectPreferredReplica, nil)
		return s.everyPartition(func(p kadm.PartitionDetail) bool { return inSync(p) && p.Leader == p.Replicas[0] })
	})
}

func (s *scenario) havePassed(moment time.Time) bool {
	return !slices.ContainsFunc(s.applications, func(a *application) bool { return !a.hasPassed(moment) })
}

func (s *scenario) awaitApplications() {
	s.t.Helper()
	now := time.Now()
	for _, a := range s.applications {
		a.awaitProgress(s.t, now)
	}
}

// observe causes a failure, and returns the longest outage of any application. It watches for the failure's duration, so that it sees
// relapses, and then until all applications work or the limit has passed. It does not repair the failure.
func (s *scenario) observe(f grayFailure, limit time.Duration) (longest time.Duration) {
	start := time.Now()
	f.cause(s)
	time.Sleep(cmp.Or(f.duration, 20*time.Second) - time.Since(start))
	for end := time.Now(); !s.havePassed(end) && time.Since(start) < limit; {
		time.Sleep(200 * time.Millisecond)
	}
	for _, a := range s.applications {
		e := a.since(start)
		s.t.Logf("%s, %s for %.0f s, %s: %v", s.name, f.name, time.Since(start).Seconds(), a.name, e)
		longest = max(longest, e.writeOutage, e.readOutage)
	}
	return longest
}

func (s *scenario) repairWith(repair func()) { s.repairs = append(s.repairs, repair) }

func (s *scenario) repair() {
	for _, repair := range s.repairs {
		repair()
	}
	s.repairs = nil
	s.await()
}

// command runs a command of this commit that knows only one node.
func (s *scenario) command(id int, args ...string) (string, error) {
	out, errOut, err := node.Run(s.t, "", append(args, "--bootstrap-server", address(id)+":9092")...)
	if err != nil {
		err = fmt.Errorf("millrace %s: %w\n%s%s", strings.Join(args, " "), err, out, errOut)
	}
	return out, err
}

// awaitFinding runs doctor through a node until it has a matching line.
func (s *scenario) awaitFinding(id int, matches func(node.Check) bool) {
	s.t.Helper()
	var out string
	var err error
	defer func() { s.t.Logf("doctor through node %d:\n%s", id, cmp.Or(out, fmt.Sprint(err))) }()
	await(s.t, "doctor reports the failure", func() bool {
		out, err = s.command(id, "doctor", "--output", "json")
		for line := range strings.Lines(out) {
			var check node.Check
			require(s.t, json.Unmarshal([]byte(line), &check))
			if matches(check) {
				return true
			}
		}
		time.Sleep(2 * time.Second)
		return false
	})
}
