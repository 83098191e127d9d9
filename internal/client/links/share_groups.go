package links

import (
	"context"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/client/groups"
	"github.com/millrace-io/millrace/internal/linkproto"
)

// localShares returns the topics in which the source's share groups have start offsets here. A group whose offsets cannot be read
// counts as one without.
func (l *Link) localShares(ctx context.Context, source *sourceView) map[linkproto.ShareOffsets]bool {
	byName := map[string]*groups.Group{}
	for _, note := range source.Notes {
		if s, ok := linkproto.ParseShareOffsets(note); ok {
			byName[s.Group] = &groups.Group{Name: s.Group, Type: groups.Share}
		}
	}
	if len(byName) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	groups.FetchOffsets(ctx, l.client, slices.Collect(maps.Values(byName))...)
	started := map[linkproto.ShareOffsets]bool{}
	for name, g := range byName {
		for tp, o := range g.Offsets {
			if o.At != nil {
				started[linkproto.ShareOffsets{Group: name, Topic: tp.Topic}] = true
			}
		}
	}
	return started
}

// judgeShareGroup refuses to leave a queue behind: by default the group would start at the end here, and skip its unfinished records.
func judgeShareGroup(all *findings, s linkproto.ShareOffsets, e *evidence) {
	switch {
	case e.localShares[s]:
		all.note("", "%s; it continues at the offsets that it has here", s)
	case e.IgnoreGroups:
		all.note("", "%s", s)
	default:
		all.refuse("", "%s, so it can skip its unfinished records here. Read its offsets at the source with `millrace group describe`, "+
			"and set them here with `millrace group reset --share`, or leave it behind with --ignore-groups", s)
	}
}
