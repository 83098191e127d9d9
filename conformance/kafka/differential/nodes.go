package differential

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Where the two sides are clusters, requests go to the first node of each, and those for the controller to the active one.
// Plans have the first node lead what they ask about, coordinators too. The servers choose where topics lie that requests under
// test make: these topics are free, and their leaders, replicas and epochs are not compared.

// replicas are the nodes of each side: those of a partition whose place a plan decides.
var replicas = []int32{1}

// newSide makes the side of a server. addrs and controllerAddrs are lists with commas between the addresses.
func newSide(name, addrs, controllerAddrs, dir, clusterID string) *Side {
	s := &Side{Name: name, Brokers: strings.Split(addrs, ","), Controllers: strings.Split(controllerAddrs, ","), Dir: dir, ClusterID: clusterID}
	s.Addr, s.ControllerAddr = s.Brokers[0], s.Controllers[0]
	replicas = nil
	for i := range s.Brokers {
		replicas = append(replicas, int32(i+1))
	}
	return s
}

func several() bool { return len(replicas) > 1 }

// activeController asks the first node where the active controller listens.
func (s *Side) activeController() (string, error) {
	if !several() {
		return s.ControllerAddr, nil
	}
	r := wire.NewDescribeQuorumRequest()
	r.Topics = []wire.DescribeQuorumRequestTopics{{TopicName: "__cluster_metadata", Partitions: []wire.DescribeQuorumRequestPartitions{{}}}}
	reply, err := s.call(r, wire.KeyDescribeQuorum, 2)
	if err != nil {
		return "", err
	}
	q := reply.(*wire.DescribeQuorumResponse)
	if q.ErrorCode != kafka.None || len(q.Topics) == 0 || q.Topics[0].Partitions[0].LeaderID < 1 {
		return s.ControllerAddr, nil // it says itself that it is not active
	}
	return s.Controllers[q.Topics[0].Partitions[0].LeaderID-1], nil
}

// lead has the first node lead all partitions of a topic, and reports whether it does.
func (s *Side) lead(topic *wire.MetadataResponseTopics) (bool, error) {
	if !several() {
		return true, nil
	}
	var move []wire.AlterPartitionReassignmentsRequestPartitions
	var elect []int32
	for _, p := range topic.Partitions {
		if !slices.Equal(p.ReplicaNodes, replicas) {
			move = append(move, wire.AlterPartitionReassignmentsRequestPartitions{PartitionIndex: p.PartitionIndex, Replicas: replicas})
		} else if p.LeaderID != replicas[0] {
			elect = append(elect, p.PartitionIndex)
		}
	}
	if move != nil {
		r := wire.NewAlterPartitionReassignmentsRequest()
		r.Topics = []wire.AlterPartitionReassignmentsRequestTopics{{Name: *topic.Name, Partitions: move}}
		_, err := s.call(r, wire.KeyAlterPartitionReassignments, 0)
		return false, err
	}
	if elect != nil {
		r := wire.NewElectLeadersRequest()
		r.TopicPartitions = []wire.ElectLeadersRequestTopicPartitions{{Topic: *topic.Name, Partitions: elect}}
		_, err := s.call(r, wire.KeyElectLeaders, 2)
		return false, err
	}
	return true, nil
}

// coordinated makes the topic of the transactions, and reports whether it is served. The first node leads it from its first epoch on, on both
// sides: markers have that epoch.
func coordinated(s *Side) (bool, error) {
	const name = "__transaction_state"
	topic := createTopic(name, 1, map[string]string{"cleanup.policy": "compact", "compression.type": "uncompressed", "segment.bytes": "104857600"})
	if _, err := s.call(topic, wire.KeyCreateTopics, 5); err != nil {
		return false, err
	}
	return served(name, 1)(s)
}

// replicated waits until all replicas have what the partitions of topics hold: what consumers see of it may hang on how fast they
// are where a producer does not wait for them.
func replicated(topics []string) func(s *Side) (bool, error) {
	return func(s *Side) (bool, error) {
		all := wire.NewMetadataRequest()
		all.AllowAutoTopicCreation, all.Topics = false, named(topics...)
		reply, err := s.call(all, wire.KeyMetadata, 12)
		if err != nil {
			return false, err
		}
		var ask []wire.ListOffsetsRequestTopics
		for _, t := range reply.(*wire.MetadataResponse).Topics {
			if t.ErrorCode != kafka.None {
				continue
			}
			one := wire.ListOffsetsRequestTopics{Name: *t.Name}
			for _, p := range t.Partitions {
				if p.LeaderID == replicas[0] {
					latest := wire.NewListOffsetsRequestPartitions()
					latest.PartitionIndex, latest.Timestamp = p.PartitionIndex, kafka.TimestampLatest
					one.Partitions = append(one.Partitions, latest)
				}
			}
			ask = append(ask, one)
		}
		var ends [2]string
		for i, replica := range []int32{-1, -2} { // a consumer gets the high watermark, a debugging consumer the end of the log
			r := wire.NewListOffsetsRequest()
			r.ReplicaID, r.Topics = replica, ask
			reply, err := s.call(r, wire.KeyListOffsets, 7)
			if err != nil {
				return false, err
			}
			for _, t := range reply.(*wire.ListOffsetsResponse).Topics {
				for _, p := range t.Partitions {
					ends[i] += fmt.Sprintln(t.Name, p.PartitionIndex, p.Offset)
				}
			}
		}
		return ends[0] == ends[1], nil
	}
}

// free notes topics whose replicas the servers place.
func (w *world) free(names ...string) {
	if several() {
		w.seq.Free = append(w.seq.Free, names...)
	}
}

// placed is what is shown instead of a field that hangs on where the servers placed something, "" for all others.
func (s *Side) placed(field, where string) string {
	if !several() {
		return ""
	}
	switch field {
	case "controller_id": // brokers name any of them
		return "some node"
	case "leader_id", "leader_epoch", "replica_nodes", "isr_nodes", "eligible_leader_replicas", "last_known_elr":
		if strings.Contains(where, `"__`) || about(where, s.free) {
			return "some " + field
		}
	}
	return ""
}
