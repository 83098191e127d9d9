package differential

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// TestNobodyLeads compares what both do with a partition that nobody can lead: its one replica is said to lie in a directory that
// is not there (KIP-858), and later in the one where it does.
//
// Apache Kafka's broker corrects the directory by itself after about 100 ms. So each request gets a partition of its own, and is
// sent again if the partition had a leader at any time while Apache Kafka answered.
func TestNobodyLeads(t *testing.T) {
	t.Setenv("NODES", "1")
	r, _ := begin(t, settings)
	seed, epochs := drawn(t), make(map[*Side]int64)
	for version := range int16(3) {
		for name, ask := range leaderlessRequests {
			for try := 0; ; try++ {
				seed++
				found, c := len(r.Found), newLostReplica(version, seed, epochs)
				c.plan(ask)
				run(t, r, c.seq)
				if t.Failed() || !c.tooSoon {
					break
				}
				if try == 50 {
					testrun.TimedOut(t, "%s, version %d: Apache Kafka led the partition again each time before it answered", name, version)
				}
				r.Found = r.Found[:found]
			}
		}
	}
	report(t, r)
}

// leaderlessRequests each add one request for partition 0 of the topic.
var leaderlessRequests = map[string]func(c *lostReplica){
	"metadata": func(c *lostReplica) {
		c.metadata(func(s *Side, m *wire.MetadataRequest) { m.Topics = named(c.lost.name) })
	},
	"describe":            func(c *lostReplica) { c.describeTopicPartitions(100, nil, c.lost.name) },
	"list offsets":        func(c *lostReplica) { c.listOffsets(c.lost, 0, kafka.TimestampLatest, -1) },
	"fetch":               func(c *lostReplica) { c.fetch(c.lost, 0, 0, nil) },
	"epochs":              func(c *lostReplica) { c.epochs(c.lost.name, 0, -1, 0) },
	"produce":             func(c *lostReplica) { c.produce(c.lost, 0, c.batch(1), -1) },
	"elect preferred":     func(c *lostReplica) { c.electLeaders(0, c.lost.name, 0, 1, 2) },
	"elect unclean":       func(c *lostReplica) { c.electLeaders(1, c.lost.name, 0, 1, 2) },
	"elect all preferred": func(c *lostReplica) { c.electAll(0) },
	"elect all unclean":   func(c *lostReplica) { c.electAll(1) },
	"nowhere again":       func(c *lostReplica) { c.say("nowhere again", c.nowhere) },
}

// lostReplica is one sequence of TestNobodyLeads.
type lostReplica struct {
	*world
	lost         *topic
	brokerEpochs map[*Side]int64
	tooSoon      bool // a side led the partition again before it had answered
}

func newLostReplica(version int16, seed uint64, brokerEpochs map[*Side]int64) *lostReplica {
	w := newWorld(seed, &Sequence{API: wire.KeyElectLeaders, Version: version, Seed: seed, Again: "-run TestNobodyLeads"})
	w.listener = ""
	return &lostReplica{world: w, lost: w.makeTopic(2, nil), brokerEpochs: brokerEpochs}
}

func (c *lostReplica) plan(ask func(*lostReplica)) {
	// The log must not be empty: in a response without records, a replica that may be behind reports no high watermark (readAsConsumer).
	first := c.batch(2)
	first.codec = 0 // old versions of Produce refuse zstd
	c.produce(c.lost, 0, first, -1)
	c.add(Step{What: "await the epoch of the broker", Settle: c.findBrokerEpoch})
	c.wrongAssignments()
	ask(c)
	c.whileLost(c.last())
	c.add(Step{What: "assign it to where it lies", Settle: c.restore})
	c.metadata(func(s *Side, m *wire.MetadataRequest) { m.Topics = named(c.lost.name) })
	c.electLeaders(0, c.lost.name, 0, 1, 2)
	c.produce(c.lost, 0, c.batch(1), -1)
	c.readBack()
	c.sweep()
}

func (c *lostReplica) wrongAssignments() {
	c.say("what there is not", func(s *Side) *wire.AssignReplicasToDirsRequest {
		r := c.assignment(s, noDirectory, kafka.TopicID{7, 7}, 0)
		r.Directories = append(r.Directories, c.assignment(s, noDirectory, s.TopicIDs[c.lost.name], 5).Directories...)
		return r
	})
	c.say("of a broker that there is not", func(s *Side) *wire.AssignReplicasToDirsRequest {
		r := c.nowhere(s)
		r.BrokerID = 7
		return r
	})
	c.say("of an epoch that is over", func(s *Side) *wire.AssignReplicasToDirsRequest {
		r := c.nowhere(s)
		r.BrokerEpoch--
		return r
	})
}

// whileLost takes the leader away right before each side gets the request of a step, and looks right after it. Each change of the
// leader raises its epoch, which is 0 in a new topic.
func (c *lostReplica) whileLost(step *Step) {
	build, after := step.Make, step.After
	step.Make = func(s *Side) wire.Message {
		_, err := assign(s, c.nowhere(s))
		if err == nil {
			err = settle(s, &Step{Settle: func(s *Side) (bool, error) {
				_, epoch, err := c.leader(s)
				if err != nil || epoch != 1 {
					return epoch > 1, err
				}
				return c.refuses(s) // Apache Kafka publishes its metadata before its replicas act on it
			}})
		}
		c.tooSoon = c.tooSoon || err != nil
		return build(s)
	}
	step.After = func(s *Side, response wire.Message) {
		if await((&oracle.Progress{Call: s.call}).Published) != nil {
			c.tooSoon = true
		}
		leader, epoch, err := c.leader(s)
		c.tooSoon = c.tooSoon || err != nil || leader != kafka.NoNode || epoch != 1
		if after != nil {
			after(s, response)
		}
	}
}

