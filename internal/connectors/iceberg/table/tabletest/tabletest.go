// Package tabletest writes and reads Iceberg tables for tests. A data file has a line of text for each row.
package tabletest

import (
	"context"
	"crypto/rand"
	"io/fs"
	"math"
	"math/big"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/catalog"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/manifest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/partition"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/storage"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table"
)

// Name is the name of each table.
const Name = "db.orders"

// Stream is the stream of each batch.
var Stream = table.Stream{Writer: "sink"}

// Must returns a value, and panics on an error.
func Must[T any](value T, err error) T {
	Check(err)
	return value
}

// Check panics on an error.
func Check(err error) {
	if err != nil {
		panic(err)
	}
}

// Table is a table with the column "region", by which it is partitioned.
type Table struct {
	*table.Table
	Catalog catalog.Catalog
	ctx     context.Context
}

// Directory returns a catalog of the tables in a new directory.
func Directory(t testing.TB) catalog.Catalog {
	return Must(catalog.Open(map[string]string{"warehouse": t.TempDir()}, nil))
}

// Create creates the table, or opens it.
func Create(t testing.TB, c catalog.Catalog, properties map[string]string) *Table {
	fields := []schema.Field{{Name: "region", Type: schema.Type{Kind: schema.String}}}
	d := table.Definition{Fields: fields, PartitionBy: []string{"region"}, Properties: properties}
	return Wrap(t, c, Must(table.Create(t.Context(), c, Name, d)))
}

// Wrap gives any table the methods that do not depend on its columns.
func Wrap(t testing.TB, c catalog.Catalog, opened *table.Table) *Table {
	return &Table{opened, c, t.Context()}
}

// File writes a data file of ours.
func (t *Table) File(region string, rows ...string) manifest.DataFile {
	return t.fileAt(t.NewDataLocation(t.Metadata().CurrentSchemaID), region, rows)
}

func (t *Table) fileAt(location, region string, rows []string) manifest.DataFile {
	content := strings.Join(rows, "\n")
	Check(t.Store().Write(t.ctx, location, []byte(content)))
	return manifest.DataFile{Path: location, Partition: partition.Tuple{[]byte(region)}, Records: int64(len(rows)), Bytes: int64(len(content))}
}

// Batch returns a batch that continues partition 0 of the topic "orders" with the rows of files.
func (t *Table) Batch(files ...manifest.DataFile) *table.Batch {
	r := table.Range{Topic: "orders", TopicID: "id-1", From: table.NoOffset}
	if next, known := Must(t.Offsets(t.ctx, Stream))["orders"].Next[0]; known {
		r.From, r.To = next, next
	}
	for _, f := range files {
		r.To += f.Records
	}
	return &table.Batch{Stream: Stream, Ranges: []table.Range{r}, Files: files}
}

// Add appends a file with rows, and returns it.
func (t *Table) Add(region string, rows ...string) manifest.DataFile {
	f := t.File(region, rows...)
	Check(t.Append(t.ctx, t.Batch(f)))
	return f
}

// Rewrite concatenates files.
func (t *Table) Rewrite(_ context.Context, s *schema.Schema, inputs []manifest.DataFile) (manifest.DataFile, error) {
	var rows []string
	for _, f := range inputs {
		content, err := t.Store().Read(t.ctx, f.Path)
		if err != nil {
			return manifest.DataFile{}, storage.MarkTemporary(err) // another maintainer may have deleted it
		}
		rows = append(rows, strings.Split(string(content), "\n")...)
	}
	return t.fileAt(t.NewDataLocation(s.ID), "", rows), nil
}

// Live returns the data files of a snapshot.
func (t *Table) Live(s *metadata.Snapshot) (entries []manifest.Entry) {
	for _, f := range Must(t.Manifests(t.ctx, s)) {
		Check(t.Entries(t.ctx, f, func(e manifest.Entry) error {
			if e.IsLive() && !f.HasDeletes() {
				entries = append(entries, e)
			}
			return nil
		}))
	}
	return entries
}

// Head loads the table, and returns the snapshot of main.
func (t *Table) Head() *metadata.Snapshot { return Must(t.Refresh(t.ctx)).Head(metadata.Main) }

