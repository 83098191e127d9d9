package maintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/manifest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/storage"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

const (
	maxAgeKey, minSnapshotsKey = "history.expire.max-snapshot-age-ms", "history.expire.min-snapshots-to-keep"
	defaultMaxAge              = 5 * 24 * time.Hour
	// expiryInterval is long, because finding the unused files reads the manifest list of every snapshot.
	expiryInterval = time.Hour
	// maxExpired bounds the snapshots that one commit removes.
	maxExpired = 1000
	// readers is the number of manifests or lists that are read at once.
	readers = 8
)

// expirable returns the snapshots that Iceberg's retention policy no longer keeps, the oldest first. All branches and tags stay.
//
// Other writers' snapshots expire too. Keeping them would leave gaps in the history, and Iceberg's library can take the snapshots before
// a gap for abandoned ones, and delete the files that they added.
func expirable(m *metadata.Table, now time.Time) ([]*metadata.Snapshot, error) {
	for _, key := range []string{maxAgeKey, minSnapshotsKey} {
		if text, set := m.Properties[key]; set && m.Number(key, -1) < 0 {
			return nil, fmt.Errorf("no snapshots expire, because the table property %s is %q; set it to a number", key, text)
		}
	}
	maxAgeMs, minSnapshots := m.Number(maxAgeKey, defaultMaxAge.Milliseconds()), m.Number(minSnapshotsKey, 1)
	kept, onBranch := map[int64]bool{}, map[int64]bool{}
	for name, ref := range m.Refs {
		kept[ref.SnapshotID] = true
		if !ref.IsBranch() {
			continue
		}
		remaining, keeping := *cmp.Or(ref.MinSnapshots, &minSnapshots), true
		for s := range m.Ancestors(m.Head(name)) {
			keeping = keeping && (remaining > 0 || now.UnixMilli()-s.TimestampMs < *cmp.Or(ref.MaxSnapshotAgeMs, &maxAgeMs))
			kept[s.ID], onBranch[s.ID] = kept[s.ID] || keeping, true
			remaining--
		}
	}
	expired := slices.DeleteFunc(slices.Clone(m.Snapshots), func(s *metadata.Snapshot) bool {
		return kept[s.ID] || !onBranch[s.ID] && now.UnixMilli()-s.TimestampMs < maxAgeMs
	})
	slices.SortStableFunc(expired, func(a, b *metadata.Snapshot) int { return cmp.Compare(a.SequenceNumber, b.SequenceNumber) })
	return expired[:min(len(expired), maxExpired)], nil
}

func (m *Maintainer) expire(ctx context.Context) error {
	now := time.Now()
	if now.Before(m.nextExpiry) {
		return nil
	}
	enabled := true
	after, err := m.table.Update(ctx, func(base *metadata.Table) (*metadata.Change, error) {
		// With gc.enabled=false, the table says that something else uses its files.
		if enabled = base.Enabled("gc.enabled", true); !enabled {
			return nil, nil
		}
		expired, err := expirable(base, now)
		if err != nil || len(expired) == 0 {
			return nil, err
		}
		change := new(metadata.Change)
		for _, s := range expired {
			change.RemoveSnapshots, m.expired[s.ID] = append(change.RemoveSnapshots, s.ID), s
		}
		return change, nil
	})
	if err != nil {
		return fmt.Errorf("cannot expire snapshots: %w", err)
	}
	maps.DeleteFunc(m.expired, func(id int64, _ *metadata.Snapshot) bool { return !enabled || after.Snapshot(id) != nil })
	if len(m.expired) > 0 {
		deleted, err := m.deleteUnused(ctx, after)
		if err != nil {
			return fmt.Errorf("cannot delete the files of expired snapshots: %w", err)
		}
		m.log.Info("expired the table's old snapshots", "snapshots", len(m.expired), "deleted.files", deleted)
	}
	if len(m.expired) < maxExpired {
		m.nextExpiry = now.Add(expiryInterval)
	}
	clear(m.expired)
	return nil
}

// deleteUnused deletes our files that only the expired snapshots had, and counts them. It deletes nothing unless it could read all that the
// remaining snapshots list. What an expired one lists may be gone already, deleted by an earlier try or by another writer.
func (m *Maintainer) deleteUnused(ctx context.Context, remaining *metadata.Table) (int, error) {
	used, err := m.manifestsOf(ctx, remaining.Snapshots, func(err error) error { return err })
	if err != nil {
		return 0, err
	}
	expired := slices.Collect(maps.Values(m.expired))
	unused, err := m.manifestsOf(ctx, expired, unlessMissing)
	if err != nil {
		return 0, err
	}
	maps.DeleteFunc(unused, func(name string, _ manifest.File) bool { return used[name].Path != "" })
	data, err := m.unusedDataFiles(ctx, unused, used)
	if err != nil {
		return 0, err
	}
	var manifests, lists []string
	for _, f := range unused {
		manifests = append(manifests, f.Path)
	}
	usedLists := map[string]bool{}
	for _, s := range remaining.Snapshots {
		usedLists[table.FileName(s.ManifestList)] = true
	}
	for _, s := range expired {
		if !usedLists[table.FileName(s.ManifestList)] {
			lists = append(lists, s.ManifestList)
		}
	}
	count := 0
	for _, locations := range [][]string{data, manifests, lists} { // in this order, another try finds what is left
		locations = slices.DeleteFunc(locations, func(location string) bool { return !m.table.Owns(location) })
		if err := m.table.DeleteOwn(ctx, locations); err != nil {
			return 0, err
		}
		count += len(locations)
	}
	return count, nil
}

func unlessMissing(err error) error {
	if errors.Is(err, storage.ErrNotFound) {
		return nil
	}
	return err
}

// manifestsOf returns the manifests of snapshots by their names, which are those of the whole location for other writers' manifests.
func (m *Maintainer) manifestsOf(ctx context.Context, snapshots []*metadata.Snapshot, filter func(error) error) (map[string]manifest.File, error) {
	all := map[string]manifest.File{}
	err := parallel.Ahead(ctx, snapshots, readers, m.table.Manifests, func(_ *metadata.Snapshot, manifests []manifest.File, err error) error {
		for _, f := range manifests {
			f.Partitions = nil
			if m.table.Owns(f.Path) {
				all[table.FileName(f.Path)] = f
			} else {
				all[f.Path] = f
			}
		}
		return filter(err)
	})
	return all, err
}

// unusedDataFiles returns our data files that the unused manifests list, and that are live in none of the used ones.
func (m *Maintainer) unusedDataFiles(ctx context.Context, unused, used map[string]manifest.File) ([]string, error) {
	candidates := map[string]string{} // locations by name
	var newest int64                  // the highest sequence number among them
	for _, f := range unused {
		err := m.table.Entries(ctx, f, func(e manifest.Entry) error {
			if m.table.Owns(e.File.Path) {
				candidates[table.FileName(e.File.Path)], newest = e.File.Path, max(newest, e.SequenceNumber)
			}
			return nil
		})
		if unlessMissing(err) != nil {
			return nil, err
		}
	}
	for _, f := range used {
		// In our manifests a file keeps its sequence number, so those with only newer files need not be read.
		if len(candidates) == 0 || m.table.Owns(f.Path) && f.MinSequenceNumber > newest {
			continue
		}
		err := m.table.Entries(ctx, f, func(e manifest.Entry) error {
			if e.IsLive() {
				delete(candidates, table.FileName(e.File.Path))
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return slices.Collect(maps.Values(candidates)), nil
}
