package finding

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// maxClockSkew is how far two clocks may differ. An offset includes the travel time of a notice, so this is far above what NTP achieves.
const maxClockSkew = 10 * time.Second

// clocks reports each node whose clock does not agree with a majority. The observer's clock has no special weight: it may be the wrong one.
func (j *evaluation) clocks() {
	known := slices.DeleteFunc(slices.Clone(j.Nodes), func(n NodeView) bool { return n.Down || n.ClockOffset == nil })
	slices.SortStableFunc(known, func(a, b NodeView) int { return cmp.Compare(*a.ClockOffset, *b.ClockOffset) })
	for _, n := range known {
		ahead := func(of NodeView) time.Duration { return *n.ClockOffset - *of.ClockOffset }
		differing := slices.DeleteFunc(slices.Clone(known), func(o NodeView) bool { return ahead(o).Abs() <= maxClockSkew })
		if 2*len(differing) < len(known) {
			continue
		}
		median := differing[len(differing)/2]
		direction := "ahead of"
		if ahead(median) < 0 {
			direction = "behind"
		}
		text := fmt.Sprintf("the clock of node %d is %s %s that of node %d, and differs from %d of %s",
			n.ID, ahead(median).Abs().Round(time.Second), direction, median.ID, len(differing), counting(len(known)-1, "other node"))
		j.add(NodeClockSkew, NodeSubject(n.ID), text, false)
	}
}
