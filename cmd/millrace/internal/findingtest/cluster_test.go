package findingtest_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/rules/finding"
)

// The rows of the findings about metadata.
func init() {
	add(
		scenario{code: finding.NodeDown, name: "the active controller is killed", nodes: 3,
			alerts: []string{"MillraceNodeDown", "MillraceBrokerFenced", "MillraceUnderReplicated"}, play: func(s *scene) {
				s.cluster.CreateTopic("orders", 3)
				node := s.controller()
				s.cluster.KillNode(node)
				s.see(subjectOfNode(node))
				s.byHand(fmt.Sprint("Start node ", node), func() { s.cluster.StartNode(node) })
			}},
		scenario{code: finding.NodeDown, name: "a controller alone is cut off", controllers: 3, play: func(s *scene) {
			node := s.followingController(2, 3)
			s.cluster.IsolateNode(node)
			s.see(subjectOfNode(node))
			s.byHand("why it cannot join", func() { s.cluster.RejoinNode(node) })
		}},
		scenario{code: finding.NodeDown, name: "a broker stops and stays away", controllers: 1, waits: finding.Grace,
			alerts: []string{"MillraceBrokerFenced"}, play: func(s *scene) {
				node := s.cluster.AddBroker()
				s.cluster.StopNode(node)
				s.seeNote(subjectOfNode(node))
				s.see(subjectOfNode(node))
				s.follow("kafka-cluster unregister")
			}},
		scenario{code: finding.QuorumNoLeader, name: "two of three are killed", nodes: 3,
			alerts: []string{"MillraceNoController"}, play: func(s *scene) {
				s.cluster.KillNode(1)
				s.cluster.KillNode(2)
				s.see("")
				s.byHand("Start the controllers", func() {
					s.cluster.StartNode(1)
					s.cluster.StartNode(2)
				})
			}},
		scenario{code: finding.QuorumNoLeader, name: "no node reaches another", stalls: "quorum", nodes: 3,
			alerts: []string{"MillraceNoController"}, play: func(s *scene) {
				s.cluster.IsolateNode(1)
				s.cluster.IsolateNode(2)
				s.see("")
				s.byHand("check that all nodes reach them", func() {
					s.cluster.RejoinNode(1)
					s.cluster.RejoinNode(2)
				})
			}},
		scenario{code: finding.QuorumNoLeader, name: "after other faults", nodes: 2, controllers: 1,
			alerts: []string{"MillraceBrokerFenced", "MillracePartitionsOffline", "MillraceUnderMinISR"}, play: func(s *scene) {
				s.cluster.CreateTopic("orders", 1, "min.insync.replicas", "2")
				s.createOn(2, "single", "min.insync.replicas", "1")
				s.cluster.KillNode(2)
				s.await("the fencing", func() bool { return s.leader("single", 0) < 0 })
				s.cluster.KillNode(3) // no controller reports these faults any more
				s.see("")
				s.byHand("Start the controllers", func() { s.cluster.StartNode(3) })
			}},
		scenario{code: finding.QuorumVoterLost, name: "it joins by itself", nodes: 3, play: func(s *scene) {
			s.loseVote(3)
			s.byHand("Restart node 3 with controller.quorum.auto.join.enable=true", func() {
				s.cluster.StopNode(3)
				s.cluster.SetProperty(3, "controller.quorum.auto.join.enable", "true")
				s.cluster.StartNode(3)
			})
		}},
		scenario{code: finding.QuorumVoterLost, name: "its vote is removed", nodes: 3, play: func(s *scene) {
			s.loseVote(3)
			s.follow("kafka-metadata-quorum")
		}},
		scenario{code: finding.QuorumNoMargin, controllers: 4, play: func(s *scene) {
			s.moveVotersIntoTheLog()
			node := s.followingController(2, 3)
			s.cluster.KillNode(node)
			s.see(subjectOfNode(node))
			s.follow("kafka-metadata-quorum")
		}},
		scenario{code: finding.PartitionNoLeader, nodes: 2, controllers: 1, properties: oneReplica,
			alerts: []string{"MillracePartitionsOffline", "MillraceNodeMissing"}, undiscovered: true, play: func(s *scene) {
				s.cluster.CreateTopic("orders", 1)
				node := s.leader("orders", 0)
				s.cluster.KillNode(node)
				s.see("topic/orders/partition/0")
				s.follow("topic describe orders")
				s.byHand("Start a broker that has a replica", func() { s.cluster.StartNode(node) })
			}},
		scenario{code: finding.PartitionNoLeader, name: "a crashed broker waits for a comparison", nodes: 2, controllers: 1,
			properties: settings{"unclean.shutdown.trust.enable": "false"}, play: func(s *scene) {
				s.cluster.CreateTopic("orders", 1, "min.insync.replicas", "2")
				s.cluster.KillNode(1)
				s.cluster.KillNode(2)
				s.cluster.StartNode(1)
				s.seeSaying("topic/orders/partition/0", "trust.enable=false. Start broker 2")
				s.millrace("kafka-leader-election", "--bootstrap-server", s.bootstrap(),
					"--election-type", "unclean", "--topic", "orders", "--partition", "0")
				s.await("the election", func() bool { return s.leader("orders", 0) == 1 })
				s.byHand("Start a broker that has a replica", func() { s.cluster.StartNode(2) })
			}},
		scenario{code: finding.PartitionNoLeader, name: "a lone survivor has crashed", nodes: 3, controllers: 1,
			properties: settings{"default.replication.factor": "3"}, play: func(s *scene) {
				s.cluster.CreateTopic("orders", 1, "min.insync.replicas", "1")
				s.cluster.StopNode(2)
				s.cluster.StopNode(3)
				s.cluster.KillNode(1)
				s.cluster.StartNode(1)
				f := s.seeSaying("topic/orders/partition/0", "--election-type unclean --topic orders --partition 0` elects it")
				s.millrace(wordsOf(strings.Replace(commandsIn(f.Text)[0], "ADDRESS", s.bootstrap(), 1))...)
				s.await("the election", func() bool { return s.leader("orders", 0) == 1 })
				s.byHand("Start a broker that has a replica", func() { s.cluster.StartNode(2) })
			}},
		scenario{code: finding.PartitionBelowMinISR, nodes: 2, controllers: 1,
			alerts: []string{"MillraceUnderMinISR", "MillraceUnderReplicated"}, play: func(s *scene) {
				s.cluster.CreateTopic("orders", 1, "min.insync.replicas", "2")
				s.cluster.StopNode(2) // a clean stop does not soften it
				s.see("topic/orders/partition/0")
				s.byHand("Start the brokers", func() { s.cluster.StartNode(2) })
			}},
		scenario{code: finding.PartitionUnderReplicated, nodes: 3,
			alerts: []string{"MillraceUnderReplicated"}, play: func(s *scene) {
				s.cluster.CreateTopic("orders", 1)
				node := s.leader("orders", 0)%3 + 1
				s.cluster.IsolateReplication(node)
				s.produce("orders", 1) // it returns when the follower has left the ISR
				s.see("topic/orders/partition/0")
				s.byHand("Check that the broker reaches the leader", func() { s.cluster.RejoinNode(node) })
			}},
		scenario{code: finding.PartitionUncleanElection, nodes: 2, controllers: 1,
			alerts: []string{"MillraceUncleanElection"}, play: func(s *scene) {
				s.cluster.CreateTopic("orders", 1, "min.insync.replicas", "1", "unclean.leader.election.enable", "true")
				leader := s.leader("orders", 0)
				follower := 3 - leader
				s.cluster.KillNode(follower)
				s.produce("orders", 1)
				s.cluster.KillNode(leader)
				s.cluster.StartNode(follower)
				s.await("the unclean election", func() bool { return s.leader("orders", 0) == follower })
				s.see("topic/orders")
				s.follow("cluster mute")
			}},
		scenario{code: finding.BalanceBlocked, stalls: "balancer", nodes: 2, controllers: 1, waits: time.Minute, play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.disk(1).LeaveFree(0.11) // no move can relieve it
			s.see("")
			if out := s.follow("cluster balance"); !strings.Contains(out, "waits: a disk of broker 1") {
				s.Errorf("the move that waits is not listed:\n%s", out)
			}
			s.byHand("Fix the reported cause", s.disk(1).Repair)
		}},
		scenario{code: finding.BalanceOff, nodes: 2, controllers: 1, play: func(s *scene) {
			s.millrace("cluster", "balance", "--mode", "off")
			s.see("")
			s.follow("cluster balance --plan")
			s.follow("cluster balance --mode")
		}},
		scenario{code: finding.ClusterMixedReleases, nodes: 2, controllers: 1, waits: finding.Grace, play: func(s *scene) {
			upgrade := func(node int) {
				s.cluster.StopNode(node)
				s.cluster.StartNode(node)
			}
			s.release = "v99.0.0"
			upgrade(1)
			s.seeNote("")
			s.see("")
			s.byHand("restart the remaining nodes", func() {
				upgrade(2)
				upgrade(3)
			})
		}},
	)
}

var oneReplica = settings{"default.replication.factor": "1", "min.insync.replicas": "1"}

func subjectOfNode(id int) string { return finding.NodeSubject(int32(id)) }

// followingController returns one of two controllers that is not the active one.
func (s *scene) followingController(ids ...int) int {
	active := s.controller()
	return ids[slices.IndexFunc(ids, func(id int) bool { return id != active })]
}

// moveVotersIntoTheLog makes the quorum a dynamic one, whose votes belong to directories.
func (s *scene) moveVotersIntoTheLog() {
	request := kmsg.NewPtrUpdateFeaturesRequest()
	request.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "kraft.version", MaxVersionLevel: 1, UpgradeType: 1}}
	s.await("kraft.version 1", func() bool {
		response, err := request.RequestWith(s.Context(), s.writer)
		return err == nil && response.ErrorCode == 0
	})
}

// loseVote replaces the disk of a voter, and sees the finding.
func (s *scene) loseVote(node int) {
	s.moveVotersIntoTheLog()
	s.cluster.StopNode(node)
	s.cluster.ReplaceDisk(node)
	s.cluster.StartNode(node)
	s.see(subjectOfNode(node))
}
