package watch

import (
	"context"
	"fmt"
	"strconv"

	"github.com/millrace-io/millrace/internal/rules/finding"
)

// WatchComparisons reports what comparisons have found about this node's replicas, and what its scrubbers have left out.
func (f *Watcher) WatchComparisons() {
	n := f.node.Parts()
	self := strconv.Itoa(int(f.NodeID))
	f.Board.Add(finding.Source{Name: "the comparisons of replicas", Check: func(_ context.Context, r *finding.Round) error {
		for _, d := range n.Replicas.Differences() {
			text := fmt.Sprintf("The replica of %s-%d on node %s %s.", d.Topic, d.Partition, self, d.Text)
			if d.Tie {
				text += " No majority of the replicas agrees, or it alone has some records, so it may be the right one."
			}
			r.See(finding.ReplicaDiffers, finding.Subject("topic", d.Topic, "partition", strconv.Itoa(int(d.Partition)), "node", self), text)
		}
		for _, u := range n.Replicas.UncomparedTopics() {
			text := fmt.Sprintf("The scrubber of node %s has not compared the replicas of %s-%d", self, u.Topic, u.First)
			if u.Count > 1 {
				text += fmt.Sprintf(" and of %d more of its partitions", u.Count-1)
			}
			r.See(finding.ReplicaNotCompared, finding.Subject("topic", u.Topic, "node", self), text+": "+u.Why+".")
		}
		return nil
	}})
}
