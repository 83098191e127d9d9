package server

import (
	"context"
	"fmt"
	"strconv"

	"github.com/millrace-io/millrace/internal/finding"
	"github.com/millrace-io/millrace/internal/wire"
)

// askBroker is a replica.AskBroker. The request waits for its job, so it has a connection to itself.
func (n *node) askBroker(ctx context.Context, to int32, ask []byte) ([]byte, error) {
	// With an empty list of topics, an earlier release answers with little.
	request := &wire.DescribeLogDirsRequest{Topics: []wire.DescribeLogDirsRequestTopics{}, Verify: ask}
	response, err := n.brokers.CallExclusive(ctx, to, request)
	if err != nil {
		return nil, err
	}
	return response.(*wire.DescribeLogDirsResponse).Verify, nil
}

// watchComparisons reports what comparisons have found about this node's replicas, and what its scrubbers have left out.
func (s *Server) watchComparisons(n *node) {
	self := strconv.Itoa(int(s.cfg.NodeID))
	s.board.Add(finding.Source{Name: "the comparisons of replicas", Look: func(_ context.Context, r *finding.Round) error {
		for _, d := range n.replicas.Differences() {
			text := fmt.Sprintf("The replica of %s-%d on node %s %s.", d.Topic, d.Partition, self, d.Text)
			if d.Tie {
				text += " No majority of the replicas agrees, or it alone has some records, so it may be the right one."
			}
			r.See(finding.ReplicaDiffers, finding.Subject("topic", d.Topic, "partition", strconv.Itoa(int(d.Partition)), "node", self), text)
		}
		for _, u := range n.replicas.Uncompared() {
			text := fmt.Sprintf("The scrubber of node %s has not compared the replicas of %s-%d", self, u.Topic, u.First)
			if u.Count > 1 {
				text += fmt.Sprintf(" and of %d more of its partitions", u.Count-1)
			}
			r.See(finding.ReplicaNotCompared, finding.Subject("topic", u.Topic, "node", self), text+": "+u.Why+".")
		}
		return nil
	}})
}
