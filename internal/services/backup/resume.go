package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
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
		if err = w.adopt(inv, v); err == nil {
			err = w.resume(ctx, inv)
		}
	}
	if err == nil {
		err = w.loadErasures(ctx)
	}
	if err != nil {
		return err
	}
	w.view.hasLetters = v.hasLetters // the first point lists the letters before it reads the metadata
	w.Keep, w.Renew = cmp.Or(w.Keep, DefaultKeep), cmp.Or(w.Renew, DefaultRenew)
	if !w.ProveGiven {
		w.Prove = min(w.Prove, w.Keep)
	}
	if err := w.checkThin(); err != nil {
		return err
	}
	own := &w.settings.Writer
	own.Identity, own.Started, own.Topics, own.Exclude, own.Thin = w.identity, w.started, w.Topics, w.Exclude, w.Thin
	own.Keep, own.Proves = 0, 0 < w.Prove && w.Prove <= w.Keep
	if w.Thin.For > w.Keep {
		own.Keep = w.Keep
	}
	if len(w.RenewNow) > 0 && !slices.ContainsFunc(w.partitions, func(p *partition) bool { return p.renewNow }) {
		return errors.New("--renew-now matches no topic of the backup")
	}
	if err := w.keepIdentity(ctx); err != nil {
		return err
	}
	return w.checkConditionalPut(ctx)
}

// adopt takes over the identity of an existing backup after checking that the backup is of this cluster. If all copies of the identity are
// lost, it recognizes the cluster by its topic ids.
func (w *writer) adopt(inv *inventory, v *view) error {
	if w.identity = inv.Identity; w.identity != (format.Identity{}) {
		return w.sameCluster(v)
	}
	if format.StateOf(inv.IdentityLoss) == format.Unreadable { // a new identity would differ from it when it is back
		return inv.IdentityLoss
	}
	same := func(t format.Topic) bool { return v.topics[t.Name].id == t.ID }
	if len(inv.Points) > 0 && !slices.ContainsFunc(inv.newest.Topics, same) {
		return fmt.Errorf("%w, and this cluster has no topic of the backup; name an empty location. Restores work without that file",
			inv.IdentityLoss)
	}
	w.identity = format.NewIdentity(v.clusterID)
	return nil
}

// create begins a backup. Packs in the store are from a writer whose backup has disappeared while it ran.
func (w *writer) create(ctx context.Context, clusterID string) error {
	packs, err := format.Originals(ctx, store.WithRetries(w.Store), format.PacksFolder)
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

// checkConditionalPut finds a store that ignores If-None-Match. One request may rightly succeed, behind a delete marker.
func (w *writer) checkConditionalPut(ctx context.Context) error {
	for range 2 {
		if _, err := store.WithRetries(w.Store).Put(ctx, format.IdentityKey, w.identity.Encode()); errors.Is(err, store.ErrExists) {
			return nil
		} else if err != nil {
			return err
		}
	}
	w.unconditional = true
	return nil
}

func (w *writer) resume(ctx context.Context, inv *inventory) error {
	if len(inv.Points) == 0 {
		return nil
	}
	listed, p := inv.Points[len(inv.Points)-1], inv.newest
	d, err := inv.damage(ctx)
	if err != nil {
		return err
	}
	w.resumedAt, w.number, w.previous = listed.Number, listed.Number+1, protectedObject{Ref: listed.Ref}
	w.last.Header, w.lastCopy, w.missed, w.deleted, w.tallies = p.Header, p.LastCopy, p.Missed, p.Deleted, p.Tallies
	keep, err := inv.keep(ctx)
	if err != nil {
		return err
	}
	if err := w.checkInheritance(ctx, inv, keep); err != nil {
		return err
	}
	w.Keep, w.Renew = cmp.Or(w.Keep, keep), cmp.Or(w.Renew, p.Renew) // a default would expire points that the user wants
	w.keptFrom.Store(inv.kept.From)
	w.Metrics.missed.Store(p.Missed)
	if len(inv.unreadable) > 0 { // those points may have used more ids
		w.lastCopy, w.previous = max(w.lastCopy, format.CopyID(w.number)<<32), protectedObject{}
	}
	if err := w.resumeSettings(ctx, inv); err != nil {
		return fmt.Errorf("continue the backup: %w", err)
	}
	if w.settings.Writer.Dropped, err = w.dropTopics(w.settings.Writer, p); err != nil {
		return err
	}
	for kind := range format.Partial + 1 {
		if h, err := inv.Header(ctx, p.Last(kind)); err == nil && d.cause == nil {
			w.reportTime(kind, h.Time)
			if kind == format.Loose {
				w.Watchdog.resumed(h.Time)
			}
		}
	}
	retired := map[kafka.TopicID]bool{}
	for _, d := range p.Deleted {
		retired[d.ID] = d.Point == p.Number
	}
	for _, t := range p.Topics {
		if w.patterns.selects(t.Name) && !retired[t.ID] { // an unreadable point may have extended an empty copy
			w.resumeTopic(t, func(c format.Copy) bool { return len(inv.unreadable) > 0 && len(c.Marks) == 0 })
		}
	}
	w.listPartitions()
	w.groups = w.ofCopiedTopics(p.Groups)
	w.found(d)
	return nil
}

// checkInheritance refuses to guess --keep or --thin if an unreadable object may have longer ones: points would expire by the guess.
func (w *writer) checkInheritance(ctx context.Context, inv *inventory, keep time.Duration) error {
	if w.Keep != 0 && w.Thin != (format.Thin{}) {
		return nil
	}
	unread := format.FirstUnreadable(inv.unreadable...)
	if unread != nil {
		all, err := format.Originals(ctx, inv.Store, format.SettingsFolder)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(all, func(o store.Object) bool { return format.NumberOf(o.Key) > inv.newest.Number }) {
			unread = nil // each run begins with settings, so the readable point is of the same run
		}
	}
	if unread == nil && cmp.Or(w.Keep, keep) < inv.newest.Keep {
		_, loss, err := inv.SettingsNear(ctx, inv.newest)
		if err != nil {
			return err
		}
		unread = format.FirstUnreadable(loss)
	}
	if unread == nil {
		return nil
	}
	return fmt.Errorf("%w; it has the options of the last run. If the error lasts, start `millrace backup run` once "+
		"with both --keep and --thin, which may be off", unread)
}

// resumeSettings reads those of the last point. Of the settings of another point it takes only the options.
func (w *writer) resumeSettings(ctx context.Context, inv *inventory) error {
	if inv.newest.Number == 0 {
		return nil
	}
	settings, loss, err := inv.SettingsNear(ctx, inv.newest)
	switch {
	case err != nil || settings == nil:
		return err
	case loss == nil:
		w.settings = *settings
	}
	w.settings.Writer = settings.Writer
	return w.inherit(settings.Writer)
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
		if len(part.Copies) > 0 && broken(part.Copies[0]) {
			p.origin, p.copiedTo = afterDamage, part.Copies[0].Next
		}
		for _, c := range slices.DeleteFunc(part.Copies, broken) {
			if held := (&logCopy{Copy: c, of: p, checked: noLeader, resumed: true}); p.current == nil {
				p.current = held
			} else {
				p.renewal = held
			}
		}
	}
}
