// Package state keeps the stores of stream tasks: ordered bytes, in memory or in pebble, that change in transactions.
//
// The stores (KeyValues, Windows, Sessions) hand every change to a Log in the bytes that Kafka Streams writes to the
// store's changelog topic, and take such records back with Restore.
package state

import "bytes"

// DB is an ordered map of bytes. Reads see all earlier writes; Rollback drops those since the last Commit. One
// goroutine at a time uses it. Returned slices are the caller's to read until the next write. A DB keeps no argument.
type DB interface {
	Get(key []byte) (value []byte, found bool, err error)
	Set(key, value []byte) error
	Delete(key []byte) error
	// DeleteRange removes the keys in [from, to).
	DeleteRange(from, to []byte) error
	// Scan visits the keys in [from, to) in order, until visit returns false. Visit must not write.
	Scan(from, to []byte, visit func(key, value []byte) bool) error
	Commit() error
	Rollback() error
	Close() error
}

// Log receives a change of a store as its changelog has it; a nil value is a tombstone.
type Log func(key, value []byte, time int64) error

// After returns the first key after all keys with this prefix, or nil if no key sorts after them.
func After(prefix []byte) []byte {
	end := bytes.Clone(prefix)
	for i := len(end) - 1; i >= 0; i-- {
		if end[i]++; end[i] != 0 {
			return end[:i+1]
		}
	}
	return nil
}
