package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// point writes the most consistent restore point that the source allows now, and sets w.why. An error stops the backup.
func (w *writer) point(ctx context.Context) error {
	if ctx.Err() == nil { // a stop must cause no warnings
		w.describeCluster(ctx)
	}
	letters, _ := w.listLetters(ctx) // without this list, the point also has the letters that were resent
	c, why := w.bestCut(ctx)
	if c == nil {
		why = cmp.Or(context.Cause(ctx), why)
		w.refreshGroups(ctx)
		c = w.partialCut()
	} else {
		w.resolveGaps(c.groups)
	}
	w.describeTopics(ctx, w.topicNames())
	w.describeLetters(ctx, letters)
	w.why = why
	return w.write(ctx, c, why)
}

// refreshGroups reads the offsets for a partial point. If that fails, the point has the last known ones.
func (w *writer) refreshGroups(ctx context.Context) {
	groups, err := w.source.groups(ctx, w.view, w.groups, false)
	if err != nil && !errors.Is(err, errDenied) {
		groups = w.groups
	}
	if err == nil || errors.Is(err, errDenied) || ctx.Err() != nil { // otherwise a later point may be able to read the offsets
		w.resolveGaps(groups)
	}
	// The deletion of a topic removes its offsets, and the topic's last point must have them.
	after, err := w.source.views(ctx, w.view)
	if err == nil && unchanged(w.view, after) == nil && len(w.view.topics) > 0 {
		w.confirmed(groups)
	}
}

// write stores the packs, the settings and then the point of a cut. why says why it is not exact.
// ctx bounds only the requests to the source.
func (w *writer) write(ctx context.Context, c *cut, why error) (err error) {
	if err := cmp.Or(w.fatal, w.storing.Err()); err != nil {
		return err
	}
	defer func() { w.fatal = err }() // a later point would not list the packs of this one
	packs, err := w.packer.flush(w.storing, w.number)
	if err != nil {
		return err
	}
	w.unread = nil
	if err := w.guard(w.storing); err != nil {
		return err
	}
	if err := w.writeErasures(w.storing); err != nil {
		return err
	}
	if err := w.writeSettings(w.storing); err != nil {
		return err
	}
	if loss := cmp.Or(w.harm(), w.unread); loss != nil && c.kind != format.Partial {
		why = fmt.Errorf("it needs an object that is lost: %w", loss)
		c, w.why = &cut{format.Partial, c.time, c.spans, c.groups}, why
	}
	w.deleted = slices.DeleteFunc(w.deleted, func(d format.Deleted) bool { return d.Point < w.keptFrom.Load() })
	p := &format.Point{Header: w.header(c), Packs: packs, Groups: w.ofCopiedTopics(c.groups), Deleted: w.deleted,
		Settings: w.storedSettings.Ref, SettingsTime: w.settingsTime,
		Keep: max(w.Keep, w.Thin.For), Renew: w.Renew, LastCopy: w.lastCopy, Missed: w.missed, Warnings: w.warnings(ctx, c, why)}
	if why != nil {
		p.Reasons = []string{why.Error()}
		if names := c.newcomers(w.groups); len(names) > 0 {
			p.Reasons = append(p.Reasons, fmt.Sprintf("it lacks the first offsets of the groups %s, which start by their auto.offset.reset",
				kafka.SomeOf(names)))
		}
	}
	w.addTopics(p, c)
	p.Count(w.tallies, w.packer.runID)
	encoded, err := p.Encode()
	if err != nil {
		return err
	}
	ref, err := w.putPoint(w.storing, p.Number, encoded)
	if err != nil {
		return err
	}
	w.previous, w.number, w.tallies = protectedObject{ref, encoded}, w.number+1, p.Tallies
	if w.repairing && p.Kind != format.Partial {
		w.repairing = false
		signal(w.inspectNow)
	}
	w.report(p)
	return nil
}

func (w *writer) header(c *cut) format.Header {
	h := w.last.Header
	h.Number, h.Kind = w.number, c.kind
	h.Time = time.UnixMilli(max(c.time.UnixMilli(), h.Time.UnixMilli())).UTC()
	if c.kind <= format.Loose {
		h.LastLoose = h.Number
	}
	if c.kind == format.Exact {
		h.LastExact = h.Number
	}
	return h
}

