package quorum

import (
	"cmp"
	"slices"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/internal/wire"
)

// A snapshot replaces a node's metadata, and its sender no longer has the batches that would show a fork (history.go). But a fork
// begins with an election: voters that start on copies of their disks elect a leader. So two logs that have the same epoch at an
// offset, begun by the same batch, are equal up to there. Each snapshot lists the first batches of its last epochs for that comparison.

// EpochStart identifies the first batch of an epoch.
type EpochStart = wire.SnapshotHeaderRecordEpochStarts

// maxEpochStarts bounds that list. Readers expect the header of a snapshot within 64 KiB.
const maxEpochStarts = 1000

// noteCommitted notes the next committed batch.
func (s *Step) noteCommitted(index uint64, b record.Batch) {
	if uint64(b.LeaderEpoch()) != s.lastCommitted.term {
		kept := s.starts[max(len(s.starts)+1-maxEpochStarts, 0):]
		s.starts = append(kept, EpochStart{Epoch: b.LeaderEpoch(), Offset: b.BaseOffset(), Timestamp: b.MaxTimestamp()})
	}
	s.committed, s.lastCommitted = b.NextOffset(), markOf(index, b)
}

// EpochStarts returns the list for a snapshot that ends at a committed offset. The caller must not change it.
func (s *Step) EpochStarts(end int64) []EpochStart { return startsBefore(s.starts, end) }

func startsBefore(starts []EpochStart, end int64) []EpochStart {
	n, _ := slices.BinarySearchFunc(starts, end, func(e EpochStart, end int64) int { return cmp.Compare(e.Offset, end) })
	return starts[:n]
}

// ValidateSnapshot returns an error if a snapshot is of another history than the batches that are committed here. Call it before the file gets
// its name, since a start takes the newest snapshot that it finds.
func (s *Step) ValidateSnapshot(i SnapshotInstall, head SnapshotHead) error {
	if s.snapshotDiverges(i.ID, head.EpochStarts) && !s.o.PlantedBugs.has(TrustsSnapshots) {
		return forkError(i.From)
	}
	return nil
}

// snapshotDiverges compares the epochs at the last offset that both this log and a snapshot have.
func (s *Step) snapshotDiverges(id SnapshotID, starts []EpochStart) bool {
	end := min(s.committed, id.end)
	mine, theirs := startsBefore(s.starts, end), startsBefore(starts, end)
	switch {
	case len(mine) > 0 && len(theirs) > 0:
		return mine[len(mine)-1] != theirs[len(theirs)-1]
	case end < s.committed:
		return false
	case len(theirs) > 0: // this node's snapshot is of an earlier release
		return uint64(theirs[len(theirs)-1].Epoch) != s.lastCommitted.term
	}
	return uint64(max(id.epoch, 0)) < s.lastCommitted.term // epochs never fall along a log
}
