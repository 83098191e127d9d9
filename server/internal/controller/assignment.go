package controller

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// assignment is the replica set of a partition, including a reassignment in progress (KIP-455). replicas lists all replicas: first
// those of the target, in their final order, and then those that are being removed.
type assignment struct {
	replicas []int32
	// adding are the brokers that had no replica before the reassignment began. A cancellation removes them again.
	adding []int32
	// removing are the replicas that are dropped once the whole target is in sync. A broker that is also in adding belonged to an
	// earlier target of the same reassignment.
	removing []int32
}

func assignmentOf(p *metadata.Partition) *assignment {
	return &assignment{replicas: p.Replicas, adding: p.Adding, removing: p.Removing}
}

// isReassigning reports whether a reassignment is in progress.
func (a *assignment) isReassigning() bool { return len(a.adding)+len(a.removing) > 0 }

// target returns the replicas after the reassignment, and original returns those from before it began.
func (a *assignment) target() []int32   { return without(slices.Clone(a.replicas), a.removing...) }
func (a *assignment) original() []int32 { return without(slices.Clone(a.replicas), a.adding...) }

// reassignTo returns the assignment that starts a reassignment to target, or that changes the target of the one in progress.
func (a *assignment) reassignTo(target []int32) *assignment {
	to := &assignment{removing: without(slices.Clone(a.replicas), target...)}
	slices.Sort(to.removing)
	to.replicas = append(slices.Clone(target), to.removing...)
	to.adding = without(slices.Clone(to.replicas), a.original()...)
	slices.Sort(to.adding)
	return to
}

// isComplete reports whether a reassignment is in progress and isr contains every replica of its target.
func (a *assignment) isComplete(isr []int32) bool {
	target := a.target()
	return a.isReassigning() && len(target) > 0 && !slices.ContainsFunc(target, func(r int32) bool { return !slices.Contains(isr, r) })
}

// filterAssigned returns those of the given brokers that have a replica in this assignment.
func (a *assignment) filterAssigned(brokers []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(brokers), func(b int32) bool { return !slices.Contains(a.replicas, b) })
}

// assign adds to a PartitionChangeRecord the fields in which the new assignment differs from the partition's current one, and
// reports whether any differs.
func (c *partitionChange) assign(to *assignment, change *wire.PartitionChangeRecord) (changed bool) {
	if !slices.Equal(to.removing, c.Removing) {
		change.RemovingReplicas, changed = notNil(to.removing), true
	}
	if !slices.Equal(to.adding, c.Adding) {
		change.AddingReplicas, changed = notNil(to.adding), true
	}
	if slices.Equal(to.replicas, c.Replicas) {
		return changed
	}
	change.Replicas = to.replicas
	if c.version == 0 {
		return true // version 0 of the record has no field for directories (KIP-858)
	}
	known := *c.Partition
	if c.directories != nil {
		known.Directories = c.directories
	}
	change.Directories = make([]kafka.DirectoryID, len(to.replicas))
	for i, r := range to.replicas {
		dir, has := known.Directory(r)
		if !has && c.directoryFor != nil {
			dir = c.directoryFor(r)
		}
		change.Directories[i] = dir
	}
	return true
}
