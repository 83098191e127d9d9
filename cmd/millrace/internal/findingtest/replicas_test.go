package findingtest_test

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

var scrubsEachMinute = settings{"log.scrub.interval.ms": "60000", "log.scrub.bytes.per.second": "4194304"}

func init() {
	add(scenario{
		code: finding.ReplicaDiffers, name: "a follower, found by the scrubber", nodes: 3, properties: scrubsEachMinute, waits: 2 * time.Minute,
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 10)
			odd := 1 + s.leader("orders", 0)%3
			s.forge(odd)
			s.see(fmt.Sprint("topic/orders/partition/0/node/", odd))
			s.cluster.KillNode(odd)
			s.cluster.StartNode(odd)
			s.see(fmt.Sprint("topic/orders/partition/0/node/", odd))
			s.awaitISR(3)
			s.prints(s.follow("cluster recopy"), "Its old log stays in /data/orders-0.", "1 partition: 1 with equal replicas.")
		},
	}, scenario{
		code: finding.ReplicaDiffers, name: "the leader, found by verify", nodes: 3,
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 10)
			odd := s.leader("orders", 0)
			s.forge(odd)
			s.prints(s.exits(1, "cluster", "verify"), fmt.Sprintf("The replica on node %d has another batch at offset 0.", odd),
				fmt.Sprint("millrace cluster recopy orders 0 --node ", odd))
			s.see(fmt.Sprint("topic/orders/partition/0/node/", odd))
			s.refuses("copy that one anew first", "cluster", "recopy", "orders", "0", "--node", strconv.Itoa(1+odd%3))
			forged := s.firstSegment(odd)
			s.follow("cluster recopy")
			if !bytes.Equal(s.firstSegment(odd), s.firstSegment(1+odd%3)) {
				s.Error("the new copy differs")
			}
			time.Sleep(2 * time.Minute)
			names := s.disk(odd).List("/data")
			aside := slices.IndexFunc(names, func(name string) bool { return strings.HasSuffix(name, "-stray/00000000000000000000.log") })
			if kept, _ := s.disk(odd).ReadFile(names[max(aside, 0)]); !bytes.Equal(kept, forged) {
				s.Errorf("the old log is not kept: %v", names)
			}
		},
	}, scenario{
		code: finding.ReplicaNotCompared, nodes: 3, properties: scrubsEachMinute, waits: 2 * time.Minute,
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 10)
			away := 1 + s.leader("orders", 0)%3
			s.cluster.StopNode(away)
			s.see("topic/orders")
			s.prints(s.exits(3, s.printed("cluster verify")...), fmt.Sprintf("orders-0: node %d: its replica is not in sync", away))
			s.cluster.StartNode(away)
			s.awaitISR(3)
			s.follow("cluster verify")
		},
	})
}

const firstSegment = "/data/orders-0/00000000000000000000.log"

func (s *scene) firstSegment(node int) []byte {
	s.Helper()
	segment, err := s.disk(node).ReadFile(firstSegment)
	s.must(err)
	return segment
}

// forge changes the first batch of a replica, and keeps its checksum right. The node is stopped meanwhile, and leads again if it did.
func (s *scene) forge(node int) {
	s.Helper()
	led := s.leader("orders", 0) == node
	s.cluster.StopNode(node)
	segment := s.firstSegment(node)
	batch := segment[:12+binary.BigEndian.Uint32(segment[8:])]
	batch[34] ^= 1 // in the timestamp
	binary.BigEndian.PutUint32(batch[17:], crc32.Checksum(batch[21:], crc32.MakeTable(crc32.Castagnoli)))
	s.must(s.disk(node).WriteFile(firstSegment, segment))
	s.cluster.StartNode(node)
	s.await("the replica's return", func() bool {
		s.admin.ElectLeaders(s.Context(), kadm.ElectPreferredReplica, nil)
		now := s.partition("orders", 0)
		return slices.Contains(now.ISR, int32(node)) && led == (int(now.Leader) == node)
	})
}

func (s *scene) awaitISR(size int) {
	s.Helper()
	s.await(fmt.Sprint("an ISR of ", size), func() bool { return len(s.partition("orders", 0).ISR) == size })
	time.Sleep(time.Second) // one broker has answered, and the others may learn it a moment later
}

func (s *scene) prints(out string, parts ...string) {
	s.Helper()
	for _, part := range parts {
		if !strings.Contains(out, part) {
			s.Errorf("the output lacks %q:\n%s", part, out)
		}
	}
}

func (s *scene) exits(code command.ExitCode, args ...string) string {
	s.Helper()
	out, err := s.tryMillrace(args...)
	if !errors.Is(err, code) {
		s.Errorf("millrace %s: got %v, want %v\n%s", strings.Join(args, " "), err, code, out)
	}
	return out
}

