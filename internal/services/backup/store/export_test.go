package store

import "os"

// WithReads returns a directory whose files are read by a function.
func WithReads(root string, read func(f *os.File, into []byte, position int64) (int, error)) Store {
	return &directory{root: root, sync: syncFile, read: read}
}
