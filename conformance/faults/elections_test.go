package faults_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// TestClientsDoNotNoticeTheControllers starts a consumer every 70 ms, in turn of librdkafka, Java, franz-go and kafka-go under
// both group protocols, while the active controller is stopped, killed and paused, and while there is no quorum. Each must read
// from its group's offset to the end and commit, and none may see an error.
//
// The leader and coordinator is a broker that stays up. Its followers are another such broker or, at full size, also the nodes
// that vote.
func TestClientsDoNotNoticeTheControllers(t *testing.T) {
	elections, away := 3, 3
	if testrun.Long() {
		elections, away = 30, 20
	}
	elections, away = number("ELECTIONS", elections), number("NO_QUORUM_SECONDS", away)

	t.Run("controllers apart", func(t *testing.T) {
		c := newElectorate(t, "controller", leaderNode, followerNode)
		c.elect(elections)
		c.consume("no quorum", func() {
			for id := 1; id <= nodes; id++ {
				c.proc[id].Kill()
			}
			time.Sleep(time.Duration(away) * time.Second) // it is what the test is about
		})
		// The leader is in doubt now for longer than it holds a request, so the clients get its refusals.
		c.consume("no quorum, and the follower hangs", func() {
			c.proc[followerNode].Signal(syscall.SIGSTOP)
			time.Sleep(2500 * time.Millisecond)
			c.proc[followerNode].Signal(syscall.SIGCONT)
		})
		c.consume("the quorum comes back", func() {
			for id := 1; id <= nodes; id++ {
				c.start(id)
			}
			c.settle()
		})
	})
	if elections > 3 {
		t.Run("controllers follow", func(t *testing.T) {
			newElectorate(t, "broker,controller", leaderNode, 1, 2, 3).elect(elections)
		})
	}
}

// The brokers that do not vote.
const (
	leaderNode   = 4
	followerNode = 5
)

// electorate is three voters and the brokers, on loopback.
type electorate struct {
	t        *testing.T
	dir      string
	proc     map[int]*process.Process
	replicas []int32 // of the topic and of the groups
	admin    *kgo.Client
	starters []starter
	epochs   map[string]int32 // the leader epoch of each topic after the start
	// groups have committed startsFrom, and have had no member yet.
	groups chan string
}

