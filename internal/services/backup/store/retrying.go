package store

import (
	"context"
	"errors"
	"time"

	"github.com/millrace-io/millrace/internal/system/retry"
)

// retryPauses are the times between the tries of a request.
var retryPauses = []time.Duration{100 * time.Millisecond, time.Second}

// retrying is a Store that retries requests. The S3 client retries only until a response begins, and a directory never does.
type retrying struct{ Store }

// WithRetries returns a store that repeats a request whose error may be temporary. Its Put may return ErrExists for its own first try.
func WithRetries(s Store) Store {
	if _, is := s.(retrying); is {
		return s
	}
	return retrying{s}
}

// Temporary reports whether a request that failed with err may succeed when it is repeated.
func Temporary(err error) bool {
	return !errors.Is(err, ErrMissing) && !errors.Is(err, ErrExists) && !errors.Is(err, ErrDenied) && !errors.Is(err, ErrArchived)
}

func repeat[T any](ctx context.Context, request func() (T, error)) (T, error) {
	result, err := request()
	for _, pause := range retryPauses {
		if err == nil || !Temporary(err) || retry.Sleep(ctx, pause) != nil {
			break
		}
		result, err = request()
	}
	return result, err
}

func (p retrying) Put(ctx context.Context, key string, content []byte) (Ref, error) {
	return repeat(ctx, func() (Ref, error) { return p.Store.Put(ctx, key, content) })
}

func (p retrying) Get(ctx context.Context, ref Ref, position, length int64) ([]byte, error) {
	return repeat(ctx, func() ([]byte, error) { return p.Store.Get(ctx, ref, position, length) })
}

func (p retrying) List(ctx context.Context, prefix string) ([]Object, error) {
	return repeat(ctx, func() ([]Object, error) { return p.Store.List(ctx, prefix) })
}

func (p retrying) Delete(ctx context.Context, ref Ref) error {
	_, err := repeat(ctx, func() (struct{}, error) { return struct{}{}, p.Store.Delete(ctx, ref) })
	return err
}

func (p retrying) Retention(ctx context.Context) (time.Duration, error) {
	return repeat(ctx, func() (time.Duration, error) { return p.Store.Retention(ctx) })
}
