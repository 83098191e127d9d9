package broker

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// Peers reaches the coordinators and partitions of other brokers, for Transactions.Remote.
type Peers struct {
	// Call sends a request to a node (peer.Pool.Call).
	Call func(ctx context.Context, to int32, lane peer.Lane, request wire.Message) (wire.Message, error)
	// Timeout is request.timeout.ms: how long a response is awaited.
	Timeout time.Duration
	// Image returns the newest metadata. A request to a leader is abandoned when another node takes over. With a nil Image, it is not.
	Image func() *metadata.Image

	calls sync.WaitGroup
}

// Markers and AddPartitionsToTxn requests each have a lane (a separate connection). Markers wait for replication, and the others for a
// disk, so they must hold up neither each other nor the requests in peer.Requests.
const (
	markerLane peer.Lane = 50 + iota
	admissionLane
)

// At returns a client for the broker with a node id.
func (p *Peers) At(node int32) RemoteTransactions { return remote{p, node} }

// Wait waits for the calls under way: closing the pool ends them.
func (p *Peers) Wait() { p.calls.Wait() }

type remote struct {
	*Peers
	node int32
}

// sendToLeader sends a request to the leader of some partitions, and has take find the error of each partition in the response.
func (r remote) sendToLeader(lane peer.Lane, request wire.Message, leads func(*metadata.Image) bool, partitions []kafka.TopicPartition, done func([]error), take func(wire.Message, map[kafka.TopicPartition]error)) {
	r.calls.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), r.Timeout)
		defer cancel()
		if r.Image != nil {
			while, end := peer.While(ctx, func() bool { return leads(r.Image()) })
			defer end()
			ctx = while
		}
		response, err := r.Call(ctx, r.node, lane, request)
		if err != nil {
			done(repeated(len(partitions), kafka.NetworkException.Errorf("node %d: %v", r.node, err)))
			return
		}
		found, errs := make(map[kafka.TopicPartition]error), make([]error, len(partitions))
		take(response, found)
		for i, tp := range partitions {
			err, ok := found[tp]
			if errs[i] = err; !ok {
				errs[i] = kafka.UnknownServerError.Errorf("the response of node %d lacks %s", r.node, tp)
			}
		}
		done(errs)
	})
}

// leads reports whether the node leads a partition.
func (r remote) leads(image *metadata.Image, topic string, partition int32) bool {
	p := image.Topic(topic).Partition(partition)
	return p != nil && p.Leader == r.node
}

// refusal is the error of a code, nil for none.
func refusal(code kafka.ErrorCode) error {
	if code == kafka.None {
		return nil
	}
	return code
}

// byTopic groups partitions; their order by topic stays.
func byTopic(partitions []kafka.TopicPartition, add func(topic string, partitions []int32)) {
	var topics []string
	of := map[string][]int32{}
	for _, tp := range partitions {
		if of[tp.Topic] == nil {
			topics = append(topics, tp.Topic)
		}
		of[tp.Topic] = append(of[tp.Topic], tp.Partition)
	}
	for _, t := range topics {
		add(t, of[t])
	}
}

// WriteMarker implements txn.MarkerWriter.
func (r remote) WriteMarker(m txn.Marker, partitions []kafka.TopicPartition, done func([]error)) {
	one := wire.WriteTxnMarkersRequestMarkers{ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, TransactionResult: m.Commit, CoordinatorEpoch: m.CoordinatorEpoch, TransactionVersion: m.TransactionVersion}
	byTopic(partitions, func(topic string, partitions []int32) {
		one.Topics = append(one.Topics, wire.WriteTxnMarkersRequestTopics{Name: topic, PartitionIndexes: partitions})
	})
	leads := func(image *metadata.Image) bool {
		return !slices.ContainsFunc(partitions, func(tp kafka.TopicPartition) bool { return !r.leads(image, tp.Topic, tp.Partition) })
	}
	r.sendToLeader(markerLane, &wire.WriteTxnMarkersRequest{Markers: []wire.WriteTxnMarkersRequestMarkers{one}}, leads, partitions, done, func(response wire.Message, found map[kafka.TopicPartition]error) {
		for _, m := range response.(*wire.WriteTxnMarkersResponse).Markers {
			for _, t := range m.Topics {
				for _, p := range t.Partitions {
					found[kafka.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}] = refusal(p.ErrorCode)
				}
			}
		}
	})
}

// Admit implements RemoteTransactions.
func (r remote) Admit(id string, p txn.Producer, partitions []kafka.TopicPartition, implicit bool, done func([]error)) {
	request := wire.NewAddPartitionsToTxnRequest()
	one := wire.AddPartitionsToTxnRequestTransactions{TransactionalID: id, ProducerID: p.ID, ProducerEpoch: p.Epoch, VerifyOnly: !implicit}
	byTopic(partitions, func(topic string, partitions []int32) {
		one.Topics = append(one.Topics, wire.AddPartitionsToTxnRequestTopics{Name: topic, Partitions: partitions})
	})
	request.Transactions = []wire.AddPartitionsToTxnRequestTransactions{one}
	coordinates := func(image *metadata.Image) bool {
		state := image.Topic(txn.Topic)
		return state != nil && len(state.Partitions) > 0 && r.leads(image, txn.Topic, coordinator.PartitionOf(id, len(state.Partitions)))
	}
	r.sendToLeader(admissionLane, request, coordinates, partitions, done, func(response wire.Message, found map[kafka.TopicPartition]error) {
		reply := response.(*wire.AddPartitionsToTxnResponse)
		if reply.ErrorCode != kafka.None {
			for _, tp := range partitions {
				found[tp] = reply.ErrorCode
			}
			return
		}
		for _, result := range reply.ResultsByTransaction {
			for _, t := range result.TopicResults {
				for _, p := range t.ResultsByPartition {
					found[kafka.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}] = refusal(p.PartitionErrorCode)
				}
			}
		}
	})
}
