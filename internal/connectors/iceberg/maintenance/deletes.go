package maintenance

import (
	"context"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/manifest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table"
)

// partitionKey identifies a partition of a table.
type partitionKey struct {
	specID int
	values string
}

// partitionsOf returns the function that gives the partitions of a spec their keys, or nil if the spec has an unknown transform.
func partitionsOf(m *metadata.Table, specID int) func(manifest.DataFile) partitionKey {
	spec, _, err := table.BindSpec(m, specID)
	if err != nil {
		return nil
	}
	return func(file manifest.DataFile) partitionKey {
		return partitionKey{specID, manifest.Widen(file.Partition, spec.Types).Key()}
	}
}

// deletes knows the data files that the delete files of a snapshot may apply to. Merging such a file would bring its deleted rows back.
type deletes struct {
	// A delete file applies to no data file with a higher sequence number than its own. These are the highest numbers.
	everywhere  int64
	byPartition map[partitionKey]int64
	byName      map[string]bool
}

func (m *Maintainer) deletesOf(ctx context.Context, base *metadata.Table, manifests []manifest.File) (*deletes, error) {
	d := &deletes{byPartition: map[partitionKey]int64{}, byName: map[string]bool{}}
	for _, f := range manifests {
		if !f.HasDeletes() {
			continue
		}
		spec, _ := base.SpecByID(f.SpecID)
		keyOf := partitionsOf(base, f.SpecID)
		err := m.table.Entries(ctx, f, func(e manifest.Entry) error {
			switch {
			case !e.IsLive():
			case e.File.Content == manifest.PositionDeletes && e.File.ReferencedFile != "":
				d.byName[table.FileName(e.File.ReferencedFile)] = true
			case keyOf == nil || spec.IsUnpartitioned():
				d.everywhere = max(d.everywhere, e.SequenceNumber)
			default:
				key := keyOf(e.File)
				d.byPartition[key] = max(d.byPartition[key], e.SequenceNumber)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return d, nil
}

func (d *deletes) mayApplyTo(e manifest.Entry, key partitionKey) bool {
	return e.SequenceNumber <= max(d.everywhere, d.byPartition[key]) || d.byName[table.FileName(e.File.Path)]
}
