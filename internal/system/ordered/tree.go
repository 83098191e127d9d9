// Package ordered provides the ordered set of a node's metadata images, the registry's snapshots and the stores of streams in memory.
// It is a copy-on-write B-tree.
package ordered

import "github.com/tidwall/btree"

// Tree is an ordered set. Many goroutines may read one that is not written to.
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
	return tree[T]{btree.NewBTreeGOptions(less, btree.Options{Degree: degree, NoLocks: true})}
}

type tree[T any] struct{ b *btree.BTreeG[T] }

func (t tree[T]) Get(key T) (T, bool)              { return t.b.Get(key) }
func (t tree[T]) Len() int                         { return t.b.Len() }
func (t tree[T]) ReplaceOrInsert(item T) (T, bool) { return t.b.Set(item) }
func (t tree[T]) Delete(key T) (T, bool)           { return t.b.Delete(key) }

func (t tree[T]) Ascend(yield func(T) bool)                       { t.b.Scan(yield) }
func (t tree[T]) AscendGreaterOrEqual(from T, yield func(T) bool) { t.b.Ascend(from, yield) }
func (t tree[T]) DescendLessOrEqual(from T, yield func(T) bool)   { t.b.Descend(from, yield) }

func (t tree[T]) AscendRange(from, below T, yield func(T) bool) {
	t.b.Ascend(from, func(item T) bool { return t.b.Less(item, below) && yield(item) })
}

func (t tree[T]) Clone() Tree[T] { return tree[T]{t.b.Copy()} }

// Successor clones a copy of the header, because BTreeG.Copy writes to its receiver. The successor does not own the shared nodes, so
// it copies each before it writes to it.
func (t tree[T]) Successor() Tree[T] {
	header := *t.b
	return tree[T]{header.Copy()}
}
