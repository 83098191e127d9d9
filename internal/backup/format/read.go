package format

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace-io/millrace/internal/backup/store"
)

// IsLoss reports whether an error is about a damaged, missing or archived object, so that a retry cannot help.
func IsLoss(err error) bool {
	return errors.Is(err, ErrDamaged) || errors.Is(err, store.ErrMissing) || errors.Is(err, store.ErrArchived)
}

// Read returns a range of an object that passes a check, which may be nil. It asks twice before it reports a loss: one answer may be
// wrong although the object is whole. If the check fails, Read returns the bytes too.
func Read(ctx context.Context, s store.Store, ref store.Ref, position, length int64, check func([]byte) error) (data []byte, err error) {
	for range 2 {
		data, err = s.Get(ctx, ref, position, length)
		switch {
		case check == nil:
		case err == nil:
			err = about(s, ref.Key, check(data))
		case errors.Is(err, store.ErrUnreadable) && check(data) == nil: // the failed blocks are not needed
			err = nil
		case errors.Is(err, store.ErrUnreadable):
			err = fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		if !IsLoss(err) {
			break
		}
	}
	return data, err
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
