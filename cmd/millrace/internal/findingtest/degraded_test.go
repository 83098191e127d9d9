package findingtest_test

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/internal/system/testhooks"
)

// The rows of the findings about brokers that run, but work badly.
func init() {
	add(scenario{
		code: finding.NodeResigned, nodes: 3, properties: settings{"leader.imbalance.check.interval.seconds": "5"},
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 1)
			leader := s.leader("orders", 0)
			s.cluster.IsolateReplication(leader)
			s.produce("orders", 1)
			s.see(subjectOfNode(leader))
			s.byHand("the network and firewalls", func() { s.cluster.RejoinNode(leader) })
			s.await("the preferred leader", func() bool { return s.leader("orders", 0) == leader })
		},
	}, scenario{
		code: finding.NodeSlow, nodes: 3, waits: 20 * time.Second, properties: settings{"metadata.log.dir": "/metadata"},
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 1)
			follower := s.leader("orders", 0)%3 + 1
			repair := s.background(func(ctx context.Context) error {
				for retry.Sleep(ctx, 10*time.Millisecond) == nil {
					s.disk(follower).Stall(testhooks.DiskSyncs, "/data/*")
					s.produceAside("orders", 1)
					time.Sleep(800 * time.Millisecond)
					s.disk(follower).Repair()
				}
				return nil
			})
			s.seeSaying(subjectOfNode(follower), "is a slow follower")
			s.follow("cluster demote")
			s.byHand("check its disk", repair)
		},
	}, scenario{
		code: finding.NodeFlapping, nodes: 3,
		play: func(s *scene) {
			node := s.followingController(2, 3)
			for range finding.FlapCount {
				s.cluster.IsolateNode(node)
				time.Sleep(4 * time.Second)
				s.cluster.RejoinNode(node)
				time.Sleep(5 * time.Second)
			}
			s.seeSaying(subjectOfNode(node), "was fenced 3 times")
			s.follow("cluster demote")
			s.byHand(fmt.Sprint("stop node ", node), func() { s.cluster.StopNode(node) })
		},
	}, scenario{
		code: finding.NodeDemoted, nodes: 3,
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			leader := s.leader("orders", 0)
			s.hide(leader) // the command must not need that broker
			s.millrace("cluster", "demote", fmt.Sprint(leader))
			s.show(leader)
			s.see(subjectOfNode(leader))
			if s.leader("orders", 0) == leader {
				s.Error("the demoted broker still leads")
			}
			s.follow("cluster demote")
			s.await("the preferred leader", func() bool { return s.leader("orders", 0) == leader })
		},
	}, scenario{
		code: finding.PartitionStalled, name: "the ISR is too small", nodes: 2, controllers: 1,
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 1)
			s.cluster.IsolateReplication(1)
			s.produceAside("orders", 1)
			s.seeSaying(ordersPartition, "to fetch offset 1 and rejoin the ISR")
			s.byHand("repair the disk or the follower", func() { s.cluster.RejoinNode(1) })
		},
	})
}
