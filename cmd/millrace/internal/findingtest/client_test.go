package findingtest_test

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// onlyTheConsole is for the findings that take a client which watches a group for a time.
var onlyTheConsole = map[place]string{inDoctor: "it does not watch groups", inStatus: "it does not watch groups"}

// restartWith gives a node another property.
func (s *scene) restartWith(node int, key, value string) {
	s.cluster.StopNode(node)
	s.cluster.SetProperty(node, key, value)
	s.cluster.StartNode(node)
}

// commitAt commits an offset of partition 0 for a group without members.
func (s *scene) commitAt(ctx context.Context, group, topic string, offset int64) error {
	var at kadm.Offsets
	at.AddOffset(topic, 0, offset, -1)
	return s.admin.CommitAllOffsets(ctx, group, at)
}

// joinOnce joins a classic group with a request that a rebalance waits ten minutes for, and returns the member's id.
func (s *scene) joinOnce(ctx context.Context, group string) (member string, err error) {
	client := s.cluster.Client()
	request := kmsg.NewPtrJoinGroupRequest()
	request.Group, request.ProtocolType = group, "consumer"
	request.SessionTimeoutMillis, request.RebalanceTimeoutMillis = 600_000, 600_000
	request.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: (&kmsg.ConsumerMemberMetadata{Topics: []string{"orders"}}).AppendTo(nil)}}
	for range 2 { // the first answer has the id
		response, err := request.RequestWith(ctx, client)
		if err != nil {
			return "", err
		}
		request.MemberID = response.MemberID
	}
	return request.MemberID, nil
}

func init() {
	add(scenario{
		code: finding.NodeUnreachable, nodes: 3,
		play: func(s *scene) {
			s.hide(2)
			s.see("node/2")
			s.byHand("let them reach this one", func() { s.show(2) })
		},
	}, scenario{
		code: finding.NodeAddressShared, nodes: 2, controllers: 1,
		play: func(s *scene) {
			addresses := s.cluster.Addrs()
			s.restartWith(2, "advertised.listeners", "PLAINTEXT://"+addresses[0])
			s.see("node/2")
			s.byHand("its own address", func() { s.restartWith(2, "advertised.listeners", "PLAINTEXT://"+addresses[1]) })
		},
	}, scenario{
		code: finding.CheckUnknown, name: "a user without rights",
		properties: settings{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true"},
		notIn:      map[place]string{inMetrics: "the nodes have checked all", inStatus: "it fails without the right"},
		play: func(s *scene) {
			denial := kadm.NewACLs().Clusters().Deny("User:ANONYMOUS").DenyHosts("*").Operations(kadm.OpDescribe).ResourcePatternType(kadm.ACLPatternLiteral)
			all := kadm.NewACLs().Clusters().Allow("User:ANONYMOUS").AllowHosts("*").Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral)
			for _, rule := range []*kadm.ACLBuilder{all, denial} {
				_, err := s.admin.CreateACLs(s.Context(), rule)
				s.must(err)
			}
			s.see("check/findings")
			s.byHand("Describe on the cluster", func() {
				_, err := s.admin.DeleteACLs(s.Context(), denial)
				s.must(err)
			})
		},
	}, scenario{
		code: finding.AccessNoLogin, name: "TLS without client certificates",
		play: func(s *scene) {
			s.cluster.SetProperty(1, "ssl.truststore.location", s.addTLSListener(365*24*time.Hour))
			s.cluster.SetProperty(1, "ssl.truststore.type", "PEM")
			s.restartWith(1, "listeners", "PLAINTEXT://"+s.cluster.Addrs()[0]+",SSL://:1")
			s.seeNote("node/1")
			s.byHand("ssl.client.auth=required", func() { s.restartWith(1, "listener.name.ssl.ssl.client.auth", "required") })
		},
	}, scenario{
		code: finding.AccessNoLogin,
		play: func(s *scene) { // a node in memory opens no socket
			own := "PLAINTEXT://" + s.cluster.Addrs()[0]
			s.cluster.SetProperty(1, "listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,OPEN:PLAINTEXT")
			s.restartWith(1, "listeners", own+",OPEN://:1")
			s.see("node/1")
			s.byHand("let only trusted machines reach", func() { s.restartWith(1, "listeners", own+",OPEN://127.0.0.1:1") })
		},
	}, scenario{
		code: finding.SettingsReplicationFactor, controllers: 1, properties: settings{"default.replication.factor": "2"},
		play: func(s *scene) {
			s.see("")
			s.byHand("Start the other brokers", func() { s.cluster.AddBroker() })
		},
	}, scenario{
		code: finding.SettingsMinISR, nodes: 3, properties: settings{"default.replication.factor": "1"},
		play: func(s *scene) {
			s.see("")
			s.byHand("Set default.replication.factor above", func() {
				for node := 1; node <= 3; node++ {
					s.restartWith(node, "default.replication.factor", "3")
				}
			})
		},
	}, scenario{
		code: finding.TopicSingleReplica, nodes: 3,
		play: func(s *scene) {
			s.millrace("topic", "create", "orders", "--replication-factor", "1")
			s.see(finding.Subject("topic", "orders"))
			s.follow("topic alter")
		},
	}, scenario{
		code: finding.SettingsOffsetsReplicas, controllers: 1, properties: settings{"offsets.topic.replication.factor": "2"}, waits: 5 * time.Minute,
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.must(s.commitAt(s.Context(), "billing", "orders", 0))
			s.millrace("cluster", "balance", "--mode", "off")
			s.cluster.AddBroker()
			s.see("")
			s.follow("cluster balance")
		},
	}, scenario{
		code: finding.GroupNotRead, notIn: onlyTheConsole,
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 10)
			s.must(s.commitAt(s.Context(), "billing", "orders", 0))
			time.Sleep(11 * time.Minute) // for ten minutes it may be a job between two checkpoints
			s.see("group/billing")
			s.follow("group delete")
		},
	}, scenario{
		code: finding.GroupFallingBehind, notIn: onlyTheConsole, waits: 2 * time.Minute,
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			reading := func(behind func(written int64) int64) (stop func()) {
				return s.background(func(ctx context.Context) error {
					for retry.Sleep(ctx, 2*time.Second) == nil {
						s.produce("orders", 20)
						if err := s.commitAt(ctx, "billing", "orders", int64(s.written)-behind(int64(s.written))); err != nil {
							return fmt.Errorf("commit: %w", err)
						}
					}
					return nil
				})
			}
			stop := reading(func(written int64) int64 { return written / 2 })
			s.see("group/billing")
			s.follow("group describe")
			s.byHand("make them faster", func() {
				stop()
				reading(func(int64) int64 { return 0 })
			})
		},
	}, scenario{
		code: finding.GroupRebalancing, notIn: onlyTheConsole,
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			member, err := s.joinOnce(s.Context(), "billing") // it leads the group, and never sends the assignment
			s.must(err)
			s.see("group/billing")
			s.follow("group members")
			s.byHand("Restart the member", func() {
				leave := kmsg.NewPtrLeaveGroupRequest()
				leave.Group, leave.Members = "billing", []kmsg.LeaveGroupRequestMember{{MemberID: member}}
				_, err := leave.RequestWith(s.Context(), s.writer)
				s.must(err)
			})
		},
	})
}
