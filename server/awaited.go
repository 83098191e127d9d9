package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// Awaited implements [Server.Awaited]: it names the voters or brokers for which a planned restart of this node should wait.
func (s *instance) Awaited(ctx context.Context) (string, error) {
	n, me := s.node, s.cfg.NodeID
	leader, _ := n.quorum.Leader()
	if leader == kafka.NoNode {
		return "", errors.New("the metadata quorum has no leader")
	}
	if s.cfg.Controller {
		q, err := quorum.DescribeAt(ctx, n.callController, leader)
		if err != nil {
			return "", err
		}
		if away := awaitedVoters(q, me); len(away) > 0 {
			return fmt.Sprintf("the voters %v are away or behind, so the metadata quorum needs this one", away), nil
		}
	}
	inSync := func(p *metadata.Partition) bool { return slices.Contains(p.ISR, me) }
	if late := laggingBrokers(n.loader.Image(), me, inSync); len(late) > 0 {
		return fmt.Sprintf("the brokers %v are not in sync in partitions that they share with this one", late), nil
	}
	return "", nil
}

// voterSilence is how long a voter may go without fetching or catching up, and still count as working.
const voterSilence = 3 * time.Second

// awaitedVoters returns the voters that are unreachable or behind, if the working voters would be no majority without the node me. It
// returns nil for a quorum of fewer than three voters, which never keeps its majority when one stops.
func awaitedVoters(q *wire.DescribeQuorumResponsePartitions, me int32) (away []int32) {
	var now int64 // by the leader's clock
	votes := false
	for _, v := range q.CurrentVoters {
		now, votes = max(now, v.LastFetchTimestamp), votes || v.ReplicaID == me
	}
	recent := func(at int64) bool { return now-at <= voterSilence.Milliseconds() }
	for _, v := range q.CurrentVoters {
		works := recent(v.LastFetchTimestamp) && (v.LogEndOffset >= q.HighWatermark || recent(v.LastCaughtUpTimestamp))
		if !works && v.ReplicaID != me {
			away = append(away, v.ReplicaID)
		}
	}
	if voters := len(q.CurrentVoters); !votes || voters < minVoters || voters-1-len(away) > voters/2 {
		return nil
	}
	return away
}

// laggingBrokers returns the brokers other than me that are out of sync in the chosen partitions. A replica that a
// reassignment removes counts too: the partition lacks a copy until the move is complete.
func laggingBrokers(image *metadata.Image, me int32, chosen func(*metadata.Partition) bool) []int32 {
	late := make(map[int32]bool)
	for t := range image.Topics() {
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				if id != me && !slices.Contains(p.ISR, id) && !slices.Contains(p.Adding, id) && chosen(p) {
					late[id] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(late))
}
