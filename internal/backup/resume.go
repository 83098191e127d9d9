package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/backup/format"
	"github.com/millrace-io/millrace/internal/backup/store"
	"github.com/millrace-io/millrace/kafka"
)

// open creates the backup, or continues it from its last point.
func (w *writer) open(ctx context.Context) error {
	v, err := w.source.view(ctx)
	if err != nil {
		return err
	}
	inv, err := takeInventory(ctx, w.Store)
	switch {
	case errors.Is(err, format.ErrNoBackup) && w.Existing:
		return fmt.Errorf("%w; if it is on a disk, mount it", err)
	case errors.Is(err, format.ErrNoBackup):
		err = w.create(ctx, v.clusterID)
	case err == nil:
		w.identity = inv.Identity
		if err = w.sameCluster(v); err == nil {
			err = w.resume(ctx, inv)
		}
	}
	if err != nil {
		return err
	}
	w.Keep, w.Renew = cmp.Or(w.Keep, DefaultKeep), cmp.Or(w.Renew, DefaultRenew)
	if len(w.RenewNow) > 0 && !slices.ContainsFunc(w.partitions, func(p *partition) bool { return p.renewNow }) {
		return errors.New("--renew-now matches no topic of the backup")
	}
	return w.checkConditionalPut(ctx)
}

// create begins a backup. Packs in the store are from a writer whose backup has disappeared while it ran.
func (w *writer) create(ctx context.Context, clusterID string) error {
	packs, err := format.Originals(ctx, w.Store, format.PacksFolder)
	if err != nil {
		return err
	}
	if len(packs) > 0 {
		return fmt.Errorf("%s has packs, but no points and no %s; if the backup is on a disk, mount it; "+
			"to begin a new backup, name an empty location", w.Store, format.IdentityKey)
	}
	w.identity = format.NewIdentity(clusterID)
	_, err = w.put(ctx, format.IdentityKey, w.identity.Encode())
	return err
}

// checkConditionalPut warns about a store that ignores If-None-Match. One request may rightly succeed, behind a delete marker.
func (w *writer) checkConditionalPut(ctx context.Context) error {
	for range 2 {
		if _, err := w.Store.Put(ctx, format.IdentityKey, w.identity.Encode()); errors.Is(err, store.ErrExists) {
			return nil
		} else if err != nil {
			return err
		}
	}
	w.storeWarnings = []string{"the store ignores If-None-Match, so a second backup at this location would damage this one"}
	return nil
}

func (w *writer) resume(ctx context.Context, inv *inventory) error {
	if len(inv.Points) == 0 {
		return nil
	}
	listed, p, lost := inv.Points[len(inv.Points)-1], inv.newest, inv.lastLoss()
	w.number, w.previous = listed.Number+1, listed.Ref
	w.last.Header, w.lastCopy, w.missed, w.deleted = p.Header, p.LastCopy, p.Missed, p.Deleted
	w.tallies = slices.DeleteFunc(p.Tallies, func(t format.Tally) bool { return t.First <= lost })
	w.Keep, w.Renew = cmp.Or(w.Keep, p.Keep), cmp.Or(w.Renew, p.Renew) // a default would expire points that the user wants
	w.keptFrom.Store(inv.kept.From)
	w.Metrics.missed.Store(p.Missed)
	if lost > 0 {
		w.Log.Warn("the backup has lost objects; copying the affected partitions anew", "point", lost)
	}
	if len(inv.unreadable) > 0 { // those points may have used more ids
		w.lastCopy = max(w.lastCopy, format.CopyID(w.number)<<32)
	}
	if p.Number == 0 {
		return nil
	}
	if settings, err := inv.Settings(ctx, p); err == nil {
		w.settings = *settings
	} else if !format.IsLoss(err) {
		return fmt.Errorf("continue the backup: %w", err)
	}
	for kind := range format.Partial + 1 {
		if h, err := inv.Header(ctx, p.Last(kind)); err == nil && lost == 0 {
			w.reportTime(kind, h.Time)
		}
	}
	retired := map[kafka.TopicID]bool{}
	for _, d := range p.Deleted {
		retired[d.ID] = d.Point == p.Number
	}
	for _, t := range p.Topics {
		if !w.patterns.selects(t.Name) {
			w.Log.Warn("the options no longer select a topic; it will expire from the backup", "topic", t.Name)
		} else if !retired[t.ID] {
			w.resumeTopic(t, func(c format.Copy) bool { return lost > p.Number || len(c.Marks) > 0 && c.Marks[0].Point <= lost })
		}
	}
	w.listPartitions()
	w.groups = w.ofCopiedTopics(p.Groups)
	return nil
}

func (w *writer) resumeTopic(stored format.Topic, broken func(format.Copy) bool) {
	t := w.addTopic(stored.Name, stored.ID)
	if settings, ok := w.settings.Topics[t.name]; ok {
		t.settings, t.linked = &settings, stored.Linked
	}
	renewNow := w.patterns.renewNow.Match(t.name)
	for _, part := range stored.Partitions {
		p := t.addPartition()
		p.renewNow = renewNow
		for _, c := range slices.DeleteFunc(part.Copies, broken) {
			if held := (&logCopy{Copy: c, of: p, checked: noLeader, resumed: true}); p.current == nil {
				p.current = held
			} else {
				p.renewal = held
			}
		}
	}
}
