package iceberg

import (
	"cmp"
	"context"
	"errors"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/confine"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/catalog"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/maintenance"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/manifest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/rows"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// tableMaintenance merges the files and expires the snapshots of a connector's tables. It runs in the first task, beside its commits.
type tableMaintenance struct {
	config  connect.Config
	t       *connect.SinkContext
	catalog catalog.Catalog
	memory  *connect.Reservation
	byName  map[string]maintainedTable
}

type maintainedTable struct {
	*table.Table
	maintainer *maintenance.Maintainer
}

func maintainTables(ctx context.Context, c connect.Config, t *connect.SinkContext, directories confine.Directories) (err error) {
	m := tableMaintenance{config: c, t: t, memory: t.NewReservation(), byName: map[string]maintainedTable{}}
	if m.catalog, err = catalog.Open(c.Under(CatalogPrefix), directories); err != nil {
		return err
	}
	defer m.catalog.Close()
	for retry.Sleep(ctx, Interval.Get(c)) == nil {
		names, _ := knownTables(ctx, c) // the commits report that error
		for _, name := range names {
			if err := m.run(ctx, name); err != nil && !errors.Is(err, catalog.ErrNotFound) && ctx.Err() == nil {
				const text = "the maintenance of a table has failed, and is tried again after the next interval"
				t.Event(text, "table", name, "error", err)
				// Verdict: harmless: The table keeps more files and snapshots than it needs.
				t.Log.Warn(text, "table", name, "err", err)
			}
		}
	}
	return nil
}

func (m *tableMaintenance) run(ctx context.Context, name string) (err error) {
	t, loaded := m.byName[name]
	if loaded {
		_, err = t.Refresh(ctx)
	} else if t.Table, err = table.Load(ctx, m.catalog, name); err == nil {
		t.maintainer = maintenance.New(t.Table, streamOf(m.config, name).Branch, m.rewriteIn(t.Table), m.t.Log)
		m.byName[name] = t
	}
	if errors.Is(err, table.ErrReplaced) {
		delete(m.byName, name)
	}
	if err != nil || !maintain.Get(m.config) && !t.CreatedByUs() {
		return err
	}
	return t.maintainer.Run(ctx)
}

// rewriteIn returns the function that makes one file of several.
func (m *tableMaintenance) rewriteIn(t *table.Table) maintenance.Rewrite {
	return func(ctx context.Context, s *schema.Schema, inputs []manifest.DataFile) (merged manifest.DataFile, err error) {
		mapper, err := rows.NewMapper(s, rows.Options{})
		if err != nil {
			return merged, err
		}
		kind, err := newFileKind(t, s, mapper.Layout, m.config.Under(writePrefix))
		if err != nil {
			return merged, err
		}
		f := kind.newFile(ctx, func(bytes int) error { return m.memory.Reserve(ctx, min(bytes, m.memory.Max())) })
		defer m.memory.Release()
		for i := 0; err == nil && i < len(inputs); i++ {
			err = m.copyRows(ctx, f, inputs[i].Path)
		}
		if err == nil {
			err = f.end(ctx)
		}
		if m.memory.Release(); err == nil {
			err = f.out.Commit(ctx)
		}
		if err != nil {
			f.abort()
		}
		return f.DataFile, err
	}
}

func (m *tableMaintenance) copyRows(ctx context.Context, to *dataFile, location string) error {
	from, err := to.table.Store().Open(ctx, location)
	if err != nil {
		return err
	}
	defer from.Close()
	return to.layout.ReadEntries(from, from.Size(), func(entry []byte) error {
		_, err := to.rows.Write(entry)
		if m.memory.Bytes() > 0 {
			m.memory.Release()
		}
		return cmp.Or(err, ctx.Err())
	})
}