func (s *scene) refuses(why string, args ...string) {
	s.Helper()
	_, err := s.tryMillrace(args...)
	s.prints(fmt.Sprint(err), why)
}

func TestRecopyKeepsTheLastInSyncReplica(t *testing.T) {
	testrun.NeedsWhole(t)
	scenario{nodes: 3}.run(t, func(s *scene) {
		s.millrace("topic", "create", "orders", "--assignment", "1:2")
		s.produce("orders", 10)
		s.refuses("--node is missing", "cluster", "recopy", "orders", "0")
		s.refuses("has no partition 1", "cluster", "recopy", "orders", "1", "--node", "1")
		s.refuses("node 3 has no replica", "cluster", "recopy", "orders", "0", "--node", "3")
		s.forge(2)
		s.prints(s.millrace("cluster", "recopy", "orders", "0", "--node", "2", "--below-min-isr", "--dry-run"), "Would set the replica")
		s.prints(s.exits(1, "cluster", "verify", "orders"), "No majority agrees", "recopy orders 0 --node 1", "recopy orders 0 --node 2")
		s.cluster.StopNode(2)
		s.awaitISR(1)
		s.refuses("no other replica is in sync", "cluster", "recopy", "orders", "0", "--node", "1", "--below-min-isr")
		s.cluster.StartNode(2)
		s.awaitISR(2)
		s.refuses("--below-min-isr accepts that", "cluster", "recopy", "orders", "0", "--node", "2")
		s.disk(2).LeaveFree(0.12)
		s.refuses("would fill more than 85%", "cluster", "recopy", "orders", "0", "--node", "2", "--below-min-isr")
		s.disk(2).Repair()
		s.prints(s.millrace("cluster", "recopy", "orders", "0", "--node", "2", "--below-min-isr"), "1 with equal replicas")
	})
}

func TestVerifyChecksObjectStorage(t *testing.T) {
	testrun.NeedsWhole(t)
	scenario{nodes: 3, tiered: true, properties: settings{"log.retention.check.interval.ms": "1000"}}.run(t, func(s *scene) {
		s.cluster.CreateTopic("orders", 1, "remote.storage.enable", "true", "segment.ms", "1000", "local.retention.ms", "1000")
		for range 4 {
			s.produce("orders", 10)
			time.Sleep(20 * time.Second)
		}
		var object string
		for _, name := range s.store.List(storeRoot) {
			if strings.Contains(name, "/00000000000000000010.") && strings.HasSuffix(name, ".log") {
				object = name
			}
		}
		s.prints(s.millrace("cluster", "verify", "--read-tier"), "1 with equal replicas")
		s.must(s.store.Damage(object, 70))
		s.millrace("cluster", "verify")
		s.prints(s.exits(1, "cluster", "verify", "--read-tier"), "Object storage has a damaged batch at offset 10")
		time.Sleep(finding.Interval)
		s.prints(s.exits(1, "doctor"), "tier.hole topic/orders/partition/0")
		s.must(s.store.Damage(object, 70)) // the same bits again
		s.millrace("cluster", "verify", "--read-tier")
		time.Sleep(finding.Linger + finding.Interval)
		s.millrace("doctor")
		s.must(s.store.Remove(object))
		var printed struct {
			Verdict    string
			Partitions []struct{ Differences []struct{ Part string } }
		}
		s.must(json.Unmarshal([]byte(s.exits(1, "cluster", "verify", "--output", "json")), &printed))
		s.prints(fmt.Sprint(printed), "{differs [{[{tier}]}]}")
	})
}

func TestVerifyNamesTheTopicsThatItsUserMayNotDescribe(t *testing.T) {
	acls := settings{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
	acls["allow.everyone.if.no.acl.found"] = "true"
	scenario{nodes: 2, properties: acls}.run(t, func(s *scene) {
		s.cluster.CreateTopic("orders", 2)
		s.cluster.CreateTopic("users", 1)
		restrict := func(user, operation, resource string) {
			s.millrace("acl", "allow", user, operation, resource)
			time.Sleep(time.Second) // both brokers have the rule
		}
		restrict("ada", "all", "topic:orders")
		s.prints(s.exits(3, "cluster", "verify"), "orders-0, orders-1: this user may not describe the topic", "2 not compared in full")
		s.millrace("cluster", "verify", "users")
		restrict("ada", "all", "topic:users")
		s.prints(s.exits(3, "cluster", "verify"), "3 partitions: 3 not compared in full")
		restrict("*", "cluster-action", "cluster")
		s.refuses("authorization failed", "cluster", "verify")
	})
}
