// Package maintenance keeps an Iceberg table fast to read and small: it merges data files and manifests, and expires snapshots.
//
// It rewrites and deletes only the files that package table has named. Those of other writers, and ours that they have moved into their
// own manifests, stay as they are. Several maintainers of one table waste work, but do no harm.
package maintenance

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/manifest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table"
)

// Rewrite writes the rows of the inputs, which have the schema s, into one new file at [table.Table.NewDataLocation]. It need not set
// the result's partition and spec.
type Rewrite func(ctx context.Context, s *schema.Schema, inputs []manifest.DataFile) (manifest.DataFile, error)

// Maintainer maintains one table. It is used by one goroutine at a time.
type Maintainer struct {
	table   *table.Table
	branch  string
	rewrite Rewrite
	log     *slog.Logger

	nextExpiry time.Time
	// expired has the snapshots that a commit has tried to remove, until their files are deleted. The table no longer leads to those files,
	// so an error in between would leave them for ever.
	expired map[int64]*metadata.Snapshot
}

// New returns a maintainer that merges the files of a branch, where "" is main.
func New(t *table.Table, branch string, rewrite Rewrite, log *slog.Logger) *Maintainer {
	return &Maintainer{
		table: t, branch: cmp.Or(branch, metadata.Main), rewrite: rewrite, log: log.With("table", t.Name()), expired: map[int64]*metadata.Snapshot{},
	}
}

// Run does what is due. After an error the table is intact, and the next call tries again.
func (m *Maintainer) Run(ctx context.Context) error {
	return errors.Join(m.merge(ctx), m.expire(ctx))
}
