package cursor

import "github.com/millrace-io/millrace/internal/system/planted"

// fault is a bug that a release has had. The simulator plants it to show that its invariants find it.
type fault uint8

const (
	commitsByName       fault = iota + 1 // offsets of a deleted topic are committed for the next one
	commitsAsNewMember                   // a member that has joined again commits the partitions of the dropped one
	keepsStartInMemory                   // the start that latest has chosen is not committed
	commitsWithoutEpoch                  // a commit has no leader epoch, so the next owner misses a truncation
	resetsAfterDeletion                  // latest acts when the records at a sink's offset are deleted
	resetsInNewTopic                     // latest acts in a topic that was created again
	dropsWaitingRecords                  // records that were fetched before an error are left out
)

func (t *Table) has(f fault) bool { return planted.Enabled && t.fault == f }
