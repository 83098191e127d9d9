package apply

import (
	"context"
	"slices"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/admin/configs"
)

// group plans the settings of a group. It never changes the group's offsets, so an absent group only loses its settings.
func (r *run) group(ctx context.Context, v *view, g *manifest.ClientGroup) (p plan, err error) {
	wanted := g.Config
	if g.Absent {
		wanted = map[string]*string{}
	}
	if wanted == nil {
		return p, nil
	}
	have, err := v.groupSettings(ctx, g.Name)
	if err != nil {
		return p, err
	}
	if edits, _ := editsOf(wanted, have); len(edits) > 0 {
		p.steps = []step{r.alter(configs.Group, g.Name, edits)}
	}
	p.creates = !slices.ContainsFunc(keysOf(have, have), func(key string) bool { return have[key].own })
	return p, nil
}