// addTopics adds the cuts and copies of all partitions to a point, and finds the oldest point that they need.
func (w *writer) addTopics(p *format.Point, c *cut) {
	p.Needs = format.NumberOf(p.Settings.Key)
	for i, of := range w.partitions {
		s := &c.spans[i]
		part := format.Partition{Cut: format.Cut{Copy: s.copy, Start: s.start, End: s.end(), A: s.a}, LeaderEpoch: of.leader.epoch}
		for held := range of.copies {
			held.trim(w.evaluator.floor(c, i))
			if len(held.Marks) > 0 {
				p.Needs = min(p.Needs, held.Marks[0].Point)
			}
			part.Copies, part.LeaderEpoch = append(part.Copies, held.Copy), max(part.LeaderEpoch, held.Epoch)
		}
		if part.Start < part.End {
			part.FirstPoint = of.current.Marks[0].Point
		}
		if of.index == 0 {
			p.Topics = append(p.Topics, format.Topic{Name: of.topic.name, ID: of.topic.id, Linked: s.linked})
		}
		t := &p.Topics[len(p.Topics)-1]
		t.Partitions = append(t.Partitions, part)
	}
}

// writeSettings stores the settings if they have changed. It also stores them daily, so that the old object can expire.
func (w *writer) writeSettings(ctx context.Context) error {
	w.settings.Topics = make(map[string]format.TopicSettings, len(w.topics))
	for name, t := range w.topics {
		if t.settings != nil {
			w.settings.Topics[name] = *t.settings
		}
	}
	encoded, err := json.Marshal(&w.settings)
	if err != nil {
		return err
	}
	if bytes.Equal(encoded, w.storedSettings.content) && w.now().Sub(w.settingsTime) <= min(day, w.Renew) {
		return nil
	}
	return w.storeSettings(ctx, encoded)
}

// putPoint stores a point. If the store ignores If-None-Match, it looks for the point of another writer first.
func (w *writer) putPoint(ctx context.Context, number int64, encoded []byte) (store.Ref, error) {
	key := format.PointKey(number)
	if w.unconditional {
		var found []store.Object
		err := w.insist(ctx, func() (err error) {
			found, err = format.Originals(ctx, w.Store, key)
			return err
		})
		if err != nil || len(found) > 0 {
			return store.Ref{}, cmp.Or(err, w.errRival(key))
		}
	}
	return w.put(ctx, key, encoded)
}

func (w *writer) errRival(key string) error {
	return fmt.Errorf("another backup writes to %s: %s: %w", w.Store, key, store.ErrExists)
}

// put stores an object. If the key exists with this content, an earlier request succeeded and its answer was lost.
func (w *writer) put(ctx context.Context, key string, content []byte) (ref store.Ref, err error) {
	misses := 0
	err = w.insist(ctx, func() (err error) {
		if ref, err = w.Store.Put(ctx, key, content); !errors.Is(err, store.ErrExists) {
			return err
		}
		found, err := format.Originals(ctx, w.Store, key)
		if err != nil || len(found) == 0 {
			return cmp.Or(err, fmt.Errorf("%s/%s exists, but is not listed", w.Store, key))
		}
		ref = found[0].Ref
		_, err = format.Read(ctx, w.Store, ref, 0, int64(len(content))+1, func(stored []byte) error {
			if !bytes.Equal(stored, content) {
				return format.ErrDamaged
			}
			return nil
		})
		if errors.Is(err, format.ErrDamaged) {
			return w.errRival(key)
		}
		if errors.Is(err, store.ErrMissing) && misses == 0 { // it has just been listed, so one such answer proves nothing
			misses++
			return errors.New(err.Error())
		}
		if format.StateOf(err) == format.Unreadable && store.Temporary(err) { // only its bytes can say who wrote it, so the writer waits
			return errors.New(err.Error())
		}
		return err
	})
	return ref, err
}

// onceTries is how often a run with Once sends a request to a failing store. Other runs wait for the store.
const onceTries = 6

// insist repeats a request to the store while its error may be temporary. It may run on any goroutine.
func (w *writer) insist(ctx context.Context, request func() error) error {
	backoff := retry.Between(100*time.Millisecond, 10*time.Second)
	for try := 1; ; try++ {
		done := w.Watchdog.request()
		err := request()
		done(err)
		if err == nil || ctx.Err() != nil {
			return err
		}
		w.Metrics.storeErrors.Add(1)
		if !store.Temporary(err) || format.Unavailable(err) || w.Once && try == onceTries {
			return err
		}
		// Verdict: harmless.
		w.Log.Warn("a request to the backup's object store failed; retrying", "error", err)
		if err := backoff.Wait(ctx); err != nil {
			return err
		}
	}
}
