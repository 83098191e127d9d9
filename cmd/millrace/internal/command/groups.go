package command

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
)

// Groups lists the groups of the cluster, sorted by name.
func (c *Cluster) Groups(ctx context.Context) ([]*groups.Group, error) {
	all, err := groups.List(ctx, c.Client, nil, nil)
	return all, kafkaerr.Explain(err)
}

// FetchOffsets reads the offsets of a group. A group that does not exist has none.
func (c *Cluster) FetchOffsets(ctx context.Context, g *groups.Group) error {
	if groups.FetchOffsets(ctx, c.Client, g); g.OffsetsErr != nil && !errors.Is(g.OffsetsErr, kerr.GroupIDNotFound) {
		return fmt.Errorf("the offsets of the group %s: %w", g.Name, kafkaerr.Explain(g.OffsetsErr))
	}
	return nil
}
