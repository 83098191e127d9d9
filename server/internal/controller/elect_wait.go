package controller

import (
	"context"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// A preferred leader election that a client requests is carried out as a handover: the current leader first lets its followers catch
// up (handover.go). The response must not be sent before the election has happened. So the controller repeats the request for the
// partitions with a pending handover, until their leaders have handed over.

// errHandoverPending is the result of a partition whose leader has not handed over yet. The client sees it only after a timeout.
const errHandoverPending = kafka.RequestTimedOut

const (
	// handoverTimeout is how long the response waits. It covers one heartbeat and the 5 s that a leader waits for its followers.
	handoverTimeout = 8 * time.Second
	// The pause between two attempts doubles from electionPauseMin to electionPauseMax.
	electionPauseMin, electionPauseMax = 20 * time.Millisecond, 320 * time.Millisecond
	// electionHandoverTTL is how long after the last attempt the handover request is still sent to the leader.
	electionHandoverTTL = time.Second
)

// awaitHandovers waits for the pending handovers in an ElectLeaders response, and updates their results in place. offset is the last
// metadata offset that the response depends on, and the function returns that offset for the updated response.
func (c *Controller) awaitHandovers(ctx context.Context, caller Caller, response *wire.ElectLeadersResponse, version int16,
	offset int64) (int64, error) {
	caller.Ticket = nil // the request has arrived in time, and ctx ends when its client gives up
	timeout := time.NewTimer(handoverTimeout)
	defer timeout.Stop()
	backoff := retry.Between(electionPauseMin, electionPauseMax)
	for {
		again, pending := pendingElections(response)
		if len(pending) == 0 {
			return offset, nil
		}
		select {
		case <-time.After(backoff.Next()):
		case <-timeout.C:
			return offset, nil
		case <-ctx.Done():
			return offset, nil
		}
		retried, at, err := c.decideOnce(ctx, caller, again, version)
		if err != nil {
			return -1, err
		}
		offset = at
		for _, t := range retried.(*wire.ElectLeadersResponse).ReplicaElectionResults {
			for _, result := range t.PartitionResult {
				if result.ErrorCode == kafka.ElectionNotNeeded {
					result.ErrorCode, result.ErrorMessage = kafka.None, nil
				}
				*pending[0], pending = result, pending[1:]
			}
		}
	}
}

// pendingElections returns a request for the partitions whose handover is pending, and pointers to their results in the same order.
func pendingElections(response *wire.ElectLeadersResponse) (*wire.ElectLeadersRequest, []*wire.ElectLeadersResponsePartitionResult) {
	again := &wire.ElectLeadersRequest{ElectionType: electionPreferred}
	var pending []*wire.ElectLeadersResponsePartitionResult
	for _, t := range response.ReplicaElectionResults {
		topic := wire.ElectLeadersRequestTopicPartitions{Topic: t.Topic}
		for i := range t.PartitionResult {
			if result := &t.PartitionResult[i]; result.ErrorCode == errHandoverPending {
				topic.Partitions, pending = append(topic.Partitions, result.PartitionID), append(pending, result)
			}
		}
		if len(topic.Partitions) > 0 {
			again.TopicPartitions = append(again.TopicPartitions, topic)
		}
	}
	return again, pending
}
