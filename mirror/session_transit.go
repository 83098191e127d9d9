package mirror

import (
	"fmt"
	"slices"
)

// In a ring, a promotion passes offsets through regions that are not promoted. Their own groups continue there, so it must not move
// those forward.

// transit describes a region on the way to the promoted one.
type transit struct {
	onward       []Flow        // the flows from this region to the promoted one
	onwardGroups []groupFilter // the groups of each
	// syncsOffsets says that the flow into this region commits offsets by itself, so a name means the same group in both regions.
	syncsOffsets bool
}

// newTransit describes the target of a route's first flow. It returns nil if that is the promoted region.
func newTransit(route []Flow) (*transit, error) {
	if len(route) == 1 {
		return nil, nil
	}
	t := &transit{onward: route[1:], syncsOffsets: keySyncGroupOffsets.Get(route[0].config)}
	for _, next := range t.onward {
		groups, err := next.groupFilter()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", next, err)
		}
		t.onwardGroups = append(t.onwardGroups, groups)
	}
	return t, nil
}

// passesOn reports whether a group's offsets in a topic travel on to the promoted region.
func (t *transit) passesOn(group, topic string) bool {
	return allSelect(t.onward, topic) && !slices.ContainsFunc(t.onwardGroups, func(f groupFilter) bool { return !f.has(group) })
}

// allSelect reports whether each of the flows copies a topic.
func allSelect(flows []Flow, topic string) bool {
	return !slices.ContainsFunc(flows, func(f Flow) bool { return !f.selectsTopic(topic, false) })
}
