// Package ordered provides the ordered set used by a node's metadata images and the registry's snapshots. It is a copy-on-write B-tree.
package ordered

import "github.com/google/btree"

// Tree is an ordered set. Many goroutines may read one that is not written to. The methods are those of [btree.BTreeG].
//
// It is an interface only to shorten compile times. Go compiles the methods of a generic type again in each package that can reach it
// through fields and signatures, even unexported ones. That was 500 functions in each of 26 packages.
type Tree[T any] interface {
	Get(key T) (T, bool)
	Len() int
	ReplaceOrInsert(item T) (T, bool)
	Delete(key T) (T, bool)

	Ascend(yield func(T) bool)
	AscendGreaterOrEqual(from T, yield func(T) bool)
	AscendRange(from, below T, yield func(T) bool)
	DescendLessOrEqual(from T, yield func(T) bool)

	// Clone returns a copy in constant time. Both trees may be written to afterwards, so Clone counts as a write.
	Clone() Tree[T]
	// Successor is Clone for a tree that is never written to again. It counts as a read.
	Successor() Tree[T]
}

// degree gives nodes of 31 to 63 items: three levels for a million items, and a copied path of a few hundred bytes for each level.
const degree = 32

// New returns an empty tree.
func New[T any](less func(a, b T) bool) Tree[T] {
	// A free list would only keep the dead nodes of old copies alive.
	return tree[T]{btree.NewWithFreeListG(degree, less, btree.NewFreeListG[T](0))}
}

type tree[T any] struct{ b *btree.BTreeG[T] }

func (t tree[T]) Get(key T) (T, bool)              { return t.b.Get(key) }
func (t tree[T]) Len() int                         { return t.b.Len() }
func (t tree[T]) ReplaceOrInsert(item T) (T, bool) { return t.b.ReplaceOrInsert(item) }
func (t tree[T]) Delete(key T) (T, bool)           { return t.b.Delete(key) }

func (t tree[T]) Ascend(yield func(T) bool) { t.b.Ascend(yield) }
func (t tree[T]) AscendGreaterOrEqual(from T, yield func(T) bool) {
	t.b.AscendGreaterOrEqual(from, yield)
}
func (t tree[T]) AscendRange(from, below T, yield func(T) bool) { t.b.AscendRange(from, below, yield) }
func (t tree[T]) DescendLessOrEqual(from T, yield func(T) bool) { t.b.DescendLessOrEqual(from, yield) }

func (t tree[T]) Clone() Tree[T] { return tree[T]{t.b.Clone()} }

// Successor clones a copy of the header, because BTreeG.Clone writes to its receiver. The successor does not own the shared nodes, so
// it copies each before it writes to it.
func (t tree[T]) Successor() Tree[T] {
	header := *t.b
	return tree[T]{header.Clone()}
}
