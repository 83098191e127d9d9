package metadata

import (
	"iter"

	"github.com/millrace-io/millrace/internal/system/ordered"
)

// ascendFrom returns the items of a tree that are greater than or equal to key, in order.
func ascendFrom[T any](t ordered.Tree[T], key T) iter.Seq[T] {
	return func(yield func(T) bool) { t.AscendGreaterOrEqual(key, yield) }
}

// entry is a key with its value. It lets an ordered tree serve as a map whose values do not contain their keys.
type entry[K, V any] struct {
	key   K
	value V
}

func newIndex[K, V any](compare func(a, b K) int) ordered.Tree[entry[K, V]] {
	return ordered.New(func(a, b entry[K, V]) bool { return compare(a.key, b.key) < 0 })
}

func lookup[K, V any](t ordered.Tree[entry[K, V]], key K) (V, bool) {
	e, ok := t.Get(entry[K, V]{key: key})
	return e.value, ok
}

func put[K, V any](t ordered.Tree[entry[K, V]], key K, value V) {
	t.ReplaceOrInsert(entry[K, V]{key, value})
}

func remove[K, V any](t ordered.Tree[entry[K, V]], key K) bool {
	_, ok := t.Delete(entry[K, V]{key: key})
	return ok
}
