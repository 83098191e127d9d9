package controller

import (
	"slices"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// assignment is which brokers have the replicas of a partition, and which of them come and go (KIP-455). replicas has all of them:
// first those that will be there in the end, in their order, then those that leave.
type assignment struct {
	replicas []int32
	// adding were no replicas before the reassignment began; a cancellation takes them away again.
	adding []int32
	// removing leave when all others are in sync. One that is adding, too, belonged to an earlier target of the same reassignment.
	removing []int32
}

func assignmentOf(p *metadata.Partition) *assignment {
	return &assignment{replicas: p.Replicas, adding: p.Adding, removing: p.Removing}
}

// isReassigning reports whether a reassignment is under way.
func (a *assignment) isReassigning() bool { return len(a.adding)+len(a.removing) > 0 }

// target is what the replicas will be in the end, original what they were before the reassignment began.
func (a *assignment) target() []int32   { return without(slices.Clone(a.replicas), a.removing...) }
func (a *assignment) original() []int32 { return without(slices.Clone(a.replicas), a.adding...) }

// reassignTo begins a reassignment to other replicas, or gives the one under way another target.
func (a *assignment) reassignTo(target []int32) *assignment {
	to := &assignment{removing: without(slices.Clone(a.replicas), target...)}
	slices.Sort(to.removing)
	to.replicas = append(slices.Clone(target), to.removing...)
	to.adding = without(slices.Clone(to.replicas), a.original()...)
	slices.Sort(to.adding)
	return to
}

// isComplete reports whether a reassignment is under way that an ISR completes.
func (a *assignment) isComplete(isr []int32) bool {
	target := a.target()
	return a.isReassigning() && len(target) > 0 && !slices.ContainsFunc(target, func(r int32) bool { return !slices.Contains(isr, r) })
}

// filterAssigned returns those of some brokers that have a replica.
func (a *assignment) filterAssigned(brokers []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(brokers), func(b int32) bool { return !slices.Contains(a.replicas, b) })
}

// assign puts into a record what changes of the assignment, and reports whether anything does.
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
		return true // the record has no place for directories (KIP-858)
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
