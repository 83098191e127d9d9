package cluster

import (
	"fmt"
	"maps"
	"math"
	"slices"
)

// restoreMajority ends the faults of a majority of the voters and of the links between them, and makes those of the others last. The quorum
// must then commit again: a run that ends all faults would hide a rule that needs every voter.
func (w *world) restoreMajority() {
	w.chaos = false
	order := w.rng.Perm(len(w.nodes))
	var restored []int32
	var others []*node
	for i, at := range order {
		n := w.nodes[at]
		if i > len(order)/2 {
			others = append(others, n)
			continue
		}
		restored = append(restored, n.id)
		n.hung = 0
		w.resume(n)
	}
	w.note("the faults of the controllers %v end", restored)
	maps.DeleteFunc(w.disconnected, func(link [2]int32, _ bool) bool {
		return slices.Contains(restored, link[0]) && slices.Contains(restored, link[1])
	})
	// A voter whose disk hangs still responds to heartbeats. Among more than the three voters of the fault model, it can keep a leader
	// in office that reaches too few working disks (docs/reference/known-issues.md).
	hangsLast := len(w.nodes) <= 3 || !slices.Contains(slices.Collect(maps.Values(w.disconnected)), true)
	for _, n := range others {
		n.away = n.step == nil
		switch {
		case !w.hangs(n):
		case hangsLast:
			n.hung = math.MaxInt64
		default:
			n.hung = 0
		}
	}

	before := len(w.ledger)
	w.await("a majority was healed", w.recoveryBound(), func() error {
		if committed := len(w.ledger) - before; committed < 5 {
			return fmt.Errorf("%d batches were committed since", committed)
		}
		return nil
	})
	for _, n := range others {
		n.away = false
		w.start(n)
	}
}
