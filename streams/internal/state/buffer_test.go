package state

import (
	"bytes"
	"testing"
)

// tombstones counts the deleted keys that scans step over before their first entry, as they must in Pebble.
type tombstones struct {
	DB
	deleted [][]byte
	steps   int
}

func (d *tombstones) Delete(key []byte) error {
	d.deleted = append(d.deleted, bytes.Clone(key))
	return d.DB.Delete(key)
}

func (d *tombstones) Scan(from, to []byte, visit func(key, value []byte) bool) error {
	return d.DB.Scan(from, to, func(key, value []byte) bool {
		for _, gone := range d.deleted {
			if bytes.Compare(from, gone) <= 0 && bytes.Compare(gone, key) <= 0 {
				d.steps++
			}
		}
		return visit(key, value)
	})
}

func TestBufferDoesNotRescanDeletedEntries(t *testing.T) {
	db := &tombstones{DB: NewMemory()}
	buffer, err := OpenBuffer(db, "b", 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	const keys = 200
	for n := range int64(keys) {
		time := n ^ 1 // every other key precedes the one before it
		value := append(make([]byte, 40), number(time)...)
		for _, v := range [][]byte{value, value, value, nil} {
			if err := buffer.Put(number(n), v); err != nil {
				t.Fatal(err)
			}
			if _, at, found, err := buffer.First(); err != nil || found != (v != nil) || found && at != time {
				t.Fatalf("key %d: First returns %d, %v, %v", n, at, found, err)
			}
		}
	}
	if db.steps > 2*keys {
		t.Errorf("the scans passed %d deleted entries for %d keys", db.steps, keys)
	}
}
