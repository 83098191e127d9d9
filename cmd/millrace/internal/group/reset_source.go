package group

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/offsets"
)

// sourceOffsets returns the committed offsets of the group that --from-group names. That group must have stopped, since the other one
// would otherwise repeat what its members still read.
func (o resetOptions) sourceOffsets(cmd *cobra.Command, cl *command.Cluster, all []*groups.Group) (offsets.Map, error) {
	source, err := describeGroup(cmd.Context(), cl, all, o.source)
	if err != nil {
		return nil, err
	}
	switch {
	case source.Idle():
	case o.execute || command.DryRun(cmd):
		return nil, fmt.Errorf("group %s has members (it is %s), so its offsets still move; stop them, then copy the offsets", o.source, source.State)
	default:
		cmd.PrintErrf("Group %s has members (it is %s); its offsets can be copied when they have stopped.\n", o.source, source.State)
	}
	if err := cl.FetchOffsets(cmd.Context(), source); err != nil {
		return nil, err
	}
	committed := make(offsets.Map)
	for tp, offset := range source.Offsets {
		if offset.Err != nil {
			return nil, fmt.Errorf("the offset of group %s in partition %d of %s: %w", o.source, tp.Partition, tp.Topic, offset.Err)
		}
		if offset.At != nil {
			committed[tp] = *offset.At
		}
	}
	if len(committed) == 0 {
		return nil, fmt.Errorf("group %s has no committed offsets to copy", o.source)
	}
	return committed, nil
}
