package broker

import (
	"context"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/server/internal/controller"
)

// Forward sends a request to the active controller on behalf of its caller. While there is no active controller it retries, as Kafka's
// brokers do, until the context ends or request.timeout.ms has passed. The error then has the code REQUEST_TIMED_OUT.
//
// A request that has timed out is not applied later; see controller.Ticket.
//
// It returns when this broker has the metadata of the response, so that a client can write to a topic as soon as it has created it.
func (b *Broker) Forward(ctx context.Context, caller controller.Caller, request wire.Message, version int16) (wire.Message, error) {
	begun := time.Now()
	response, offset, err := b.retry(ctx, b.newForwarded(caller, request, version).attempt)
	if caller.Late != nil && time.Since(begun) >= controller.LateAfter {
		*caller.Late = true
	}
	if err == nil {
		b.await(ctx, offset)
		b.awaitLogs(ctx, request, response)
	}
	return response, err
}

// awaitLogs waits for this broker's new logs after a request that creates partitions, but not for long.
func (b *Broker) awaitLogs(ctx context.Context, request, response wire.Message) {
	if b.Image() == nil || !createdPartitions(request, response) { // without an image the replicas may not be loaded
		return
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpLimit)
	defer cancel()
	b.replicas.AwaitCreated(ctx)
}

func createdPartitions(request, response wire.Message) bool {
	switch request := request.(type) {
	case *wire.CreateTopicsRequest:
		r, ok := response.(*wire.CreateTopicsResponse)
		return ok && !request.ValidateOnly &&
			slices.ContainsFunc(r.Topics, func(t wire.CreateTopicsResponseTopics) bool { return t.ErrorCode == kafka.None })
	case *wire.CreatePartitionsRequest:
		r, ok := response.(*wire.CreatePartitionsResponse)
		return ok && !request.ValidateOnly &&
			slices.ContainsFunc(r.Results, func(t wire.CreatePartitionsResponseResults) bool { return t.ErrorCode == kafka.None })
	}
	return false
}

// carry sends a request of the broker itself, which its epochs protect from arriving late. It does not wait for the metadata.
func (b *Broker) carry(ctx context.Context, caller controller.Caller, request wire.Message, version int16) (wire.Message, error) {
	response, _, err := b.retry(ctx, func(ctx context.Context) (wire.Message, int64, error) {
		return b.o.Controller.Decide(ctx, caller, request, version)
	})
	return response, err
}

// retry repeats an attempt while it finds no active controller.
func (b *Broker) retry(ctx context.Context, attempt func(context.Context) (wire.Message, int64, error)) (wire.Message, int64, error) {
	if b.o.Config.ForwardTimeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, b.o.Config.ForwardTimeout)
		defer cancel()
	}
	backoff := retry.Between(backoffMin, backoffMax)
	for {
		response, offset, err := attempt(ctx)
		if kafka.CodeOf(err) == kafka.NetworkException && ctx.Err() != nil {
			return nil, -1, kafka.RequestTimedOut.Errorf("the active controller did not answer in time")
		}
		if kafka.CodeOf(err) != kafka.NotController {
			return response, offset, err
		}
		timer := time.NewTimer(backoff.Next())
		select {
		case <-timer.C:
		case <-b.ctx.Done():
			timer.Stop()
			return nil, -1, kafka.BrokerNotAvailable.Errorf("the broker is stopping")
		case <-ctx.Done():
			timer.Stop()
			return nil, -1, kafka.RequestTimedOut.Errorf("there was no active controller in time")
		}
	}
}

// catchUpLimit bounds the wait of await: a broker that applies images that slowly answers all the same.
const catchUpLimit = 2 * time.Second

// await returns when the image that all components have contains the offset, or when that takes too long.
func (b *Broker) await(ctx context.Context, offset int64) {
	var limit <-chan time.Time
	for {
		b.mu.Lock()
		come, handed := b.lifecycle.offset, b.handed
		b.mu.Unlock()
		if come >= offset {
			return
		}
		if limit == nil {
			timer := time.NewTimer(catchUpLimit)
			defer timer.Stop()
			limit = timer.C
		}
		select {
		case <-handed:
		case <-limit:
			return
		case <-ctx.Done():
			return
		case <-b.ctx.Done():
			return
		}
	}
}