// restore assigns the replica to its directory, and reports whether the broker leads it.
func (c *lostReplica) restore(s *Side) (bool, error) {
	dir, err := directoryOf(s)
	if err != nil {
		return false, err
	}
	if _, err := assign(s, c.assignment(s, dir, s.TopicIDs[c.lost.name], 0)); err != nil {
		return false, err
	}
	if leader, _, err := c.leader(s); leader != 1 || err != nil {
		return false, err
	}
	return served(c.lost.name, 2)(s)
}

func (c *lostReplica) leader(s *Side) (leader, epoch int32, err error) {
	m := wire.NewMetadataRequest()
	m.Topics = named(c.lost.name)
	answer, err := s.call(m, wire.KeyMetadata, 12)
	if err != nil {
		return 0, 0, err
	}
	for _, p := range answer.(*wire.MetadataResponse).Topics[0].Partitions {
		if p.PartitionIndex == 0 {
			return p.LeaderID, p.LeaderEpoch, nil
		}
	}
	return 0, 0, fmt.Errorf("%s has no partition 0", c.lost.name)
}

// refuses reports whether the broker has stopped answering as the partition's leader.
func (c *lostReplica) refuses(s *Side) (bool, error) {
	r := wire.NewOffsetForLeaderEpochRequest()
	r.ReplicaID = -1
	r.Topics = []wire.OffsetForLeaderEpochRequestTopics{
		{Topic: c.lost.name, Partitions: []wire.OffsetForLeaderEpochRequestPartitions{{CurrentLeaderEpoch: -1}}},
	}
	answer, err := s.call(r, wire.KeyOffsetForLeaderEpoch, 4)
	if err != nil {
		return false, err
	}
	return answer.(*wire.OffsetForLeaderEpochResponse).Topics[0].Partitions[0].ErrorCode != kafka.None, nil
}

// findBrokerEpoch tries one epoch after the other, as no answer to a client has it.
func (c *lostReplica) findBrokerEpoch(s *Side) (bool, error) {
	code, err := assign(s, &wire.AssignReplicasToDirsRequest{BrokerID: 1, BrokerEpoch: c.brokerEpochs[s]})
	if code == kafka.StaleBrokerEpoch {
		c.brokerEpochs[s]++
	}
	return err == nil && code == kafka.None, err
}

func (c *lostReplica) electAll(kind int8) {
	c.add(Step{What: "elect all leaders", Key: wire.KeyElectLeaders, Version: c.seq.Version, Make: func(s *Side) wire.Message {
		r := wire.NewElectLeadersRequest()
		r.ElectionType, r.TopicPartitions = kind, nil
		return r
	}})
}

func (c *lostReplica) say(what string, build func(s *Side) *wire.AssignReplicasToDirsRequest) {
	c.add(Step{What: what, Key: wire.KeyAssignReplicasToDirs, Conn: controllerConn, Make: func(s *Side) wire.Message { return build(s) }})
}

var noDirectory = kafka.DirectoryID{9, 9}

func (c *lostReplica) nowhere(s *Side) *wire.AssignReplicasToDirsRequest {
	return c.assignment(s, noDirectory, s.TopicIDs[c.lost.name], 0)
}

func (c *lostReplica) assignment(s *Side, dir kafka.DirectoryID, topic kafka.TopicID, partition int32) *wire.AssignReplicasToDirsRequest {
	one := wire.AssignReplicasToDirsRequestTopics{TopicID: topic, Partitions: []wire.AssignReplicasToDirsRequestPartitions{{PartitionIndex: partition}}}
	return &wire.AssignReplicasToDirsRequest{BrokerID: 1, BrokerEpoch: c.brokerEpochs[s],
		Directories: []wire.AssignReplicasToDirsRequestDirectories{{ID: dir, Topics: []wire.AssignReplicasToDirsRequestTopics{one}}}}
}

// assign sends a request that is not compared.
func assign(s *Side, r *wire.AssignReplicasToDirsRequest) (kafka.ErrorCode, error) {
	answer := s.send(controllerConn, wire.KeyAssignReplicasToDirs, 0, r.AppendTo(nil, 0), false, answerWithin)
	response, ok := answer.Response.(*wire.AssignReplicasToDirsResponse)
	if !ok {
		return kafka.None, fmt.Errorf("no answer: %v", answer.Err)
	}
	return response.ErrorCode, nil
}

// directoryOf reads the id of the log directory of a side.
func directoryOf(s *Side) (dir kafka.DirectoryID, err error) {
	raw, err := os.ReadFile(filepath.Join(s.Dir, "meta.properties"))
	if err != nil {
		return dir, err
	}
	for line := range strings.Lines(string(raw)) {
		if id, ok := strings.CutPrefix(strings.TrimSpace(line), "directory.id="); ok {
			if n, err := base64.RawURLEncoding.Decode(dir[:], []byte(strings.ReplaceAll(id, "\\", ""))); err != nil || n != 16 {
				return dir, fmt.Errorf("the directory's id is %q: %v", id, err)
			}
		}
	}
	return dir, nil
}
