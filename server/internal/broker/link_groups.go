package broker

import (
	"cmp"
	"context"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
)

// commitWithin is for how long a request about a group is tried again while its coordinator is being created, elected or loaded.
const commitWithin = 3 * time.Second

// Commit implements link.Cluster.
func (l *Links) Commit(ctx context.Context, request *wire.OffsetCommitRequest) (*wire.OffsetCommitResponse, error) {
	return withCoordinator(ctx, l, request.GroupID, func(node int32) (*wire.OffsetCommitResponse, error) {
		if node == l.Broker.o.NodeID {
			return awaitResponse(ctx, func(done func(*wire.OffsetCommitResponse, error)) { l.Groups.LinkCommit(request, done) })
		}
		reply, err := l.call(ctx, node, request)
		if err != nil {
			return nil, err
		}
		response := reply.(*wire.OffsetCommitResponse)
		if len(response.Topics) == 0 || len(response.Topics[0].Partitions) == 0 {
			return nil, kafka.UnknownServerError.Errorf("the response of broker %d lacks the offsets", node)
		}
		if code := response.Topics[0].Partitions[0].ErrorCode; code.Retriable() && code != kafka.UnknownTopicID { // of the whole request
			return nil, code
		}
		return response, nil
	})
}

// Offsets implements link.Cluster.
func (l *Links) Offsets(ctx context.Context, id string) (*wire.OffsetFetchResponseGroups, error) {
	type fetched = *wire.OffsetFetchResponseGroups
	requested := wire.OffsetFetchRequestGroups{GroupID: id, MemberEpoch: -1}
	return withCoordinator(ctx, l, id, func(node int32) (fetched, error) {
		if node == l.Broker.o.NodeID {
			return awaitResponse(ctx, func(done func(fetched, error)) { l.Groups.OffsetFetch(&requested, false, done) })
		}
		response, err := l.call(ctx, node, &wire.OffsetFetchRequest{Groups: []wire.OffsetFetchRequestGroups{requested}})
		if err != nil {
			return nil, err
		}
		groups := response.(*wire.OffsetFetchResponse).Groups
		if len(groups) != 1 {
			return nil, kafka.UnknownServerError.Errorf("the response of broker %d lacks the group", node)
		}
		return &groups[0], errorOf(groups[0].ErrorCode)
	})
}

// StartOffsets implements link.Cluster.
func (l *Links) StartOffsets(ctx context.Context, id string) (*wire.DescribeShareGroupOffsetsResponseGroups, error) {
	type described = wire.DescribeShareGroupOffsetsResponseGroups
	requested := wire.DescribeShareGroupOffsetsRequestGroups{GroupID: id}
	return withCoordinator(ctx, l, id, func(node int32) (*described, error) {
		if node == l.Broker.o.NodeID {
			one, err := awaitResponse(ctx, func(done func(described, error)) { l.Groups.DescribeShareGroupOffsets(&requested, false, done) })
			return &one, err
		}
		response, err := l.call(ctx, node, &wire.DescribeShareGroupOffsetsRequest{Groups: []wire.DescribeShareGroupOffsetsRequestGroups{requested}})
		if err != nil {
			return nil, err
		}
		groups := response.(*wire.DescribeShareGroupOffsetsResponse).Groups
		if len(groups) != 1 {
			return nil, kafka.UnknownServerError.Errorf("the response of broker %d lacks the group", node)
		}
		return &groups[0], errorOf(groups[0].ErrorCode)
	})
}

// SetStartOffsets implements link.Cluster.
func (l *Links) SetStartOffsets(ctx context.Context, request *wire.AlterShareGroupOffsetsRequest) error {
	type altered = *wire.AlterShareGroupOffsetsResponse
	_, err := withCoordinator(ctx, l, request.GroupID, func(node int32) (response altered, err error) {
		if node == l.Broker.o.NodeID {
			response, err = awaitResponse(ctx, func(done func(altered, error)) { l.Groups.AlterShareGroupOffsets(request, done) })
		} else {
			var reply wire.Message
			reply, err = l.call(ctx, node, request)
			response, _ = reply.(altered)
		}
		if err != nil {
			return nil, err
		}
		code := response.ErrorCode
		for _, t := range response.Responses {
			for _, p := range t.Partitions {
				code = cmp.Or(code, p.ErrorCode)
			}
		}
		return response, errorOf(code)
	})
	return err
}

func errorOf(code kafka.ErrorCode) error {
	if code == kafka.None {
		return nil
	}
	return code
}

// withCoordinator calls send with the broker that coordinates a group, and again after an error that may pass.
func withCoordinator[R any](ctx context.Context, l *Links, id string, send func(node int32) (R, error)) (response R, err error) {
	begun := time.Now()
	for backoff := retry.Between(backoffMin, backoffMax); ; {
		var node int32
		if node, err = l.coordinatorOf(id); err == nil {
			response, err = send(node)
		}
		if !kafka.CodeOf(err).Retriable() || time.Since(begun) > commitWithin || backoff.Wait(ctx) != nil {
			return response, err
		}
	}
}

func (l *Links) coordinatorOf(id string) (int32, error) {
	offsets := l.Broker.Image().Topic(group.Topic)
	if offsets.NumPartitions() == 0 {
		l.CreateGroupTopic()
		return kafka.NoNode, kafka.CoordinatorNotAvailable.Errorf("%s does not exist yet", group.Topic)
	}
	node := offsets.Partitions[group.PartitionOf(id, len(offsets.Partitions))].Leader
	if node == kafka.NoNode {
		return node, kafka.CoordinatorNotAvailable
	}
	return node, nil
}

// awaitResponse waits for an operation of this broker's coordinator.
func awaitResponse[R any](ctx context.Context, start func(done func(R, error))) (none R, _ error) {
	type result struct {
		response R
		err      error
	}
	done := make(chan result, 1)
	start(func(response R, err error) { done <- result{response, err} })
	select {
	case r := <-done:
		return r.response, r.err
	case <-ctx.Done():
		return none, kafka.RequestTimedOut
	}
}