// Rows returns the sorted rows of a snapshot, without applying deletes.
func (t *Table) Rows(s *metadata.Snapshot) (rows []string) {
	for _, e := range t.Live(s) {
		rows = append(rows, strings.Split(string(Must(t.Store().Read(t.ctx, e.File.Path))), "\n")...)
	}
	slices.Sort(rows)
	return rows
}

// Unused returns the data files, manifests and manifest lists in the table's directory that no snapshot needs.
func (t *Table) Unused() (paths []string) {
	m, used := Must(t.Refresh(t.ctx)), map[string]bool{}
	for _, s := range m.Snapshots {
		used[s.ManifestList] = true
		for _, f := range Must(t.Manifests(t.ctx, s)) {
			if !used[f.Path] {
				used[f.Path] = true
				Check(t.Entries(t.ctx, f, func(e manifest.Entry) error {
					used[e.File.Path] = used[e.File.Path] || e.IsLive()
					return nil
				}))
			}
		}
	}
	Check(filepath.WalkDir(m.Location, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && !used[path] && !strings.HasPrefix(d.Name(), "v") {
			paths = append(paths, path)
		}
		return err
	}))
	return paths
}

// ForeignFile writes a data file as another writer.
func (t *Table) ForeignFile(region string, rows ...string) manifest.DataFile {
	return t.fileAt(t.foreignLocation("data"), region, rows)
}

func (t *Table) foreignLocation(directory string) string {
	return storage.Join(t.Metadata().Location, directory, "other-"+rand.Text())
}

// ForeignCommit commits to main as another writer. It adds files, which hold either rows or deletes. If keep is not nil, the commit also
// moves the files that it accepts into its own manifest, and drops the rest.
func (t *Table) ForeignCommit(keep func(manifest.DataFile) bool, files ...manifest.DataFile) {
	id := int64(Must(rand.Int(rand.Reader, big.NewInt(math.MaxInt64))).Uint64())
	Must(t.Update(t.ctx, func(m *metadata.Table) (*metadata.Change, error) {
		if m.Snapshot(id) != nil {
			return nil, nil
		}
		head := m.Head(metadata.Main)
		s := &metadata.Snapshot{
			ID: id, SequenceNumber: m.LastSequenceNumber + 1, TimestampMs: time.Now().UnixMilli(), ManifestList: t.foreignLocation("metadata"),
			Summary: map[string]string{"operation": "overwrite"},
		}
		if head != nil {
			s.ParentID = &head.ID
		}
		manifests := Must(t.Manifests(t.ctx, head))
		var entries []manifest.Entry
		if keep != nil {
			entries, manifests = slices.DeleteFunc(t.Live(head), func(e manifest.Entry) bool { return !keep(e.File) }), nil
			for i := range entries {
				entries[i].Status = manifest.Existing
			}
		}
		spec, columns, _ := table.BindSpec(m, m.DefaultSpecID)
		header := manifest.Header{FormatVersion: 2, Schema: columns, Spec: spec, SnapshotID: id, SequenceNumber: s.SequenceNumber}
		content, described, err := manifest.Write(header, append(entries, table.AddedEntries(files)...))
		Check(err)
		if described.Path = t.foreignLocation("metadata"); len(files) > 0 && files[0].Content != manifest.Data {
			described.Content = 1
		}
		Check(t.Store().Write(t.ctx, described.Path, content))
		Check(t.Store().Write(t.ctx, s.ManifestList, Must(manifest.WriteList(2, s, append(manifests, described)))))
		return &metadata.Change{Snapshot: s, Branch: metadata.Main}, nil
	}))
}

// Edit stores the next version of a table in a directory, with a change that only other writers make. edit gets a copy.
func (t *Table) Edit(edit func(*metadata.Table)) {
	Must(t.Refresh(t.ctx))
	location := t.MetadataLocation()
	m := Must(metadata.Parse(Must(t.Store().Read(t.ctx, location))))
	edit(m)
	m.CurrentSnapshotID = nil
	number := Must(strconv.Atoi(strings.TrimSuffix(strings.TrimPrefix(filepath.Base(location), "v"), ".metadata.json")))
	Check(t.Store().WriteNew(t.ctx, filepath.Join(filepath.Dir(location), "v"+strconv.Itoa(number+1)+".metadata.json"), Must(m.Marshal())))
}
