package streams

import (
	"errors"
	"time"

	"github.com/millrace-io/millrace/streams/internal/state"
)

// declared is a store for processors, with its codecs.
type declared[K, V any] struct {
	s     *store
	key   *need[K]
	value *need[V]
}

func (d declared[K, V]) of() *store { return d.s }

func declare[K, V any](b *Builder, name string, k kind, retention time.Duration, o []Option) declared[K, V] {
	opts := b.options(o, takesCodecs)
	if retention < time.Millisecond {
		b.failf("the store %s needs to keep what it has for at least 1 ms", name)
	}
	d := declared[K, V]{b.store(name, k, retention.Milliseconds()),
		needs(b, chosen[K](b, opts.key, nil), name+"-changelog"), needs(b, chosen[V](b, opts.value, nil), name+"-changelog")}
	d.s.codecs, d.s.text = [2]any{d.key, d.value}, texts(d.key, d.value)
	return d
}

func (d declared[K, V]) encode(key K, value V) (k, v []byte, err error) {
	k, err = d.key.Append(nil, key)
	v, err2 := d.value.Append([]byte{}, value)
	return k, v, errors.Join(err, err2)
}

// visit decodes entries for a function of the user's, until it returns false.
func (d declared[K, V]) visit(all []state.Entry, f func(K, V, state.Entry) bool) error {
	for _, e := range all {
		k, err := d.key.Decode(e.Key)
		if err != nil {
			return err
		}
		v, err := d.value.Decode(e.Value)
		if err != nil {
			return err
		}
		if !f(k, v, e) {
			return nil
		}
	}
	return nil
}

// Windowing is the declaration of a store with a value per key and start of a window.
type Windowing[K, V any] struct {
	declared[K, V]
}

// WindowStore declares a store of windows of one size, kept for as long as the retention, for processors.
func WindowStore[K, V any](b *Builder, name string, size, retention time.Duration, o ...Option) Windowing[K, V] {
	if size > retention {
		b.failf("the store %s keeps windows of %v for only %v", name, size, retention)
	}
	d := declare[K, V](b, name, windows, retention, o)
	d.s.size = size.Milliseconds()
	return Windowing[K, V]{d}
}

// Open returns the task's part of the store, in a processor that was given the store.
func (d Windowing[K, V]) Open(t *Task) WindowValues[K, V] {
	return WindowValues[K, V]{d, opened[*state.Windows](t, d.s), t}
}

// WindowValues is one task's part of a store of windows.
type WindowValues[K, V any] struct {
	d Windowing[K, V]
	s *state.Windows
	t *Task
}

// Put stores the value of the window that begins at start, in ms.
func (w WindowValues[K, V]) Put(key K, start int64, value V) error {
	k, v, err := w.d.encode(key, value)
	if err != nil {
		return err
	}
	if w.s.Expired(start) {
		w.t.drop(tooLate)
	}
	return w.s.Put(k, start, 0, v, max(w.t.current.time, 0))
}

// Delete removes a window.
func (w WindowValues[K, V]) Delete(key K, start int64) error {
	k, err := w.d.key.Append(nil, key)
	if err != nil {
		return err
	}
	return w.s.Put(k, start, 0, nil, max(w.t.current.time, 0))
}

// Fetch visits the windows of a key that begin in [from, to], in order, until visit returns false.
func (w WindowValues[K, V]) Fetch(key K, from, to int64, visit func(Windowed[K], V) bool) error {
	k, err := w.d.key.Append(nil, key)
	if err != nil {
		return err
	}
	found, err := w.s.Fetch(k, from, to)
	if err != nil {
		return err
	}
	for i := range found {
		found[i].Key = k
	}
	return w.visit(found, visit)
}

// All visits all windows that are kept.
func (w WindowValues[K, V]) All(visit func(Windowed[K], V) bool) error {
	all, err := w.s.All()
	if err != nil {
		return err
	}
	return w.visit(all, visit)
}

func (w WindowValues[K, V]) visit(all []state.Entry, visit func(Windowed[K], V) bool) error {
	return w.d.visit(all, func(k K, v V, e state.Entry) bool { return visit(Windowed[K]{k, e.Start, e.Start + w.d.s.size}, v) })
}

