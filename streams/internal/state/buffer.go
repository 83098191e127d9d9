package state

import (
	"bytes"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
)

// Buffer holds back one value per key until the key's time comes. Beside the entries it has an index by time:
//
//	'd' | key …          → value
//	'i' | time i64 | key … → nothing
//
// A value begins with the time of its record and ends with the time by which it is ordered, in the changelog, too.
type Buffer struct {
	base
	Count, Size int
	dirty       map[string]bool // keys that changed since the last Flush

	// floor is a lower bound of the keys in the index. A scan from the start would step over every deleted entry that Pebble has not
	// compacted yet, for each record.
	floor []byte
}

// OpenBuffer opens the part of a buffer that belongs to one partition.
func OpenBuffer(db DB, name string, partition int32, log Log) (*Buffer, error) {
	b, err := openBase(db, name, partition, log)
	s := &Buffer{base: b, dirty: map[string]bool{}, floor: b.key('i')}
	if err != nil {
		return s, err
	}
	return s, db.Scan(s.key('d'), After(s.key('d')), func(key, value []byte) bool {
		s.Count, s.Size = s.Count+1, s.Size+size(key[len(s.prefix)+1:], value)
		return true
	})
}

// Get returns the buffered value of a key, or nil.
func (s *Buffer) Get(key []byte) ([]byte, error) {
	value, _, err := s.db.Get(s.key('d', key))
	return value, err
}

// Put holds back a value, or removes the key's with nil. A key keeps its place in the order while it is held.
func (s *Buffer) Put(key, value []byte) error {
	if old, err := s.Get(key); err != nil {
		return err
	} else if old != nil && value != nil {
		copy(value[len(value)-8:], old[len(old)-8:])
	}
	if err := s.Restore(key, value, 0); err != nil {
		return err
	}
	s.dirty[string(key)] = true
	return nil
}

// Flush writes the keys that changed to the changelog, each as it is now.
func (s *Buffer) Flush() error {
	for _, key := range slices.Sorted(maps.Keys(s.dirty)) {
		value, err := s.Get([]byte(key))
		if err == nil {
			err = s.log([]byte(key), value, s.time)
		}
		if err != nil {
			return err
		}
	}
	clear(s.dirty)
	return nil
}

func (s *Buffer) Restore(key, value []byte, _ int64) error {
	at := s.key('d', key)
	old, found, err := s.db.Get(at)
	if err != nil {
		return err
	}
	indexed := found && bytes.HasSuffix(value, old[len(old)-8:]) // the key keeps its place
	if found {
		s.Count, s.Size = s.Count-1, s.Size-size(key, old)
	}
	if found && !indexed {
		if err := s.db.Delete(s.key('i', old[len(old)-8:], key)); err != nil {
			return err
		}
	}
	if value == nil {
		return s.db.Delete(at)
	}
	if len(value) < 48 {
		return errors.New("a value in the changelog of a suppression buffer is truncated")
	}
	s.Count, s.Size = s.Count+1, s.Size+size(key, value)
	if err := s.Observe(int64(binary.BigEndian.Uint64(value))); err != nil {
		return err
	}
	if indexed {
		return s.db.Set(at, value)
	}
	place := s.key('i', value[len(value)-8:], key)
	if bytes.Compare(place, s.floor) < 0 {
		s.floor = place
	}
	return errors.Join(s.db.Set(place, nil), s.db.Set(at, value))
}

// size is what Kafka Streams counts for an entry: all but the lengths of its fields, of which there are two per header and five
// more. The topic begins at byte 16; its length, its name and the partition precede the number of headers.
func size(key, value []byte) int {
	lengths := 5
	if at := 24 + int64(binary.BigEndian.Uint32(value[16:])); at+4 <= int64(len(value)) {
		lengths += 2 * int(binary.BigEndian.Uint32(value[at:]))
	}
	return len(key) + len(value) - 4*lengths
}

// First returns the key whose time is the lowest.
func (s *Buffer) First() (key []byte, time int64, found bool, err error) {
	err = s.db.Scan(s.floor, After(s.key('i')), func(k, _ []byte) bool {
		s.floor = bytes.Clone(k)
		k = k[len(s.prefix)+1:]
		key, time, found = k[8:], int64(binary.BigEndian.Uint64(k)), true
		return false
	})
	return key, time, found, err
}

func (s *Buffer) Clear() error { s.Count, s.Size = 0, 0; return s.base.Clear() }
