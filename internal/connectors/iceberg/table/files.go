package table

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/manifest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/storage"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// The names of our files begin with "millrace-" and the table's UUID. With the UUID, a table that was made from the files of another,
// as Spark's add_files does it, never takes them for its own.
func (t *Table) prefix() string { return "millrace-" + t.uuid + "-" }

func (t *Table) newLocation(property, directory, kind, extension string) string {
	m := t.Metadata()
	return storage.Join(cmp.Or(m.Properties[property], storage.Join(m.Location, directory)), t.prefix()+kind+"-"+strings.ToLower(rand.Text())+extension)
}

// NewDataLocation returns the location for a new data file with the columns of a schema.
func (t *Table) NewDataLocation(schemaID int) string {
	return t.newLocation("write.data.path", "data", "s"+strconv.Itoa(schemaID), ".parquet")
}

func (t *Table) newMetadataLocation(kind string) string {
	return t.newLocation("write.metadata.path", "metadata", kind, ".avro")
}

// FileName returns the last part of a location. That of a file of ours is unique, however another writer spells the rest.
func FileName(location string) string { return location[strings.LastIndexByte(location, '/')+1:] }

// Owns reports whether this package has named a file for this table.
func (t *Table) Owns(location string) bool { return strings.HasPrefix(FileName(location), t.prefix()) }

// SchemaOf returns the id with which [Table.NewDataLocation] was called, or false for any other file.
func (t *Table) SchemaOf(location string) (id int, own bool) {
	rest, own := strings.CutPrefix(FileName(location), t.prefix()+"s")
	digits, _, _ := strings.Cut(rest, "-")
	id, err := strconv.Atoi(digits)
	return id, own && err == nil
}

// DeleteOwn deletes those of the files that are ours.
func (t *Table) DeleteOwn(ctx context.Context, locations []string) error {
	return parallel.Each(ctx, locations, parallel.Requests, func(ctx context.Context, location string) error {
		if !t.Owns(location) {
			return nil
		}
		return t.Store().Delete(ctx, location)
	})
}

// Manifests returns the manifests of a snapshot, which may be nil.
func (t *Table) Manifests(ctx context.Context, s *metadata.Snapshot) ([]manifest.File, error) {
	if s == nil {
		return nil, nil
	}
	if s.ManifestList == "" {
		return nil, fmt.Errorf("the snapshot %d has no manifest list, as in the earliest tables; rewrite the table's manifests, and expire it", s.ID)
	}
	content, err := t.readListed(ctx, s.ManifestList)
	if err != nil {
		return nil, err
	}
	return manifest.ReadList(content)
}

// Entries calls use for each entry of a manifest.
func (t *Table) Entries(ctx context.Context, f manifest.File, use func(manifest.Entry) error) error {
	content, err := t.readListed(ctx, f.Path)
	if err != nil {
		return err
	}
	return manifest.Read(content, f, use)
}

// readListed reads a file of a snapshot. If it is missing, another writer may just have expired the snapshot.
func (t *Table) readListed(ctx context.Context, location string) ([]byte, error) {
	content, err := t.Store().Read(ctx, location)
	if errors.Is(err, storage.ErrNotFound) {
		err = storage.MarkTemporary(err)
	}
	return content, err
}
