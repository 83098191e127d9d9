package mirror

import (
	"fmt"
	"slices"
)

// In a ring, a promotion passes offsets through regions that are not promoted. Their own groups continue there, so it must not move
// those forward.

// transit describes a region on the way to the promoted one. Its methods accept nil, which stands for any other target.
type transit struct {
	missesTopic  func(topic string) bool
	onwardGroups []groupFilter // of the flows from this region to the promoted one
	// syncsOffsets says that the flow into this region commits offsets by itself, so a name means the same group in both regions.
	syncsOffsets bool
}

// newTransit describes the target of a flow. It returns nil if that is the promoted region.
func newTransit(f *promotedFlow) (*transit, error) {
	if f.direct() {
		return nil, nil
	}
	t := &transit{missesTopic: f.missesPromotedRegion, syncsOffsets: keySyncGroupOffsets.Get(f.config)}
	for _, next := range f.onward {
		groups, err := next.groupFilter()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", next, err)
		}
		t.onwardGroups = append(t.onwardGroups, groups)
	}
	return t, nil
}

// ends reports whether an offset would not travel on to the promoted region.
func (t *transit) ends(p *groupPosition) bool {
	return t != nil && (t.missesTopic(p.to.Topic) || slices.ContainsFunc(t.onwardGroups, func(f groupFilter) bool { return !f.has(p.group) }))
}

// owns reports whether a move would replace an offset of what may be this region's own group.
func (t *transit) owns(p *groupPosition) bool {
	return t != nil && (p.share || !t.syncsOffsets) && p.movesLocalOffset()
}