func newElectorate(t *testing.T, voterRoles string, replicas ...int32) *electorate {
	c := &electorate{t: t, dir: t.TempDir(), proc: map[int]*process.Process{}, replicas: replicas, groups: make(chan string, 100)}
	clientAddr, voterAddr := map[int]string{}, map[int]string{}
	var voters []string
	for id := 1; id <= nodes; id++ {
		voterAddr[id] = process.FreeAddr(t)
		voters = append(voters, fmt.Sprintf("%d@%s", id, voterAddr[id]))
	}
	for id := 1; id <= max(nodes, int(slices.Max(replicas))); id++ {
		roles, listeners := "broker", []string{}
		if slices.Contains(replicas, int32(id)) {
			clientAddr[id] = process.FreeAddr(t)
			listeners = append(listeners, "PLAINTEXT://"+clientAddr[id])
		}
		if id <= nodes {
			roles, listeners = voterRoles, append(listeners, "CONTROLLER://"+voterAddr[id])
		}
		lines := []string{"process.roles=" + roles, fmt.Sprint("node.id=", id), "listeners=" + strings.Join(listeners, ","),
			"controller.listener.names=CONTROLLER", "controller.quorum.voters=" + strings.Join(voters, ","),
			"log.dirs=" + filepath.Join(c.dir, fmt.Sprint("data", id)), "log.reserve.bytes=1048576", "balance.mode=off",
			"group.initial.rebalance.delay.ms=0"}
		if err := os.WriteFile(c.properties(id), []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		out, errOut, err := node.Run(t, "", "storage", "format", "-t", "4L6g3nShT-eMCtK--X86sw", "-c", c.properties(id))
		if err != nil {
			t.Fatalf("format: %v\n%s%s", err, out, errOut)
		}
	}
	c.starters = starters(t, clientAddr[leaderNode]) // which may install them first
	for id := 1; id <= max(nodes, int(slices.Max(replicas))); id++ {
		c.start(id)
	}
	admin, err := kgo.NewClient(kgo.SeedBrokers(clientAddr[leaderNode]), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	c.admin = admin
	t.Cleanup(c.admin.Close)
	c.fill()
	c.settle()
	c.epochs = c.leaderEpochs()
	c.consume("a healthy cluster", func() {})
	return c
}

func (c *electorate) properties(id int) string {
	return filepath.Join(c.dir, fmt.Sprintf("node%d.properties", id))
}

func (c *electorate) start(id int) {
	c.proc[id] = process.Start(c.t, fmt.Sprint("node ", id), exec.Command(node.Binary(c.t), "server", c.properties(id)))
}

// leader sends a request to the broker that stays up.
func (c *electorate) leader() kmsg.Requestor { return c.admin.SeedBrokers()[0] }

// fill creates the topics, writes the records, and keeps a stock of groups.
func (c *electorate) fill() {
	t := c.t
	for _, name := range []string{topic, "__consumer_offsets"} {
		request := kmsg.NewPtrCreateTopicsRequest()
		request.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: -1, ReplicationFactor: -1,
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: c.replicas}}}}
		testrun.Await(t, time.Minute, "the topic "+name, func() bool {
			all, err := kadm.NewClient(c.admin).ListBrokers(t.Context())
			if err != nil || len(all) < len(c.replicas) {
				return false
			}
			r, err := request.RequestWith(t.Context(), c.leader())
			return err == nil && (r.Topics[0].ErrorCode == 0 || r.Topics[0].ErrorCode == kerr.TopicAlreadyExists.Code)
		})
	}
	for range startsEnd {
		if err := c.admin.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("a record")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	var committing sync.WaitGroup
	t.Cleanup(committing.Wait)
	committing.Go(func() {
		var offsets kadm.Offsets
		offsets.AddOffset(topic, 0, startsFrom, -1)
		for n := 0; t.Context().Err() == nil; n++ {
			group := fmt.Sprint("g", n)
			if kadm.NewClient(c.admin).CommitAllOffsets(t.Context(), group, offsets) != nil {
				time.Sleep(50 * time.Millisecond) // consume reports a stock that runs out
				continue
			}
			select {
			case c.groups <- group:
			case <-t.Context().Done():
			}
		}
	})
}

// quorum returns the state of the quorum; false while it has no leader.
func (c *electorate) quorum() (kmsg.DescribeQuorumResponseTopicPartition, bool) {
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Topics = []kmsg.DescribeQuorumRequestTopic{
		{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}},
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
	defer cancel()
	r, err := request.RequestWith(ctx, c.leader())
	if err != nil || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		return kmsg.DescribeQuorumResponseTopicPartition{}, false
	}
	q := r.Topics[0].Partitions[0]
	return q, q.ErrorCode == 0 && q.LeaderID > 0
}

// partitions returns those of the topic and of the groups.
func (c *electorate) partitions() (all []kmsg.MetadataResponseTopicPartition) {
	if r, err := kmsg.NewPtrMetadataRequest().RequestWith(c.t.Context(), c.leader()); err == nil {
		for _, t := range r.Topics {
			all = append(all, t.Partitions...)
		}
	}
	return all
}

// leaderEpochs returns the leader epoch of each topic's only partition, or -1 if another broker than leaderNode leads it.
func (c *electorate) leaderEpochs() map[string]int32 {
	epochs := map[string]int32{}
	testrun.Await(c.t, time.Minute, "the metadata of both topics", func() bool {
		r, err := kmsg.NewPtrMetadataRequest().RequestWith(c.t.Context(), c.leader())
		if err != nil {
			return false
		}
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				if epochs[*t.Topic] = p.LeaderEpoch; p.Leader != leaderNode {
					epochs[*t.Topic] = -1
				}
			}
		}
		return len(epochs) == 2
	})
	return epochs
}