// Sessioning is the declaration of a store with a value per key and session.
type Sessioning[K, V any] struct{ declared[K, V] }

// SessionStore declares a store of sessions, kept for as long as the retention, for processors.
func SessionStore[K, V any](b *Builder, name string, retention time.Duration, o ...Option) Sessioning[K, V] {
	return Sessioning[K, V]{declare[K, V](b, name, sessions, retention, o)}
}

// Open returns the task's part of the store, in a processor that was given the store.
func (d Sessioning[K, V]) Open(t *Task) SessionValues[K, V] {
	return SessionValues[K, V]{d, opened[*state.Sessions](t, d.s), t}
}

// SessionValues is one task's part of a store of sessions.
type SessionValues[K, V any] struct {
	d Sessioning[K, V]
	s *state.Sessions
	t *Task
}

// Put stores the value of a session.
func (s SessionValues[K, V]) Put(session Windowed[K], value V) error {
	k, v, err := s.d.encode(session.Key, value)
	if err != nil {
		return err
	}
	if session.End <= s.s.Time()-s.d.s.retention {
		s.t.drop(tooLate)
	}
	return s.s.Put(k, session.Start, session.End, v, max(s.t.current.time, 0))
}

// Delete removes a session.
func (s SessionValues[K, V]) Delete(session Windowed[K]) error {
	k, err := s.d.key.Append(nil, session.Key)
	if err != nil {
		return err
	}
	return s.s.Put(k, session.Start, session.End, nil, max(s.t.current.time, 0))
}

// Find visits the sessions of a key that end at from or later and begin at to or earlier, until visit returns false.
func (s SessionValues[K, V]) Find(key K, from, to int64, visit func(Windowed[K], V) bool) error {
	k, err := s.d.key.Append(nil, key)
	if err != nil {
		return err
	}
	found, err := s.s.Find(k, from, to)
	if err != nil {
		return err
	}
	return s.d.visit(found, func(k K, v V, e state.Entry) bool { return visit(Windowed[K]{k, e.Start, e.End}, v) })
}

// Versioning is the declaration of a store that knows earlier values.
type Versioning[K, V any] struct{ declared[K, V] }

// VersionedStore declares a store that knows the values of each key for as long as the history, for processors.
func VersionedStore[K, V any](b *Builder, name string, history time.Duration, o ...Option) Versioning[K, V] {
	return Versioning[K, V]{declare[K, V](b, name, versions, history, o)}
}

// Open returns the task's part of the store, in a processor that was given the store.
func (d Versioning[K, V]) Open(t *Task) Versions[K, V] {
	return Versions[K, V]{d, opened[*state.Versions](t, d.s), t}
}

// Versions is one task's part of a versioned store.
type Versions[K, V any] struct {
	d Versioning[K, V]
	s *state.Versions
	t *Task
}

// Put stores the value that a key has from a time on, until that of the next version. Times before the history are left out.
func (s Versions[K, V]) Put(key K, value V, from int64) error {
	k, v, err := s.d.encode(key, value)
	if err != nil {
		return err
	}
	return s.put(k, v, from)
}

func (s Versions[K, V]) put(key, value []byte, from int64) error {
	if from < s.s.Time()-s.d.s.retention {
		return s.t.drop(tooLate)
	}
	return s.s.Put(key, value, from)
}

// Delete says that a key has no value from a time on.
func (s Versions[K, V]) Delete(key K, from int64) error {
	k, err := s.d.key.Append(nil, key)
	if err != nil {
		return err
	}
	return s.put(k, nil, from)
}

// Get returns a key's latest value.
func (s Versions[K, V]) Get(key K) (Null[V], error) { return s.at(key, 1<<63-1) }

// GetAsOf returns the value that a key had at a time. Valid is false if it had none, or if that is forgotten.
func (s Versions[K, V]) GetAsOf(key K, at int64) (Null[V], error) { return s.at(key, at) }

func (s Versions[K, V]) at(key K, at int64) (v Null[V], err error) {
	k, err := s.d.key.Append(nil, key)
	if err != nil {
		return v, err
	}
	found, _, ok, err := s.s.Get(k, at)
	if err != nil || !ok {
		return v, err
	}
	v.V, err = s.d.value.Decode(found)
	v.Valid = err == nil
	return v, err
}
