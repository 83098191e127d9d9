package quorum

import (
	"cmp"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Installing a snapshot replaces a node's metadata, so the node must first check that the snapshot continues its own
// log. The sender no longer has the batches that would show a divergence (history.go). But logs can diverge only at
// an election, in which voters that started on older copies of their disks elect a leader. So two logs are equal up
// to an offset if they have the same epoch there, and that epoch began with the same batch. Each snapshot lists the
// first batches of its most recent epochs for this comparison.

// EpochStart identifies the first batch of an epoch.
type EpochStart = wire.SnapshotHeaderRecordEpochStarts

// maxEpochStarts is the maximum number of epochs that a snapshot lists. Readers expect the header of a snapshot
// within its first 64 KiB.
const maxEpochStarts = 1000

// noteCommitted advances the committed position past the next batch, and records the batch in s.starts if it begins an epoch.
func (s *Step) noteCommitted(index uint64, b record.Batch) {
	if uint64(b.LeaderEpoch()) != s.lastCommitted.term {
		kept := s.starts[max(len(s.starts)+1-maxEpochStarts, 0):]
		s.starts = append(kept, EpochStart{Epoch: b.LeaderEpoch(), Offset: b.BaseOffset(), Timestamp: b.MaxTimestamp()})
	}
	s.committed, s.lastCommitted = b.NextOffset(), markOf(index, b)
}

// EpochStarts returns the first batches of the epochs to list in a snapshot that ends at a committed offset. The
// caller must not modify the result.
func (s *Step) EpochStarts(end int64) []EpochStart { return startsBefore(s.starts, end) }

func startsBefore(starts []EpochStart, end int64) []EpochStart {
	n, _ := slices.BinarySearchFunc(starts, end, func(e EpochStart, end int64) int { return cmp.Compare(e.Offset, end) })
	return starts[:n]
}

// ValidateSnapshot returns an error if a fetched snapshot diverges from the batches that are committed on this node. Call it before
// the file gets its final name, because a restart loads the newest snapshot that it finds.
func (s *Step) ValidateSnapshot(i SnapshotInstall, head SnapshotHead) error {
	if s.snapshotDiverges(i.ID, head.EpochStarts) && !s.o.PlantedBugs.has(TrustsSnapshots) {
		return forkError(i.From)
	}
	return nil
}

// snapshotDiverges reports whether a snapshot and this log have different epochs at the last committed offset that both contain.
func (s *Step) snapshotDiverges(id SnapshotID, starts []EpochStart) bool {
	end := min(s.committed, id.end)
	mine, theirs := startsBefore(s.starts, end), startsBefore(starts, end)
	switch {
	case len(mine) > 0 && len(theirs) > 0:
		return mine[len(mine)-1] != theirs[len(theirs)-1]
	case end < s.committed:
		return false
	case len(theirs) > 0: // this node's snapshot was written by an earlier release, and lists no epochs
		return uint64(theirs[len(theirs)-1].Epoch) != s.lastCommitted.term
	}
	return uint64(max(id.epoch, 0)) < s.lastCommitted.term // epochs never decrease along a log
}
