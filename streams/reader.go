package streams

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/millrace-io/millrace/streams/codec"
	"github.com/millrace-io/millrace/streams/internal/state"
)

// ErrNotReady is the error of a query whose partition no instance can serve now, as during a rebalance or a restore. Try again.
var ErrNotReady = errors.New("the store is not available now")

var errStopped = fmt.Errorf("%w: the application is not running", ErrNotReady)

// Entry is a result of a query. Times are in ms since 1970.
type Entry[K, V any] struct {
	Key        K
	Value      V
	Time       int64
	Start, End int64 // of a window or session
}

// StoreReader reads the committed state of a store. It asks other instances for their partitions, at their Config.Address. Several
// goroutines may use it at once.
type StoreReader[K, V any] struct {
	app  *App
	name string
}

// Query returns a reader of a store. K and V are the store's types; for windows and sessions, K is the key without its window.
func Query[K, V any](app *App, store string) StoreReader[K, V] { return StoreReader[K, V]{app, store} }

// Get returns the value of a key in a key-value store, or its latest value in a versioned store.
func (r StoreReader[K, V]) Get(ctx context.Context, key K) (Null[V], error) {
	return firstValue(r.byKey(ctx, key, 0, endOfTime, keyValues, versions))
}

// GetAsOf returns the value that a key of a versioned store had at a time.
func (r StoreReader[K, V]) GetAsOf(ctx context.Context, key K, at int64) (Null[V], error) {
	return firstValue(r.byKey(ctx, key, 0, at, versions))
}

// Windows returns the windows of a key that start in [from, to], or its sessions that overlap that span, the earliest first.
func (r StoreReader[K, V]) Windows(ctx context.Context, key K, from, to int64) ([]Entry[K, V], error) {
	return r.byKey(ctx, key, from, to, windows, sessions)
}

// Range returns the entries of a key-value store with keys in [from, to], in the order of the encoded keys. It reads all partitions
// page by page, so the result is not a snapshot. An error is the last element.
func (r StoreReader[K, V]) Range(ctx context.Context, from, to K) iter.Seq2[Entry[K, V], error] {
	return r.scan(ctx, func(key codec.Codec[K]) (question, error) {
		first, err := key.Append([]byte{}, from)
		last, err2 := key.Append([]byte{}, to)
		return question{Scan: true, Key: first, Below: append(last, 0)}, errors.Join(err, err2)
	})
}

// All is Range over all keys.
func (r StoreReader[K, V]) All(ctx context.Context) iter.Seq2[Entry[K, V], error] {
	return r.scan(ctx, func(codec.Codec[K]) (question, error) { return question{Scan: true}, nil })
}

func firstValue[K, V any](entries []Entry[K, V], err error) (Null[V], error) {
	if len(entries) == 0 {
		return Null[V]{}, err
	}
	return some(entries[0].Value), err
}

// typedStore is a store of the running instance, with its codecs.
type typedStore[K, V any] struct {
	queried
	key   codec.Codec[K]
	value codec.Codec[V]
}

func (r StoreReader[K, V]) open(kinds ...kind) (s typedStore[K, V], err error) {
	if s.queried, err = r.app.queried(r.name); err != nil {
		return s, err
	}
	if !slices.Contains(kinds, s.store.kind) {
		return s, fmt.Errorf("the store %q is a %v store, and this query needs a %v store", r.name, s.store.kind, kinds[0])
	}
	s.key, s.value, err = codecsOf[K, V](s.store)
	return s, err
}

func codecsOf[K, V any](s *store) (codec.Codec[K], codec.Codec[V], error) {
	key, ok := s.codecs[0].(codec.Codec[K])
	value, ok2 := s.codecs[1].(codec.Codec[V])
	if !ok || !ok2 {
		return nil, nil, fmt.Errorf("store %q has other types than %T and %T", s.name, *new(K), *new(V))
	}
	return key, value, nil
}

func (s typedStore[K, V]) decode(e state.Entry) (Entry[K, V], error) {
	key, err := s.key.Decode(e.Key)
	value, err2 := s.value.Decode(e.Value)
	if s.store.kind == windows {
		e.End = e.Start + s.store.size
	}
	return Entry[K, V]{key, value, e.Time, e.Start, e.End}, errors.Join(err, err2)
}

func (r StoreReader[K, V]) byKey(ctx context.Context, key K, from, to int64, kinds ...kind) ([]Entry[K, V], error) {
	s, err := r.open(kinds...)
	if err != nil {
		return nil, err
	}
	q := question{From: from, To: to}
	if q.Key, err = s.key.Append([]byte{}, key); err != nil {
		return nil, err
	}
	q.Partition = s.partitionOf(q.Key)
	found, err := s.ask(ctx, q)
	if err != nil {
		return nil, err
	}
	entries := make([]Entry[K, V], len(found.Entries))
	for n, e := range found.Entries {
		if entries[n], err = s.decode(e); err != nil {
			return nil, err
		}
	}
	return entries, incomplete(found.Incomplete)
}

func (r StoreReader[K, V]) scan(ctx context.Context, bounds func(codec.Codec[K]) (question, error)) iter.Seq2[Entry[K, V], error] {
	return func(yield func(Entry[K, V], error) bool) {
		var q question
		s, err := r.open(keyValues)
		if err == nil {
			q, err = bounds(s.key)
		}
		if err == nil {
			err = s.merge(ctx, q, func(e state.Entry) bool {
				entry, err := s.decode(e)
				return yield(entry, err) && err == nil
			})
		}
		if err != nil {
			yield(Entry[K, V]{}, err)
		}
	}
}
