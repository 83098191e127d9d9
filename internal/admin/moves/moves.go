// Package moves reads and steers the balancer of a cluster: what moves, what waits, and why.
//
// It sends Kafka's own requests with Millrace's private tags (internal/kafka/wire/definitions). Other brokers skip the tags, and their responses are
// returned without that information.
package moves

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Status is what the active controller says about moving replicas.
type Status struct {
	// Supported is false if the controller, or the broker that forwards to it, has no balancer. Only Moving is filled then.
	Supported bool
	// Mode is balance.mode, and BytesPerSecond the cluster's balance.bytes.per.second.
	Mode           string
	BytesPerSecond int64
	// Note says why the balancer as a whole is blocked; it is empty if it is not.
	Note string
	// Moving are the reassignments under way, by topic and partition.
	Moving []Move
	// Waiting are the first 1,000 moves that have not begun: the blocked ones, then the planned ones in their order.
	Waiting []Move
	// Planned and Blocked count all moves that have not begun.
	Planned, Blocked int
	// BytesLeft is what the moves under way and the planned ones still copy, and Left how long that takes at the brokers' rates.
	BytesLeft int64
	Left      time.Duration
	// Brokers are the registered brokers and those that still have replicas, by id.
	Brokers []Broker
}

// Move is one replica that changes its broker.
type Move struct {
	Topic     string
	Partition int32
	// From and To are -1 for none.
	From, To int32
	// Done of Bytes have been copied.
	Bytes, Done     int64
	Why             string
	Blocked, ByHand bool
}

// Broker is what one broker has now. A broker that drains is empty when Replicas is 0.
type Broker struct {
	ID int32
	// Setting is balance.broker: fill, drain, hold, demote, or empty.
	Setting            string
	Fenced, Registered bool
	Replicas, Leaders  int
	Bytes              int64
}

// Activity returns what the balancer does with a broker: draining, drained, filling, held or demoted, or "" for an ordinary broker.
func (b Broker) Activity() string {
	if b.Setting == "drain" && b.Replicas == 0 {
		return "drained"
	}
	return map[string]string{"drain": "draining", "fill": "filling", "hold": "held", "demote": "demoted"}[b.Setting]
}

// Read asks the active controller.
func Read(ctx context.Context, client *kgo.Client) (*Status, error) {
	request := kmsg.NewPtrListPartitionReassignmentsRequest()
	requestPrivateFields(&request.UnknownTags)
	reply, err := request.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	if err := kafkaerr.Code(reply.ErrorCode, reply.ErrorMessage); err != nil {
		return nil, err
	}
	var response wire.ListPartitionReassignmentsResponse
	if err := withTags(&response, reply); err != nil {
		return nil, err
	}
	if response.Balance == nil {
		return &Status{Moving: reassignments(&response)}, nil
	}
	return statusOf(response.Balance), nil
}

// requestPrivateFields sets the private tag with which all three requests of this package ask for the private parts of their responses.
func requestPrivateFields(tags *kmsg.Tags) { tags.Set(uint32(wire.FirstPrivate), []byte{1}) }

// withTags reads a response again with Millrace's own codec, which knows the private tags.
func withTags(to wire.Message, response kmsg.Response) error {
	if err := wire.Decode(to, response.GetVersion(), response.AppendTo(nil)); err != nil {
		return fmt.Errorf("the broker's response cannot be read: %w", err)
	}
	return nil
}

func statusOf(b *wire.ListPartitionReassignmentsResponseBalance) *Status {
	s := &Status{
		Supported: true, Mode: b.Mode, BytesPerSecond: b.BytesPerSecond, Note: b.Note, Planned: int(b.Planned), Blocked: int(b.Blocked),
		BytesLeft: b.BytesLeft, Left: time.Duration(b.LeftMs) * time.Millisecond,
	}
	for _, m := range b.Moves {
		move := Move{
			Topic: m.Topic, Partition: m.PartitionIndex, From: m.From, To: m.To, Bytes: m.Bytes, Done: m.Done, Why: m.Why,
			Blocked: m.State == wire.MoveBlocked, ByHand: m.State == wire.MoveByHand,
		}
		if m.State == wire.MoveUnderway || move.ByHand {
			s.Moving = append(s.Moving, move)
		} else {
			s.Waiting = append(s.Waiting, move)
		}
	}
	for _, one := range b.Brokers {
		s.Brokers = append(s.Brokers, Broker{
			ID: one.BrokerID, Setting: one.Setting, Fenced: one.Fenced, Registered: one.Registered,
			Replicas: int(one.Replicas), Leaders: int(one.Leaders), Bytes: one.Bytes,
		})
	}
	return s
}

// reassignments returns the moves that any Kafka reports: one for each replica that comes or goes.
func reassignments(r *wire.ListPartitionReassignmentsResponse) (all []Move) {
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			for i := range max(len(p.AddingReplicas), len(p.RemovingReplicas)) {
				from, to := nth(p.RemovingReplicas, i), nth(p.AddingReplicas, i)
				all = append(all, Move{Topic: t.Name, Partition: p.PartitionIndex, From: from, To: to, ByHand: true})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b Move) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all
}

func nth(brokers []int32, i int) int32 {
	if i < len(brokers) {
		return brokers[i]
	}
	return kafka.NoNode
}
