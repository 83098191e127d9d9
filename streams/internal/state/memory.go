package state

import (
	"bytes"
	"slices"
	"sync/atomic"

	"github.com/millrace-io/millrace/internal/system/ordered"
)

type entry struct{ key, value []byte }

// Memory is a DB without a disk.
type Memory struct {
	tree      ordered.Tree[entry]
	committed atomic.Pointer[ordered.Tree[entry]] // shares its nodes with tree until they change
}

// NewMemory makes an empty DB in memory.
func NewMemory() *Memory {
	tree := ordered.New(func(a, b entry) bool { return bytes.Compare(a.key, b.key) < 0 })
	m := &Memory{tree: tree}
	m.committed.Store(new(tree.Clone()))
	return m
}

func (m *Memory) Get(key []byte) ([]byte, bool, error) {
	e, found := m.tree.Get(entry{key: key})
	return e.value, found, nil
}

func (m *Memory) Set(key, value []byte) error {
	both := slices.Concat(key, value)
	m.tree.ReplaceOrInsert(entry{both[:len(key):len(key)], slices.Clip(both[len(key):])})
	return nil
}

func (m *Memory) Delete(key []byte) error {
	m.tree.Delete(entry{key: key})
	return nil
}

func (m *Memory) DeleteRange(from, to []byte) error {
	gone := make([]entry, 0, 16)
	err := m.Scan(from, to, func(key, _ []byte) bool { gone = append(gone, entry{key: key}); return true })
	for _, e := range gone {
		m.tree.Delete(e)
	}
	return err
}

func (m *Memory) Scan(from, to []byte, visit func(key, value []byte) bool) error {
	return scan(m.tree, from, to, visit)
}

func scan(tree ordered.Tree[entry], from, to []byte, visit func(key, value []byte) bool) error {
	each := func(e entry) bool { return visit(e.key, e.value) }
	if to == nil {
		tree.AscendGreaterOrEqual(entry{key: from}, each)
	} else {
		tree.AscendRange(entry{key: from}, entry{key: to}, each)
	}
	return nil
}

func (m *Memory) Commit() error   { m.committed.Store(new(m.tree.Clone())); return nil }
func (m *Memory) Rollback() error { m.tree = (*m.committed.Load()).Successor(); return nil }
func (m *Memory) Close() error    { return nil }
