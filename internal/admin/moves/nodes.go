package moves

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Node is a registered broker, a voter of the metadata quorum, or both.
type Node struct {
	ID int32
	// Host and Port are those for clients; of a controller alone, those for other nodes.
	Host                  string
	Port                  int32
	Rack                  string
	Broker, Voter, Fenced bool
	// Epoch is the broker epoch. It is -1 for a controller alone, and where no broker tells it.
	Epoch int64
	// Version and Started are what the process says of itself. They are zero if it does not answer, or is of a release that does not tell.
	Version string
	Started time.Time
}

// nodeTimeout is the timeout for querying several brokers, so that one that hangs does not hide the others.
const nodeTimeout = 5 * time.Second

// Nodes returns the nodes of the cluster by id. Every broker that is up is asked, and relays the responses of the controllers.
func Nodes(ctx context.Context, client *kgo.Client) ([]Node, error) {
	brokers, err := listBrokers(ctx, client)
	if err != nil {
		return nil, err
	}
	requestCtx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	results := sendToEach(requestCtx, client, brokers, func() kmsg.Request {
		request := kmsg.NewPtrDescribeClusterRequest()
		request.IncludeFencedBrokers = true
		requestPrivateFields(&request.UnknownTags)
		return request
	})
	nodes, failure := nodeSet{}, errors.New("no broker is up")
	for _, a := range results {
		var response wire.DescribeClusterResponse
		err := a.err
		if err == nil {
			err = withTags(&response, a.response)
		}
		if err = cmp.Or(err, kafkaerr.Code(int16(response.ErrorCode), response.ErrorMessage)); err != nil {
			failure = err
			continue
		}
		nodes.add(&response)
	}
	if len(nodes) == 0 {
		return nil, failure
	}
	if err := nodes.addVoters(ctx, client); err != nil {
		return nil, err
	}
	var all []Node
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		all = append(all, *nodes[id])
	}
	return all, nil
}

type nodeSet map[int32]*Node

func (s nodeSet) node(id int32) *Node {
	if s[id] == nil {
		s[id] = &Node{ID: id, Epoch: -1}
	}
	return s[id]
}

// add takes in the response of one broker. Of two registrations of a broker the newer one counts.
func (s nodeSet) add(r *wire.DescribeClusterResponse) {
	for _, b := range r.Brokers {
		if n := s.node(b.BrokerID); !n.Broker || b.BrokerEpoch > n.Epoch {
			n.Broker, n.Host, n.Port, n.Fenced, n.Epoch = true, b.Host, b.Port, b.IsFenced, b.BrokerEpoch
			n.Rack = *cmp.Or(b.Rack, new(string))
		}
	}
	for _, p := range r.Processes {
		n := s.node(p.NodeID)
		if n.Host == "" {
			n.Host, n.Port = p.Host, p.Port
		}
		if started := time.UnixMilli(p.StartedMs); p.Version != "" && started.After(n.Started) {
			n.Version, n.Started = p.Version, started
		}
	}
}

// addVoters marks the voters, and adds those that no broker has named. A cluster with ZooKeeper has none.
func (s nodeSet) addVoters(ctx context.Context, client *kgo.Client) error {
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: kafka.MetadataTopic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	response, err := request.RequestWith(ctx, client)
	if kafkaerr.Unsupported(err) {
		return nil
	}
	if err == nil {
		err = kafkaerr.Code(response.ErrorCode, response.ErrorMessage)
	}
	if err != nil {
		return err
	}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			for _, v := range p.CurrentVoters {
				s.node(v.ReplicaID).Voter = true
			}
		}
	}
	for _, voter := range response.Nodes {
		if n := s[voter.NodeID]; n != nil && n.Host == "" && len(voter.Listeners) > 0 {
			n.Host, n.Port = voter.Listeners[0].Host, int32(voter.Listeners[0].Port)
		}
	}
	return nil
}
