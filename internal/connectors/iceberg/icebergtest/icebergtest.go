// Package icebergtest reads Iceberg tables for tests, with another Parquet library than the sink's.
package icebergtest

import (
	"errors"
	"io"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/catalog"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/manifest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table"
)

// Table is the current snapshot of a table.
type Table struct {
	*table.Table // nil if it does not exist
	Files        []manifest.DataFile

	t testing.TB
}

// Open reads the metadata of a table in a directory.
func Open(t testing.TB, warehouse, name string) *Table {
	t.Helper()
	found := &Table{t: t}
	c, err := catalog.OpenReadOnly(map[string]string{"warehouse": warehouse}, nil)
	found.check(err)
	if found.Table, err = table.Load(t.Context(), c, name); errors.Is(err, catalog.ErrNotFound) {
		return found
	}
	found.check(err)
	head := found.Metadata().Head(metadata.Main)
	if head == nil {
		return found
	}
	manifests, err := found.Manifests(t.Context(), head)
	found.check(err)
	for _, m := range manifests {
		found.check(found.Entries(t.Context(), m, func(e manifest.Entry) error {
			if e.IsLive() {
				found.Files = append(found.Files, e.File)
			}
			return nil
		}))
	}
	return found
}

func (t *Table) check(err error) {
	t.t.Helper()
	if err != nil {
		t.t.Fatal(err)
	}
}

// Count returns the number of rows that the manifests state.
func (t *Table) Count() (rows int64) {
	for _, f := range t.Files {
		rows += f.Records
	}
	return rows
}

// Column returns the values of a column as text, with "null" for a null and for each row of a file that lacks the column.
func (t *Table) Column(path ...string) (values []string) {
	t.t.Helper()
	for _, described := range t.Files {
		stored, err := t.Store().Open(t.t.Context(), described.Path)
		t.check(err)
		file, err := parquet.OpenFile(stored, stored.Size())
		t.check(err)
		leaf, has := file.Schema().Lookup(path...)
		reader, rows := parquet.NewReader(file), make([]parquet.Row, 256)
		for err == nil {
			var n int
			n, err = reader.ReadRows(rows)
			for _, row := range rows[:n] {
				text := "null"
				for _, v := range row {
					if has && v.Column() == leaf.ColumnIndex && !v.IsNull() {
						text = v.String()
					}
				}
				values = append(values, text)
			}
		}
		if stored.Close(); !errors.Is(err, io.EOF) {
			t.check(err)
		}
	}
	return values
}
