package maintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/manifest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

const (
	// defaultTargetBytes is below Iceberg's 512 MiB, because a merge needs that much space for temporary files.
	defaultTargetBytes = 128 << 20
	// maxTargetBytes is below the limit of one request to S3.
	maxTargetBytes = 4 << 30
	// quietTime is how long a partition gets no file before it counts as complete.
	quietTime = time.Hour
	// maxEntries bounds the entries that one step reads, so that memory does not grow with the table. The newest manifests come first.
	maxEntries = 20_000
	// mergesPerCommit bounds the work that one conflict with another writer wastes.
	mergesPerCommit = 50
	// minManifests is the number of small manifests that is worth a commit.
	minManifests = 16
)

// group is the files that can be merged with each other.
type group struct {
	partition partitionKey
	schemaID  int
}

// fileMerge replaces files with one.
type fileMerge struct {
	group
	inputs []manifest.DataFile
	output manifest.DataFile
}

// plan is the merges that were due in one snapshot.
type plan struct {
	merges         []fileMerge
	sequenceNumber int64             // of the snapshot
	holders        map[string]string // the manifest that lists each input
}

func (m *Maintainer) merge(ctx context.Context) error {
	base, err := m.table.Refresh(ctx)
	if err != nil || base.Head(m.branch) == nil {
		return err
	}
	manifests, err := m.table.Manifests(ctx, base.Head(m.branch))
	if err != nil {
		return err
	}
	p := &plan{sequenceNumber: base.Head(m.branch).SequenceNumber, holders: map[string]string{}}
	// Since format version 3 each row has an id, which a merged file would have to store.
	if base.FormatVersion == 2 {
		if err := m.findMerges(ctx, base, manifests, p); err != nil {
			return err
		}
	}
	if len(p.merges) == 0 && len(m.smallManifests(base, manifests)) > 0 {
		return m.commit(ctx, p, nil)
	}
	var failure error // one damaged file does not stop the other merges
	for due := range slices.Chunk(p.merges, mergesPerCommit) {
		var written []fileMerge
		for _, merge := range due {
			if err := m.write(ctx, base, &merge); err == nil {
				written = append(written, merge)
			} else if failure = cmp.Or(failure, err); ctx.Err() != nil {
				break
			}
		}
		if err := m.commit(ctx, p, written); err != nil {
			return errors.Join(failure, err)
		}
	}
	return failure
}

// ownManifests returns the manifests of data files that may be rewritten, the newest first.
func (m *Maintainer) ownManifests(base *metadata.Table, manifests []manifest.File) []manifest.File {
	own := slices.DeleteFunc(slices.Clone(manifests), func(f manifest.File) bool { return !m.table.Owns(f.Path) || partitionsOf(base, f.SpecID) == nil })
	slices.SortStableFunc(own, func(a, b manifest.File) int { return cmp.Compare(b.SequenceNumber, a.SequenceNumber) })
	return own
}

// limited returns the first manifests, up to maxEntries.
func limited(manifests []manifest.File) []manifest.File {
	entries := 0
	for i, f := range manifests {
		if entries += f.LiveFiles(); entries > maxEntries {
			return manifests[:i]
		}
	}
	return manifests
}

// smallManifests returns the manifests that are due to be merged.
func (m *Maintainer) smallManifests(base *metadata.Table, manifests []manifest.File) []manifest.File {
	small := slices.DeleteFunc(m.ownManifests(base, manifests), func(f manifest.File) bool { return f.LiveFiles() > table.MaxManifestEntries/2 })
	bySpec := map[int]int{}
	for _, f := range small {
		bySpec[f.SpecID]++
	}
	return limited(slices.DeleteFunc(small, func(f manifest.File) bool { return bySpec[f.SpecID] < minManifests }))
}

// readOwn calls use with the live entries of each of our manifests, in their order.
func (m *Maintainer) readOwn(ctx context.Context, manifests []manifest.File, use func(manifest.File, []manifest.Entry)) error {
	read := func(ctx context.Context, f manifest.File) (live []manifest.Entry, err error) {
		err = m.table.Entries(ctx, f, func(e manifest.Entry) error {
			if e.IsLive() {
				live = append(live, e)
			}
			return nil
		})
		return live, err
	}
	return parallel.Ahead(ctx, manifests, readers, read, func(f manifest.File, live []manifest.Entry, err error) error {
		if err == nil {
			use(f, live)
		}
		return err
	})
}

func (m *Maintainer) findMerges(ctx context.Context, base *metadata.Table, manifests []manifest.File, p *plan) error {
	deleted, err := m.deletesOf(ctx, base, manifests)
	if err != nil {
		return err
	}
	var groups []group
	files, active := map[group][]manifest.DataFile{}, map[group]bool{}
	err = m.readOwn(ctx, limited(m.ownManifests(base, manifests)), func(f manifest.File, live []manifest.Entry) {
		keyOf := partitionsOf(base, f.SpecID)
		for _, e := range live {
			schemaID, own := m.table.SchemaOf(e.File.Path)
			g := group{keyOf(e.File), schemaID}
			if !own || base.SchemaByID(schemaID) == nil || deleted.mayApplyTo(e, g.partition) {
				continue
			}
			if files[g] == nil {
				groups = append(groups, g)
			}
			added := base.Snapshot(e.SnapshotID)
			active[g] = active[g] || added != nil && time.Since(time.UnixMilli(added.TimestampMs)) < quietTime
			e.File.Columns = nil // most of an entry's memory
			files[g], p.holders[e.File.Path] = append(files[g], e.File), f.Path
		}
	})
	if err != nil {
		return err
	}
	target := min(base.Number("write.target-file-size-bytes", defaultTargetBytes), maxTargetBytes)
	for _, g := range groups {
		for _, inputs := range choose(files[g], target, !active[g]) {
			p.merges = append(p.merges, fileMerge{group: g, inputs: inputs})
		}
	}
	return nil
}

// write writes the output of a merge.
func (m *Maintainer) write(ctx context.Context, base *metadata.Table, merge *fileMerge) error {
	output, err := m.rewrite(ctx, base.SchemaByID(merge.schemaID), merge.inputs)
	if err != nil {
		return fmt.Errorf("cannot merge %d data files: %w", len(merge.inputs), err)
	}
	var records int64
	for _, f := range merge.inputs {
		records += f.Records
	}
	if output.Records != records {
		err := fmt.Errorf("cannot merge %d data files: their manifests count %d rows, and they have %d", len(merge.inputs), records, output.Records)
		return errors.Join(err, m.table.DeleteOwn(ctx, []string{output.Path}))
	}
	output.SpecID, output.Partition = merge.inputs[0].SpecID, merge.inputs[0].Partition
	merge.output = output
	return nil
}
