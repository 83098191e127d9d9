package findingtest_test

import (
	"errors"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// The rows in which an operator mutes a finding, or has the cluster forget a service.
func init() {
	add(
		scenario{code: finding.PartitionNoLeader, name: "a mute is ended, and expires", nodes: 2, controllers: 1, properties: oneReplica,
			play: func(s *scene) {
				s.cluster.CreateTopic("orders", 1)
				node := s.leader("orders", 0)
				s.cluster.KillNode(node)
				s.millrace("cluster", "mute", "node.down", "--for", "1h")
				s.see("topic/orders")
				s.checkExits(command.ExitCode(1))

				s.millrace("cluster", "mute", "partition.no_leader", "topic/orders", "--for", "4h")
				s.seeMuted("topic/orders")
				s.checkExits(nil)
				s.millrace("cluster", "unmute", "partition.no_leader", "topic/orders")
				s.see("topic/orders")

				s.millrace("cluster", "mute", "partition.no_leader", "--for", "30s")
				until := s.seeMuted("topic/orders").Muted
				if s.see("topic/orders"); time.Now().Before(until) {
					s.Errorf("the mute has ended before %v", until)
				}
				s.byHand("Start a broker", func() { s.cluster.StartNode(node) })
			}},
		scenario{code: finding.NodeDown, name: "a mute outlives the controller, and ends when more is down", nodes: 3, controllers: 1,
			play: func(s *scene) {
				s.cluster.KillNode(2)
				s.see("node/2")
				s.millrace("cluster", "mute", "node.down", "--for", "4h")
				s.seeMuted("node/2")
				s.cluster.KillNode(4)
				s.cluster.StartNode(4)
				s.seeMuted("node/2")

				s.cluster.KillNode(3)
				s.see("node/2")
				s.byHand("Start node 2", func() {
					s.cluster.StartNode(2)
					s.cluster.StartNode(3)
				})
			}},
		scenario{code: finding.ServiceSilent, name: "a backup stops and is forgotten", waits: finding.Grace, play: func(s *scene) {
			stop := s.runBackup(s.backupOfOrders())
			stop()
			s.seeNote("service/backup")
			s.see("service/backup")
			s.follow("cluster forget")
		}},
	)
}

// checkExits compares the outcome of `cluster status --check`.
func (s *scene) checkExits(want error) {
	s.Helper()
	if out, err := s.tryMillrace("cluster", "status", "--check"); !errors.Is(err, want) {
		s.Errorf("cluster status --check ends with %v, want %v:\n%s", err, want, out)
	}
}
