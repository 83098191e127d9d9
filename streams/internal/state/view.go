package state

import (
	"errors"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/millrace-io/millrace/internal/system/ordered"
)

// View returns a read-only view of the committed state of a DB, for other goroutines.
func View(db DB) DB {
	switch db := db.(type) {
	case *Memory:
		return readOnly{memoryView{*db.committed.Load()}}
	case *pebbleTask:
		return readOnly{pebbleView{db.db}}
	}
	return db // a Shared one
}

type reader interface {
	Get(key []byte) ([]byte, bool, error)
	Scan(from, to []byte, visit func(key, value []byte) bool) error
}

type readOnly struct{ reader }

var errReadOnly = errors.New("a view of the state can't be changed")

func (readOnly) Set(_, _ []byte) error         { return errReadOnly }
func (readOnly) Delete([]byte) error           { return errReadOnly }
func (readOnly) DeleteRange(_, _ []byte) error { return errReadOnly }
func (readOnly) Commit() error                 { return errReadOnly }
func (readOnly) Rollback() error               { return errReadOnly }
func (readOnly) Close() error                  { return nil }

type memoryView struct{ tree ordered.Tree[entry] }

func (v memoryView) Get(key []byte) ([]byte, bool, error) {
	e, found := v.tree.Get(entry{key: key})
	return e.value, found, nil
}

func (v memoryView) Scan(from, to []byte, visit func(key, value []byte) bool) error {
	return scan(v.tree, from, to, visit)
}

type pebbleView struct{ db *pebble.DB }

func (v pebbleView) Get(key []byte) ([]byte, bool, error) { return get(v.db, key) }
func (v pebbleView) Scan(from, to []byte, visit func(key, value []byte) bool) error {
	return scanPebble(v.db, from, to, visit)
}

// shared is a DB that one goroutine writes and others read. It must be a Memory, because even a read changes a DB on pebble.
type shared struct {
	mu sync.RWMutex
	db *Memory
}

// Shared lets other goroutines read a DB while one writes it.
func Shared(db *Memory) DB { return &shared{db: db} }

func (s *shared) Get(key []byte) ([]byte, bool, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.db.Get(key)
}

func (s *shared) Scan(from, to []byte, visit func(key, value []byte) bool) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.db.Scan(from, to, visit)
}

func (s *shared) write(f func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return f()
}

func (s *shared) Set(key, value []byte) error {
	return s.write(func() error { return s.db.Set(key, value) })
}
func (s *shared) Delete(key []byte) error { return s.write(func() error { return s.db.Delete(key) }) }
func (s *shared) DeleteRange(from, to []byte) error {
	return s.write(func() error { return s.db.DeleteRange(from, to) })
}
func (s *shared) Commit() error   { return s.write(s.db.Commit) }
func (s *shared) Rollback() error { return s.write(s.db.Rollback) }
func (s *shared) Close() error    { return s.write(s.db.Close) }
