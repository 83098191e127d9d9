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

var (
	errInputsChanged = errors.New("another writer has changed the files")
	errNothingToDo   = errors.New("nothing is to be merged")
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
	own := slices.DeleteFunc(slices.Clone(manifests), func(f manifest.File) bool { return !m.table.Owns(f.Path) || partitionsOf(base, f) == nil })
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

func (m *Maintainer) findMerges(ctx context.Context, base *metadata.Table, manifests []manifest.File, p *plan) error {
	deleted, err := m.deletesOf(ctx, base, manifests)
	if err != nil {
		return err
	}
	var groups []group
	files, active := map[group][]manifest.DataFile{}, map[group]bool{}
	for _, f := range limited(m.ownManifests(base, manifests)) {
		keyOf := partitionsOf(base, f)
		err := m.table.Entries(ctx, f, func(e manifest.Entry) error {
			schemaID, own := m.table.SchemaOf(e.File.Path)
			g := group{keyOf(e.File), schemaID}
			if !own || !e.IsLive() || base.SchemaByID(schemaID) == nil || deleted.mayApplyTo(e, g.partition) {
				return nil
			}
			if files[g] == nil {
				groups = append(groups, g)
			}
			added := base.Snapshot(e.SnapshotID)
			active[g] = active[g] || added != nil && time.Since(time.UnixMilli(added.TimestampMs)) < quietTime
			e.File.Columns = nil // most of an entry's memory
			files[g], p.holders[e.File.Path] = append(files[g], e.File), f.Path
			return nil
		})
		if err != nil {
			return err
		}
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

// commit replaces the inputs of merges with their outputs, and merges the small manifests.
func (m *Maintainer) commit(ctx context.Context, p *plan, merges []fileMerge) error {
	inputs := map[string]bool{}
	var outputs []manifest.DataFile
	var locations []string
	for _, merge := range merges {
		for _, f := range merge.inputs {
			inputs[f.Path] = true
		}
		outputs, locations = append(outputs, merge.output), append(locations, merge.output.Path)
	}
	proposal := &table.Proposal{Branch: m.branch, Operation: "replace"}
	err := m.table.Commit(ctx, proposal, func(d *table.Draft) error {
		entries, err := m.takeEntries(ctx, d, p, inputs)
		if err != nil {
			return err
		}
		d.RepeatOffsets()
		return d.Write(ctx, append(entries, table.AddedEntries(outputs)...))
	})
	if err == nil {
		m.log.Info("merged the table's small files and manifests", "files.before", len(inputs), "files.after", len(outputs))
		return nil
	}
	cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second) // a task that stops still removes what it can
	defer cancel()
	m.table.Abandon(cleanup, proposal, locations)
	if errors.Is(err, errInputsChanged) || errors.Is(err, errNothingToDo) {
		return nil
	}
	return err
}

// takeEntries removes from a draft the manifests that list inputs, and those that are due to be merged. It returns their live entries,
// with the inputs marked as deleted. Other writers look for those marks before they commit deletes for a file.
func (m *Maintainer) takeEntries(ctx context.Context, d *table.Draft, p *plan, inputs map[string]bool) (entries []manifest.Entry, err error) {
	if d.Base.Head(m.branch) == nil {
		return nil, errInputsChanged
	}
	deleted, err := m.deletesOf(ctx, d.Base, d.Manifests)
	if err != nil {
		return nil, err
	}
	taken, holders := map[string]bool{}, map[string]bool{}
	for _, f := range m.smallManifests(d.Base, d.Manifests) {
		taken[f.Path] = true
	}
	for input := range inputs {
		holders[p.holders[input]] = true
	}
	found := 0
	for _, f := range m.ownManifests(d.Base, d.Manifests) {
		isRewritten := f.SequenceNumber > p.sequenceNumber && f.ExistingFiles > 0 // since the plan, so inputs may have moved into it
		if !taken[f.Path] && !holders[f.Path] && !isRewritten {
			continue
		}
		keyOf, before := partitionsOf(d.Base, f), len(entries)
		err := m.table.Entries(ctx, f, func(e manifest.Entry) error {
			switch {
			case !e.IsLive():
				return nil
			case !inputs[e.File.Path]:
				e.Status = manifest.Existing
			case deleted.mayApplyTo(e, keyOf(e.File)):
				return errInputsChanged
			default:
				e.Status, taken[f.Path] = manifest.Deleted, true
				found++
			}
			entries = append(entries, e)
			return nil
		})
		if err != nil {
			return nil, err
		}
		if !taken[f.Path] {
			entries = entries[:before]
		}
	}
	switch {
	case found != len(inputs):
		return nil, errInputsChanged
	case len(taken) == 0:
		return nil, errNothingToDo
	}
	d.Manifests = slices.DeleteFunc(d.Manifests, func(f manifest.File) bool { return taken[f.Path] })
	return entries, nil
}
