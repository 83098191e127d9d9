package metadata

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
)

// The properties that say how many earlier versions of the metadata a table keeps.
const (
	PreviousVersionsKey = "write.metadata.previous-versions-max"
	DeleteVersionsKey   = "write.metadata.delete-after-commit.enabled"
)

// Change is what one commit does. All of its parts are optional.
type Change struct {
	Schema          *schema.Schema // becomes the current schema; it has the id [Table.NextSchemaID]
	Snapshot        *Snapshot      // becomes the head of Branch
	Branch          string
	Properties      map[string]string // are set
	RemoveSnapshots []int64
}

// NextSchemaID returns an id that no schema has.
func (t *Table) NextSchemaID() (id int) {
	for _, s := range t.Schemas {
		id = max(id, s.ID+1)
	}
	return id
}

// MovedRef returns the branch of a change as it is afterwards. It keeps its own retention.
func (t *Table) MovedRef(c Change) Ref {
	ref := t.Refs[c.Branch]
	ref.SnapshotID, ref.Type = c.Snapshot.ID, "branch"
	return ref
}

// PreviousVersions returns the number of earlier metadata files that the table lists.
func (t *Table) PreviousVersions() int64 { return max(t.Number(PreviousVersionsKey, 100), 1) }

// Apply returns the version that follows t, which is stored in file. A catalog service does the same itself.
func (t *Table) Apply(c Change, file string, now time.Time) (*Table, error) {
	next := *t
	next.LastUpdatedMs = max(now.UnixMilli(), t.LastUpdatedMs) // Iceberg's library refuses logs that are out of order
	next.Properties = with(t.Properties, c.Properties)
	if c.Schema != nil {
		next.Schemas = append(slices.Clip(t.Schemas), c.Schema)
		next.CurrentSchemaID, next.LastColumnID = c.Schema.ID, max(t.LastColumnID, c.Schema.LastID())
	}
	if c.Snapshot != nil {
		next.addSnapshot(c)
	}
	if len(c.RemoveSnapshots) > 0 {
		next.removeSnapshots(c.RemoveSnapshots)
	}
	log := append(slices.Clip(t.MetadataLog), PreviousVersion{File: file, TimestampMs: t.LastUpdatedMs})
	next.MetadataLog = log[max(int64(len(log))-next.PreviousVersions(), 0):]
	return &next, next.index()
}

func (t *Table) addSnapshot(c Change) {
	s := c.Snapshot
	t.Snapshots = append(slices.Clip(t.Snapshots), s)
	t.Refs = with(t.Refs, map[string]Ref{c.Branch: t.MovedRef(c)})
	t.LastSequenceNumber, t.LastUpdatedMs = s.SequenceNumber, max(t.LastUpdatedMs, s.TimestampMs)
	if s.FirstRowID != nil && s.AddedRows != nil {
		t.NextRowID = new(*s.FirstRowID + *s.AddedRows)
	}
	if c.Branch == Main {
		t.CurrentSnapshotID = &s.ID
		t.SnapshotLog = append(slices.Clip(t.SnapshotLog), SnapshotNote{SnapshotID: s.ID, TimestampMs: &s.TimestampMs})
	}
}

func (t *Table) removeSnapshots(ids []int64) {
	removed := make(map[int64]bool, len(ids))
	for _, id := range ids {
		removed[id] = true
	}
	isRemoved := func(n SnapshotNote) bool { return removed[n.SnapshotID] }
	t.Snapshots = slices.DeleteFunc(slices.Clone(t.Snapshots), func(s *Snapshot) bool { return removed[s.ID] })
	t.Statistics = slices.DeleteFunc(slices.Clone(t.Statistics), isRemoved)
	t.PartitionStats = slices.DeleteFunc(slices.Clone(t.PartitionStats), isRemoved)
	// The log must have no gap, or a query of an earlier time would read the snapshot before the gap as the state of that time.
	for i, entry := range slices.Backward(t.SnapshotLog) {
		if isRemoved(entry) {
			t.SnapshotLog = t.SnapshotLog[i+1:]
			break
		}
	}
}
