package groups

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
)

var errMissingFromResponse = errors.New("the coordinator's response does not contain the group")

// batch has the groups of one request that still wait for their response.
type batch map[string]*Group

// take removes a group from the batch. A response that was not asked for goes into a group that is thrown away.
func (b batch) take(name string) *Group {
	g := cmp.Or(b[name], new(Group))
	delete(b, name)
	return g
}

// request asks for the named groups, and takes each one that is answered out of the batch.
type request func(ctx context.Context, client *kgo.Client, names []string, b batch) error

// run sends the request for each type of group, and repeats it for the groups whose coordinator is not ready. errOf is where a group
// stores the error of this step.
func run(ctx context.Context, client *kgo.Client, groups []*Group, requests map[string]request, errOf func(*Group) *error) {
	pending := slices.Clone(groups)
	kafkaerr.Settled(ctx, func() error {
		for _, kind := range slices.Sorted(maps.Keys(requests)) {
			b := make(batch)
			for _, g := range pending {
				if g.Type == kind {
					b[g.Name] = g
				}
			}
			if len(b) == 0 {
				continue
			}
			err := requests[kind](ctx, client, slices.Sorted(maps.Keys(b)), b)
			for _, g := range b {
				*errOf(g) = cmp.Or(err, errMissingFromResponse)
			}
		}
		if pending = slices.DeleteFunc(pending, func(g *Group) bool { return !kafkaerr.Unsettled(*errOf(g)) }); len(pending) > 0 {
			return *errOf(pending[0])
		}
		return nil
	})
}