// settle waits until all voters have the metadata and all replicas are in sync, and returns the active controller and its epoch.
func (c *electorate) settle() (active int, epoch int32) {
	since := time.Now().UnixMilli()
	behind := func(q kmsg.DescribeQuorumResponseTopicPartition) bool {
		return slices.ContainsFunc(q.CurrentVoters, func(v kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool {
			return v.LogEndOffset < q.HighWatermark || v.LastFetchTimestamp < since
		})
	}
	testrun.Await(c.t, time.Minute, "all voters follow, and all replicas are in sync", func() bool {
		q, ok := c.quorum()
		active, epoch = int(q.LeaderID), q.LeaderEpoch
		all := c.partitions()
		return ok && !behind(q) && len(all) == 2 &&
			!slices.ContainsFunc(all, func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) < len(c.replicas) })
	})
	return active, epoch
}

// elect has the voters elect another controller so many times.
func (c *electorate) elect(times int) {
	for n := range times {
		active, epoch := c.settle()
		signal := []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL, syscall.SIGSTOP}[n%3]
		c.consume(fmt.Sprintf("election %d, signal %q to node %d", n+1, signal, active), func() {
			c.proc[active].Signal(signal)
			time.Sleep(2200 * time.Millisecond) // a lease from before has ended by now
			testrun.Await(c.t, time.Minute, "another controller", func() bool {
				q, ok := c.quorum()
				return ok && q.LeaderEpoch > epoch
			})
			if signal == syscall.SIGSTOP {
				c.proc[active].Signal(syscall.SIGCONT)
				return
			}
			c.proc[active].Await(c.t, time.Minute)
			c.start(active)
		})
	}
}

const (
	startPace = 70 * time.Millisecond
	// startsAtOnce bounds the consumers that run, so that a slow machine is not buried in them.
	startsAtOnce = 56
)

// consume starts consumers from before an event until after it, waits for their end, and checks what they have seen.
func (c *electorate) consume(event string, do func()) {
	t := c.t
	var all []*start
	var starting sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer starting.Wait()
	defer stop()
	eachKind := make(chan struct{})
	starting.Go(func() {
		pace := time.NewTicker(startPace)
		defer pace.Stop()
		for n := 0; ; n++ {
			if n == len(c.starters) {
				close(eachKind)
			}
			if n >= startsAtOnce {
				select {
				case <-all[n-startsAtOnce].done:
				case <-ctx.Done():
				}
			}
			select {
			case group := <-c.groups:
				starter := c.starters[n%len(c.starters)]
				all = append(all, &start{kind: starter.kind, group: group, next: startsFrom, done: make(chan struct{})})
				starter.start(all[n])
				<-pace.C
			case <-ctx.Done():
			}
			if ctx.Err() != nil {
				return
			}
		}
	})
	select {
	case <-eachKind:
	case <-time.After(time.Minute):
		testrun.TimedOut(t, "%s: no group can commit", event)
	}
	do()
	stop()
	starting.Wait()

	var stuck []string
	waiting, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, s := range all {
		select {
		case <-s.done:
		case <-waiting.Done():
		}
	}
	var seen error
	for _, s := range all {
		s.mu.Lock()
		if len(s.wrong) > 0 {
			t.Errorf("%s: group %s (%s) got wrong offsets: %s", event, s.group, s.kind, strings.Join(s.wrong, "; "))
		}
		if len(s.errors) > 0 {
			seen = errors.Join(seen, fmt.Errorf("group %s (%s): %s", s.group, s.kind, strings.Join(s.errors, "; ")))
		}
		select {
		case <-s.done:
			if s.next != startsEnd && len(s.errors) == 0 {
				t.Errorf("%s: group %s (%s) has ended at offset %d", event, s.group, s.kind, s.next)
			}
		default:
			stuck = append(stuck, fmt.Sprintf("%s (%s)", s.group, s.kind))
		}
		s.mu.Unlock()
	}
	// After a failover the broker may lead again, in a later epoch.
	if now := c.leaderEpochs(); !maps.Equal(now, c.epochs) || now[topic] < 0 || now["__consumer_offsets"] < 0 {
		testrun.TimedOut(t, "%s: the session of broker %d has ended, so clients have seen a failover; the leader epochs were %v and are %v",
			event, leaderNode, c.epochs, now)
	}
	if seen != nil {
		t.Errorf("%s: clients have seen errors:\n%v", event, seen)
	}
	if len(stuck) > 0 {
		t.Fatalf("%s: %d consumers are stuck: %s", event, len(stuck), strings.Join(stuck, ", "))
	}
	t.Logf("%s: %d consumers", event, len(all))
}
