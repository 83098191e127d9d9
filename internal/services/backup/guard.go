package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// guardBytes is how much of an object the writer compares before each point. Once in upkeepInterval it compares all.
const guardBytes = 64 << 10

// protectedObject is an object that every new point needs. The writer keeps its bytes, so that it can write it again.
type protectedObject struct {
	store.Ref        // zero if there is none
	content   []byte // nil if an earlier run has written it
}

// compare reads back the first length bytes of an object, and returns an error unless they are the bytes that were written.
func (w *writer) compare(ctx context.Context, o protectedObject, length int) error {
	if o.Key == "" {
		return nil
	}
	want := o.content[:min(len(o.content), length)]
	return w.insist(ctx, func() error {
		_, err := format.Read(ctx, store.WithRetries(w.Store), o.Ref, 0, max(int64(len(want)), 1), func(got []byte) error {
			if o.content != nil && !bytes.Equal(got, want) {
				return fmt.Errorf("%w: the store gives back other bytes than were written", format.ErrDamaged)
			}
			return nil
		})
		return err
	})
}

// unreadableTimeout is how long an object must stay unreadable before the writer does without it. That may cost a new copy of all topics.
const unreadableTimeout = 30 * time.Second

// outwait is like compare, but retries while the object is unreadable. The timeout doubles with each consecutive restore point that has
// abandoned an object, up to about an hour, because a repair cannot help if the store does not return new objects either.
func (w *writer) outwait(ctx context.Context, o protectedObject, length int) error {
	for deadline := w.now().Add(unreadableTimeout << min(w.givenUp, 7)); ; {
		err := w.compare(ctx, o, length)
		if format.StateOf(err) != format.Unreadable || !w.now().Before(deadline) {
			return err
		}
		if err := w.sleep(ctx, unreadableTimeout/10); err != nil {
			return err
		}
	}
}

// guard reads back the objects that the next point builds on, and repairs those that are lost.
func (w *writer) guard(ctx context.Context) error {
	length, givenUp := guardBytes, 0
	if w.now().Sub(w.guardedAll).Abs() >= upkeepInterval {
		length, w.guardedAll = max(len(w.previous.content), len(w.storedSettings.content), length), w.now()
	}
	for _, step := range []struct {
		object *protectedObject
		repair func(ctx context.Context, loss error) error
	}{
		{&w.previous, w.repairPrevious}, // first, because it finds a store that is empty
		{&w.storedSettings, w.repairSettings},
		{&w.storedIdentity, func(ctx context.Context, _ error) error { return w.keepIdentity(ctx) }},
	} {
		err := w.outwait(ctx, *step.object, length)
		if format.StateOf(err) == format.Unreadable {
			givenUp = w.givenUp + 1
		}
		if format.Unavailable(err) {
			err = step.repair(ctx, err)
		}
		if err != nil {
			return err
		}
	}
	w.givenUp = givenUp
	return nil
}

// repairPrevious writes a missing last point again. It ends a writer whose store was emptied or unmounted: the points would look good,
// and would be in the wrong place.
func (w *writer) repairPrevious(ctx context.Context, loss error) error {
	last := w.number - 1
	if !errors.Is(loss, store.ErrMissing) { // no object changes, so the pieces that it lists are lost
		w.found(damage{upTo: last, cause: loss})
		return nil
	}
	var b *format.Backup
	err := w.insist(ctx, func() (err error) {
		if b, err = format.Open(ctx, w.Store); errors.Is(err, format.ErrNoBackup) {
			return nil
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case b == nil || len(b.Points) == 0 && last > 1:
		return fmt.Errorf("the backup's last point has disappeared: %w", loss)
	}
	if _, hasEarlier := b.Search(last - 1); w.previous.content == nil || last > 1 && !hasEarlier {
		w.found(damage{upTo: last, cause: loss})
		return nil
	}
	if _, err := w.put(ctx, w.previous.Key, w.previous.content); err != nil {
		return err
	}
	w.repaired(loss, "the last point is written again")
	return nil
}

// repairSettings writes the settings under the next number. Earlier points find them by their checksum.
func (w *writer) repairSettings(ctx context.Context, loss error) error {
	w.repaired(loss, "the settings are written again")
	return w.storeSettings(ctx, w.storedSettings.content)
}

// storeSettings writes settings for the next point, and reads them back. Each run does that before its first point, which proves that
// the store gives out what it has taken.
func (w *writer) storeSettings(ctx context.Context, encoded []byte) error {
	ref, err := w.put(ctx, format.SettingsKey(w.number, encoded), encoded)
	if err != nil {
		return err
	}
	w.storedSettings, w.settingsTime = protectedObject{ref, encoded}, w.now()
	err = w.compare(ctx, w.storedSettings, len(encoded))
	if format.Unavailable(err) && !errors.Is(err, store.ErrDenied) { // the next point writes them under another key
		w.unread = err
		return nil
	}
	if err != nil {
		return fmt.Errorf("read back what the backup has written: %w", err)
	}
	return nil
}

// keepIdentity makes sure that backup.json is the writer's. If the store does not let it replace a damaged one, readers use the copy
// in the settings.
func (w *writer) keepIdentity(ctx context.Context) error {
	content := w.identity.Encode()
	var found format.Identity
	var listed []store.Object
	loss := w.insist(ctx, func() (err error) {
		if listed, err = format.Originals(ctx, w.Store, format.IdentityKey); err != nil {
			return err
		}
		listed = slices.DeleteFunc(listed, func(o store.Object) bool { return o.Key != format.IdentityKey })
		found, err = format.ReadIdentity(ctx, store.WithRetries(w.Store))
		return err
	})
	switch {
	case loss == nil && found != w.identity:
		return fmt.Errorf("%s/%s is that of another backup; check that the right disk is mounted", w.Store, format.IdentityKey)
	case loss == nil && len(listed) > 0:
		w.storedIdentity = protectedObject{listed[0].Ref, content}
		return nil
	case !format.Unavailable(loss):
		return loss
	case format.StateOf(loss) == format.Unreadable: // it may be whole, or that of another backup
		w.storedIdentity = protectedObject{}
		w.repaired(loss, "it stays, and readers take its copy in the settings")
		return nil
	}
	var err error
	if len(listed) > 0 {
		err = w.insist(ctx, func() error { return w.Store.Delete(ctx, listed[0].Ref) })
	}
	var ref store.Ref
	if err == nil {
		ref, err = w.put(ctx, format.IdentityKey, content)
	}
	if errors.Is(err, store.ErrDenied) || errors.Is(err, store.ErrExists) {
		w.storedIdentity = protectedObject{}
		w.repaired(loss, "it cannot be replaced, so readers take its copy in the settings")
		return nil
	}
	if err == nil {
		w.storedIdentity = protectedObject{ref, content}
		w.repaired(loss, "it is written again")
	}
	return err
}
