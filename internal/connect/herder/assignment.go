package herder

import (
	"maps"
	"slices"
)

// Assigned returns the connectors and tasks that the group has assigned to this worker, in no order.
func (h *Herder) Assigned() []Unit { return slices.Collect(maps.Keys(h.mine)) }

// Rebalancing reports whether the worker waits for an assignment.
func (h *Herder) Rebalancing() bool { return h.joining }
