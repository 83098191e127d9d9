package broker

import (
	"context"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// Leaders is the part of replica.Manager that makes sure that the successor of a leader has all acknowledged records.
type Leaders interface {
	// HandOver begins the handovers that the controller asks for. It does not wait.
	HandOver(requested []wire.BrokerHeartbeatResponseHandOvers)
	// HandOverAll prepares a stop, and returns a function that reports whether the followers have all that was acknowledged.
	HandOverAll() (reached func() bool)
	// Probe shows brokers that have resigned whether this one reaches them. It does not wait.
	Probe(nodes []int32)
}

var _ Leaders = (*replica.Manager)(nil)

// followersTimeout is how long a broker that stops waits for its followers, and followersPollInterval how often it checks.
const (
	followersTimeout      = time.Second
	followersPollInterval = 2 * time.Millisecond
)

// handleHeartbeatResponse does what the response to a heartbeat asks for.
func (b *Broker) handleHeartbeatResponse(heartbeat *wire.BrokerHeartbeatRequest, r *wire.BrokerHeartbeatResponse) {
	b.reportIfDue(r.WantsLoad)
	if leaders, ok := b.replicas.(Leaders); ok && b.Image() != nil {
		leaders.HandOver(r.HandOvers)
		leaders.Probe(r.Probe)
	}
	if logs, ok := b.replicas.(Logs); ok && b.Image() != nil {
		logs.TakeStarts(r.LogStarts)
		if len(heartbeat.WitnessLogs) > 0 && r.ErrorCode == kafka.None && !r.TookWitnessLogs {
			logs.PromptElections(heartbeat.WitnessLogs)
		}
	}
}

// awaitFollowers waits until a controlled shutdown loses no record that was acknowledged with acks=1.
func (b *Broker) awaitFollowers(ctx context.Context) {
	if b.Image() == nil { // the logs are not loaded yet
		return
	}
	leaders, ok := b.replicas.(Leaders)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, followersTimeout)
	defer cancel()
	for reached := leaders.HandOverAll(); !reached(); {
		select {
		case <-ctx.Done():
			// Verdict: harmless.
			b.log.Warn("some followers are behind while this broker stops: the controlled shutdown has timed out waiting for the "+
				"partitions that it leads to be replicated. Records that were acknowledged with acks=1 may be lost", "timeout", followersTimeout)
			return
		case <-time.After(followersPollInterval):
		}
	}
}
