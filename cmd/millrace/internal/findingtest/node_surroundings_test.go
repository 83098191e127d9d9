package findingtest_test

import (
	"context"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// The rows of a node's connections and clock.
func init() {
	limited := settings{"max.connections": "60"}
	add(scenario{
		code: finding.NodeConnectionLimit, name: "the active controller", nodes: 3, properties: limited,
		play: func(s *scene) { s.playConnectionLeak(s.controller()) },
	}, scenario{
		code: finding.NodeConnectionLimit, name: "a dedicated broker", nodes: 2, controllers: 1, properties: limited,
		play: func(s *scene) { s.playConnectionLeak(2) },
	}, scenario{
		code: finding.NodePeerUnreachable, nodes: 3,
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 3)
			s.cluster.IsolateReplication(3)
			s.seeSaying("node/1/peer/3", "node 1 cannot connect to broker 3 at")
			s.byHand("the network between the two nodes", func() { s.cluster.RejoinNode(3) })
		},
	}, scenario{
		code: finding.NodeClockSkew, nodes: 3,
		play: func(s *scene) {
			s.clockOffset = -10 * time.Minute
			s.restartWithProperties(2, nil)
			s.seeSaying("node/2", "the clock of node 2 is 10m0s behind")
			s.clockOffset = 0
			s.byHand("synchronize the clock of node 2", func() { s.restartWithProperties(2, nil) })
		},
	})
}

// The rows of warnings in a node's log.
func init() {
	add(scenario{
		code: finding.NodeOperationFailing, properties: settings{"max.connections.per.ip": "30"}, waits: time.Minute,
		play: func(s *scene) {
			for range 8 {
				s.leakConnections(1, 31)()
				time.Sleep(10 * time.Second)
			}
			s.seeSaying("node/1/warning/a-connection-was-refused", "max.connections.per.ip")
			s.byHand("Fix the reported cause", func() {})
		},
	}, scenario{
		code: finding.NodeWarningLogged,
		play: func(s *scene) {
			s.cluster.StopNode(1)
			s.must(s.disk(1).WriteFile("/data/millrace-differences", []byte("half a file")))
			s.cluster.StartNode(1)
			s.seeSaying("node/1/warning/the-list-of-replicas-that-differ", "Run `millrace cluster verify` again")
			s.byHand("read that line in the log", func() {})
		},
	}, scenario{
		code: finding.NodeSettingIgnored, properties: settings{"controller.quorum.fetch.timeout.ms": "1"},
		play: func(s *scene) {
			s.seeSaying("node/1/warning/", "controller.quorum.fetch.timeout.ms")
			s.byHand("correct or remove the setting", func() { s.restartWithProperties(1, settings{"controller.quorum.fetch.timeout.ms": "2000"}) })
		},
	}, scenario{
		code: finding.NodeSettingOverridden,
		play: func(s *scene) {
			s.restartWithProperties(1, settings{"min.insync.replicas": "2"})
			s.seeSaying("node/1/setting/min.insync.replicas", "the cluster default min.insync.replicas=1 overrides it")
			s.follow("config set cluster min.insync.replicas=2")
		},
	}, scenario{
		code: finding.NodeSettingOverridden, name: "a synonym", properties: settings{"log.retention.hours": "2"},
		play: func(s *scene) {
			s.millrace("config", "set", "cluster", "log.retention.ms=3600000")
			s.seeNote("node/1/setting/log.retention.ms")
			s.follow("config delete cluster log.retention.ms")
		},
	}, scenario{
		code: finding.NodeSettingOverridden, name: "one broker", properties: settings{"log.retention.ms": "7200000"},
		play: func(s *scene) {
			s.millrace("config", "set", "broker", "1", "log.retention.ms=3600000")
			s.seeNote("node/1/setting/log.retention.ms")
			s.follow("config delete broker 1 log.retention.ms")
		},
	}, scenario{
		code: finding.AccessUnprotected,
		properties: settings{
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
			"audit.topic": "audit", "authorizer.learning": "true",
		},
		play: func(s *scene) {
			s.seeSaying("node/1/warning/", "authorizer.learning")
			s.byHand("correct the setting", func() { s.restartWithProperties(1, settings{"authorizer.learning": "false"}) })
		},
	}, scenario{
		code: finding.DiskStrayLog,
		play: func(s *scene) {
			s.cluster.KillNode(1)
			s.must(s.disk(1).WriteFile("/data/foreign-0/"+segmentZero, nil))
			s.must(s.disk(1).WriteFile("/data/foreign-0/partition.metadata", []byte("version: 0\ntopic_id: 4L6g3nShT-eMCtK--X86sw")))
			s.cluster.StartNode(1)
			s.seeSaying("node/1/dir/", "foreign-0")
			s.restartWithProperties(1, nil)
			dir, _ := finding.Name(s.seeSaying("node/1/dir/", "foreign-0").Subject, "dir")
			args := s.printed("log strays --delete") // the command cannot reach a disk in memory; TestStrayLogsOfARunningNode runs it
			if args[len(args)-1] != dir {
				s.Errorf("the remedy is %q, and the stray log is %s", args, dir)
			}
			s.must(s.disk(1).Remove(dir))
		},
	})
}

func (s *scene) playConnectionLeak(node int) {
	stop := s.leakConnections(node, 60)
	s.seeSaying(finding.NodeSubject(int32(node)), "from 127.0.0.1; the limit is max.connections")
	if out, _ := s.tryMillrace("doctor"); strings.Contains(out, "advertised.listeners") {
		s.Errorf("doctor names a wrong cause:\n%s", out)
	}
	s.byHand("stop the application that leaks connections", stop)
}

// leakConnections opens connections to a broker, and keeps them until stop is called.
func (s *scene) leakConnections(node, count int) (stop func()) {
	defer time.Sleep(time.Second) // until the broker has accepted what it will
	return s.background(func(ctx context.Context) error {
		for range count {
			conn, err := s.dialTCP(ctx, s.cluster.Addrs()[node-1])
			if err != nil {
				return err
			}
			defer conn.Close()
		}
		return retry.Sleep(ctx, time.Hour)
	})
}

func (s *scene) restartWithProperties(node int, properties settings) {
	s.cluster.StopNode(node)
	for key, value := range properties {
		s.cluster.SetProperty(node, key, value)
	}
	s.cluster.StartNode(node)
}
