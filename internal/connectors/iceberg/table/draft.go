package table

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/manifest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/partition"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
)

// MaxManifestEntries bounds a manifest, so that replacing one of its files rewrites little.
const MaxManifestEntries = 1000

// Draft is one attempt at a snapshot.
type Draft struct {
	Base      *metadata.Table
	Manifests []manifest.File // those of the parent that the snapshot keeps

	table      *Table
	parent     *metadata.Snapshot // may be nil
	snapshot   *metadata.Snapshot
	properties map[string]string // that the commit sets
	prepared   bool
	changes
}

// changes are the new manifests of a snapshot. They do not depend on its parent, so all attempts share them.
type changes struct {
	written        []manifest.File
	added, removed totals
}

func (c *changes) locations() (all []string) {
	for _, f := range c.written {
		all = append(all, f.Path)
	}
	return all
}

// Prepared reports whether the draft has the manifests that an earlier attempt has written.
func (d *Draft) Prepared() bool { return d.prepared }

type totals struct{ files, records, bytes int64 }

func (t *totals) add(f manifest.DataFile) {
	t.files++
	t.records += f.Records
	t.bytes += f.Bytes
}

// Head returns the snapshot that a commit to a branch follows, or nil. A new branch begins at main, as in Iceberg's library.
func Head(m *metadata.Table, branch string) *metadata.Snapshot {
	return cmp.Or(m.Head(branch), m.Head(metadata.Main))
}

func (t *Table) newDraft(ctx context.Context, m *metadata.Table, p *Proposal) (d *Draft, err error) {
	if ref, exists := m.Refs[p.Branch]; exists && !ref.IsBranch() {
		return nil, fmt.Errorf("%s is a tag of the table; only a branch can be written to", p.Branch)
	}
	d = &Draft{Base: m, table: t, parent: Head(m, p.Branch), snapshot: &metadata.Snapshot{
		ID: p.snapshotID, SequenceNumber: m.LastSequenceNumber + 1, SchemaID: &m.CurrentSchemaID,
		Summary: map[string]string{"operation": p.Operation, "engine-name": "millrace"},
	}}
	if p.changes != nil {
		d.prepared, d.changes = true, *p.changes
	}
	if d.parent != nil {
		d.snapshot.ParentID = &d.parent.ID
	}
	d.Manifests, err = t.Manifests(ctx, d.parent)
	return d, err
}

// BindSpec binds a current or former partition spec to the current schema, or else to the newest one that has its columns.
func BindSpec(m *metadata.Table, id int) (*partition.Bound, *schema.Schema, error) {
	spec, found := m.SpecByID(id)
	if !found {
		return nil, nil, fmt.Errorf("the table has no partition spec %d", id)
	}
	bound, err := spec.Bind(m.Schema())
	if err == nil {
		return bound, m.Schema(), nil
	}
	for _, s := range slices.Backward(m.Schemas) {
		if bound, err := spec.Bind(s); err == nil {
			return bound, s, nil
		}
	}
	return nil, nil, err
}

// Write adds manifests with entries to a draft that is not prepared.
func (d *Draft) Write(ctx context.Context, entries []manifest.Entry) error {
	bySpec := map[int][]manifest.Entry{}
	for _, e := range entries {
		bySpec[e.File.SpecID] = append(bySpec[e.File.SpecID], e)
		switch e.Status {
		case manifest.Added:
			d.added.add(e.File)
		case manifest.Deleted:
			d.removed.add(e.File)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(bySpec)) {
		spec, columns, err := BindSpec(d.Base, id)
		if err != nil {
			return err
		}
		header := manifest.Header{
			FormatVersion: d.Base.FormatVersion, Schema: columns, Spec: spec, SnapshotID: d.snapshot.ID, SequenceNumber: d.snapshot.SequenceNumber,
		}
		for part := range slices.Chunk(bySpec[id], MaxManifestEntries) {
			content, described, err := manifest.Write(header, part)
			if err != nil {
				return err
			}
			described.Path = d.table.newMetadataLocation("manifest")
			d.written = append(d.written, described)
			if err := d.table.Store().Write(ctx, described.Path, content); err != nil {
				return err
			}
		}
	}
	return nil
}

// finish writes the manifest list, and returns the change that commits it.
func (d *Draft) finish(ctx context.Context, branch string) (*metadata.Change, error) {
	// A manifest with nothing but deleted entries matters only to the snapshot that wrote it.
	manifests := slices.Concat(d.written, slices.DeleteFunc(slices.Clone(d.Manifests), func(f manifest.File) bool { return f.LiveFiles() == 0 }))
	s := d.snapshot
	for i, f := range d.written { // their added entries inherit the number of this attempt
		manifests[i].SequenceNumber = s.SequenceNumber
		if f.ExistingFiles == 0 {
			manifests[i].MinSequenceNumber = s.SequenceNumber
		}
	}
	if d.Base.FormatVersion >= 3 {
		s.FirstRowID, s.AddedRows = d.Base.NextRowID, new(assignRowIDs(manifests, *d.Base.NextRowID))
	}
	d.summarize()
	content, err := manifest.WriteList(d.Base.FormatVersion, s, manifests)
	if err != nil {
		return nil, err
	}
	s.ManifestList = d.table.newMetadataLocation("snapshot")
	if err := d.table.Store().Write(ctx, s.ManifestList, content); err != nil {
		return nil, err
	}
	s.TimestampMs = max(time.Now().UnixMilli(), d.Base.LastUpdatedMs) // another writer's clock may be ahead
	return &metadata.Change{Snapshot: s, Branch: branch, Properties: d.properties}, nil
}

// assignRowIDs gives each manifest of data files that has no row ids its first one, and returns how many ids that has taken.
func assignRowIDs(manifests []manifest.File, first int64) (taken int64) {
	for i := range manifests {
		if f := &manifests[i]; f.FirstRowID == nil && !f.HasDeletes() {
			f.FirstRowID = new(first + taken)
			taken += f.AddedRows + f.ExistingRows
		}
	}
	return taken
}

// summarize writes the counts of the specification's appendix F. A total is left out if the parent has none.
func (d *Draft) summarize() {
	for _, c := range []struct {
		addedKey, removedKey, totalKey string
		added, removed                 int64
	}{
		{"added-data-files", "deleted-data-files", "total-data-files", d.added.files, d.removed.files},
		{"added-records", "deleted-records", "total-records", d.added.records, d.removed.records},
		{"added-files-size", "removed-files-size", "total-files-size", d.added.bytes, d.removed.bytes},
		{totalKey: "total-delete-files"}, {totalKey: "total-position-deletes"}, {totalKey: "total-equality-deletes"},
	} {
		if c.added > 0 {
			d.snapshot.Summary[c.addedKey] = strconv.FormatInt(c.added, 10)
		}
		if c.removed > 0 {
			d.snapshot.Summary[c.removedKey] = strconv.FormatInt(c.removed, 10)
		}
		before := "0"
		if d.parent != nil {
			before = d.parent.Summary[c.totalKey]
		}
		if total, err := strconv.ParseInt(before, 10, 64); err == nil {
			d.snapshot.Summary[c.totalKey] = strconv.FormatInt(total+c.added-c.removed, 10)
		}
	}
}
