package controller

import (
	"context"
	"time"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
)

// A preferred election that a client asks for is a handover, too (handover.go). Its response must come after the election, so the
// controller decides the request again for the partitions whose leaders it has asked, until they have handed over.

// errHandoverPending is the result of such a partition. The client gets it if the leader takes too long.
const errHandoverPending = kafka.RequestTimedOut

const (
	// handoverTimeout is how long the response waits: a heartbeat, and the 5 s for which a leader waits for its followers.
	handoverTimeout = 8 * time.Second
	// The pause between two decisions doubles from electionPauseMin to electionPauseMax.
	electionPauseMin, electionPauseMax = 20 * time.Millisecond, 320 * time.Millisecond
	// electionHandoverTTL is for how long a leader is asked after the last decision.
	electionHandoverTTL = time.Second
)

// awaitHandovers completes the response to ElectLeaders, which rests on an offset, and returns the offset that it rests on then.
func (c *Controller) awaitHandovers(ctx context.Context, caller Caller, response *wire.ElectLeadersResponse, version int16,
	offset int64) (int64, error) {
	caller.Ticket = nil // the request has come in time, and ctx ends when its client gives up
	timeout := time.NewTimer(handoverTimeout)
	defer timeout.Stop()
	for pause := electionPauseMin; ; pause = min(2*pause, electionPauseMax) {
		again, open := pendingElections(response)
		if len(open) == 0 {
			return offset, nil
		}
		select {
		case <-time.After(pause):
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
				*open[0], open = result, open[1:]
			}
		}
	}
}

// pendingElections returns a request for the partitions that wait for their leaders, and their results in its order.
func pendingElections(response *wire.ElectLeadersResponse) (*wire.ElectLeadersRequest, []*wire.ElectLeadersResponsePartitionResult) {
	again := &wire.ElectLeadersRequest{ElectionType: electionPreferred}
	var open []*wire.ElectLeadersResponsePartitionResult
	for _, t := range response.ReplicaElectionResults {
		topic := wire.ElectLeadersRequestTopicPartitions{Topic: t.Topic}
		for i := range t.PartitionResult {
			if result := &t.PartitionResult[i]; result.ErrorCode == errHandoverPending {
				topic.Partitions, open = append(topic.Partitions, result.PartitionID), append(open, result)
			}
		}
		if len(topic.Partitions) > 0 {
			again.TopicPartitions = append(again.TopicPartitions, topic)
		}
	}
	return again, open
}
