package format

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// State is what a read has shown about an object. Read decides it, and StateOf takes it from the error.
type State int

// The states. Only Lost proves that bytes are gone.
const (
	Whole      State = iota
	Lost             // two answers in a row say that it is missing, or have wrong bytes
	Archived         // it must be restored from an archive storage class first
	Unreadable       // its reads fail or are refused although another object can be read; it may be intact
	Unknown          // the store as a whole fails, the caller has given up, or the format is newer
)

var errUnreadable = errors.New("the object is unreadable, although the store gives out others")

// StateOf returns the state that the error of a read indicates.
func StateOf(err error) State {
	switch {
	case err == nil:
		return Whole
	case errors.Is(err, errUnreadable):
		return Unreadable
	case errors.Is(err, store.ErrArchived):
		return Archived
	case errors.Is(err, ErrDamaged) || errors.Is(err, store.ErrMissing):
		return Lost
	}
	return Unknown
}

// Unavailable reports whether an error is about one object that is lost, archived or unreadable. The caller may report the object,
// read around it, or write a further one. It is never a reason to delete.
func Unavailable(err error) bool {
	state := StateOf(err)
	return state != Whole && state != Unknown
}

// FirstUnreadable returns the first error about an unreadable object, or nil.
func FirstUnreadable(all ...error) error {
	for _, err := range all {
		if StateOf(err) == Unreadable {
			return err
		}
	}
	return nil
}

// readsMax bounds the requests for an object whose answers differ.
const readsMax = 4

// Read returns a range of an object that passes a check, which may be nil. One answer may be wrong although the object is whole, so an
// object is unavailable only if two in a row agree. Read then also returns the bytes that it has got.
func Read(ctx context.Context, s store.Store, ref store.Ref, position, length int64, check func([]byte) error) (data []byte, err error) {
	for range readsMax {
		before := StateOf(err)
		data, err = s.Get(ctx, ref, position, length)
		switch {
		case err == nil && check != nil:
			err = about(s, ref.Key, check(data))
		case errors.Is(err, store.ErrBadBlocks) && check != nil && check(data) == nil: // the failed blocks are not needed
			err = nil
		case StateOf(err) == Unknown && ctx.Err() == nil && givesOutAnother(ctx, s, ref.Key):
			err = about(s, ref.Key, fmt.Errorf("%w: %w", errUnreadable, err))
		}
		if !Unavailable(err) || StateOf(err) == before {
			return data, err
		}
	}
	return nil, fmt.Errorf("the answers of the store differ; the last: %v", err)
}

// givesOutAnother tells the failure of one object from that of the store. It tries backup.json, the newest settings, and last the newest
// points, whose listing is long.
func givesOutAnother(ctx context.Context, s store.Store, failed string) bool {
	readable := func(o store.Object) bool {
		if o.Key == failed {
			return false
		}
		_, err := s.Get(ctx, o.Ref, 0, 1)
		return err == nil
	}
	if readable(store.Object{Ref: store.Ref{Key: IdentityKey}}) {
		return true
	}
	for _, folder := range []string{SettingsFolder, PointsFolder} {
		all, err := Originals(ctx, s, folder)
		if cmp.Or(err, ctx.Err()) != nil {
			return false
		}
		if slices.ContainsFunc(all[max(len(all)-2, 0):], readable) {
			return true
		}
	}
	return false
}

// unreadableMax is how many unreadable points a search passes. Each takes seconds, and a backup may have a million.
const unreadableMax = 16

// TooManyUnreadable returns an error of the state Unknown if the last points that a search has passed were all unreadable.
func TooManyUnreadable(passed []error) error {
	last := passed[max(len(passed)-unreadableMax, 0):]
	if len(last) < unreadableMax || slices.ContainsFunc(last, func(err error) bool { return StateOf(err) != Unreadable }) {
		return nil
	}
	return fmt.Errorf("%d points in a row cannot be read; the first: %v", unreadableMax, last[0])
}

// Probe reads one byte. A listing does not show whether an archived object is thawed, or whether its key of KMS is disabled.
func Probe(ctx context.Context, s store.Store, ref store.Ref) error {
	_, err := Read(ctx, s, ref, 0, 1, nil)
	return err
}

func about(s store.Store, key string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s/%s: %w", s, key, err)
}
